use model::trace::{Hop, HopAnswer, Protocol};

use super::*;
use crate::diagnostics::traceroute::change;

/// Builds a trace from hop addresses, where `*` is a hop that did not respond.
fn agent_trace(
    agent: &str,
    target: &str,
    hops: &[&str],
    end: TraceEnd,
    by: Option<&str>,
) -> AgentTrace {
    let answers = |address: &&str| {
        let answer = |address| HopAnswer {
            address,
            rtt_us: 1000,
        };
        address.parse().ok().map(answer).into_iter().collect()
    };
    let hops = (1..).zip(hops);
    let (region, provider) = agent.split_once('-').unwrap();
    AgentTrace {
        agent: agent.to_owned(),
        region: region.to_owned(),
        provider: provider.to_owned(),
        failing: true,
        at: 0,
        names: Default::default(),
        usual: None,
        trace: Trace {
            target: target.parse().unwrap(),
            protocol: Protocol::Tcp,
            end,
            by: by.map(|by| by.parse().unwrap()),
            hops: hops
                .map(|(hop, address)| Hop {
                    hop,
                    answers: answers(address),
                })
                .collect(),
            mtu: None,
            elapsed_us: 0,
        },
    }
}

const TARGET: &str = "203.0.113.9:443";

fn reaching() -> AgentTrace {
    let hops = ["10.0.0.1", "192.0.2.1", "203.0.113.1", "203.0.113.9"];
    agent_trace("us-beta", TARGET, &hops, TraceEnd::Reached, None)
}

#[test]
fn summarises_where_paths_diverge_and_end() {
    let eu = |hops: &[&str], end, by| agent_trace("eu-alpha", TARGET, hops, end, by);
    let table = [
        (
            eu(
                &["10.0.0.1", "*", "203.0.113.1", "198.51.100.9"],
                TraceEnd::Silent,
                None,
            ),
            "last common hop 203.0.113.1; eu-alpha gets no response after hop 4 (198.51.100.9)",
        ),
        (
            // Both agents have a gateway with this private address, but they are different routers.
            eu(&["10.0.0.1"], TraceEnd::Silent, None),
            "no hop in common; eu-alpha gets no response after hop 1 (10.0.0.1)",
        ),
        (
            eu(&[], TraceEnd::Silent, None),
            "no hop in common; eu-alpha gets no response from any hop",
        ),
        (
            eu(
                &["198.51.100.9"],
                TraceEnd::Prohibited,
                Some("198.51.100.9"),
            ),
            "no hop in common; hop 1 (198.51.100.9) blocks packets from eu-alpha",
        ),
        (
            eu(&[], TraceEnd::Unreachable, None),
            "no hop in common; the host of eu-alpha has no route to the target",
        ),
        (
            eu(&["*", "198.51.100.9"], TraceEnd::Loop, Some("198.51.100.9")),
            "no hop in common; packets from eu-alpha enter a routing loop at hop 2 (198.51.100.9)",
        ),
        (
            eu(&["203.0.113.9"], TraceEnd::Refused, None),
            "no hop in common; 203.0.113.9:443 refuses connections from eu-alpha",
        ),
        (
            eu(&["203.0.113.9"], TraceEnd::Reached, None),
            "packets from both agents reach 203.0.113.9:443, so the path is not blocked",
        ),
        (
            agent_trace("eu-alpha", "203.0.113.7:443", &[], TraceEnd::Silent, None),
            "the agents use different addresses, 203.0.113.7:443 (eu-alpha) and 203.0.113.9:443 (us-beta); no hop in \
             common; eu-alpha gets no response from any hop",
        ),
    ];
    for (failing, expected) in table {
        assert_eq!(summary(&[failing, reaching()], false), expected);
    }
}

#[test]
fn two_failing_traces_can_end_at_the_same_hop() {
    let hops = ["*", "203.0.113.1"];
    let both = ["eu-alpha", "us-beta"]
        .map(|agent| agent_trace(agent, TARGET, &hops, TraceEnd::Silent, None));
    assert_eq!(
        summary(&both, false),
        "last common hop 203.0.113.1; eu-alpha gets no response after hop 2 (203.0.113.1); \
         us-beta gets no response after hop 2 (203.0.113.1)"
    );
    assert_eq!(
        summary(&both[..1], false),
        "eu-alpha gets no response after hop 2 (203.0.113.1)"
    );
    assert_eq!(last_common_hop(&both[..1]), None);
}

