//! The part of a monitor's form that sets its credential.

use model::MonitorDefinition;
use model::monitor::{Authorization, Grant, Secret};
use pages::{Field, Input};

use super::oauth::{LOGIN, option_fields};
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, field, options};

const KINDS: [(&str, &str); 6] = [
    ("", "None"),
    ("bearer", "Bearer token"),
    ("header", "Header"),
    ("oauth", "OAuth client credentials"),
    (LOGIN, "Your own login"),
    ("other", "The stored OAuth settings"),
];
const OAUTH_FIELDS: [&str; 4] = ["client_id", "issuer", "token_url", "scope"];

/// Returns the values of [`OAUTH_FIELDS`].
const fn oauth_texts(oauth: &mut Authorization) -> [&mut Option<String>; 4] {
    [
        &mut oauth.client_id,
        &mut oauth.issuer,
        &mut oauth.token_url,
        &mut oauth.scope,
    ]
}

fn is_credential(header: &str) -> bool {
    model::header::is_credential(&header.to_ascii_lowercase())
}

/// Returns the header that the form sets. A stored secret is found by its exact spelling.
pub(super) fn chosen_header(form: &Form<'_>, stored: Option<&MonitorDefinition>) -> String {
    let name = match form.get("credential") {
        "bearer" => "Authorization",
        "header" => form.get("header"),
        _ => "",
    };
    let mut known = stored.into_iter().flat_map(|it| it.headers.keys());
    known
        .find(|it| it.eq_ignore_ascii_case(name))
        .map_or(name, |it| it)
        .to_owned()
}

/// Returns the kind of a stored credential, and the header that holds it.
fn kind_of(stored: &MonitorDefinition) -> (&'static str, Option<&String>) {
    if let Some(oauth) = &stored.authorization {
        let kind = match oauth.grant {
            Grant::TokenSet => LOGIN,
            Grant::ClientCredentials if oauth.client_secret.is_some() => "oauth",
            Grant::ClientCredentials => "other",
        };
        return (kind, None);
    }
    let is_sole = stored.headers.len() == 1;
    match stored
        .headers
        .keys()
        .find(|it| is_sole || is_credential(it))
    {
        Some(name) if name.eq_ignore_ascii_case("authorization") => ("bearer", Some(name)),
        Some(name) => ("header", Some(name)),
        None => ("", None),
    }
}

/// Adds the initial values for a stored monitor.
pub(super) fn describe(stored: &MonitorDefinition, values: &mut Fields) {
    let (kind, header) = kind_of(stored);
    values.add("credential", kind);
    values.add("header", header.cloned().unwrap_or_default());
    if let Some(mut oauth) = stored.authorization.clone() {
        for (name, text) in OAUTH_FIELDS.into_iter().zip(oauth_texts(&mut oauth)) {
            values.add(name, text.take().unwrap_or_default());
        }
    }
}

pub(super) fn declare(form: &mut Form<'_>, stored: Option<&MonitorDefinition>) {
    let (kind, _) = stored.map(kind_of).unwrap_or_default();
    let kinds = options(
        KINDS
            .into_iter()
            .filter(|it| it.0 != "other" || kind == "other"),
    );
    let text = |case, name, label, hint| Field {
        cases: vec![case],
        ..field(name, label, Input::Text, hint)
    };
    let secret = |case: usize, name, label| {
        let hint = if KINDS[case - 1].0 == kind {
            "Leave this empty to keep the stored one."
        } else {
            "It is stored encrypted, and never shown again."
        };
        Field {
            input: Input::Secret,
            ..text(case, name, label, hint)
        }
    };
    form.row([
        field("credential", "Credential", Input::Switch(kinds), ""),
        secret(2, "token", "Token"),
        text(3, "header", "Header name", "Such as X-API-Key."),
        secret(3, "value", "Header value"),
        text(4, "client_id", "Client ID", ""),
        secret(4, "client_secret", "Client secret"),
        text(
            4,
            "issuer",
            "Issuer",
            "The URL of the authorization server.",
        ),
        text(4, "token_url", "Token URL", "Instead of the issuer."),
        text(4, "scope", "Scope", "").with_default("As the server requests"),
    ]);
    declare_login(form, kind == LOGIN);

    let pointer = format!("/headers/{}", chosen_header(form, stored));
    match form.get("credential") {
        "bearer" => form.blame(&pointer, "token"),
        "header" => form.blame(&pointer, "value"),
        "oauth" => {
            for name in OAUTH_FIELDS.into_iter().chain(["client_secret"]) {
                form.blame(&format!("/authorization/{name}"), name);
            }
        }
        _ => {}
    }
}

