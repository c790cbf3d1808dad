mod paths;

use std::time::Duration;

use api_types::gate_evidence::{ConditionState, Decision};
use serde_json::{Value, json};

use crate::{Agent, Condition, Gate, Ms, Probe, ProbeResult};

const FAST: ProbeResult = ProbeResult::Ok(Duration::from_millis(80));
const SLOW: ProbeResult = ProbeResult::Ok(Duration::from_millis(300));

/// Returns agent `n` of eight: two in each of four regions, on four providers.
fn agent(n: u64) -> Agent {
    Agent {
        name: n.to_string(),
        region: format!("r{}", n / 2),
        provider: format!("p{}", (n / 2 + n % 2) % 4),
        baseline_p95: Some(Duration::from_millis(100)),
    }
}

fn gate_with(spec: Value, version: Option<&str>, agents: impl Iterator<Item = Agent>) -> Gate {
    let mut gate = Gate::new(
        serde_json::from_value(spec).unwrap(),
        version.map(str::to_owned),
        0,
    );
    agents.for_each(|agent| gate.add_agent(agent));
    gate
}

fn gate(spec: Value) -> Gate {
    gate_with(spec, None, (0..8).map(agent))
}

/// Gives each agent a probe of version `v1` every 5 s. `result` receives the agent and the second.
fn run(gate: &mut Gate, seconds: std::ops::Range<Ms>, result: impl Fn(u64, Ms) -> ProbeResult) {
    for second in seconds.step_by(5) {
        let started = second * 1000;
        for n in 0..8 {
            let (result, version) = (result(n, second), Some("v1"));
            gate.handle_probe(
                &n.to_string(),
                Probe {
                    started,
                    result,
                    version,
                },
                started,
            );
        }
        gate.advance(started + 5000);
    }
}

fn decide(spec: Value, result: impl Fn(u64, Ms) -> ProbeResult) -> Gate {
    let mut gate = gate(spec);
    run(&mut gate, 0..1000, result);
    gate
}

fn when(is_bad: bool, bad: ProbeResult) -> ProbeResult {
    if is_bad { bad } else { FAST }
}

#[test]
fn promotes_when_the_observation_time_ends_and_ignores_the_warmup() {
    let gate = decide(json!({}), |_, second| {
        when(second < 30, ProbeResult::ServerError)
    });
    assert_eq!(
        (gate.decision(), gate.decided_at()),
        (Decision::Promote, Some(330_000))
    );
    let errors = gate.evidence().errors;
    assert_eq!((errors.probes, errors.bad), (8 * 60, 0));
}

#[test]
fn the_default_timeout_waits_for_a_tool_that_is_slow_but_works() {
    for (spec, decision) in [
        (json!({}), Decision::Promote),
        (json!({ "timeout": "10m" }), Decision::Inconclusive),
    ] {
        let agents = [0, 2].map(|n| Agent {
            baseline_p95: None,
            ..agent(n)
        });
        let mut gate = gate_with(spec, None, agents.iter().cloned());
        gate.handle_schedule(Duration::from_secs(5), &agents);
        for started in (0..1_800_000).step_by(15_000) {
            let probe = Probe {
                started,
                result: ProbeResult::Ok(Duration::from_secs(13)),
                version: None,
            };
            for agent in &agents {
                gate.handle_probe(&agent.name, probe, started + 13_000);
            }
            gate.advance(started + 13_000);
        }
        assert_eq!(gate.decision(), decision, "{}", gate.why());
    }
}

#[test]
fn rolls_back_errors_or_slowness_in_all_regions() {
    for (bad, words) in [
        (ProbeResult::NetworkError, "Failures remain"),
        (SLOW, "Slow probes remain"),
    ] {
        let gate = decide(json!({}), |n, second| {
            when((n + second / 5).is_multiple_of(3), bad)
        });
        assert_eq!(gate.decision(), Decision::Rollback);
        assert!(gate.why().contains(words), "{}", gate.why());
    }
}

