//! Which version a rollback names.

use api_types::gate_evidence::Decision::{Inconclusive, Promote, Rollback};
use api_types::gates::Gate;
use serde_json::json;

use super::releases::Log;

#[test]
fn version_to_restore_is_one_that_nothing_shows_to_be_bad() {
    let rollback = |version: &str| json!({ "kind": "rollback", "version": version });
    for (markers, expected) in [
        (vec![], Some("3")),
        (vec![rollback("2")], Some("2")),
        (vec![rollback("1")], Some("1")),
        (vec![rollback("1"), rollback("3")], None),
        (vec![rollback("1"), json!({ "version": "9" })], Some("1")),
        (vec![json!({ "kind": "rollback" })], Some("2")),
        (
            vec![json!({ "version": "4" }), json!({ "kind": "rollback" })],
            Some("3"),
        ),
        (vec![json!({ "version": "1" })], Some("1")),
        (
            vec![json!({ "version": "3", "result": "failed" })],
            Some("2"),
        ),
        (
            vec![json!({ "version": "3", "health": "Degraded" })],
            Some("2"),
        ),
        (
            vec![json!({ "kind": "config", "result": "failed" })],
            Some("3"),
        ),
    ] {
        let mut log = Log::new();
        for version in ["1", "2", "3"] {
            log.release(version, Promote);
        }
        markers.iter().for_each(|it| _ = log.mark(it.clone()));
        let gate = log.ask(json!({ "version": "9" })).unwrap();
        assert_eq!(
            gate.last_promoted_version.as_deref(),
            expected,
            "{markers:?}"
        );
    }
}

#[test]
fn version_to_restore_follows_the_latest_decision_about_each_version() {
    let mut log = Log::new();
    for (version, decision) in [
        ("2", Rollback),
        ("2", Promote),
        ("3", Promote),
        ("4", Inconclusive),
        ("3", Rollback),
        ("5", Promote),
    ] {
        log.release(version, decision);
    }
    for (own, expected) in [("6", "5"), ("5", "2")] {
        let gate = Gate {
            version: Some(own.to_owned()),
            ..Gate::new(9, "docs", log.ago(0))
        };
        assert_eq!(
            log.history.version_to_restore(&gate).as_deref(),
            Some(expected)
        );
    }
}

#[test]
fn rollback_withdraws_by_revision_and_through_a_controllers_marker() {
    let hook = json!({ "key": "flux:docs:deploy:ccc", "revision": "ccc" });
    for (markers, expected) in [
        (vec![json!({ "kind": "rollback", "revision": "r1" })], "1"),
        (vec![hook, json!({ "kind": "rollback" })], "2"),
    ] {
        let mut log = Log::new();
        for version in ["1", "2", "3"] {
            let id = log.mark(json!({ "version": version, "revision": format!("r{version}") }));
            log.gate(json!({ "deploy": id }), Promote);
        }
        for marker in markers {
            log.mark(marker);
        }
        let gate = log.ask(json!({ "version": "9" })).unwrap();
        assert_eq!(gate.last_promoted_version.as_deref(), Some(expected));
    }
}
