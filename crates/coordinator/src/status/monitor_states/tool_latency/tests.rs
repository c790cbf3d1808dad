use super::*;

/// The milliseconds in `fetch`, `search` and the rest of a probe, and its retransmissions.
type Probe = [u32; 4];

const NORMAL: Probe = [40, 100, 60, 0];
const SLOW_SEARCH: Probe = [40, 800, 60, 0];
const BLAME: &str = "The tool search takes 800 ms, and usually 100 ms";

fn record(baselines: &mut ToolBaselines, agent: &str, probe: Probe, count: usize) {
    let [fetch, search, rest, retransmits] = probe;
    let call = |tool: &str, ms: u32| v1::CallTiming {
        tool: tool.to_owned(),
        us: ms * 1000,
    };
    let timing = v1::ProbeTiming {
        calls: vec![call("fetch", fetch), call("search", search)],
        retransmits: Some(retransmits),
        ..Default::default()
    };

    for _ in 0..count {
        baselines.record(
            agent,
            &timing,
            u64::from(fetch + search + rest) * 1000,
            0,
            60_000,
        );
    }
}

fn blame(baselines: &ToolBaselines) -> Option<String> {
    ToolLatency::describe_slow(&baselines.latencies(|_, _| true))
}

#[test]
fn blames_a_tool_only_if_it_has_slowed_alone() {
    for (case, probe, count, expected) in [
        ("one tool", SLOW_SEARCH, 2, Some(BLAME)),
        ("one probe", SLOW_SEARCH, 1, None),
        ("a small rise", [40, 300, 60, 0], 5, None),
        ("every tool", [740, 800, 60, 0], 5, None),
        ("every request", [740, 800, 1460, 0], 5, None),
        ("a large result on a slow path", [240, 900, 660, 0], 5, None),
        ("packet loss", [40, 800, 60, 2], 5, None),
    ] {
        let mut baselines = ToolBaselines::default();
        record(&mut baselines, "eu", [900, 3000, 60, 0], 1);
        record(&mut baselines, "eu", NORMAL, 3);
        record(&mut baselines, "eu", probe, count);
        assert_eq!(blame(&baselines).as_deref(), expected, "{case}");
    }
}

#[test]
fn blame_needs_half_of_the_agents_and_lasts_until_the_tool_recovers() {
    let mut baselines = ToolBaselines::default();
    for agent in ["ap", "eu", "us"] {
        record(&mut baselines, agent, NORMAL, 20);
    }

    record(&mut baselines, "eu", SLOW_SEARCH, 3 * 1440);
    assert_eq!(blame(&baselines), None);

    record(&mut baselines, "us", SLOW_SEARCH, 3 * 1440);
    assert!(blame(&baselines).is_some());

    record(&mut baselines, "us", NORMAL, 2);
    assert_eq!(blame(&baselines), None);
}
