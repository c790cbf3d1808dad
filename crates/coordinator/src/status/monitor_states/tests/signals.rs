//! A success that causes no evaluation leaves nothing stale in the summary.

use model::verdict::Verdict;

use super::*;
use crate::status::summaries::Summary;

impl Fixture {
    /// Lets the agents report in turn, every 5 s, with the timers and heartbeats in between.
    fn step(&mut self, outcome: &Outcome) -> Summary {
        let agent = ["a", "b"][self.started_us as usize % 2];
        self.states.handle_timeout(self.now);
        self.states.apply_hello(agent, &[], self.now);
        self.reports(agent, outcome);
        self.summary()
    }

    fn summary(&self) -> Summary {
        self.states.summaries().get("docs").unwrap().summary
    }
}

#[test]
fn the_first_success_after_a_healthy_minute_allows_the_resolution() {
    let mut fixture = fixture();
    for (outcome, verdict) in [(Outcome::Ok, Verdict::Up), (refused(), Verdict::Outage)] {
        let summaries = Vec::from_iter((0..12).map(|_| fixture.step(&outcome)));
        assert_eq!(summaries[11].verdict, verdict);
    }

    // The first success is at index 0, so that at index 12 starts a minute later.
    let summaries = Vec::from_iter((0..13).map(|_| fixture.step(&Outcome::Ok)));
    let may_have_relapsed = |index: usize| summaries[index].signals.may_have_relapsed;
    assert_eq!(summaries[11].verdict, Verdict::Up);
    assert_eq!(
        (may_have_relapsed(11), may_have_relapsed(12)),
        (true, false)
    );
}

#[test]
fn no_result_leaves_the_summary_behind_the_evaluator() {
    let failed = |reason| {
        Outcome::of_failure(model::Failure {
            step: Step::Discover,
            phase: model::Phase::Wait,
            reason,
        })
    };
    let inconclusive = |reason| Outcome::Inconclusive { reason };
    let faults = [
        refused(),
        failed(Reason::HttpTimeoutHeaders),
        failed(Reason::RateLimited),
        failed(Reason::AuthTokenRejected),
        inconclusive(Reason::DnsBlockedAddr),
        inconclusive(Reason::ProberInternal),
    ];

    for seed in 0..60 {
        let (mut fixture, mut random) = (fixture(), fastrand::Rng::with_seed(seed));
        for _ in 0..6 {
            let fault = &faults[random.usize(..faults.len())];
            let failures = std::iter::repeat_n(fault, 1 << random.u32(..6));
            let successes = std::iter::repeat_n(&Outcome::Ok, 1 << random.u32(..7));

            for outcome in failures.chain(successes) {
                let published = fixture.step(outcome);
                fixture.states.lock().publish("docs");
                assert_eq!(published, fixture.summary(), "seed {seed}");
            }
        }
    }
}
