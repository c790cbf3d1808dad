use model::Reason;
use serde_json::{from_value, json};

use super::*;

/// Two regions probe every 2 s for 10 minutes. Those in `failing` fail from second 300 for `seconds`.
fn facts(failing: &[&str], seconds: Ms, verdicts: &[(Ms, Verdict)]) -> PastFacts {
    let probes = (0..600).step_by(2).flat_map(|second| {
        ["eu", "us"].map(|region| PastProbe {
            at: second * 1000,
            agent: region.into(),
            region: region.into(),
            failure: (failing.contains(&region) && (300..300 + seconds).contains(&second))
                .then_some(Reason::TcpRefused),
        })
    });
    let transitions = [(0, Verdict::Up)]
        .iter()
        .chain(verdicts)
        .map(|(second, verdict)| {
            from_value(json!({
                "at": second * 1000, "since": second * 1000, "previous": "up", "verdict": verdict,
                "flags": [], "why": "", "page": false, "evidence": verdict::Evidence::default(),
            }))
            .unwrap()
        });
    PastFacts {
        at: 302_000,
        window: 240_000..360_000,
        probes: probes.collect(),
        transitions: transitions.collect(),
        outage_span: 9000,
        ..PastFacts::default()
    }
}

/// An outage from second 300 to 400, with a delivery in `state` at second `sent`.
fn outage(delivery: Option<(&str, Ms)>, unrouted_until: Ms) -> PastFacts {
    let mut facts = facts(
        &["eu", "us"],
        100,
        &[(310, Verdict::Outage), (400, Verdict::Up)],
    );
    let mut incident = incident::example();
    incident.timeline.clear();
    incident.raised_at = Time::from_unix_ms(310_000);
    let mut member = incident.members[0].clone();
    member.since = Time::from_unix_ms(300_000);
    member.until = Some(Time::from_unix_ms(400_000));

    let deliveries = Vec::from_iter(delivery.map(|(state, sent)| {
        from_value(json!({
            "id": "1", "channel": "pager", "event": "incident.opened", "summary": "", "state": state,
            "created_at": Time::from_unix_ms(sent * 1000), "attempts": 1,
        })).unwrap()
    }));
    facts.incidents.push(RoutedIncident {
        incident,
        member,
        deliveries,
        shows_channels: true,
        unrouted_until,
    });
    facts
}

fn assert_answer(facts: PastFacts, reason: AlertReason, words: &str) {
    let status = facts.explain();
    assert!(
        status.reason == reason && status.why.contains(words),
        "{reason}: {status:?}"
    );
}

#[test]
fn each_reason_needs_its_own_facts() {
    let both = &["eu", "us"];
    for (facts, reason, words) in [
        (
            facts(both, 6, &[]),
            AlertReason::TooShort,
            "6 probes failed over 4 s",
        ),
        (facts(both, 60, &[]), AlertReason::Unknown, "not recorded"),
        (
            facts(&["eu"], 60, &[]),
            AlertReason::TooFewRegions,
            "only from eu",
        ),
        (
            facts(both, 6, &[(200, Verdict::Maintenance)]),
            AlertReason::Maintenance,
            "maintenance",
        ),
        (
            PastFacts {
                at: 270_000,
                ..facts(both, 6, &[])
            },
            AlertReason::TooShort,
            "30 s later",
        ),
        (
            PastFacts {
                gaps: vec![0..1, 100_000..500_000],
                ..facts(both, 60, &[])
            },
            AlertReason::NotObserved,
            "not running",
        ),
        (
            PastFacts {
                probes: Vec::new(),
                details_expired: true,
                ..facts(both, 6, &[])
            },
            AlertReason::Expired,
            "expired",
        ),
    ] {
        assert_answer(facts, reason, words);
    }
}

#[test]
fn a_time_before_the_first_verdict_is_before_the_monitor() {
    for (transitions_evicted, words) in [(false, "did not exist yet"), (true, "No agent reported")]
    {
        let mut facts = facts(&[], 0, &[(4000, Verdict::Up)]);
        facts.probes.clear();
        facts.transitions.remove(0);
        facts.transitions_evicted = transitions_evicted;
        assert_answer(facts, AlertReason::NotObserved, words);
    }
}

#[test]
fn an_incident_is_explained_by_its_deliveries() {
    for (facts, reason, words) in [
        (
            outage(Some(("delivered", 311)), 0),
            AlertReason::Paged,
            "pager",
        ),
        (
            PastFacts {
                probes: Vec::new(),
                details_expired: true,
                ..outage(Some(("delivered", 311)), 0)
            },
            AlertReason::Paged,
            "pager",
        ),
        (
            outage(Some(("dead", 311)), 0),
            AlertReason::NotDelivered,
            "no channel has accepted",
        ),
        (outage(None, Ms::MAX), AlertReason::NoRoute, "no route"),
        // The route was added, or deleted, during the outage.
        (
            outage(Some(("delivered", 390)), 390_000),
            AlertReason::NoRoute,
            "no route",
        ),
        (
            outage(Some(("delivered", 311)), Ms::MAX),
            AlertReason::Paged,
            "pager",
        ),
        (outage(None, 0), AlertReason::Unknown, "No delivery"),
    ] {
        assert_answer(facts, reason, words);
    }
}

#[test]
fn an_acknowledgement_explains_only_the_time_after_it() {
    for (at, reason) in [
        (315_000, AlertReason::Paged),
        (350_000, AlertReason::Acknowledged),
    ] {
        let mut facts = PastFacts {
            at,
            ..outage(Some(("delivered", 311)), 0)
        };
        let entry = json!({ "at": Time::from_unix_ms(320_000), "event": "acknowledged", "text": "", "actor": "ana", "public": false });
        facts.incidents[0]
            .incident
            .timeline
            .push(from_value(entry).unwrap());

        assert_eq!(facts.explain().reason, reason);
    }
}

#[test]
fn a_restricted_reader_learns_no_channel() {
    let mut facts = outage(Some(("delivered", 311)), 0);
    facts.incidents[0].shows_channels = false;

    let status = facts.explain();
    assert_eq!(status.reason, AlertReason::Paged);
    assert!(!json!(status).to_string().contains("pager"));
}

#[test]
fn an_alert_that_arrived_hours_later_is_not_the_page() {
    let mut facts = outage(Some(("delivered", 311)), 0);
    facts.incidents[0].deliveries[0].finished_at =
        Some(Time::from_unix_ms(302_000 + 4 * 3_600_000));

    assert_answer(facts, AlertReason::NotDelivered, "reached pager 4 h");
}

#[test]
fn no_reason_is_guessed_without_the_verdict() {
    let facts = PastFacts {
        transitions: Vec::new(),
        transitions_evicted: true,
        ..facts(&["eu", "us"], 6, &[])
    };

    assert_answer(facts, AlertReason::Expired, "verdicts");
}
