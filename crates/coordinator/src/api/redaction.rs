//! Hides monitors' query values, and the credentials in their URLs and arguments, from the keys that may not edit them.
//!
//! A URL also appears in reports, errors and a server's own words, so the guard redacts whole
//! responses. A monitor's secrets apply only to the parts that name it. Otherwise one team's URL could
//! hide text in the results of another.

use std::sync::Arc;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use http::header;
use model::UrlSecrets;
use serde_json::{Map, Value};

use super::problem::Problem;
use crate::status::summaries::SecretsByMonitor;

/// Returns a response without credentials. `monitor` is set if the whole response is about one monitor.
pub(super) async fn redact(
    response: Response,
    secrets: Arc<SecretsByMonitor>,
    monitor: Option<&str>,
) -> Response {
    let own = monitor.map(|name| secrets.get(name).cloned());
    if secrets.is_empty() || own == Some(None) || !is_json(&response) {
        return response;
    }

    let (mut head, body) = response.into_parts();
    let Ok(body) = axum::body::to_bytes(body, usize::MAX).await else {
        return Problem::internal("the response could not be read").into_response();
    };
    // A list can have several megabytes.
    let redacted = tokio::task::spawn_blocking(move || {
        let text = String::from_utf8_lossy(&body);
        let hidden = match own.flatten() {
            Some(own) => own.hide(&text),
            None => hide_in_document(&text, &secrets),
        };
        hidden.map_or_else(|| Body::from(body.clone()), Body::from)
    });

    head.headers.remove(header::CONTENT_LENGTH);
    match redacted.await {
        Ok(body) => Response::from_parts(head, body),
        Err(_) => Problem::internal("the response could not be redacted").into_response(),
    }
}

/// The other responses are metrics, tables of figures and backups, which have no URLs.
fn is_json(response: &Response) -> bool {
    let kind = response.headers().get(header::CONTENT_TYPE);
    kind.and_then(|kind| kind.to_str().ok())
        .is_some_and(|kind| kind.contains("json"))
}

/// Returns `None` if the document has no credential.
fn hide_in_document(text: &str, secrets: &SecretsByMonitor) -> Option<String> {
    let Ok(mut document) = serde_json::from_str::<Value>(text) else {
        // It is nested too deeply to tell which monitors it is about.
        return hide_in_text(text, secrets.values().map(Arc::as_ref));
    };
    hide_in_value(&mut document, &[], secrets).then(|| document.to_string())
}

fn hide_in_text<'a>(text: &str, secrets: impl Iterator<Item = &'a UrlSecrets>) -> Option<String> {
    secrets.fold(None, |hidden: Option<String>, own| {
        own.hide(hidden.as_deref().unwrap_or(text)).or(hidden)
    })
}

/// Hides the `inherited` secrets, and within an object those of the monitors that it names.
/// Returns whether the value has changed.
fn hide_in_value(value: &mut Value, inherited: &[&UrlSecrets], secrets: &SecretsByMonitor) -> bool {
    let mut is_changed = false;
    match value {
        Value::String(text) => {
            if let Some(hidden) = hide_in_text(text, inherited.iter().copied()) {
                *text = hidden;
                is_changed = true;
            }
        }
        Value::Array(items) => {
            for item in items {
                is_changed |= hide_in_value(item, inherited, secrets);
            }
        }
        Value::Object(fields) => {
            let named = fields.values().filter_map(Value::as_str);
            let mut own = Vec::from_iter(named.filter_map(|name| Some(&**secrets.get(name)?)));
            own.extend(inherited);
            own.extend(listed(fields.get("monitors"), secrets));

            let versions = deployed_versions(fields);
            let unpublished: Vec<UrlSecrets>;
            if !versions.is_empty() {
                unpublished = Vec::from_iter(own.iter().map(|secrets| secrets.except(&versions)));
                own = Vec::from_iter(&unpublished);
            }

            for field in fields.values_mut() {
                is_changed |= hide_in_value(field, &own, secrets);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
    is_changed
}

/// Returns the versions in a deploy or a gate. The pipeline has published them, so a commit that is
/// also part of a preview's URL stays readable there.
fn deployed_versions(fields: &Map<String, Value>) -> Vec<&str> {
    let has = |name: &str| fields.contains_key(name);
    if !(has("key") && (has("monitor") || has("monitors"))) {
        return Vec::new();
    }
    let versions = ["version", "revision", "expect_version"].into_iter();
    Vec::from_iter(versions.filter_map(|name| fields.get(name)?.as_str()))
}

/// Returns the secrets of the monitors in a list of names, such as those of an incident.
fn listed<'a>(names: Option<&Value>, secrets: &'a SecretsByMonitor) -> Vec<&'a UrlSecrets> {
    /// A larger group's own text is a title, and each member has an object of its own.
    const MAX_NAMES: usize = 16;

    let names = names.and_then(Value::as_array).into_iter().flatten();
    let found = names.filter_map(|name| Some(&**secrets.get(name.as_str()?)?));
    found.take(MAX_NAMES).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_secret_is_hidden_only_where_its_monitor_is_named() {
        let key = "0123456789abcdef0123";
        let spec = json!({ "url": format!("https://a.test/{key}/mcp") });
        let own = UrlSecrets::of(
            &"docs".parse().unwrap(),
            &serde_json::from_value(spec).unwrap(),
        );
        let secrets = SecretsByMonitor::from([("docs".into(), Arc::new(own))]);
        let document = |shown: &str| {
            json!({ "items": [
                { "monitor": "docs", "failures": [{ "detail": format!("no route for /{shown}") }] },
                { "monitors": ["billing", "docs"], "summary": shown },
                { "monitor": "billing", "revision": key },
                { "monitors": ["docs"], "key": format!("deploy:{key}"), "version": key },
                { "monitors": ["docs"], "key": "deploy:2", "version": "2", "url": shown },
            ] })
        };

        let hidden = hide_in_document(&document(key).to_string(), &secrets);
        assert_eq!(hidden, Some(document("(hidden)").to_string()));
        assert_eq!(hide_in_document(&document("a").to_string(), &secrets), None);
    }
}
