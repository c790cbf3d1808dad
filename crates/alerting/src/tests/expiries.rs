//! The warning about a certificate replaces that of its verdict only if no channel loses by it.

use assessment::CERTIFICATE_SCOPE;
use serde_json::Value;

use super::*;
use crate::{Expiries, ExpiryCheck};

/// Returns the number of incidents about one certificate, with these routes.
fn incidents(routes: &[&Value]) -> u64 {
    let mut resources = ResourceSet::default();
    for (index, spec) in routes.iter().copied().enumerate() {
        let name = format!("route-{index}");
        let route = Resource::new(name.as_str(), from_value(spec.clone()).unwrap(), START);
        resources.routes.insert(name, route.into());
    }
    let mut tracker = Tracker::default();
    tracker.handle_resources(Arc::new(resources), START);
    let expiry = warning("certificate_expiry", String::new(), String::new(), START);
    let mut degraded = warning("checks", String::new(), String::new(), START);
    degraded.details.scope = Some(CERTIFICATE_SCOPE.to_owned());
    degraded.delay = 10 * MINUTE;
    for (kind, condition) in [
        (IncidentKind::Availability, degraded),
        (IncidentKind::Expiry, expiry),
    ] {
        let mut seen = Observation::new(
            Subject::new(kind, "docs"),
            Signal::Failing(condition),
            START,
        );
        seen.monitor = Some(MonitorInfo::default());
        tracker.engine.handle(seen.into(), START);
    }
    tracker.engine.handle_timeout(START + 10 * MINUTE);
    tracker.engine.last_id()
}

#[test]
fn a_channel_without_expiry_warnings_still_gets_that_of_the_verdict() {
    let everything = json!({ "channels": ["ops"] });
    let availability = json!({ "match": { "kinds": ["availability"] }, "channels": ["ops"] });
    let critical = json!({ "match": { "min_severity": "critical" }, "channels": ["ops"] });
    let outages = json!({
        "match": { "kinds": ["availability"], "min_severity": "critical" },
        "channels": ["pager"],
    });
    assert_eq!(incidents(&[&everything]), 1);
    assert_eq!(incidents(&[&everything, &outages]), 1);
    assert_eq!(incidents(&[&availability]), 2);
    assert_eq!(incidents(&[&availability, &critical]), 2);
}

#[test]
fn an_escalation_does_not_replace_an_immediate_warning() {
    let escalating =
        json!({ "channels": ["mail"], "escalate": { "after": "1h", "channels": ["ops"] } });
    let availability = json!({ "match": { "kinds": ["availability"] }, "channels": ["ops"] });
    assert_eq!(incidents(&[&escalating]), 1);
    assert_eq!(incidents(&[&escalating, &availability]), 2);
}

#[test]
fn only_a_new_certificate_is_a_recovery() {
    let expiries = |days_left: i64, threshold| Expiries {
        certificate: Some(days_left * 86_400),
        certificate_lifetime: None,
        check: ExpiryCheck::Days(threshold),
        credential: None,
        login_lifetime: None,
        verdict: Verdict::Degraded,
        is_probed: true,
        wall: jiff::Timestamp::UNIX_EPOCH,
    };
    for (accepted, is_edit) in [(expiries(20, 10), true), (expiries(90, 30), false)] {
        let mut tracker = Tracker::default();
        for (input, now) in [(expiries(20, 30), START), (accepted, START + MINUTE)] {
            let mut findings = Findings::default();
            findings.inputs.expiries.insert("docs".into(), input);
            let facts = Monitors(&["docs"], now);
            let polled = std::pin::pin!(tracker.handle_scan(&facts, findings))
                .poll(&mut Context::from_waker(Waker::noop()));
            assert_eq!(polled, Poll::Ready(Ok(())));
        }
        tracker.engine.handle_timeout(START + 10 * MINUTE);
        let incident = tracker.engine.record(1).unwrap().render(|_| true);
        assert!(incident.resolved_at.is_some());
        let resolution = &incident.timeline.last().unwrap().text;
        assert_eq!(resolution.contains("edited"), is_edit, "{resolution}");
    }
}
