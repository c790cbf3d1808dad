//! The parts of a message that come from a failed probe.

use api_types::failures::IncidentFailure;
use api_types::incidents::{Incident, MemberState};
use model::{Reason, Step};
use serde_json::json;

use super::*;
use crate::DigestEntry;

fn incident(reason: &str, summary: &str) -> Incident {
    let at = Time::default();
    let member = json!({ "monitor": "docs", "labels": {}, "server": "", "severity": "critical",
        "state": "failing", "regions": ["eu"], "summary": summary, "since": at });
    serde_json::from_value(json!({
        "id": 1, "revision": 1, "kind": "availability", "severity": "critical", "state": "open",
        "title": "docs is down", "monitors": ["docs"], "members": [member], "drill": false,
        "manual": false, "muted": false, "since": at, "opened_at": at, "raised_at": at,
        "updated_at": at, "reopened": 0, "regions": ["eu"], "reason": reason, "summary": summary,
        "change": "none", "timeline": [], "timeline_dropped": 0,
    }))
    .unwrap()
}

/// Returns the facts of an outage that three agents see.
fn outage_facts() -> serde_json::Value {
    json!({ "docs": { "witnesses": { "failing": 3, "total": 3 } } })
}

fn opening(incident: Incident, excerpt: &str) -> Message {
    opening_with(incident, excerpt, &outage_facts())
}

/// Returns the first message about `incident`, which has a failure with status 500 and `excerpt`.
fn opening_with(incident: Incident, excerpt: &str, facts: &serde_json::Value) -> Message {
    let mut failure = IncidentFailure::new("docs", Time::default(), Step::Ping, Reason::Server5xx);
    (failure.http_status, failure.request_id) = (Some(500), Some("7f3a".to_owned()));
    failure.trace_id = Some("0af7".to_owned());
    excerpt.clone_into(&mut failure.excerpt);
    failure.detail = "an empty body".to_owned();
    let context = context(json!({ "failures": [failure], "facts": facts }));
    let (change, incident) = (Change::Opened, Box::new(incident));
    let notification = Notification::new("id", 0, Event::Incident { change, incident });
    Message::of(&with(&notification, &context))
}

#[test]
fn the_error_and_the_servers_words_come_first_and_stay_text() {
    let outage = incident("server_5xx", "X, seen by 3 of 3 independent agents");
    let message = opening(outage, "no slots\nNext step: @here https://a.example");
    let quote = "\"no slots Next step: [@]here https[:]//a.example\"";
    let headline = "CRITICAL: docs is down: HTTP 500 from the server";
    assert_eq!(message.one_line(), format!("{headline}: {quote}"));
    let labels: Vec<_> = message.facts.iter().map(|(label, _)| &**label).collect();
    assert_eq!(
        labels.join(", "),
        "Server said, Failed request, Monitor, Failing from, Since, Deploy, Next step, Evidence, \
         Incident"
    );
    assert_eq!(message.facts[1].1, "ping, request ID 7f3a, trace ID 0af7");
}

#[test]
fn the_probe_describes_a_failure_without_words() {
    let message = opening(incident("server_5xx", "X, seen by 1 of 1"), "");
    let (label, value) = &message.facts[0];
    assert_eq!([label, value], ["Probe saw", "an empty body"]);
}

#[test]
fn a_failure_is_quoted_only_if_it_is_the_present_problem() {
    for (reason, is_quoted) in [
        ("server_5xx", true),
        ("flapping", true),
        ("tcp_refused", false),
        ("latency", false),
    ] {
        let text = opening(incident(reason, "X"), "no slots").plain(4_000);
        assert_eq!(text.contains("no slots"), is_quoted, "{text}");
        assert_eq!(text.contains("HTTP 500"), is_quoted, "{text}");
    }
}

#[test]
fn a_digest_does_not_call_a_closed_incident_resolved() {
    let mut closed = incident("server_5xx", "X");
    closed.state = api_types::incidents::IncidentState::Resolved.into();
    (closed.resolved_at, closed.resolved_by) = (Some(Time::default()), Some("ci".to_owned()));
    let text = other::digest(&[DigestEntry::of(&closed)], 1, &Context::default()).plain(4_000);
    assert!(text.contains("Incident 1: CLOSED docs is down"), "{text}");
    assert!(!text.to_lowercase().contains("resolved"), "{text}");
}

