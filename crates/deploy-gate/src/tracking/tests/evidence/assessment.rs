//! Gates follow the monitor's witnesses and conclusions, and judge only the new release.

use ::assessment::Downtime;
use api_types::deploys::{Deploy, DeployResult};
use model::CheckId;

use super::*;

fn with_defaults() -> Run {
    Run::new(observation(PAIR), json!({ "for": "45s" }))
}

fn set_baseline(run: &mut Run, probes: Ms, outcome: impl Fn(&str, Ms) -> Outcome) {
    let rounds = (0..probes).flat_map(|at| PAIR.iter().map(move |agent| (*agent, at)));
    let probes = rounds.map(|(agent, at)| (agent, at, outcome(agent, at), None));
    run.watch.set_baseline(baseline_of(probes));
}

#[test]
fn a_block_before_the_deploy_excuses_no_refusals() {
    let blocks: [fn(&str, Ms) -> bool; 5] = [
        |_, _| true,
        |_, at| at > 20,
        |_, at| at < 40,
        |_, at| at % 4 > 0,
        |agent, _| agent == PAIR[0],
    ];
    for is_blocked in blocks {
        let mut run = with_defaults();
        set_baseline(&mut run, 60, |agent, at| {
            when(is_blocked(agent, at), Reason::Forbidden)
        });
        let gate = run.run(PAIR, 0..700, |_, at| when(at % 10 < 3, Reason::Forbidden));
        assert_eq!(gate.decision, Inconclusive);
        assert!(
            gate.why.contains("were refused or gave no result (30."),
            "{}",
            gate.why
        );
    }
}

#[test]
fn one_agent_decides_if_the_other_is_blocked_or_has_left() {
    for (is_blocked, is_bad, decision) in [
        (true, false, Promote),
        (true, true, Rollback),
        (false, false, Promote),
    ] {
        let mut run = Run::new(observation(PAIR), json!({ "for": "6m" }));
        if is_blocked {
            run.watch.gate.excluded_agents.push(PAIR[0].into());
        } else {
            (
                run.seen.agents[0].is_connected,
                run.seen.agents[0].absent_since,
            ) = (false, Some(0));
        }
        let gate = run.run(&PAIR[1..], 0..400, |_, _| fails(is_bad));
        assert_eq!(gate.decision, decision, "{}", gate.why);
        assert!(gate.why.contains("evidence is weak"), "{}", gate.why);
        assert_eq!(gate.why.contains("ignores eu/a/1"), is_blocked);
    }
}

/// That happens if a tool hangs, because the outage is known before the gate's own probes time out.
#[test]
fn a_rollback_at_the_first_failure_quotes_it() {
    const ERROR: &str = "The latest error was a timeout.";
    let mut run = with_defaults();
    run.run(PAIR, 0..2, |_, _| fails(false));

    run.seen.failure = Some((2000, ERROR.to_owned()));
    run.seen.downtime = Some(Downtime {
        since: 2000,
        lockout: None,
    });
    let gate = run.run(PAIR, 2..3, |_, _| fails(true));
    assert_eq!(gate.decision, Rollback);
    assert!(gate.why.contains(ERROR), "{}", gate.why);
}

#[test]
fn an_outage_rolls_back_only_if_it_outlasts_the_warm_up() {
    for (is_down, decision) in [(true, Rollback), (false, Pending)] {
        let mut run = with_defaults();
        run.seen.downtime = Some(Downtime {
            since: 0,
            lockout: None,
        });
        assert_eq!(
            run.run(PAIR, 0..2, |_, _| fails(is_down)).decision,
            decision
        );
    }
}

fn during_deploy(key: &str) -> Run {
    let (mut run, mut marker) = (
        with_defaults(),
        Deploy::new(1, Vec::new(), "2", Time::from_unix_ms(0)),
    );
    (marker.key, marker.result, run.watch.gate.deploy) =
        (key.into(), DeployResult::Running.into(), Some(1));
    run.history.deploys.push(marker);
    run.watch = Watch::start(
        run.watch.gate,
        0,
        run.watch.core.spec,
        &run.history,
        &run.seen,
    );
    run
}

#[test]
fn observation_starts_with_the_result_of_a_pipelines_deploy_or_after_ten_minutes() {
    let mut run = during_deploy("deploy:2");
    assert!(
        run.run(PAIR, 0..50, |_, _| fails(true))
            .why
            .contains("still `running`")
    );
    run.restart(50);
    run.history.deploys[0].result = DeployResult::Succeeded.into();
    let gate = run.run(PAIR, 50..150, |_, _| Outcome::Ok);
    assert_eq!(
        (gate.decision.clone(), gate.evidence.errors.bad),
        (Promote.into(), 0)
    );
    for (key, seconds, decision) in [
        ("deploy:2", 600, Pending),
        ("deploy:2", 650, Rollback),
        ("flagger:prod/docs/1", 50, Rollback),
    ] {
        assert_eq!(
            during_deploy(key)
                .run(PAIR, 0..seconds, |_, _| fails(true))
                .decision,
            decision
        );
    }
}

#[test]
fn only_a_blocked_deployer_ends_the_wait_for_its_deploy() {
    for (has_named_deploy, is_blocked, served, decision) in [
        (Some(true), true, "1", Promote),
        (Some(true), false, "2", Pending),
        (Some(false), true, "1", Pending),
        (Some(false), true, "2", Promote),
        (None, true, "2", Pending),
    ] {
        let mut run = during_deploy("deploy:2");
        run.watch.gate.version = Some("2".into());
        for agent in &mut run.seen.agents {
            agent.server_version = Some(served.into());
        }
        if let Some(has_named_deploy) = has_named_deploy {
            run.watch.set_deployer(has_named_deploy);
        }
        run.restart(0);
        if is_blocked {
            run.watch.handle_blocked_caller();
        }
        let gate = run.run(PAIR, 0..150, |_, _| Outcome::Ok);
        assert_eq!(
            gate.decision, decision,
            "{has_named_deploy:?} {is_blocked} {served}"
        );
    }
}

