//! Hides the credentials in the user's URLs and tool arguments from the result of a probe.

use model::regional::RegionalProbe;
use model::{Report, UrlSecrets};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::Url;

pub(super) fn hide_in_report(report: &mut Report, secrets: &UrlSecrets) {
    if secrets.is_empty() {
        return;
    }
    secrets.hide_in_url(&mut report.url);
    if let Some(health) = &mut report.health {
        secrets.hide_in_url(&mut health.url);
    }
    hide_in_texts(report, secrets);
}

pub(super) fn hide_in_regional(probe: &mut RegionalProbe, secrets: &UrlSecrets) {
    secrets.hide_in_url(&mut probe.url);
    let results = probe.results.iter_mut();
    for report in results.filter_map(|result| result.report.as_mut()) {
        hide_in_report(report, secrets);
    }
    hide_in_texts(probe, secrets);
}

pub(super) fn hide_in_redirect(target: Option<Url>, secrets: &UrlSecrets) -> Option<Url> {
    let target = target?;
    match secrets.hide(target.as_str()) {
        Some(hidden) => hidden.parse().ok(),
        None => Some(target),
    }
}

/// Hides the credentials in every string, because a server can repeat them anywhere.
fn hide_in_texts<T: Serialize + DeserializeOwned>(document: &mut T, secrets: &UrlSecrets) {
    if let Ok(mut json) = serde_json::to_value(&*document)
        && hide_in_value(&mut json, secrets)
        && let Ok(hidden) = serde_json::from_value(json)
    {
        *document = hidden;
    }
}

/// Returns whether the value has changed.
fn hide_in_value(value: &mut Value, secrets: &UrlSecrets) -> bool {
    let hide_in_member = |is_changed, member| hide_in_value(member, secrets) || is_changed;
    match value {
        Value::String(text) => {
            let Some(hidden) = secrets.hide(text) else {
                return false;
            };
            *text = hidden;
            true
        }
        Value::Array(items) => items.iter_mut().fold(false, hide_in_member),
        Value::Object(members) => members.values_mut().fold(false, hide_in_member),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}