#[test]
fn one_failing_provider_neither_rolls_back_nor_blocks() {
    for bad in [ProbeResult::ServerError, ProbeResult::NetworkError, SLOW] {
        let gate = decide(json!({}), |n, _| when(agent(n).provider == "p1", bad));
        assert_eq!(gate.decision(), Decision::Promote, "{bad:?}");
    }
}

#[test]
fn one_region_rolls_back_only_for_errors_from_the_server() {
    let gate = decide(json!({}), |n, _| when(n < 2, ProbeResult::ServerError));
    assert_eq!(gate.decision(), Decision::Rollback);
    assert!(gate.why().contains("failed in r0"), "{}", gate.why());
    for bad in [ProbeResult::NetworkError, SLOW] {
        let gate = decide(json!({}), |n, _| when(n < 2, bad));
        assert_eq!(
            (gate.decision(), gate.decided_at()),
            (Decision::Inconclusive, Some(630_000))
        );
    }
}

#[test]
fn fifteen_seconds_of_total_failure_do_not_roll_back() {
    let gate = decide(json!({}), |_, second| {
        when((30..45).contains(&second), ProbeResult::ServerError)
    });
    assert_ne!(gate.decision(), Decision::Rollback);
}

#[test]
fn is_inconclusive_without_two_independent_witnesses() {
    for (agents, words) in [(0, "No agent"), (1, "two agents"), (2, "two agents")] {
        for result in [FAST, ProbeResult::NetworkError] {
            let mut gate = gate_with(json!({}), None, (0..agents).map(agent));
            run(&mut gate, 0..335, |_, _| result);
            assert_eq!(gate.decision(), Decision::Inconclusive);
            assert!(gate.why().contains(words), "{}", gate.why());
        }
    }
}

#[test]
fn refused_probes_and_a_silent_region_prevent_a_promotion() {
    let gate = decide(json!({}), |_, _| ProbeResult::Uncounted);
    assert_eq!(gate.decision(), Decision::Inconclusive);
    assert!(gate.why().contains("not counted"), "{}", gate.why());
    assert!(!gate.why().contains("two agents"), "{}", gate.why());
    let gate = decide(json!({}), |n, _| when(n >= 6, ProbeResult::Uncounted));
    assert_eq!(gate.decision(), Decision::Inconclusive);
    assert!(gate.why().contains("15% in r3"), "{}", gate.why());
}

#[test]
fn probes_of_the_old_version_do_not_promote_the_new_one() {
    let mut gate = gate_with(json!({}), Some("v2"), (0..8).map(agent));
    run(&mut gate, 0..400, |_, _| FAST);
    assert_eq!(gate.why(), "No probe has seen version v2.");
    let probe = Probe {
        started: 400_000,
        result: FAST,
        version: Some("v2"),
    };
    gate.handle_probe("0", probe, 400_000);
    run(&mut gate, 400..700, |_, _| FAST);
    assert_eq!(gate.evidence().version_seen, Some(true));
    assert_eq!(gate.decision(), Decision::Inconclusive);

    let mut gate = gate_with(json!({}), Some("v1"), (0..8).map(agent));
    run(&mut gate, 0..700, |_, _| FAST);
    assert_eq!(gate.decision(), Decision::Promote);
}

#[test]
fn latency_is_untested_without_a_baseline_or_a_limit() {
    let new = |n| Agent {
        baseline_p95: None,
        ..agent(n)
    };
    for (spec, decision) in [
        (json!({}), Decision::Promote),
        (json!({"max_p95": "200ms"}), Decision::Rollback),
    ] {
        let mut gate = gate_with(spec, None, (0..8).map(new));
        run(&mut gate, 0..700, |_, _| SLOW);
        assert_eq!(gate.decision(), decision);
        assert_eq!(
            gate.evidence().latency.is_none(),
            decision == Decision::Promote
        );
    }
}

