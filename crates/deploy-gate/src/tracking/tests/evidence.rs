//! Late evidence, refusals and small fleets.

mod assessment;
mod rollouts;
mod widgets;

use std::ops::Range;
use std::time::Duration;

use api_types::Time;
use api_types::gate_evidence::Decision::{Inconclusive, Pending, Promote, Rollback};
use api_types::gates::Gate;
use model::{Failure, Outcome, Phase, Reason, Step, WidgetReport};
use serde_json::{Value, json};

use crate::Ms;
use crate::tracking::baseline::{Samples, Usual};
use crate::tracking::{
    AgentState, Baseline, BreakingChange, History, Observation, PastProbe, Watch,
};

/// Agents are named `REGION/PROVIDER/NUMBER`.
pub(super) const PAIR: &[&str] = &["eu/a/1", "us/b/1"];
const ONE: &[&str] = &["eu/a/1"];
const CLUSTER: &[&str] = &["eu/a/1", "eu/a/2", "eu/a/3"];

pub(super) fn observation(agents: &[&str]) -> Observation {
    let state = |name: &&str| AgentState {
        name: (*name).to_owned(),
        region: name[..2].to_owned(),
        provider: name[3..4].to_owned(),
        is_connected: true,
        may_vote: true,
        absent_since: None,
        server_version: None,
    };
    Observation {
        agents: agents.iter().map(state).collect(),
        interval: Some(Duration::from_secs(1)),
        ..Observation::default()
    }
}

pub(super) fn when(is_bad: bool, reason: Reason) -> Outcome {
    if is_bad {
        Outcome::of_failure(Failure {
            phase: Phase::Connect,
            step: Step::ToolsList,
            reason,
        })
    } else {
        Outcome::Ok
    }
}

fn fails(is_bad: bool) -> Outcome {
    when(is_bad, Reason::TcpRefused)
}

/// Returns a baseline of these probes, each with its agent and its start.
fn baseline_of<'a>(
    probes: impl IntoIterator<Item = (&'a str, Ms, Outcome, Option<WidgetReport>)>,
) -> Baseline {
    let mut samples = Samples::default();
    for (agent, started, outcome, report) in probes {
        samples.add(PastProbe {
            agent,
            started,
            outcome: &outcome,
            took: Duration::ZERO,
            version: None,
            widgets: report.map(|report| (started, report)),
        });
    }

    let mut usual = Usual::of(&[&samples]);
    usual.p95s.clear();
    Baseline {
        usual,
        ..Baseline::default()
    }
}

/// A gate with a probe every second. Times are in seconds.
struct Run {
    history: History,
    watch: Watch,
    seen: Observation,
}

impl Run {
    fn new(seen: Observation, mut rules: Value) -> Self {
        (rules["interval"], rules["warmup"]) = (json!("1s"), json!("1ms"));
        let (gate, rules) = (
            Gate::new(1, "docs", Time::from_unix_ms(0)),
            serde_json::from_value(rules).unwrap(),
        );
        Self {
            watch: Watch::start(gate, 0, rules, &History::default(), &seen),
            seen,
            history: History::default(),
        }
    }

    /// A dozen faultless probes allow a promotion after 45 s.
    fn lenient(agents: &[&str]) -> Self {
        let shares = json!({ "acceptable": 0.05, "limit": 0.3 });
        Self::new(
            observation(agents),
            json!({ "for": "45s", "timeout": "60s", "error_rate": shares }),
        )
    }

    fn upload(
        &mut self,
        agent: &str,
        seconds: Range<Ms>,
        now: Ms,
        outcome: impl Fn(Ms) -> Outcome,
    ) {
        for second in seconds {
            let took = Duration::from_millis(50);
            self.watch.handle_probe(
                agent,
                second,
                second * 1000 + 500,
                &outcome(second),
                took,
                now * 1000,
            );
            self.watch.handle_self_test(agent, second);
        }
    }

    /// Runs the gate while `agents` report.
    fn run(
        &mut self,
        agents: &[&str],
        seconds: Range<Ms>,
        outcome: impl Fn(&str, Ms) -> Outcome,
    ) -> &Gate {
        for second in seconds {
            for agent in agents {
                self.upload(agent, second..second + 1, second + 1, |at| {
                    outcome(agent, at)
                });
            }
            self.watch
                .tick(&self.seen, &self.history, (second + 1) * 1000);
        }
        &self.watch.gate
    }

    fn restart(&mut self, now: Ms) {
        self.watch = serde_json::from_value(serde_json::to_value(&self.watch).unwrap()).unwrap();
        self.watch.resume(now * 1000);
    }
}

