//! A server with both eras, whose legacy era fails.

use model::Era;

use super::*;
use crate::{Baselines, EraCheck, EraFinding, EraReport};

const FAILS: EraFinding = EraFinding::Fails(Step::Initialize);
const MINUTE: Ms = 60 * SECOND;

/// What an agent's scheduled probe reports.
#[derive(Debug, Clone, Copy)]
enum Probe {
    /// The probe succeeds, and its check of the legacy era has this result.
    Checks(EraFinding),
    /// The probe succeeds, and repeats an earlier fault. Agents of 0.10.0 report every fault so.
    Remembers,
    /// The modern era fails.
    Fails,
}

const WORKS: Probe = Probe::Checks(EraFinding::Works);
const BROKEN: Probe = Probe::Checks(FAILS);

/// Uses the evaluator and the mesh of a [`World`], but none of its probes.
struct Fleet(World);

impl Fleet {
    fn new(agents: usize, interval: Ms) -> Self {
        let mut world = World::every(interval, 2 * agents, |_, _| Behavior::Healthy);
        // Neighbours in the ring are not independent.
        let ring = world.evaluator.panel().witnesses().iter();
        let independent = Vec::from_iter(ring.step_by(2).cloned());
        world.evaluator.assign(independent, 0);
        Self(world)
    }

    /// Returns two agents that probe once a minute, and have seen the legacy era work.
    fn proven() -> Self {
        let mut fleet = Self::new(2, MINUTE);
        fleet.run(&[WORKS; 3]);
        fleet
    }

    /// Lets every agent report each probe. Returns whether the era was down at any time.
    fn run(&mut self, probes: &[Probe]) -> bool {
        let mut was_down = false;
        for probe in probes {
            was_down |= self.round(|_| *probe);
        }
        was_down
    }

    /// Lets each agent report one probe. Returns whether the era was down at any time.
    fn round(&mut self, mut probe: impl FnMut(usize) -> Probe) -> bool {
        let agents = self.0.evaluator.panel().witnesses().len();
        let mut was_down = false;
        for (index, agent) in names().iter().step_by(2).take(agents).enumerate() {
            self.0.now += self.0.interval / agents as Ms;
            self.report(agent, probe(index));
            was_down |= self.is_down();
        }
        was_down
    }

    fn report(&mut self, agent: &str, probe: Probe) {
        let world = &mut self.0;
        let now = world.now;
        let (finding, has_fault) = match probe {
            Probe::Checks(finding) => {
                let is_sound = matches!(finding, EraFinding::Works | EraFinding::Declined);
                (Some(finding), !is_sound)
            }
            Probe::Remembers | Probe::Fails => (None, true),
        };
        let outcome = match probe {
            Probe::Fails => failed(Step::Discover, Reason::Upstream5xx),
            Probe::Checks(_) | Probe::Remembers if has_fault => Outcome::Degraded {
                checks: vec![CheckId::EraAnswered],
            },
            Probe::Checks(_) | Probe::Remembers => Outcome::Ok,
        };
        let check = finding.map(|finding| EraCheck {
            era: Era::Legacy,
            began: now,
            finding,
        });
        let eras = outcome.reason().is_none().then(|| EraReport {
            own: Era::Modern,
            faulty: has_fault.then_some(Era::Legacy),
            checks: Vec::from_iter(check),
        });

        world.seq += 1;
        let seen = ProbeResult {
            began: now,
            seq: world.seq,
            took: 100,
            outcome,
            ..ProbeResult::default()
        };
        let result = ProbeResult { eras, ..seen };
        for name in names() {
            world.mesh.handle_heard(&name, now);
        }
        handle_result(&mut world.evaluator, &mut world.mesh, agent, result, now);
        let transitions = std::iter::from_fn(|| world.evaluator.poll_transition());
        world.log.extend(transitions);
    }

    fn is_down(&self) -> bool {
        self.scope() == Some("legacy_era")
    }

    fn scope(&self) -> Option<&str> {
        self.0.evaluator.standing().scope.as_deref()
    }

    /// Restarts the coordinator with its checkpoint and transitions, but without any results.
    fn restart(&mut self) {
        let world = &mut self.0;
        let stored = Baselines::of(&world.evaluator, |at| at);
        let mut evaluator = Evaluator::new(world.evaluator.policy().clone(), world.now);
        evaluator.assign(world.evaluator.panel().witnesses().to_vec(), world.now);
        evaluator.begin_replay();
        stored.restore(&mut evaluator, |at| at, world.now);
        evaluator.end_replay(&Vec::from_iter(world.log.iter().rev().cloned()), world.now);
        world.evaluator = evaluator;
    }
}