/// Adds the button that logs in. It needs no choice of a credential if the trial has met a login.
fn declare_login(form: &mut Form<'_>, is_stored: bool) {
    const NO_CREDENTIAL: usize = 1;
    const OWN_LOGIN: usize = 5;

    let id = form.get(LOGIN).to_owned();
    let (label, hint) = match (id.is_empty(), is_stored) {
        (false, _) => (
            "Log in again",
            "You are logged in. The login is stored when you save the monitor.",
        ),
        (true, true) => (
            "Log in again",
            "The stored login stays unless you replace it.",
        ),
        (true, false) => (
            "Log in",
            "The monitor acts as the account that you use, so choose one with few rights.",
        ),
    };
    let mut button = field("log_in", label, Input::Button(LOGIN), hint);
    button.cases = vec![OWN_LOGIN];
    if form
        .content
        .trial
        .as_ref()
        .is_some_and(super::trial::is_refused)
    {
        button.cases.push(NO_CREDENTIAL);
    }
    form.row([button]);

    let has_options = option_fields(form.visit)
        .iter()
        .any(|option| !form.get(option.name).is_empty());
    if id.is_empty() || has_options || !form.content.warnings.is_empty() {
        form.row(option_fields(form.visit).map(|option| Field {
            cases: vec![OWN_LOGIN],
            ..option
        }));
    }
    form.content.hidden.push((LOGIN.to_owned(), id));
}

/// Replaces the stored credential in `spec` with that of the form.
pub(super) fn apply(form: &Form<'_>, spec: &mut MonitorDefinition) -> Result<(), Failure> {
    let ((was, old), kind) = (kind_of(spec), form.get("credential"));
    let chosen = chosen_header(form, Some(spec));
    // A new value for one stored header leaves the others alone.
    if !spec.headers.contains_key(&chosen)
        && let Some(old) = old.cloned()
        && (is_credential(&old) || matches!(kind, "" | "header"))
    {
        spec.headers.remove(&old);
    }
    let is_same_kind = was == kind;
    let mut is_replaced = !is_same_kind;
    let mut or_stored = |typed: Option<String>| {
        is_replaced |= typed.is_some();
        typed.map_or_else(Secret::hidden, Secret::new)
    };
    let oauth = spec.authorization.take_if(|_| is_same_kind);
    spec.authorization = None;
    match kind {
        "" => {}
        "bearer" => {
            let token = form.secret("token")?.map(|typed| bearer_header(&typed));
            spec.headers.insert(chosen, or_stored(token));
        }
        "header" if model::header::is_name(form.get("header")) => {
            spec.headers
                .insert(chosen, or_stored(form.secret("value")?));
        }
        "header" => {
            return Err(Failure::field(
                "/header",
                "Enter only the header's name, such as X-API-Key.",
            ));
        }
        "oauth" => {
            let mut oauth = oauth.unwrap_or(Authorization::new(Grant::ClientCredentials));
            for (name, text) in OAUTH_FIELDS.into_iter().zip(oauth_texts(&mut oauth)) {
                *text = form.text(name);
            }
            oauth.client_secret = Some(or_stored(form.secret("client_secret")?));
            spec.authorization = Some(oauth);
        }
        LOGIN => spec.authorization = oauth,
        "other" if is_same_kind => spec.authorization = oauth,
        _ => return Err(Failure::field("/credential", "Choose one of the options.")),
    }
    if is_replaced {
        // That date belongs to the former credential, and the form does not show it.
        spec.credential_expires_at = None;
    }
    Ok(())
}

/// Accepts a token that was pasted with its scheme, whose case does not matter (RFC 9110 §11.1).
fn bearer_header(typed: &str) -> String {
    let with_scheme = typed
        .split_once(' ')
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    format!(
        "Bearer {}",
        with_scheme.map_or(typed, |(_, token)| token.trim_start())
    )
}