#[test]
fn restarted_gate_decides_as_if_it_had_seen_the_missing_time() {
    for (broken, decision) in [(0..0, Promote), (32..999, Rollback), (32..74, Rollback)] {
        let outcome = |at| fails(broken.contains(&at));
        let mut run = Run::lenient(PAIR);
        run.run(PAIR, 0..32, |_, at| outcome(at));
        run.restart(74);
        run.run(&[], 74..100, |_, at| outcome(at));
        run.upload(PAIR[0], 32..100, 100, outcome);
        let gate = run.run(&PAIR[..1], 100..133, |_, at| outcome(at));
        assert_eq!(gate.why, "The latest results of us/b/1 have not arrived.");
        assert_eq!(gate.decision, Pending);
        run.upload(PAIR[1], 32..133, 133, outcome);
        assert_eq!(
            run.run(PAIR, 133..134, |_, at| outcome(at)).decision,
            decision,
            "{broken:?}"
        );
    }
}

#[test]
fn short_blip_in_a_backlog_does_not_roll_back() {
    let agents = [
        "eu/a/1", "us/b/1", "ap/c/1", "sa/d/1", "af/e/1", "me/f/1", "ca/g/1",
    ];
    let mut run = Run::new(observation(&agents), json!({}));
    run.run(&agents, 0..10, |_, _| Outcome::Ok);
    run.restart(40);
    for (now, agent) in (41..).step_by(5).zip(agents) {
        run.upload(agent, 10..now, now, |at| fails(at == 20));
        run.run(&[], now..now + 5, |_, _| Outcome::Ok);
    }
    let gate = &run.watch.gate;
    assert_eq!(
        (gate.evidence.errors.bad, &gate.decision),
        (7, &Pending.into())
    );
}

#[test]
fn old_successes_never_promote() {
    for (agents, is_restarted) in [(PAIR, true), (PAIR, false), (ONE, true), (ONE, false)] {
        let mut run = Run::lenient(agents);
        run.run(agents, 0..40, |_, _| Outcome::Ok);
        if is_restarted {
            run.restart(40);
        }
        let gate = run.run(&agents[1..], 40..200, |_, _| Outcome::Ok);
        assert_eq!(gate.decision, Inconclusive, "{}", gate.why);
    }
    let mut run = Run::lenient(PAIR);
    assert_eq!(
        run.run(PAIR, 0..120, |_, at| fails(at >= 43)).decision,
        Inconclusive
    );
}

#[test]
fn gate_waits_ninety_seconds_for_an_agent_that_it_can_spare() {
    let agents = ["eu/a/1", "us/b/1", "us/c/1"];
    let mut run = Run::lenient(&agents);
    run.run(&agents, 0..30, |_, _| Outcome::Ok);
    assert_eq!(run.run(PAIR, 30..135, |_, _| Outcome::Ok).decision, Pending);
    assert_eq!(
        run.run(PAIR, 135..137, |_, _| Outcome::Ok).decision,
        Promote
    );
}

#[test]
fn more_refusals_than_before_prevent_a_promotion_and_do_not_roll_back() {
    use Reason::{AuthRequired, BudgetExceeded, Forbidden, RateLimited, WafChallenge};
    for reason in [
        Forbidden,
        RateLimited,
        WafChallenge,
        AuthRequired,
        BudgetExceeded,
    ] {
        for (before, decision) in [(0, Inconclusive), (10, Inconclusive), (100, Promote)] {
            let probes = (0..before).map(|at| ("eu", at, when(at % 2 == 0, reason), None));
            let mut run = Run::lenient(PAIR);
            run.watch.set_baseline(baseline_of(probes));
            let gate = run.run(PAIR, 0..70, |_, at| when(at % 2 == 0, reason));
            assert_eq!(gate.decision, decision, "{reason:?} {before}: {}", gate.why);
            assert!(gate.why.contains("were refused"), "{}", gate.why);
        }
    }
    let mut run = Run::lenient(PAIR);
    assert_eq!(
        run.run(PAIR, 0..70, |_, at| when(at == 9, Forbidden))
            .decision,
        Promote
    );
}

#[test]
fn backlog_of_the_old_version_does_not_promote_the_expected_one() {
    let mut run = Run::lenient(PAIR);
    run.watch.core.expect_version = Some("2".to_owned());
    run.restart(50);
    for agent in PAIR {
        run.upload(agent, 0..50, 50, |_| Outcome::Ok);
    }
    for agent in &mut run.seen.agents {
        agent.server_version = Some("2".to_owned());
    }
    assert_eq!(run.run(PAIR, 50..53, |_, _| Outcome::Ok).decision, Pending);
    assert_eq!(run.run(PAIR, 53..61, |_, _| Outcome::Ok).decision, Promote);
}

