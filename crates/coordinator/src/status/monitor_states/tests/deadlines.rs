//! The evaluation loop wakes only when it has work, and does that work in bounded batches.

use futures_util::FutureExt as _;

use super::*;

/// Does the evaluation loop's work until it would sleep. Returns the number of batches.
fn settle(fixture: &Fixture) -> usize {
    let states = &fixture.states;
    let mut batches = 1;
    while states.evaluate_batch(fixture.now) {
        batches += 1;
    }
    while states.poll_transition().is_some() {}
    while states.poll_confirmation().is_some() {}
    while states.poll_agent_change().is_some() {}
    states.poll_timeout();
    states.changed().now_or_never();
    batches
}

#[test]
fn failure_wakes_the_evaluation_loop_and_a_repeated_success_does_not() {
    let mut fixture = fixture();
    for agent in ["a", "b", "a", "b"] {
        fixture.reports(agent, &Outcome::Ok);
    }
    // Evaluate at the time at which the next result arrives.
    fixture.now += Duration::from_secs(5);
    settle(&fixture);
    fixture.now -= Duration::from_secs(5);
    fixture.reports("a", &Outcome::Ok);
    assert!(fixture.states.changed().now_or_never().is_none());
    fixture.now -= Duration::from_secs(5);
    fixture.reports("a", &refused());
    assert!(fixture.states.changed().now_or_never().is_some());
}

#[test]
fn change_of_agent_health_evaluates_each_of_its_monitors_once_in_batches() {
    let fixture = fixture();
    let states = &fixture.states;
    let witnesses = states.witnesses("docs").unwrap();
    for number in 0..1000 {
        let monitor = Monitor {
            id: format!("m{number}").parse().unwrap(),
            generation: 1,
            spec: MonitorDefinition::new("https://a/mcp".parse().unwrap()),
        };
        states.set(&monitor, fixture.now);
        if number % 2 == 0 {
            states.assign(monitor.id.as_str(), witnesses.clone(), fixture.now);
        }
    }
    settle(&fixture);
    let evaluations = || -> u64 {
        states
            .scan(|_, entry, _| entry.evaluator.evaluations())
            .sum()
    };
    let before = evaluations();
    for agent in ["a", "b"] {
        states.quarantine(agent, true, fixture.now);
    }
    assert!(states.changed().now_or_never().is_some());
    assert!(settle(&fixture) >= 8);
    assert_eq!(evaluations() - before, 501);
}
