use std::collections::BTreeSet;

use super::graph::Line;
use super::*;
use crate::tests::sample::{self, comparison};

fn draw<'a>(traces: &'a TraceComparison, reason: &str) -> Paths<'a> {
    Paths::new("docs", Vec::new(), Some(traces), Some(reason))
}

fn traces(target: &str, end: &str, affected: &str, other: &str) -> TraceComparison {
    serde_json::from_value(comparison(target, end, affected, other)).unwrap()
}

#[test]
fn routers_merge_unless_they_are_private_or_would_close_a_cycle() {
    let both = "10.0.0.1 192.0.2.1";
    for (target, affected, other, routers, silent) in [
        ("203.0.113.80", both, both, 3, 0),
        ("10.0.0.80", both, both, 2, 0),
        ("10.0.0.80", both, "192.0.2.1 10.0.0.1", 3, 0),
        ("10.0.0.80", "10.0.0.1 10.0.0.2 10.0.0.1 10.0.0.1", "", 4, 0),
        ("10.0.0.80", "* * 10.0.0.1 *", "* 10.0.0.1", 1, 2),
        ("10.0.0.80", "", "", 0, 0),
    ] {
        let traces = traces(target, "silent", affected, other);
        let graph = draw(&traces, "tcp_timeout").graph;
        let counts =
            [Kind::Router, Kind::Silent, Kind::Stop, Kind::Target].map(|it| graph.count(it));
        assert_eq!(counts, [routers, silent, 1, 1], "{affected} and {other}");
    }
}

#[test]
fn a_delay_is_marked_only_for_the_slow_agent_of_a_latency_finding() {
    let hops = "192.0.2.1 * 192.0.2.3=401 203.0.113.80=402";
    let traces = traces("203.0.113.80", "reached", hops, hops);
    for (reason, state, finding, links) in [
        ("latency", "Slow", "+400", 2),
        ("loss", "Lossy", "Reaches the target", 0),
        (
            "tls_timeout",
            "Failing",
            "Packets arrive, but probes fail",
            0,
        ),
    ] {
        let paths = draw(&traces, reason);
        assert_eq!(paths.rows[0].state.word, state);
        assert!(paths.rows[0].finding().starts_with(finding), "{reason}");
        let marked = paths.graph.links.iter().filter(|it| it.line >= Line::Slow);
        assert_eq!(marked.count(), links, "{reason}");
    }
}

#[test]
fn each_address_of_the_target_has_a_node() {
    let mut both = traces("203.0.113.80", "refused", "", "");
    both.agents[1] = traces("203.0.113.81", "refused", "", "").agents.remove(1);
    assert_eq!(draw(&both, "tcp_refused").graph.count(Kind::Target), 2);
}

#[test]
fn each_agent_has_the_state_of_its_own_failure_or_finding() {
    let (slow, lossy) = ("slow_network", "loss");
    for (verdict, symptoms, expected) in [
        (
            "regional",
            [(lossy, "eu"), (slow, "ap")],
            ["Failing", "Slow", "OK"],
        ),
        (
            "degraded",
            [(lossy, "eu"), (slow, "ap")],
            ["Lossy", "Slow", "OK"],
        ),
        (
            "degraded",
            [(lossy, "eu"), (slow, "eu")],
            ["Lossy", "OK", "OK"],
        ),
        (
            "degraded",
            [(slow, "ap"), ("added_later", "us")],
            ["Degraded", "Slow", "Affected"],
        ),
    ] {
        let mut status = sample::status("docs", verdict, 60);
        status["witnesses"]["failing"] = serde_json::json!([{
            "agent": "eu-1", "region": "eu", "provider": "a", "probe_at": status["since"], "in_a_row": 2,
        }]);
        let status = serde_json::from_value(status).unwrap();
        let findings = symptoms.map(|(symptom, region)| {
            serde_json::from_value(sample::network_finding(symptom, region)).unwrap()
        });
        let rows = Paths::of_status(&status, &findings).rows;
        for (agent, word) in ["eu-1", "ap-1", "us-1"].into_iter().zip(expected) {
            let row = rows.iter().find(|row| row.agent == agent).unwrap();
            assert_eq!(row.state.word, word, "{agent}: {verdict} {symptoms:?}");
        }
    }
}

#[test]
fn finding_about_addresses_marks_no_agent() {
    let status = serde_json::from_value(sample::status("docs", "up", 60)).unwrap();
    let finding =
        |symptom, region| serde_json::from_value(sample::network_finding(symptom, region)).unwrap();
    for symptom in [
        "bad_address",
        "ipv4_broken",
        "ipv6_broken",
        "no_ipv4",
        "private_address",
    ] {
        let findings = [finding(symptom, "us"), finding("loss", "ap")];
        let rows = Paths::of_status(&status, &findings).rows;
        let row = rows.iter().find(|row| row.agent == "us-1").unwrap();
        assert_eq!(row.state.word, "OK", "{symptom}");
    }
}