#[test]
fn outage_counts_only_if_it_begins_after_the_warmup() {
    let mut gate = gate(json!({}));
    gate.handle_breaking_drift(29_000);
    gate.handle_outage(29_000, 40_000);
    assert_eq!(gate.decision(), Decision::Pending);
    let mut drifted = gate.clone();
    drifted.handle_breaking_drift(30_000);
    gate.handle_outage(41_000, 42_000);
    assert_eq!(
        [gate.decision(), drifted.decision()],
        [Decision::Rollback; 2]
    );
}

#[test]
fn armed_gate_rolls_back_only_until_its_time_ends() {
    for (fault, decision) in [(400, Decision::Rollback), (940, Decision::Promote)] {
        let mut gate = gate(json!({"armed_for": "10m"}));
        run(&mut gate, 0..1500, |_, second| {
            when(second >= fault, ProbeResult::ServerError)
        });
        assert_eq!(gate.decision(), decision);
        assert!(!gate.is_running());
    }
}

#[test]
fn interruption_keeps_a_promotion() {
    let mut gate = gate(json!({"armed_for": "10m"}));
    let mut pending = gate.clone();
    pending.interrupt("Maintenance began.", 1000);
    assert_eq!(
        (pending.decision(), &*pending.why()),
        (Decision::Inconclusive, "Maintenance began.")
    );
    run(&mut gate, 0..400, |_, _| FAST);
    gate.interrupt("Maintenance began.", 400_000);
    gate.handle_outage(401_000, 401_000);
    assert_eq!(gate.decision(), Decision::Promote);
}

/// One of eight agents fails, which is 12.5% of the probes.
#[test]
fn fixed_threshold_pools_all_agents_and_waits_for_a_whole_window() {
    let rule = |rate| json!({"thresholds": [{"error_rate": rate, "for": "2m"}]});
    let gate = decide(rule(0.12), |n, _| when(n == 0, ProbeResult::ServerError));
    assert_eq!(
        (gate.decision(), gate.decided_at()),
        (Decision::Rollback, Some(150_000))
    );
    let gate = decide(rule(0.13), |n, _| when(n == 0, ProbeResult::ServerError));
    assert_eq!(gate.decision(), Decision::Promote);
    let gate = decide(
        json!({"thresholds": [{"p95": "250ms", "for": "7m"}]}),
        |n, _| when(n == 0, SLOW),
    );
    assert_eq!(
        (gate.decision(), gate.decided_at()),
        (Decision::Rollback, Some(450_000))
    );
}

#[test]
fn promql_condition_needs_a_recent_result_and_fires_after_its_time() {
    let spec = json!({"promql": [{"name": "memory", "query": "m", "max": 1, "for": "1m"}]});
    let with = |state: &dyn Fn(Ms) -> Option<ConditionState>| {
        let mut gate = gate(spec.clone());
        for second in (0..700).step_by(10) {
            if let Some(state) = state(second) {
                gate.handle_condition(Condition::Promql(0), state, "the value is 2", second * 1000);
            }
            run(&mut gate, second..second + 10, |_, _| FAST);
        }
        gate.decision()
    };
    let failing_until = |end| {
        move |s| {
            Some(if s <= end {
                ConditionState::Failing
            } else {
                ConditionState::Passing
            })
        }
    };
    assert_eq!(with(&failing_until(80)), Decision::Promote);
    assert_eq!(with(&failing_until(90)), Decision::Rollback);
    assert_eq!(
        with(&|_| Some(ConditionState::NoData)),
        Decision::Inconclusive
    );
    assert_eq!(
        with(&|s| (s < 200).then_some(ConditionState::Passing)),
        Decision::Inconclusive
    );
}

#[test]
fn history_check_must_pass_and_only_that_of_another_monitor_rolls_back() {
    for (monitor, state, decision, second) in [
        (None, ConditionState::Passing, Decision::Promote, 330),
        (None, ConditionState::Failing, Decision::Inconclusive, 330),
        (None, ConditionState::NoData, Decision::Inconclusive, 630),
        (
            Some("stage"),
            ConditionState::Failing,
            Decision::Rollback,
            5,
        ),
    ] {
        let history = json!({"monitor": monitor, "availability": 99.9, "for": "24h"});
        let mut gate = gate(json!({ "history": history }));
        gate.handle_condition(Condition::History, state, "", 0);
        run(&mut gate, 0..700, |_, _| FAST);
        let decided = (gate.decision(), gate.decided_at());
        assert_eq!(decided, (decision, Some(second * 1000)), "{state:?}");
    }
}

