//! The wording of messages.

use api_types::deploys::Deploy;
use api_types::gate_evidence::Decision;
use api_types::gates::Gate;
use api_types::incidents::MemberState;
use notify::{Change, DigestEntry, Event, Notification};

use super::fixtures::{about, acknowledged, notification, opened, outage, resolved, test, time};

pub(super) fn deploy(version: &str) -> Notification {
    let deploy = Deploy::new(7, vec!["docs".into()], version, time("14:01:30")).into();
    notification(Event::Deploy { deploy })
}

pub(super) fn rollback(why: &str) -> Notification {
    let mut gate = Box::new(Gate::new(3, "docs", time("14:00:00")));
    (gate.decision, gate.why) = (Decision::Rollback.into(), why.into());
    gate.decided_at = Some(time("14:02:05"));
    gate.version = Some("1.5.1".into());
    gate.last_promoted_version = Some("1.4.2".into());
    let mut notification = notification(Event::Gate { gate });
    notification.owner = Some("Docs team".into());
    notification
}

/// A digest of 300 incidents, of which the last is critical.
pub(super) fn digest(title: &str) -> Notification {
    let entry = |id| DigestEntry {
        id,
        severity: if id == 300 { "critical" } else { "warning" }.into(),
        title: title.into(),
        is_resolved: false,
    };
    let (incidents, total) = ((1..=300).map(entry).collect(), 300);
    notification(Event::Digest { incidents, total })
}

#[test]
fn an_outage_says_what_where_and_since_when_and_then_the_evidence() {
    assert_eq!(
        opened().text(),
        "CRITICAL: docs is down: HTTP 5xx from the server\n\
         \n\
         Monitor: docs (mcp.example.com:443)\n\
         Failing from: ap, eu and us\n\
         Since: 14:02:11 UTC\n\
         Deploy: the problem began 41 s after deploy 1.5.0 by ci\n\
         Next step: Suspect the deploy 1.5.0 first, and undo it if in doubt. Look for the cause in the \
         server's error and in its log. To try it now: parallax monitor probe docs\n\
         Evidence: seen by 4 of 4 independent agents\n\
         Owner: Docs team\n\
         Incident: 42 (to acknowledge: parallax incident ack 42)\n\
         Runbook: https://wiki.example.com/docs\n\
         Details: https://mesh.example.com/incidents/42"
    );
}

/// Checks that the text of each notification has this start and contains this part.
fn assert_texts<const N: usize>(cases: [(Notification, &str, &str); N]) {
    for (notification, start, part) in cases {
        let text = notification.text();
        assert!(text.starts_with(start) && text.contains(part), "{text}");
    }
}

#[test]
fn each_incident_event_is_recognisable() {
    let (mut drill, mut regional, mut undeployed) = (outage(), outage(), outage());
    (drill.drill, drill.title) = (true, "DRILL: docs is down".into());
    (regional.title, regional.regions) = ("docs is down in eu".into(), vec!["eu".into()]);
    undeployed.deploy = None;
    let mut next_day = opened();
    next_day.at_ms += 86_400_000;
    assert_texts([
        (
            about(Change::Opened, drill.clone()),
            "[DRILL] CRITICAL: docs is down",
            "Nothing is down",
        ),
        (
            about(Change::Resolved, resolved(drill)),
            "[DRILL] RESOLVED: docs",
            "Nothing is down",
        ),
        (
            about(Change::Opened, regional),
            "CRITICAL: docs is down in eu: HTTP 5xx",
            "Failing from: eu\n",
        ),
        (
            about(Change::Opened, undeployed),
            "CRITICAL",
            "Deploy: no deploy in the preceding 30 minutes",
        ),
        (
            about(Change::Reminder, outage()),
            "CRITICAL (reminder)",
            "not acknowledged after 15 min",
        ),
        (
            about(Change::Escalation, outage()),
            "CRITICAL (escalated)",
            "not acknowledged",
        ),
        (
            about(Change::Acknowledged, acknowledged(outage())),
            "ACKNOWLEDGED",
            "by oncall at 14:04",
        ),
        (
            about(Change::Resolved, resolved(outage())),
            "RESOLVED",
            "14:05:23 UTC after 3 min 12 s",
        ),
        (
            about(Change::Resolved, outage()),
            "CLOSED for this channel",
            "is still open",
        ),
        (next_day, "CRITICAL", "Since: 2025-03-01 14:02:11 UTC"),
    ]);
}

#[test]
fn a_resolution_without_a_recovery_does_not_read_as_one() {
    let ended = |state: MemberState, actor: Option<&str>| {
        let mut incident = resolved(outage());
        incident.members[0].state = state.into();
        incident.resolved_by = actor.map(str::to_owned);
        about(Change::Resolved, incident)
    };
    let closed = "CLOSED: docs is down (at 14:06:23 UTC, without a recovery)";
    let recovered = "RESOLVED: docs is down (ended 14:05:23 UTC";
    assert_texts([
        (ended(MemberState::Paused, None), closed, "was paused"),
        (ended(MemberState::Deleted, None), closed, "was deleted"),
        (ended(MemberState::Moved, None), closed, "another incident"),
        (ended(MemberState::Failing, Some("ci")), closed, "by ci"),
        (
            ended(MemberState::Recovered, None),
            recovered,
            "Problem was",
        ),
    ]);
}

#[test]
fn each_other_event_is_recognisable() {
    assert_texts([
        (
            deploy("1.5.0"),
            "CHANGE: deploy 1.5.0 of docs succeeded at 14:01:30 UTC",
            "",
        ),
        (
            rollback("16 failed"),
            "ROLLBACK: docs 1.5.1",
            "Last promoted version: 1.4.2",
        ),
        (rollback("16 failed"), "ROLLBACK", "Owner: Docs team"),
        (
            digest("x is down"),
            "DIGEST: 300 more incidents (1 critical)\n\nIncident 300",
            "280 more",
        ),
        (test(), "[TEST] ", "Nothing is down"),
    ]);
}