#[test]
fn reports_a_smaller_path_mtu() {
    let mut failing = agent_trace(
        "eu-alpha",
        TARGET,
        &["203.0.113.9"],
        TraceEnd::Reached,
        None,
    );
    let mut other = reaching();
    (failing.trace.mtu, other.trace.mtu) = (Some(1400), Some(1500));
    assert!(
        summary(&[failing, other], false)
            .ends_with("; the path MTU is 1400 bytes from eu-alpha but 1500 bytes from us-beta")
    );
}

/// Within one private network, an address identifies the same router for all agents.
#[test]
fn private_hops_count_if_the_target_is_private() {
    let to = |agent, end| agent_trace(agent, "10.9.0.9:443", &["10.0.0.1"], end, None);
    let both = [to("eu-a", TraceEnd::Silent), to("us-b", TraceEnd::Reached)];
    assert_eq!(last_common_hop(&both), "10.0.0.1".parse().ok());
}

#[test]
fn a_stall_suggests_the_mtu_only_if_the_trace_arrives() {
    let pair = |target, end| [agent_trace("eu-a", target, &[], end, None), reaching()];
    let arrived = pair(TARGET, TraceEnd::Reached);
    let text = summary(&arrived, true);
    assert!(text.starts_with("small packets from eu-a reach 203.0.113.9:443, but"));
    assert!(text.contains("MTU black hole") && !text.contains("not blocked"));
    assert_eq!(summary(&arrived[..1], true), text);

    let elsewhere = summary(&pair("203.0.113.7:443", TraceEnd::Reached), true);
    assert!(elsewhere.starts_with("the server at 203.0.113.7:443 may be hanging:"));
    assert!(elsewhere.contains("another address, 203.0.113.9:443") && elsewhere.contains("MTU"));
    assert!(!summary(&pair(TARGET, TraceEnd::Silent), true).contains("MTU"));
}

#[test]
fn hops_differ_from_the_usual_ones_only_by_prefix() {
    use TraceEnd::{Reached, Silent, Unreachable};
    for (hops, end, expected) in [
        ("10.0.0.7 192.0.2.2 203.0.113.2 203.0.113.9", Reached, None),
        ("10.0.0.1 * 192.0.2.1 * 203.0.113.9", Reached, None),
        ("10.0.0.1", Silent, None),
        ("10.0.0.1 192.0.2.1 192.0.2.1", Unreachable, None),
        ("* 198.51.100.1", Silent, Some(2)),
        ("10.0.0.1 203.0.113.1 203.0.113.9", Reached, Some(2)),
    ] {
        let seen = agent_trace(
            "us-beta",
            TARGET,
            &Vec::from_iter(hops.split(' ')),
            end,
            None,
        );
        let changed = change::first_changed_hop(&seen.trace, &reaching().trace);
        assert_eq!(changed.map(|it| it.number), expected, "{hops}");
    }
}

#[test]
fn a_delay_is_stated_against_the_usual_trace() {
    let timed = |times: [u64; 4]| {
        let mut seen = reaching();
        for (hop, ms) in seen.trace.hops.iter_mut().zip(times) {
            hop.answers[0].rtt_us = ms * 1000;
        }
        seen
    };
    let mut seen = timed([1, 200, 301, 302]);
    seen.trace.hops[2].answers[0].address = [198, 51, 100, 1].into();
    seen.usual = Some(Box::new(timed([1, 200, 201, 202])));
    assert_eq!(
        change::describe(&seen),
        [
            "the route from us-beta leaves the usual one at hop 3 (198.51.100.1 instead of 203.0.113.1)",
            "the round trip from us-beta is 302 ms instead of the usual 202 ms",
        ]
    );
    assert!(
        delay(&[seen])
            .unwrap()
            .contains("adds 100 ms between hop 2 (192.0.2.1) and hop 3")
    );
}
