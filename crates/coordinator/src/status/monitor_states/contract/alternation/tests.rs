use contract::{Known, Seen, Sighting};
use model::Outcome;

use super::*;

const AGENTS: [&str; 3] = ["ap-1", "eu-1", "us-1"];

/// A monitor whose pinned list is `old`. The list `new` has a changed description.
struct Mesh {
    contract: Contract,
    random: fastrand::Rng,
    now: u64,
}

impl Mesh {
    fn new(seed: u64) -> Self {
        let mut mesh = Self {
            contract: Contract::default(),
            random: fastrand::Rng::with_seed(seed),
            now: 0,
        };
        mesh.run(0, 3);
        mesh
    }

    /// Returns whether the probe is degraded. As in an agent's spool, its outcome precedes its list.
    fn probe(&mut self, agent: &str, list: &str) -> bool {
        self.now += 1000;
        self.contract.handle_success(agent, 1);
        let outcome = self.contract.degrade_on_drift(agent, Outcome::Ok);

        let known = Known {
            fingerprint: list.to_owned(),
            tools: 1,
            first_seen_ms: self.now,
            seen: Seen::default(),
            is_sendable: true,
            held_bytes: 1,
            class: None,
        };
        let sighting = Sighting {
            fingerprint: Some(list.to_owned()),
            unfit: None,
            region: agent[..2].to_owned(),
            credential: String::new(),
            generation: 1,
            at_ms: self.now,
            since_ms: self.now,
            judged: None,
            is_live: true,
        };
        let standing = &mut self.contract.standing;
        standing.handle_sighting(agent, sighting, Some(known), self.now);
        if let Some((pin, other)) = standing.poll_unjudged() {
            standing.judge(&pin, &other, Some(ChangeClass::SecurityRelevant));
        }
        outcome != Outcome::Ok
    }

    /// Sends `percent` of the requests to the new list. Returns a letter for each round of probes:
    /// `D` if most are degraded, and otherwise `d` if there is drift and `.` if there is none.
    fn run(&mut self, percent: u8, rounds: usize) -> String {
        let round = |_| {
            let degraded = AGENTS.into_iter().filter(|agent| {
                let is_new = self.random.u8(..100) < percent;
                self.probe(agent, if is_new { "new" } else { "old" })
            });
            match (degraded.count(), self.contract.drift()) {
                (2.., _) => 'D',
                (_, Some(_)) => 'd',
                (_, None) => '.',
            }
        };
        (0..rounds).map(round).collect()
    }

    fn approve(&mut self) {
        let standing = &mut self.contract.standing;
        standing.approve("new", "ann", None, self.now).unwrap();
    }
}

/// Returns how often the verdict changes in the rounds.
fn flips(rounds: &str) -> usize {
    let pairs = rounds.as_bytes().windows(2);
    pairs
        .filter(|pair| (pair[0] == b'D') != (pair[1] == b'D'))
        .count()
}

#[test]
fn stalled_rollout_keeps_one_verdict_and_its_drift() {
    for percent in [10, 30, 50, 70, 90] {
        let runs = Vec::from_iter((0..100).map(|seed| Mesh::new(seed).run(percent, 300)));
        let total: usize = runs.iter().map(|rounds| flips(rounds)).sum();
        // The verdict can change once more in each direction before an agent first returns to a list.
        assert!(total <= 250, "{percent}%: {total} flips in 100 rollouts");

        let is_steady = |rounds: &&String| rounds[60..].chars().all(|round| round == 'D');
        let steady = runs.iter().filter(is_steady).count();
        assert!(steady >= 95, "{percent}%: {steady} of 100 are steady");
    }
}

#[test]
fn instant_release_and_rollback_take_effect_with_the_next_probe() {
    let mut mesh = Mesh::new(1);
    assert_eq!(mesh.run(100, 4), "dDDD");
    assert_eq!(mesh.run(0, 3), "D..");
}

#[test]
fn rollback_ends_an_alternation() {
    for (percent, max_rounds) in [(50, 20), (10, 52)] {
        let mut mesh = Mesh::new(1);
        assert!(mesh.run(percent, 100).ends_with('D'));
        let rounds = mesh.run(0, 60);
        assert!(
            rounds[max_rounds..].chars().all(|round| round == '.'),
            "{rounds}"
        );
        assert_eq!(flips(&rounds), 1);
    }
}

#[test]
fn recorded_rollback_ends_an_alternation_sooner_unless_the_mix_continues() {
    for (percent, expected) in [(0, '.'), (50, 'D')] {
        let mut mesh = Mesh::new(1);
        assert!(mesh.run(10, 100).ends_with('D'));
        mesh.contract.handle_finished_deploy();
        let rounds = mesh.run(percent, 60);
        assert!(
            rounds[5..].chars().all(|round| round == expected),
            "{rounds}"
        );
    }
}

#[test]
fn approval_during_an_alternation_ends_the_degradation_at_once() {
    for percent in [10, 50, 90] {
        let mut mesh = Mesh::new(1);
        assert!(mesh.run(percent, 100).ends_with('D'));
        mesh.approve();
        assert!(!mesh.run(percent, 300).contains('D'), "{percent}%");

        // A return to the former list is a change.
        assert!(mesh.run(0, 60).ends_with('D'));
    }
}

#[test]
fn alternation_in_one_region_does_not_degrade_the_others() {
    let mut mesh = Mesh::new(1);
    for round in 0..20 {
        let is_degraded = mesh.probe("ap-1", ["new", "old"][round % 2]);
        assert!(is_degraded || round < 3);
        assert!(!mesh.probe("eu-1", "old"));
    }
}