#[test]
fn small_fleet_decides_on_weak_evidence_unless_it_is_strict() {
    for agents in [ONE, CLUSTER, &["eu/a/1", "us/a/1"]] {
        for (is_broken, decision) in [(false, Promote), (true, Rollback)] {
            let mut run = Run::lenient(agents);
            assert!(run.watch.gate.why.contains("evidence is weak"));
            let gate = run.run(agents, 0..70, |_, _| fails(is_broken));
            assert_eq!(gate.decision, decision, "{agents:?}: {}", gate.why);
            assert!(
                gate.why.contains("evidence is weak") && !gate.evidence.has_independent_witnesses
            );
            let mut run = Run::lenient(agents);
            run.seen.is_strict = true;
            assert_eq!(
                run.run(agents, 0..1, |_, _| fails(is_broken)).decision,
                Inconclusive
            );
        }
    }
}

#[test]
fn one_agent_does_not_decide_for_a_larger_fleet() {
    let mut run = Run::lenient(CLUSTER);
    assert_eq!(
        run.run(CLUSTER, 0..70, |agent, _| fails(agent == ONE[0]))
            .decision,
        Inconclusive
    );
    for is_broken in [false, true] {
        let mut run = Run::lenient(PAIR);
        run.seen.agents[1].is_connected = false;
        assert_eq!(
            run.run(ONE, 0..200, |_, _| fails(is_broken)).decision,
            Inconclusive
        );
    }
}

#[test]
fn gate_waits_90_s_for_an_agent_that_was_disconnected_at_its_start() {
    let start_without_one = |until| {
        let mut run = Run::new(observation(PAIR), json!({ "for": "45s" }));
        run.seen.agents[1].is_connected = false;
        let gate = run.run(ONE, 0..until, |_, _| Outcome::Ok);
        assert_eq!(gate.decision, Pending, "{}", gate.why);
        run
    };

    let mut run = start_without_one(60);
    run.seen.agents[1].is_connected = true;
    assert_eq!(run.run(PAIR, 60..200, |_, _| Outcome::Ok).decision, Promote);

    let mut run = start_without_one(135);
    let gate = run.run(ONE, 135..137, |_, _| Outcome::Ok);
    assert_eq!(gate.decision, Inconclusive);
}

/// 0.9.0 reads `was_compatible` as proof that every breaking change is newer than the deploy.
#[test]
fn accepted_breaking_change_is_stored_as_older_releases_expect() {
    for is_broken in [false, true] {
        let mut run = Run::lenient(PAIR);
        run.watch.deployed_ms = 1;
        run.seen.is_contract_broken = is_broken;
        run.run(PAIR, 0..5, |_, _| Outcome::Ok);
        let stored = serde_json::to_value(&run.watch).unwrap();
        assert_eq!(stored["was_compatible"], !is_broken);

        // A further change has the start of the accepted one.
        run.restart(5);
        run.seen.is_contract_broken = true;
        run.seen.breaking_change = Some(BreakingChange {
            since: 0,
            is_new: true,
            tools: Vec::new(),
        });
        assert_eq!(run.run(PAIR, 5..10, |_, _| Outcome::Ok).decision, Rollback);
    }
}

/// ln 20 / ln(0.99 / 0.95) is 72.6.
#[test]
fn gate_explains_a_delay_from_the_start_and_what_its_failures_mean() {
    let mut run = Run::new(observation(PAIR), json!({ "for": "1m" }));
    let why = &run.watch.gate.why;
    assert!(
        why.contains("at least 1m13s") && why.contains("73 probes"),
        "{why}"
    );
    let gate = run.run(PAIR, 0..10, |_, at| fails(at == 5));
    assert_eq!(
        gate.why,
        "2 of 20 probes failed (10.0%). A promotion needs less than 5%."
    );
}

#[test]
fn stand_ins_can_roll_back_but_never_promote() {
    for (is_broken, decision) in [(false, Inconclusive), (true, Rollback)] {
        let mut run = Run::lenient(PAIR);
        run.seen.upgrade_advice = Some("upgrade the agent eu/a/1".to_owned());
        run.run(PAIR, 0..40, |_, _| fails(is_broken));

        // Their successes remain in the statistics after an upgrade.
        run.seen.upgrade_advice = None;
        run.restart(40);
        let gate = run.run(PAIR, 40..50, |_, _| fails(is_broken));

        assert_eq!(gate.decision, decision);
        assert_eq!(gate.why.contains("upgrade the agent eu/a/1"), !is_broken);
    }
}

#[test]
fn a_rollback_quotes_the_latest_error_unless_it_precedes_the_gate() {
    const ERROR: &str = "The latest error was HTTP 502.";
    for (started, is_quoted) in [(0, false), (u64::MAX, true)] {
        let mut run = Run::lenient(PAIR);
        run.seen.failure = Some((started, ERROR.to_owned()));

        let gate = run.run(PAIR, 0..40, |_, _| fails(true));

        assert_eq!(gate.decision, Rollback);
        assert_eq!(gate.why.contains(ERROR), is_quoted, "{}", gate.why);
    }
}
