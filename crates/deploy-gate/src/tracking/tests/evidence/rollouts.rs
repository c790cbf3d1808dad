//! Gates that run beside the rollout of version 3.

use api_types::deploys::Deploy;
use api_types::deploys::DeployResult::{self, Failed, Running, Succeeded};

use super::*;

/// Starts a gate that blocks the key which recorded the deploy.
fn after(earlier: &[(&str, DeployResult)], served: &str) -> Run {
    let mut run = Run::lenient(PAIR);
    for (id, (version, result)) in (1..).zip(earlier.iter().chain(&[("3", Running)])) {
        let mut marker = Deploy::new(id, Vec::new(), version, Time::from_unix_ms(0));
        marker.result = (*result).into();
        run.history.deploys.push(marker);
        run.watch.gate.deploy = Some(id);
    }
    run.watch.gate.version = Some("3".into());
    run.watch = Watch::start(
        run.watch.gate,
        0,
        run.watch.core.spec,
        &run.history,
        &run.seen,
    );
    run.watch.set_deployer(true);
    run.watch.handle_blocked_caller();
    serve(&mut run, served);
    run
}

fn serve(run: &mut Run, version: &str) {
    for agent in &mut run.seen.agents {
        agent.server_version = Some(version.into());
    }
}

#[test]
fn a_rollout_that_outlasts_the_timeout_is_judged_when_it_arrives() {
    for (served, is_dead, decision) in [("3", false, Promote), ("2", true, Rollback)] {
        let mut run = after(&[("2", Succeeded)], "2");
        assert_eq!(run.run(PAIR, 0..200, |_, _| Outcome::Ok).decision, Pending);

        run.restart(200);
        serve(&mut run, served);
        assert_eq!(
            run.run(PAIR, 200..260, |_, _| fails(is_dead)).decision,
            decision
        );
    }
}

#[test]
fn a_former_release_is_never_promoted() {
    for (earlier, served) in [
        (&[("2", Succeeded)][..], "2"),
        (&[("v2", Succeeded)], "2"),
        (&[("1", Succeeded), ("2", Failed)], "1"),
        (&[("1", Succeeded), ("3", Running)], "1"),
    ] {
        for has_blip in [false, true] {
            let mut run = after(earlier, served);
            let gate = run.run(PAIR, 0..700, |_, at| fails(has_blip && at == 20));
            assert_eq!(gate.decision, Inconclusive, "{earlier:?}");
            assert!(gate.why.contains("an earlier deploy"), "{}", gate.why);
        }
    }
}

#[test]
fn a_passing_failure_of_the_former_release_starts_no_clock() {
    let mut run = after(&[("2", Succeeded)], "2");
    run.run(PAIR, 0..200, |_, at| fails(at == 20));
    serve(&mut run, "3");
    assert_eq!(
        run.run(PAIR, 200..244, |_, _| Outcome::Ok).decision,
        Pending
    );
    assert_eq!(
        run.run(PAIR, 244..250, |_, _| Outcome::Ok).decision,
        Promote
    );
}

#[test]
fn a_server_whose_version_never_changes_is_judged_at_once() {
    let mut run = after(&[("1", Succeeded), ("2", Succeeded)], "1");
    let gate = run.run(PAIR, 0..47, |_, _| Outcome::Ok);
    assert_eq!(gate.decision, Promote);
    assert!(gate.why.contains("did not confirm"), "{}", gate.why);
}

#[test]
fn a_gate_that_follows_the_rollout_judges_a_server_with_a_former_version_at_once() {
    for earlier in [
        &[("2", Succeeded)][..],
        &[("2", Succeeded), ("2-1-gbbb", Failed)],
    ] {
        for (is_dead, decision) in [(false, Promote), (true, Rollback)] {
            let mut run = after(earlier, "2");
            run.watch.set_rollout_finished();
            run.restart(0);

            let gate = run.run(PAIR, 0..47, |_, _| fails(is_dead));
            assert_eq!(gate.decision, decision, "{}", gate.why);
            assert_eq!(
                gate.why.contains("did not confirm"),
                !is_dead,
                "{}",
                gate.why
            );
        }
    }
}

#[test]
fn the_result_of_the_deploy_overrules_the_servers_version() {
    let mut run = after(&[("2", Succeeded)], "2");
    run.run(PAIR, 0..70, |_, _| Outcome::Ok);
    run.history.deploys[1].result = Succeeded.into();
    assert_eq!(run.run(PAIR, 70..120, |_, _| Outcome::Ok).decision, Promote);
}

#[test]
fn a_request_can_shorten_or_extend_the_wait() {
    for limit in [20, 900] {
        let mut run = after(&[("2", Succeeded)], "2");
        run.watch.set_deploy_timeout(Duration::from_secs(limit));
        run.restart(0);
        let gate = run.run(PAIR, 0..1000, |_, _| Outcome::Ok);
        assert_eq!(gate.decision, Inconclusive);
        assert_eq!(gate.decided_at, Some(Time::from_unix_ms(limit * 1000)));
    }
}

#[test]
fn an_agent_that_was_disconnected_before_the_start_is_awaited_for_90_seconds() {
    for (does_return, decision) in [(true, Inconclusive), (false, Promote)] {
        let mut run = Run::lenient(&["eu/a/1", "us/b/1", "ap/c/1"]);
        run.seen.agents[2].is_connected = false;
        assert_eq!(run.run(PAIR, 0..130, |_, _| Outcome::Ok).decision, Pending);

        if does_return {
            run.upload("ap/c/1", 0..130, 130, |_| fails(true));
        }
        let gate = run.run(PAIR, 130..140, |_, _| Outcome::Ok);
        assert_eq!(gate.decision, decision, "{}", gate.why);
        assert_eq!(gate.why.contains("No result of ap/c/1"), !does_return);
    }
}