#[test]
fn gate_that_cannot_promote_ends_at_once_unless_a_rule_can_roll_back() {
    let threshold = json!({"thresholds": [{"error_rate": 0.05, "for": "1m"}]});
    for (spec, decision, second) in [
        (json!({}), Decision::Inconclusive, 5),
        (threshold, Decision::Rollback, 90),
    ] {
        let mut gate = gate_with(spec, None, (0..1).map(agent));
        gate.handle_schedule(Duration::from_secs(5), &[agent(0)]);
        assert!(gate.why().contains("cannot promote"), "{}", gate.why());
        run(&mut gate, 0..700, |_, _| ProbeResult::NetworkError);
        let decided = (gate.decision(), gate.decided_at());
        assert_eq!(decided, (decision, Some(second * 1000)));
    }
}

/// One agent in each region needs 20 probes, because ln 20 / ln(0.99 / 0.85) is 19.6.
#[test]
fn long_interval_extends_the_default_timeout_and_is_reported_for_an_explicit_one() {
    let agents: Vec<Agent> = (0..8).map(agent).collect();
    let start = |spec, seconds| {
        let mut gate = gate(spec);
        gate.handle_schedule(Duration::from_secs(seconds), &agents);
        gate
    };
    assert_eq!(start(json!({}), 6).timeout_at(), 630_000);
    let explicit = start(json!({"timeout": "10m"}), 60);
    assert!(
        explicit.why().contains("at least 20m"),
        "{}",
        explicit.why()
    );
    for (mut gate, result, decision) in [
        (explicit, FAST, Decision::Inconclusive),
        (start(json!({}), 60), FAST, Decision::Promote),
        (start(json!({}), 60), SLOW, Decision::Rollback),
    ] {
        for second in (0..2000).step_by(60) {
            run(&mut gate, second..second + 1, |_, _| result);
        }
        assert_eq!(gate.decision(), decision, "{}", gate.why());
    }
}

#[test]
fn old_results_do_not_promote_a_version_that_now_refuses_every_probe() {
    let gate = decide(json!({}), |_, second| {
        when(second >= 200, ProbeResult::Uncounted)
    });
    assert_eq!(gate.decision(), Decision::Inconclusive);
    assert!(gate.why().contains("too old"), "{}", gate.why());
}

#[test]
fn refusals_at_the_end_of_the_observation_prevent_a_promotion() {
    let gate = decide(json!({}), |_, at| when(at >= 310, ProbeResult::Uncounted));
    assert_eq!(gate.decision(), Decision::Inconclusive);
}

#[test]
fn lockout_rolls_back_only_if_probes_after_the_warmup_are_refused() {
    for (until, expected) in [(30, Decision::Pending), (99, Decision::Rollback)] {
        let mut gate = gate(json!({}));
        for at in (0..60).step_by(5) {
            let result = when(at < until, ProbeResult::Uncounted);
            run(&mut gate, at..at + 5, |_, _| result);
            gate.handle_lockout("Locked out.", at * 1000);
        }
        assert_eq!(gate.decision(), expected);
    }
}

#[test]
fn serialised_gate_reaches_the_same_decision() {
    let result =
        |n: u64, second: Ms| when((n + second / 5).is_multiple_of(7), ProbeResult::ServerError);
    let whole = decide(json!({}), result);
    let mut first = gate(json!({}));
    run(&mut first, 0..45, result);
    assert_eq!(first.decision(), Decision::Pending);
    let mut second: Gate = serde_json::from_value(serde_json::to_value(&first).unwrap()).unwrap();
    run(&mut second, 45..1000, result);
    assert_eq!(
        (second.decided_at(), second.why()),
        (whole.decided_at(), whole.why())
    );
}
