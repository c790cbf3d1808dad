//! The part of a monitor's form that sets its credential.

use pages::internal::{Field, Input};
use serde_json::{Map, Value, json};

use super::typed;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, HIDDEN, field, options};

const KINDS: [(&str, &str); 5] = [
    ("", "None"),
    ("bearer", "Bearer token"),
    ("header", "Header"),
    ("oauth", "OAuth client credentials"),
    ("other", "The stored OAuth settings"),
];
const OAUTH_FIELDS: [&str; 4] = ["client_id", "issuer", "token_url", "scope"];

fn is_credential(header: &str) -> bool {
    model::header::is_credential(&header.to_ascii_lowercase())
}

/// Returns the header that the form sets. A stored secret is found by its exact spelling.
pub(super) fn chosen_header(form: &Form<'_>, stored: &Value) -> String {
    let name = match form.get("credential") {
        "bearer" => "Authorization",
        "header" => form.get("header"),
        _ => "",
    };
    let mut known = stored["headers"]
        .as_object()
        .into_iter()
        .flat_map(Map::keys);
    known
        .find(|it| it.eq_ignore_ascii_case(name))
        .map_or(name, |it| it)
        .to_owned()
}

/// Returns the kind of a stored credential, and the header that holds it.
fn kind_of(stored: &Value) -> (&'static str, Option<&String>) {
    let mut headers = stored["headers"]
        .as_object()
        .into_iter()
        .flat_map(Map::keys);
    let oauth = &stored["authorization"];
    let is_sole = headers.clone().count() == 1;
    match headers.find(|it| is_sole || is_credential(it)) {
        _ if oauth["grant"] == "client_credentials" && oauth["client_secret"].is_string() => {
            ("oauth", None)
        }
        _ if oauth.is_object() => ("other", None),
        Some(name) if name.eq_ignore_ascii_case("authorization") => ("bearer", Some(name)),
        Some(name) => ("header", Some(name)),
        None => ("", None),
    }
}

/// Adds the initial values for a stored monitor.
pub(super) fn describe(stored: &Value, values: &mut Fields) {
    let (kind, header) = kind_of(stored);
    values.add("credential", kind);
    values.add("header", header.cloned().unwrap_or_default());
    for name in OAUTH_FIELDS {
        values.add(name, typed(&stored["authorization"][name]));
    }
}

pub(super) fn declare(form: &mut Form<'_>, stored: &Value) {
    let (kind, _) = kind_of(stored);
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
        field(
            "credential",
            "Credential",
            Input::Switch(kinds),
            "What the server needs to let a client in.",
        ),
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
        text(4, "scope", "Scope", "Optional."),
    ]);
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

/// Replaces the stored credential in `spec` with that of the form.
pub(super) fn apply(
    form: &Form<'_>,
    stored: &Value,
    spec: &mut Map<String, Value>,
) -> Result<(), Failure> {
    let ((was, old), kind) = (kind_of(stored), form.get("credential"));
    let mut headers = stored["headers"].as_object().cloned().unwrap_or_default();
    let chosen = chosen_header(form, stored);
    // A new value for one stored header leaves the others alone.
    if !headers.contains_key(&chosen)
        && let Some(old) = old
        && (is_credential(old) || matches!(kind, "" | "header"))
    {
        headers.remove(old);
    }
    let set = |value: String| drop(headers.insert(chosen, value.into()));
    let secret = |name| {
        form.secret(name)
            .map(|it| it.unwrap_or_else(|| HIDDEN.to_owned()))
    };
    let oauth = spec.remove("authorization").filter(|_| was == kind);
    match kind {
        "" => {}
        "bearer" => {
            let token = form
                .secret("token")?
                .map(|it| format!("Bearer {}", it.trim_start_matches("Bearer ")));
            set(token.unwrap_or_else(|| HIDDEN.to_owned()));
        }
        "header" if model::header::is_name(form.get("header")) => set(secret("value")?),
        "header" => {
            return Err(Failure::field(
                "/header",
                "Enter only the header's name, such as X-API-Key.",
            ));
        }
        "oauth" => {
            let mut oauth = oauth
                .and_then(|it| it.as_object().cloned())
                .unwrap_or_default();
            form.copy(&OAUTH_FIELDS, &mut oauth);
            oauth.insert("grant".to_owned(), json!("client_credentials"));
            oauth.insert("client_secret".to_owned(), secret("client_secret")?.into());
            spec.insert("authorization".to_owned(), oauth.into());
        }
        "other" if was == kind => spec.extend(oauth.map(|it| ("authorization".to_owned(), it))),
        _ => return Err(Failure::field("/credential", "Choose one of the options.")),
    }
    spec.insert("headers".to_owned(), headers.into());
    Ok(())
}