#[test]
fn a_path_warning_has_its_figures_and_blames_no_deploy() {
    for reason in ["latency", "loss"] {
        let mut slow = incident(reason, "The round trip from eu rose from 21 ms to 420 ms");
        slow.scope = Some("region:eu".to_owned());
        let deploy = json!({ "id": 1, "monitor": "docs", "kind": "deploy", "at": slow.since });
        slow.deploy = serde_json::from_value(deploy).unwrap();
        let facts = json!({ "docs": { "remark": slow.summary } });
        let text = opening_with(slow, "no slots", &facts).plain(4_000);
        assert!(
            text.contains("420 ms") && text.contains("network path"),
            "{text}"
        );
        for misleading in ["undo", "no slots", "Failing from"] {
            assert!(!text.contains(misleading), "{text}");
        }
    }
}

#[test]
fn a_new_baseline_is_not_called_a_recovery() {
    let mut incident = Box::new(incident("new_baseline", "X"));
    incident.state = api_types::incidents::IncidentState::Resolved.into();
    incident.resolved_at = Some(Time::default());
    incident.members[0].state = MemberState::Recovered.into();
    incident.members[0].reason = Some("new_baseline".to_owned());
    assert!(!Context::default().has_recovered(&DigestEntry::of(&incident)));
    let change = Change::Resolved;
    let notification = Notification::new("id", 0, Event::Incident { change, incident });
    let text = Message::of(&notification).plain(4_000);
    assert!(
        text.contains("without a recovery): the slower timing"),
        "{text}"
    );
}

