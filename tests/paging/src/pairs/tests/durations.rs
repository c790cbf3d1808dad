//! The resolution, the report and the public page give one duration, which is that of the fault.

use super::super::rules::{resolved_after, second};
use super::*;

const START: u64 = FAULT_END - 130;

fn set(at: u64, target: Target) -> (u64, Act) {
    (at, Act::Step(Step::Set(0, target)))
}

fn cut_off(agents: usize, from: u64, until: u64) -> Vec<(u64, Act)> {
    let steps = |agent| {
        [
            (from, Step::Disconnect(agent)),
            (until, Step::Return(agent)),
        ]
    };
    let steps = (0..agents).flat_map(steps);
    steps.map(|(at, step)| (at, Act::Step(step))).collect()
}

/// Plays an outage from [`START`] to `FAULT_END` beside other acts, with one to three agents.
#[track_caller]
fn check_one_duration(fault: Target, others: impl Fn(usize) -> Vec<(u64, Act)>) {
    for agents in 1..=3 {
        let mut acts = vec![set(START, fault), set(FAULT_END, Target::Healthy)];
        acts.extend(others(agents));
        let account = tell(setup(1, agents), &acts, STORY_END + 600, true);
        let trace = account.trace.join("\n");

        let [outage] = &account.outages[..] else {
            panic!("{agents} agents: {:?}\n{trace}", account.outages);
        };
        let reported = outage
            .to
            .0
            .duration_since(outage.from.0)
            .as_secs()
            .cast_unsigned();
        let downtime = account.uptime.unwrap().down / crate::SECOND;
        let told = (
            resolved_after(&account),
            &account.public_durations[..],
            downtime,
        );
        assert_eq!(
            told,
            (Some(reported), &[reported][..], reported),
            "{agents} agents\n{trace}"
        );

        for (time, truth) in [(outage.from, START), (outage.to, FAULT_END)] {
            assert!(
                second(time).abs_diff(truth) <= INTERVAL,
                "{agents} agents: {outage:?}\n{trace}"
            );
        }
    }
}

#[test]
fn a_plain_outage() {
    for fault in [Target::Stopped, Target::Hanging, Target::ToolFailing] {
        check_one_duration(fault, |_| Vec::new());
    }
}

#[test]
fn a_lockout() {
    for fault in [Target::LockedOut(403), Target::MISDIRECTED] {
        check_one_duration(fault, |_| Vec::new());
    }
}

#[test]
fn an_outage_that_ends_while_the_coordinator_is_cut_off() {
    check_one_duration(Target::Stopped, |agents| {
        cut_off(agents, START + 70, FAULT_END + 240)
    });
}

#[test]
fn an_outage_that_begins_while_the_coordinator_is_cut_off() {
    check_one_duration(Target::Stopped, |agents| {
        cut_off(agents, START - 200, FAULT_END - 40)
    });
}

#[test]
fn an_outage_that_ends_while_the_coordinator_is_stopped() {
    check_one_duration(Target::Erroring, |_| {
        vec![(START + 70, Act::Step(Step::Restart(150)))]
    });
}

#[test]
fn an_outage_whose_error_changes() {
    check_one_duration(Target::Stopped, |_| vec![set(START + 60, Target::Erroring)]);
}

#[test]
fn a_stray_failure_in_the_backlog_does_not_prolong_the_outage() {
    check_one_duration(Target::Stopped, |agents| {
        let mut acts = cut_off(agents, START + 70, FAULT_END + 400);
        acts.extend([
            set(FAULT_END + 200, Target::Stopped),
            set(FAULT_END + 215, Target::Healthy),
        ]);
        acts
    });
}

#[test]
fn time_after_the_recovery_in_which_no_agent_ran_is_not_uptime() {
    let acts = [
        set(START, Target::Stopped),
        (START + 70, Act::Step(Step::Disconnect(0))),
        set(FAULT_END, Target::Healthy),
        (FAULT_END + 60, Act::Step(Step::StopAgent(0))),
        (FAULT_END + 660, Act::Step(Step::Return(0))),
    ];
    let account = tell(setup(1, 1), &acts, FAULT_END + 900, true);

    let unobserved = account.availability.unwrap().unobserved_seconds;
    assert!(
        unobserved >= 600,
        "{unobserved}\n{}",
        account.trace.join("\n")
    );
}

#[test]
fn a_fault_that_returns_within_a_minute_is_not_resolved_in_between() {
    for fault in [Target::Stopped, Target::Hanging] {
        for agents in 1..=3 {
            for pause in [40, 50, 58] {
                let acts = [
                    set(600, fault),
                    set(START - pause, Target::Healthy),
                    set(START, fault),
                    set(FAULT_END, Target::Healthy),
                ];
                let account = tell(setup(1, agents), &acts, STORY_END + 900, true);

                let ends = Vec::from_iter(
                    account
                        .alerts
                        .iter()
                        .map(|(_, end)| end.as_ref().map(|(at, _)| *at)),
                );
                let trace = account.trace.join("\n");
                assert!(
                    matches!(ends[..], [Some(at)] if at > FAULT_END),
                    "{agents} agents, {pause} s\n{trace}"
                );
            }
        }
    }
}

#[test]
fn a_second_outage_in_the_same_backlog_counts_as_downtime() {
    let acts = [
        set(START, Target::Stopped),
        (START + 70, Act::Step(Step::Restart(1000))),
        set(FAULT_END, Target::Healthy),
        set(FAULT_END + 150, Target::Stopped),
        set(FAULT_END + 750, Target::Healthy),
    ];
    let account = tell(setup(1, 2), &acts, FAULT_END + 1500, true);

    let downtime = account.availability.unwrap().outage_seconds;
    assert!(
        (600..=760).contains(&downtime),
        "{downtime}\n{}",
        account.trace.join("\n")
    );
}
