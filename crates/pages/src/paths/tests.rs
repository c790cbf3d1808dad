use super::graph::Line;
use super::*;
use crate::tests::sample::{self, comparison};

fn draw<'a>(traces: &'a TraceComparison, reason: &str) -> Paths<'a> {
    Paths::new("docs", Vec::new(), Some(traces), Some(reason)).unwrap()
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
        ("tls_timeout", "Failing", "Reaches the target", 0),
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
        let rows = Paths::of_status(&status, &findings).unwrap().rows;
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
        assert!(Paths::of_status(&status, &findings[..1]).is_none());
        let rows = Paths::of_status(&status, &findings).unwrap().rows;
        let row = rows.iter().find(|row| row.agent == "us-1").unwrap();
        assert_eq!(row.state.word, "OK", "{symptom}");
    }
}
