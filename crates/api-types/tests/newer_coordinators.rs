//! Checks that the types can read the responses of a newer coordinator.

use model::monitor::{Grant, Secret};
use model::verdict::Verdict;
use parallax_api_types::agents::AgentList;
use parallax_api_types::audit::AuditLog;
use parallax_api_types::authority::Authority;
use parallax_api_types::contract::Contract;
use parallax_api_types::credential::CredentialRequest;
use parallax_api_types::evidence::EvidencePage;
use parallax_api_types::history::History;
use parallax_api_types::keys::{KeyList, KeyRequest};
use parallax_api_types::monitors::{Monitor, MonitorList};
use parallax_api_types::status::Status;
use parallax_api_types::transitions::TransitionList;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

/// Returns the response of the last release for a path below `/api/v1/`.
fn recorded(path: &str) -> Value {
    let text = include_str!("../../../tests/compatibility/0.10.0/responses.json");
    serde_json::from_str::<Value>(text).expect("the recording is JSON")[path].take()
}

/// Asserts that each recorded response can still be decoded after `edit` has changed its objects.
fn assert_decodable(edit: impl Fn(&mut Map<String, Value>)) {
    fn error<T: DeserializeOwned>(json: Value) -> Option<serde_json::Error> {
        serde_json::from_value::<T>(json).err()
    }
    for (path, error) in [
        ("agents", error::<AgentList> as fn(_) -> _),
        ("audit", error::<AuditLog>),
        ("authority", error::<Authority>),
        ("keys", error::<KeyList>),
        ("monitors", error::<MonitorList>),
        ("monitors/docs", error::<Monitor>),
        ("monitors/docs/contract", error::<Contract>),
        ("monitors/broken/evidence", error::<EvidencePage>),
        ("monitors/broken/history", error::<History>),
        ("monitors/broken/status", error::<Status>),
        ("monitors/broken/transitions", error::<TransitionList>),
    ] {
        let mut json = recorded(path);
        edit_objects(&mut json, &edit);
        let error = error(json);
        assert!(error.is_none(), "{path}: {error:?}");
    }
}

/// Calls `edit` on every object in `json`.
fn edit_objects(json: &mut Value, edit: &impl Fn(&mut Map<String, Value>)) {
    if let Value::Object(fields) = json {
        for value in fields.values_mut() {
            edit_objects(value, edit);
        }
        edit(fields);
    } else if let Value::Array(items) = json {
        for item in items {
            edit_objects(item, edit);
        }
    }
}

#[test]
fn responses_may_have_unknown_fields() {
    assert_decodable(|fields| {
        fields.insert("added_later".into(), "x".into());
    });
}

#[test]
fn responses_may_have_unknown_enumeration_values() {
    let enumerations = [
        "by",
        "kind",
        "managed_by",
        "outcome",
        "phase",
        "previous",
        "reason",
        "state",
        "step",
        "verdict",
    ];
    assert_decodable(|fields| {
        for (name, value) in fields {
            if enumerations.contains(&name.as_str()) && value.is_string() {
                *value = "added_later".into();
            } else if name == "flags" || name == "scopes" {
                *value = json!(["added_later"]);
            }
        }
    });
}

#[test]
fn an_unknown_verdict_is_displayed_as_received() {
    let mut json = recorded("monitors/docs/status");
    json["verdict"] = "added_later".into();
    let mut status: Status = serde_json::from_value(json).unwrap();
    assert_eq!(status.verdict.to_string(), "added_later");
    assert_ne!(status.verdict, Verdict::Unknown);
    status.verdict = Verdict::AuthWalled.into();
    assert_eq!(status.verdict.to_string(), "auth_walled");
}

#[test]
fn url_and_grant_are_readable_in_a_spec_with_unknown_fields() {
    let mut json = recorded("monitors/docs");
    json["spec"]["authorization"] = json!({ "grant": "token_set" });
    let url = json["spec"]["url"].as_str().map(str::to_owned);
    for is_newer in [false, true] {
        if is_newer {
            json["spec"]["added_later"] = true.into();
        }
        let monitor: Monitor = serde_json::from_value(json.clone()).unwrap();
        assert_eq!(monitor.spec.known().is_none(), is_newer);
        assert_eq!(monitor.url(), url);
        assert_eq!(monitor.grant(), Some(Grant::TokenSet.into()));
    }
}

#[test]
fn requests_reject_unknown_fields_and_values() {
    let decode = serde_json::from_value::<KeyRequest>;
    assert!(decode(json!({ "name": "ci", "scope": "read" })).is_ok());
    assert!(decode(json!({ "name": "ci", "scope": "added_later" })).is_err());
    assert!(decode(json!({ "name": "ci", "added_later": true })).is_err());
}

#[test]
fn a_credential_is_sent_but_not_shown_in_debug_output() {
    let request = CredentialRequest {
        tokens: Some(Secret::new("s3cret")),
        ..CredentialRequest::default()
    };
    assert_eq!(serde_json::to_value(&request).unwrap()["tokens"], "s3cret");
    assert!(!format!("{request:?}").contains("s3cret"));
}
