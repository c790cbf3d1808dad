//! Warnings whose fault goes on to fail the probes.

use api_types::Time;
use api_types::member_facts::MonitorEdit;
use model::Reason::{TlsCertExpired, ToolError};
use model::verdict::Verdict;
use serde_json::{from_value, json};

use super::*;
use crate::{Expiries, ExpiryCheck, Findings, ResultState};

/// Returns a monitor whose probes fail from 0 to 900 s.
fn failing(error: Option<Reason>) -> World {
    World::new(TWO, 1, 0, move |_, _, second| {
        Network::with(&[(A, error.and_then(|error| during(second, 900, error)))])
    })
}

fn headlines(world: &World) -> Vec<&str> {
    let texts = world.messages.iter().map(|(_, text)| text);
    Vec::from_iter(texts.filter_map(|text| text.lines().next()))
}

/// Reports a certificate that expires at second 0, and is renewed at 900 s.
fn certificate(findings: &mut Findings, second: i64, now: u64) {
    let left = if second < 900 { -second } else { 90 * 86_400 };
    let expiries = Expiries {
        certificate: Some(now as i64 / 1000 + left),
        certificate_lifetime: None,
        check: ExpiryCheck::Default,
        credential: None,
        login_lifetime: None,
        verdict: Verdict::Up,
        is_probed: true,
        wall: Time::from_unix_ms(now).0,
    };
    findings.inputs.expiries.insert("m0".into(), expiries);
}

/// Reports errors in results from -400 s, until an edit at second 0.
fn error_results(findings: &mut Findings, second: i64, now: u64) {
    let error = json!({ "tool": "search", "quote": "Error: no database" });
    let state = match second {
        ..-400 => ResultState::Unknown,
        0.. => ResultState::Off,
        _ => ResultState::Errors {
            since: now - (second + 400) as u64 * 1000,
            errors: vec![from_value(error).unwrap()],
            may_have_ended: false,
        },
    };
    findings.inputs.results.insert("m0".into(), state);
}

#[test]
fn the_page_for_an_expired_certificate_replaces_its_warning() {
    let mut world = failing(Some(TlsCertExpired));
    world.find = certificate;

    world.run_until(400).restart_tracker().run_until(2000);

    let [warning, page, closure, resolution] = headlines(&world)[..] else {
        panic!("{}", world.log);
    };
    assert!(warning.starts_with("WARNING") && page.starts_with("CRITICAL"));
    assert!(closure.starts_with("CLOSED") && closure.ends_with("replaced by incident 2"));
    assert!(resolution.starts_with("RESOLVED: m0 is down"));
}

#[test]
fn a_certificate_that_is_first_seen_expired_warns_only_if_no_page_reports_it() {
    for (error, first) in [(Some(TlsCertExpired), "CRITICAL"), (None, "WARNING")] {
        let mut world = failing(error);
        world.run_until(0).find = certificate;

        world.run_until(2000);

        assert_eq!(world.incidents.len(), 1, "{}", world.log);
        assert!(headlines(&world)[0].starts_with(first), "{}", world.log);
    }
}

#[test]
fn an_outage_with_another_cause_leaves_the_warning_open() {
    let mut world = failing(Some(Upstream5xx));
    world.find = certificate;

    world.run_until(800);

    assert!(!world.incidents[&1].is_resolved(), "{}", world.log);
}

#[test]
fn the_page_for_errors_in_results_continues_their_warning() {
    let mut world = failing(Some(ToolError));
    world.find = error_results;
    world.run_until(0);
    world.fleet.preferences.fail_on_error_result = Some(true);
    world.fleet.edit = Some(MonitorEdit::new(Time::from_unix_ms(world.fleet.now), None));

    world.run_until(300);

    let [_, (_, page), (_, closure)] = &world.messages[..] else {
        panic!("{}", world.log);
    };
    assert!(closure.contains("replaced by incident 2"), "{closure}");
    assert!(!closure.contains("--fail-on-error-result"), "{closure}");
    assert!(!page.contains("edited"), "{page}");
    assert_eq!(world.incidents[&2].since, world.incidents[&1].since);
    assert_eq!(world.incidents[&1].members[0].state, MemberState::Moved);
}

#[test]
fn a_warning_that_no_page_replaces_closes_after_the_edit() {
    for (fails_on_errors, closed_by) in [(false, 70), (true, 670)] {
        let mut world = failing(None);
        world.find = error_results;
        world.run_until(0).fleet.preferences.fail_on_error_result = Some(fails_on_errors);

        world.run_until(closed_by);

        let last = *headlines(&world).last().unwrap();
        assert!(
            last.starts_with("CLOSED") && last.contains("edited"),
            "{last}"
        );
    }
}

#[test]
fn errors_in_results_warn_only_once_they_have_outlasted_the_span() {
    let mut world = failing(None);
    world.find = error_results;
    world.fleet.span = 180_000;

    assert!(world.run_until(-225).incidents.is_empty());
    assert_eq!(world.run_until(-215).incidents.len(), 1);
}