fn with_routes<'a>(
    status: &'a Status,
    findings: &'a [NetworkFinding],
    routes: &'a Routes,
) -> Paths<'a> {
    let mut frame = Frame {
        now: status.as_of,
        ..Frame::default()
    };
    frame.scopes.write = true;
    let mut paths = Paths::of_status(status, findings);
    paths.add_routes(routes, status, findings, frame);
    paths
}

fn decode<T: serde::de::DeserializeOwned>(json: serde_json::Value) -> T {
    serde_json::from_value(json).unwrap()
}

#[test]
fn trace_is_shown_only_if_it_ran_during_the_present_state() {
    // The finding is 1,500 s old.
    for (verdict, verdict_age, has_finding, trace_age, is_shown) in [
        ("degraded", 60, true, 1400, true),
        ("degraded", 9000, true, 1600, false),
        ("regional", 60, false, 50, true),
        ("regional", 60, false, 70, false),
        ("up", 60, false, 70, false),
        ("up", 9000, false, 70, true),
        ("up", 9000, false, 4000, false),
    ] {
        let status = decode(sample::status("docs", verdict, verdict_age));
        let finding = has_finding.then(|| decode(sample::network_finding("slow_network", "eu")));
        let routes = decode(sample::routes(&["eu-1", "us-1"], trace_age, ""));
        let html = with_routes(&status, finding.as_slice(), &routes).to_string();
        for text in ["198.51.100.77", "leaves its usual route at hop 3"] {
            assert_eq!(html.contains(text), is_shown, "{verdict} {trace_age}");
        }
        assert!(
            !html.contains("ends after"),
            "the summary is of another trace"
        );
    }
}

#[test]
fn agent_without_a_trace_is_drawn_to_its_own_address() {
    let status = decode(sample::status("docs", "up", 9000));
    let routes = decode(sample::routes(&["eu-1"], 600, ""));
    let mut paths = with_routes(&status, &[], &routes);
    let mut own = AddressStatus::new("203.0.113.12".parse().unwrap(), "ok".to_owned());
    own.ok.push("us-1".to_owned());

    paths.add_addresses("docs", &[own]);

    // The other agents may use either address.
    let targets = paths
        .graph
        .nodes
        .iter()
        .filter(|node| node.kind == Kind::Target);
    let names = BTreeSet::from_iter(targets.map(|node| &*node.title));
    assert_eq!(
        Vec::from_iter(names),
        ["203.0.113.12", "203.0.113.80", "docs"]
    );
    assert!(!paths.needs_attention());
}

#[test]
fn card_without_a_trace_is_hidden_unless_one_is_pending() {
    let status = decode(sample::status("docs", "outage", 60));
    let mut routes = decode(sample::routes(&["eu-1"], 600, ""));
    assert!(!with_routes(&status, &[], &routes).has_content());
    routes.pending = true;
    let paths = with_routes(&status, &[], &routes);
    let html = paths.to_string();
    assert!(paths.has_content() && html.contains("queued or running"));
    assert!(!html.contains("Trace again") && !html.contains("<svg"));
}

#[test]
fn both_routes_are_drawn_and_copied_and_names_stay_text() {
    let status = decode(sample::status("docs", "degraded", 600));
    let findings = [decode(sample::network_finding("slow_network", "eu"))];
    let routes = decode(sample::routes(&["eu-1"], 2, "\n</pre><img>"));
    let paths = with_routes(&status, &findings, &routes);
    assert!(paths.rows[1].is_usual && paths.rows[2].trace.is_none());
    assert_eq!(paths.graph.count(Kind::Target), 1);
    let changed = paths.graph.nodes.iter().filter(|node| node.is_changed);
    assert_eq!(
        Vec::from_iter(changed.filter_map(|node| node.title.lines().next())),
        ["198.51.100.77"]
    );
    assert_eq!(
        paths.ticket().unwrap(),
        "\
From eu-1 (region eu, provider hetzner): Slow. +391 ms after hop 2.
Since 2026-11-20 13:40:02 UTC: The round trip from eu is 420 ms, and is usually 20 ms
Route to 203.0.113.80:443 (tcp) at 2026-11-20 14:05:00 UTC
  1  192.0.2.1  1 ms
  2  192.0.2.101  3 ms
  3  ae-7.sin.transit.example </pre><img> (198.51.100.77)  400 ms  [first difference]
  4  *
  5  203.0.113.1  419 ms
  6  203.0.113.80  420 ms
Usual route to 203.0.113.80:443 (tcp) at 2026-11-17 14:05:02 UTC
  1  192.0.2.1  1 ms
  2  192.0.2.101  3 ms
  3  be-2.fra.peering.example (198.18.0.9)  9 ms  [first difference]
  4  203.0.113.1  19 ms
  5  203.0.113.80  20 ms
"
    );
    let html = paths.to_string();
    assert!(html.contains("&#60;img&#62;") && !html.contains("<img"));
    assert!(html.contains("Trace again"));
}