#[test]
fn a_reason_names_only_the_new_harm_that_caused_the_rollback() {
    let degraded = |checks: &[CheckId]| Outcome::Degraded {
        checks: checks.to_vec(),
    };
    let mut run = with_defaults();
    set_baseline(&mut run, 60, |_, _| degraded(&[CheckId::AuthAs]));
    let gate = run.run(PAIR, 0..50, |_, _| {
        degraded(&[CheckId::AuthAs, CheckId::EraAnswered])
    });
    assert!(gate.why.ends_with("one protocol era."), "{}", gate.why);

    let mut run = Run::new(observation(PAIR), json!({ "max_p95": "10ms" }));
    let gate = run.run(PAIR, 0..90, |_, at| {
        if at == 1 {
            degraded(&[CheckId::EraAnswered])
        } else {
            Outcome::Ok
        }
    });
    assert_eq!(gate.decision, Rollback);
    assert!(
        gate.why.contains("were slow") && !gate.why.contains("failed"),
        "{}",
        gate.why
    );
}

#[test]
fn the_former_release_does_not_promote_a_deploy_that_failed() {
    let mut run = during_deploy("deploy:2");
    run.history.deploys[0].result = DeployResult::Failed.into();
    assert_eq!(
        run.run(PAIR, 0..150, |_, _| Outcome::Ok).decision,
        Inconclusive
    );
}

#[test]
fn era_was_broken_if_it_failed_for_longer_than_a_rollout() {
    let broken = Outcome::Degraded {
        checks: vec![CheckId::EraAnswered],
    };
    for (minutes, expected) in [(2, false), (6, true)] {
        let baseline = baseline_of((0..180).map(|minute| {
            let outcome = if minute + minutes < 180 {
                Outcome::Ok
            } else {
                broken.clone()
            };
            ("eu", minute * 60_000, outcome, None)
        }));
        assert_eq!(
            baseline.usual.harms.contains(&CheckId::EraAnswered),
            expected
        );
    }
}

#[test]
fn undecided_difference_between_the_eras_delays_a_promotion() {
    let mut run = Run::lenient(PAIR);
    run.watch.handle_eras(PAIR[0], true);
    run.restart(0);
    let gate = run.run(PAIR, 0..50, |_, _| Outcome::Ok);
    assert_eq!(gate.decision, Pending);
    assert!(
        gate.why.contains("eras list different tools"),
        "{}",
        gate.why
    );

    run.watch.handle_eras(PAIR[0], false);
    assert_eq!(run.run(PAIR, 50..51, |_, _| Outcome::Ok).decision, Promote);
}

#[test]
fn promotion_mentions_degraded_probes() {
    let mut run = Run::lenient(PAIR);
    let gate = run.run(PAIR, 0..50, |_, at| match at {
        10..15 => Outcome::Degraded {
            checks: vec![CheckId::SessStable],
        },
        _ => Outcome::Ok,
    });
    assert_eq!(gate.decision, Promote);
    assert!(
        gate.why
            .ends_with("10 probes were degraded by `sess.stable`."),
        "{}",
        gate.why
    );
}

#[test]
fn waiting_for_a_disconnected_agent_does_not_delay_a_rollback_for_an_outage() {
    let mut run = Run::new(observation(PAIR), json!({ "for": "45s" }));
    run.seen.agents[1].is_connected = false;
    assert_eq!(run.run(ONE, 0..20, |_, _| fails(true)).decision, Pending);

    run.seen.downtime = Some(Downtime {
        since: 500,
        lockout: None,
    });
    let gate = run.run(ONE, 20..21, |_, _| fails(true));
    assert_eq!(gate.decision, Rollback, "{}", gate.why);
}

#[test]
fn one_region_rolls_back_for_errors_of_the_server_that_its_baseline_lacks() {
    // The baseline's probes and its first failing one, the failure, and whether the agent is excluded.
    for (probes, failing_from, reason, is_excluded, decision) in [
        (180, 180, Reason::Server5xx, false, Rollback),
        (3, 3, Reason::Upstream5xx, false, Rollback),
        (180, 176, Reason::Server5xx, true, Rollback),
        (180, 150, Reason::Server5xx, true, Rollback),
        (180, 0, Reason::Server5xx, true, Promote),
        (3, 0, Reason::Server5xx, true, Promote),
        (180, 0, Reason::Server5xx, false, Inconclusive),
        (180, 176, Reason::TcpTimeout, true, Promote),
        (180, 180, Reason::TcpTimeout, false, Inconclusive),
        (180, 180, Reason::HttpConnClosed, false, Inconclusive),
        (180, 180, Reason::HttpTimeoutHeaders, false, Inconclusive),
    ] {
        let mut run = with_defaults();
        if is_excluded {
            run.watch.gate.excluded_agents.push(PAIR[0].into());
        }
        set_baseline(&mut run, probes, |agent, at| {
            when(agent == PAIR[0] && at >= failing_from, reason)
        });

        let gate = run.run(PAIR, 0..700, |agent, _| when(agent == PAIR[0], reason));
        let case = format!("{failing_from} of {probes}, {reason}: {}", gate.why);
        assert_eq!(gate.decision, decision, "{case}");
        assert_eq!(gate.why.contains("or its CDN"), decision == Rollback);
    }
}
