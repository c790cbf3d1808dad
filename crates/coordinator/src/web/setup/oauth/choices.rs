//! The fields of a login that few servers need, and the errors that name them.

use api_types::LOOPBACK_CALLBACK;
use auth::{Client, LoginError, Proof, Remedy, Secret, UserTokens};
use pages::{Field, Input};
use url::Url;

use super::CALLBACK_PATH;
use crate::credentials::user_login::{LoginPlan, client_document_url};
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};
use crate::web::visit::Visit;

const CLIENT_ID: (&str, &str) = ("login_client_id", "ID of your own client");
const ISSUER: (&str, &str) = ("login_issuer", "Issuer of the login");
const ASSUME_PKCE: (&str, &str) = ("pkce", "Assume that the server checks PKCE");
const CHECKS: &str = "login_options";

/// Returns the fields.
pub(in crate::web::setup) fn option_fields(visit: &Visit) -> [Field; 6] {
    let client_hint = format!(
        "A client that you registered, or the URL of its metadata document. Its callback is {}{CALLBACK_PATH}.",
        visit.base_url
    );
    let checks = options([
        ("loopback", "The server allows only a loopback callback"),
        ("consent", "Ask for consent, to get a refresh token"),
        ASSUME_PKCE,
    ]);
    let optional =
        |name, label, hint| field(name, label, Input::Text, hint).with_default("Automatic");
    [
        field(CLIENT_ID.0, CLIENT_ID.1, Input::Text, &client_hint),
        field(
            "login_client_secret",
            "Its secret",
            Input::Secret,
            "If it has one.",
        ),
        optional("login_scope", "Scope of the login", ""),
        optional(ISSUER.0, ISSUER.1, "The URL of the authorization server."),
        optional(
            "login_resource",
            "Resource of the login",
            "For Entra ID, enter none.",
        ),
        field(
            CHECKS,
            "If the login fails",
            Input::Checks(checks),
            &format!("The loopback callback is {LOOPBACK_CALLBACK}."),
        ),
    ]
}

pub(super) fn names_client(form: &Form<'_>) -> bool {
    !form.get(CLIENT_ID.0).is_empty()
}

pub(super) fn needs_loopback(form: &Form<'_>) -> bool {
    form.list(CHECKS).contains(&"loopback")
}

/// Returns the plan that repeats `previous`, with the form's changes.
pub(super) fn read(form: &Form<'_>, previous: Option<&UserTokens>) -> Result<LoginPlan, Failure> {
    let issuer = form
        .text(ISSUER.0)
        .map(|text| text.parse::<Url>())
        .transpose();
    let issuer = issuer
        .map_err(|_| Failure::field("/login_issuer", "Enter a URL that starts with https://."))?;
    let secret = form.secret("login_client_secret")?;
    if secret.is_some() && previous.is_some() && !names_client(form) {
        return Err(Failure::field(
            "/login_client_id",
            "Also enter the ID of the client that has this secret.",
        ));
    }
    let proof = secret.map_or(Proof::Nothing, |secret| Proof::Secret(Secret::new(secret)));
    let client = form.text(CLIENT_ID.0).map(|id| Client { id, proof });

    let mut plan = previous.map(LoginPlan::repeating).unwrap_or_default();
    // The stored client's secret must not go to another issuer.
    if client.is_some() || issuer.is_some() {
        plan.request.client = client;
        plan.request.issuer = issuer.or(plan.request.issuer.take());
        plan.fallback = None;
    }

    let checked = form.list(CHECKS);
    for request in [&mut plan.request].into_iter().chain(&mut plan.fallback) {
        request.scope = form.text("login_scope").or(request.scope.take());
        request.resource = form.text("login_resource").or(request.resource.take());
        request.asks_consent = checked.contains(&"consent");
    }
    plan.assumes_pkce |= checked.contains(&ASSUME_PKCE.0);
    plan.document = client_document_url(&form.visit.base_url);
    Ok(plan)
}

/// Describes why a login did not begin, with the field that may help.
pub(super) fn explain(error: &LoginError) -> String {
    let (issuer, client, pkce) = (ISSUER.1, CLIENT_ID.1, ASSUME_PKCE.1);
    let fix = match error.remedy {
        None => return error.refusal.detail.clone(),
        Some(Remedy::NameIssuer) => {
            format!("if you trust the authorization server, enter its URL under \"{issuer}\"")
        }
        Some(Remedy::CheckIssuer) => format!("check \"{issuer}\""),
        Some(Remedy::NameClient) => {
            format!("register a client there, and enter it under \"{client}\"")
        }
        Some(Remedy::NameDocument) => format!(
            "give the coordinator a public HTTPS URL, or enter the URL of a client ID metadata document under \"{client}\""
        ),
        Some(Remedy::AssumePkce) => format!("if it does support PKCE, select \"{pkce}\""),
    };
    format!("{}; {fix}", error.refusal.detail)
}