#[test]
fn era_is_down_after_three_failed_checks_of_a_quorum() {
    let mut fleet = Fleet::proven();
    let first_failure = fleet.0.now + MINUTE / 2;
    assert!(!fleet.run(&[BROKEN; 2]));
    assert_eq!(fleet.scope(), Some("era"));
    assert!(fleet.run(&[BROKEN]));

    let change = fleet.0.log.last().unwrap();
    assert_eq!(change.verdict, Verdict::Degraded);
    let recorded = crate::recorded_first_failure(change);
    assert_eq!(recorded, Some(first_failure));

    fleet.run(&[WORKS]);
    assert_eq!(fleet.0.evaluator.standing().verdict, Verdict::Up);
}

#[test]
fn failed_checks_must_span_45_s() {
    let mut fleet = Fleet::new(2, 10 * SECOND);
    fleet.run(&[WORKS; 3]);
    assert!(!fleet.run(&[BROKEN; 5]));
    assert!(fleet.run(&[BROKEN]));
}

#[test]
fn era_that_never_worked_or_was_withdrawn_only_warns() {
    let mut new = Fleet::new(2, MINUTE);
    let mut withdrawn = Fleet::proven();
    withdrawn.run(&[Probe::Checks(EraFinding::Declined)]);

    for fleet in [&mut new, &mut withdrawn] {
        assert!(!fleet.run(&[BROKEN; 10]));
        assert_eq!(fleet.scope(), Some("era"));
    }
}

#[test]
fn first_success_of_an_era_does_not_make_its_earlier_failures_an_outage() {
    let mut fleet = Fleet::new(3, MINUTE);
    fleet.run(&[BROKEN; 10]);
    assert!(!fleet.run(&[WORKS; 2]));
}

#[test]
fn only_fresh_failures_in_a_row_at_one_step_count() {
    let other_step = Probe::Checks(EraFinding::Fails(Step::ToolsList));
    let refused = Probe::Checks(EraFinding::Other);
    for between in [WORKS, refused, other_step, Probe::Fails] {
        let probes = [BROKEN, BROKEN, between].repeat(10);
        assert!(!Fleet::proven().run(&probes), "{between:?}");
    }

    let mut fleet = Fleet::proven();
    assert!(!fleet.run(&[BROKEN]));
    assert!(!fleet.run(&[Probe::Remembers; 10]));
}

#[test]
fn one_agent_beside_an_older_one_is_no_quorum() {
    let mut fleet = Fleet::proven();
    for _ in 0..10 {
        assert!(!fleet.round(|agent| [BROKEN, Probe::Remembers][agent]));
    }
}

#[test]
fn outage_outlasts_other_errors_and_a_restart() {
    let mut fleet = Fleet::proven();
    assert!(fleet.run(&[BROKEN; 3]));
    let transitions = fleet.0.log.len();

    fleet.run(&[Probe::Checks(EraFinding::Other), Probe::Remembers]);
    fleet.restart();
    fleet.run(&[Probe::Remembers, BROKEN]);
    assert!(fleet.is_down());
    assert_eq!(fleet.0.log.len(), transitions);
}

#[test]
fn restart_remembers_that_the_era_has_worked() {
    let mut fleet = Fleet::proven();
    fleet.restart();
    assert!(fleet.run(&[BROKEN; 3]));
}

/// Returns a probe of a server at which each request of the legacy era fails by chance. Like an
/// agent's follow-up, the check tries up to four times.
fn by_chance(percent: u8, rng: &mut fastrand::Rng) -> Probe {
    let steps = [Step::Initialize, Step::Initialized, Step::ToolsList];
    let mut attempt = || steps.into_iter().find(|_| rng.u8(..100) < percent);
    let Some(step) = attempt() else {
        return WORKS;
    };
    for _ in 0..3 {
        match attempt() {
            None => return WORKS,
            Some(other) if other != step => return Probe::Checks(EraFinding::Other),
            Some(_) => {}
        }
    }
    Probe::Checks(EraFinding::Fails(step))
}

#[test]
fn day_with_a_bad_replica_or_rare_errors_is_no_outage() {
    for (percent, agents) in [(2, 1), (2, 2), (33, 1), (33, 2), (33, 3)] {
        let mut rng = fastrand::Rng::with_seed(u64::from(percent));
        let mut fleet = Fleet::new(agents, MINUTE);
        fleet.run(&[WORKS; 3]);
        for minute in 0..24 * 60 {
            let is_down = fleet.round(|_| by_chance(percent, &mut rng));
            assert!(!is_down, "{percent}%, {agents} agents, minute {minute}");
        }
    }
}