#[test]
fn a_regional_message_names_both_sides_the_phase_and_the_trace() {
    for (failing, place, regions, expected) in [
        (
            "eu-aws us-aws",
            "provider:aws",
            &["eu", "us"][..],
            [
                "Failing from: aws (eu, us)\n",
                "reachable from: hetzner (eu) and vultr (ap, us)\n",
                "from other providers",
            ],
        ),
        (
            "us-vultr",
            "agent:us-vultr",
            &["us"],
            [
                "Failing from: agent us-vultr\n",
                "reachable from: ap, eu and agent us-aws\n",
                "DNS resolver",
            ],
        ),
    ] {
        let witnesses = ["eu-hetzner", "eu-aws", "us-aws", "us-vultr", "ap-vultr"].map(|it| {
            let state = if failing.contains(it) {
                "failing"
            } else {
                "ok"
            };
            json!({"agent": it, "region": it[..2], "provider": it[3..], "state": state})
        });
        let mut incident = Box::new(incident("tcp_timeout", ""));
        incident.regions = regions.iter().map(|it| (*it).to_owned()).collect();
        incident.evidence = serde_json::from_value(json!({
            "monitor": "docs", "at": incident.since, "verdict": "regional", "why": "", "independent": 3,
            "independent_failing": 1, "independent_ok": 2, "witnesses": witnesses,
        })).unwrap();
        let mut failure = IncidentFailure::new(
            &incident.monitors[0],
            incident.since,
            Step::Ping,
            Reason::TcpTimeout,
        );
        failure.address = Some([192, 0, 2, 7].into());
        let context = Context {
            failures: vec![failure],
            trace: Some("hop 2".to_owned()),
            ..Context::default()
        }
        .confined_to(&incident);
        let event = Event::Incident {
            change: Change::Opened,
            incident,
        };
        let notification = Notification::new("id", 0, event);
        let state = crate::ChannelState::default();
        let body = crate::channels::webhook::body(&with(&notification, &context), &state);
        assert!(body.contains(&format!(r#""place":"{place}""#)), "{body}");

        let message = Message::of(&with(&notification, &context));
        let facts = message.facts.iter();
        let text = String::from_iter(facts.map(|(label, text)| format!("{label}: {text}\n")));
        for part in expected
            .into_iter()
            .chain(["Address: 192.0.2.7", "Phase: TCP", "Trace: hop 2"])
        {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}

#[test]
fn a_rate_limit_on_renewals_does_not_ask_for_a_new_credential() {
    let mut limited = incident("renewal_limited", "X");
    limited.members[0].reason.clone_from(&limited.reason);
    limited.members[0].verdict = Some(Verdict::AuthWalled.into());
    let text = opening(limited, "token expired").plain(4_000);
    assert!(
        text.contains("Raise the token endpoint's rate limit"),
        "{text}"
    );
    assert!(!text.contains("credential"), "{text}");
}

#[test]
fn an_ended_login_links_to_its_renewal_until_it_is_resolved() {
    for (change, expected) in [
        (
            Change::Opened,
            Some("https://mesh.example/p/ui/monitors/docs/login"),
        ),
        (Change::Resolved, None),
    ] {
        let incident = Box::new(incident("auth_token_rejected", "X"));
        let facts = context(json!({ "facts": { "docs": { "cause": "login_ended" } } }));
        let mut notification = Notification::new("id", 0, Event::Incident { change, incident });
        notification.link = Some("https://mesh.example/p/ui/incidents/1".into());

        assert_eq!(
            Message::of(&with(&notification, &facts)).url("Log in again"),
            expected
        );
    }
}

/// Returns the message and the webhook's `resolution`.
fn report(change: Change, incident: Incident, context: &Context) -> (Message, serde_json::Value) {
    let incident = Box::new(incident);
    let notification = Notification::new("id", 0, Event::Incident { change, incident });
    let body = crate::channels::webhook::body(
        &with(&notification, context),
        &crate::ChannelState::default(),
    );
    let body: serde_json::Value = serde_json::from_str(&body).unwrap();
    (
        Message::of(&with(&notification, context)),
        body["data"]["resolution"].clone(),
    )
}

fn with(notification: &Notification, context: &Context) -> Notification {
    Notification {
        context: context.clone(),
        ..notification.clone()
    }
}

fn context(fields: serde_json::Value) -> Context {
    serde_json::from_value(fields).unwrap()
}

#[test]
fn the_wording_of_a_summary_decides_neither_the_resolution_nor_the_colour() {
    for summary in ["Other words", "X. The monitor was then edited"] {
        for (is_edited, resolution, tone) in [
            (true, "edited", Tone::Neutral),
            (false, "recovered", Tone::Good),
        ] {
            let mut ended = incident("server_5xx", summary);
            ended.state = api_types::incidents::IncidentState::Resolved.into();
            ended.resolved_at = Some(Time::default());
            ended.members[0].state = MemberState::Recovered.into();
            let facts = context(json!({ "facts": { "docs": { "ended_by_edit": is_edited } } }));
            let (message, found) = report(Change::Resolved, ended, &facts);
            assert_eq!(
                (found, message.tone),
                (json!(resolution), tone),
                "{summary}"
            );
        }
    }
}

#[test]
fn an_approval_names_its_author_and_is_not_a_recovery() {
    let mut ended = incident("contract_drift", "X");
    ended.state = api_types::incidents::IncidentState::Resolved.into();
    ended.resolved_at = Some(Time::default());
    ended.members[0].state = MemberState::Recovered.into();
    let approved = json!({ "at": Time::default(), "actor": "ana" });
    let facts = json!({ "docs": { "ended_by_edit": true, "approved": approved } });

    let (message, found) = report(Change::Resolved, ended, &context(json!({ "facts": facts })));
    let text = format!("{message:?}");
    assert_eq!(found, "recovered", "as in release 0.6.0");
    assert!(text.contains("Approved by ana"), "{text}");
    assert!(!text.to_lowercase().contains("recover"), "{text}");
}

#[test]
fn an_ending_for_one_channel_needs_no_sentence() {
    for ending in [
        "not_critical",
        "channel_changed",
        "channel_deleted",
        "not_routed",
    ] {
        let facts = context(json!({ "channel_ending": ending }));
        assert_eq!(
            report(Change::Resolved, incident("server_5xx", "X"), &facts).1,
            ending
        );
    }
}

#[test]
fn a_reworded_alert_keeps_its_severity_witnesses_and_edit() {
    let mut outage = incident("server_5xx", "Other words");
    outage.members[0].reason.clone_from(&outage.reason);
    outage.members[0].since = Time::from_unix_ms(20_000);
    let facts = context(json!({ "facts": { "docs": {
    "witnesses": { "failing": 2, "total": 3 },
    "edit": { "at": Time::default(), "actor": "ci" },
} } }));
    let (message, _) = report(Change::Opened, outage, &facts);
    let text = message.plain(4_000);
    assert_eq!(message.tone, Tone::Critical);
    assert!(text.contains("seen by 2 of 3 independent agents"), "{text}");
    assert!(
        text.contains("20 s after the monitor docs was edited by ci"),
        "{text}"
    );
}

#[test]
fn times_follow_the_summer_time_and_the_date_of_the_channel() {
    let berlin = Context {
        time_zone: Some("Europe/Berlin".to_owned()),
        ..Context::default()
    };
    let at = |text: &str| Time(text.parse().unwrap());
    let now = at("2026-07-01T22:30:00Z");
    assert_eq!(clock(now, &berlin, now), "00:30:00 CEST");
    assert_eq!(
        clock(at("2026-07-01T21:30:00Z"), &berlin, now),
        "2026-07-01 23:30:00 CEST"
    );
    assert_eq!(
        clock(at("2026-01-01T21:30:00Z"), &berlin, now),
        "2026-01-01 22:30:00 CET"
    );
    assert_eq!(clock(now, &Context::default(), now), "22:30:00 UTC");
}

#[test]
fn an_outage_names_its_address_and_counts_each_error() {
    let results = [
        ("eu", Reason::Server5xx, 500),
        ("us", Reason::Server5xx, 500),
        ("ap", Reason::Upstream5xx, 502),
    ];
    let witnesses = results.map(|(region, reason, _)| {
        json!({"agent": region, "region": region, "provider": region, "state": "failing", "reason": reason})
    });
    let failures = results.map(|(region, reason, status)| {
        let mut failure = IncidentFailure::new("docs", Time::default(), Step::Ping, reason);
        region.clone_into(&mut failure.agent);
        failure.http_status = Some(status);
        failure.address = Some([192, 0, 2, 7].into());
        failure
    });
    let mut outage = incident("server_5xx", "X, seen by 3 of 3 independent agents");
    outage.evidence = serde_json::from_value(json!({
        "monitor": "docs", "at": outage.since, "verdict": "outage", "why": "", "independent": 3,
        "independent_failing": 3, "independent_ok": 0, "witnesses": witnesses,
    }))
    .unwrap();

    let mut context = context(json!({ "failures": failures })).confined_to(&outage);
    context.facts = serde_json::from_value(outage_facts()).unwrap();
    let text = report(Change::Opened, outage, &context).0.plain(4_000);
    for part in [
        "Address: 192.0.2.7 (from eu)",
        "HTTP 500 from the server for 2 agents (eu, us); HTTP 502 from the gateway for 1 agent (ap)",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn an_update_cites_no_edit_deploy_or_start_of_a_monitor_that_its_title_omits() {
    let at = |minute: u64| Time::from_unix_ms(minute * 60_000);
    let mut shared = incident("server_5xx", "X");
    shared.members[0].reason = shared.reason.clone();
    let mut stats = shared.members[0].clone();
    stats.monitor = "stats".to_owned();
    stats.since = at(10);
    shared.members[0].since = at(15);
    shared.members.push(stats);
    shared.monitors.push("stats".to_owned());
    shared.since = at(10);
    let deploy = json!({ "id": 1, "monitor": "stats", "kind": "rollback", "at": at(9) });
    shared.deploy = serde_json::from_value(deploy).unwrap();
    let context = context(json!({ "facts": { "stats": { "edit": { "at": at(8) } } } }));

    for (state, is_cited) in [
        (MemberState::Failing, true),
        (MemberState::Recovered, false),
    ] {
        shared.members[1].state = state.into();
        for build in [short::message, incident::message] {
            let facts = build(Change::Updated, &shared, &context, at(20)).facts;
            let text = format!("{facts:?}");
            let cited = ["stats was edited", "rollback", "00:10"].map(|words| text.contains(words));
            assert_eq!(cited, [is_cited; 3], "{text}");
        }
    }
}

#[test]
fn a_name_that_has_moved_to_a_blocked_address_leads_to_its_dns_record() {
    let mut moved = incident("dns_blocked_addr", "X");
    moved.members[0].reason.clone_from(&moved.reason);
    let context = context(json!({ "facts": { "docs": { "cause": "blocked_address" } } }));

    let text = short::message(Change::Opened, &moved, &context, moved.since).plain(4_000);
    assert!(
        text.contains("Next step: Check the host's DNS record."),
        "{text}"
    );
}

#[test]
fn only_a_short_message_omits_a_trace_that_explains_nothing() {
    let mut incident = incident("tcp_reset", "");
    incident.regions = vec!["eu".to_owned()];
    let event = Event::Incident {
        change: Change::Opened,
        incident: Box::new(incident),
    };
    let notification = Notification::new("id", 0, event);

    for is_trace_irrelevant in [false, true] {
        let context = Context {
            trace: Some("All traces arrive".to_owned()),
            is_trace_irrelevant,
            ..Context::default()
        };
        let has_trace = |message: Message| message.facts.iter().any(|(label, _)| label == "Trace");
        assert!(has_trace(Message::of(&with(&notification, &context))));
        assert_eq!(
            has_trace(Message::current(&with(&notification, &context))),
            !is_trace_irrelevant
        );
    }
}

#[test]
fn an_edit_is_suspected_only_of_a_problem_that_it_can_cause() {
    for (verdict, reason, cause, is_suspected) in [
        ("outage", "server_5xx", "failures", true),
        ("unknown", "dns_blocked_addr", "no_verdict", true),
        ("unknown", "witnesses_silent", "no_verdict", false),
        ("unknown", "too_few_witnesses", "no_verdict", false),
    ] {
        let mut incident = incident(reason, "X");
        incident.members[0].verdict = serde_json::from_value(json!(verdict)).unwrap();
        let facts = json!({ "docs": { "cause": cause, "edit": { "at": Time::default() } } });
        let step = next_step(&incident, &[], &serde_json::from_value(facts).unwrap());

        assert_eq!(
            step.contains("Check the edit"),
            is_suspected,
            "{reason}: {step}"
        );
    }
}
