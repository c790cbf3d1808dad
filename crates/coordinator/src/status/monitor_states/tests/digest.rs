//! Tests of two replicas that exchange digests.

use model::verdict::{Fault, Verdict};

use super::*;

pub(super) const AGENTS: [&str; 5] = ["a", "b", "c", "d", "e"];

/// One replica evaluates `public`, and the other its twin `inside`.
struct Replicas {
    outside: MonitorStates,
    inside: MonitorStates,
    now: Instant,
    seq: u64,
}

pub(super) fn identity_of(agent: &str) -> Identity {
    Identity {
        region: agent.into(),
        provider: agent.into(),
        ..identity(agent)
    }
}

pub(super) fn replica(name: &str, twin: Option<&str>, base: &Fixture) -> MonitorStates {
    let states = MonitorStates::new(base.states.clock);
    states.digest(base.now);
    let mut spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    spec.twin = twin.map(|twin| twin.parse().unwrap());
    let monitor = Monitor {
        id: name.parse().unwrap(),
        generation: 1,
        spec,
    };
    states.set(&monitor, base.now);
    let witnesses = AGENTS.map(|agent| Witness {
        agent: agent.to_owned(),
        region: agent.to_owned(),
        provider: agent.to_owned(),
        ..Witness::default()
    });
    states.assign(name, witnesses.to_vec(), base.now);
    for agent in AGENTS {
        states.apply_hello(agent, &[], base.now);
    }
    states
}

impl Replicas {
    /// Returns replicas whose monitors are up, and have no pending output.
    fn healthy() -> Self {
        let base = fixture();
        let mut replicas = Self {
            outside: replica("public", Some("inside"), &base),
            inside: replica("inside", None, &base),
            now: base.now,
            seq: 0,
        };
        for _ in 0..2 {
            replicas.round("public", &Outcome::Ok);
            replicas.round("inside", &Outcome::Ok);
        }
        for states in [&replicas.outside, &replicas.inside] {
            while states.poll_transition().is_some() {}
            while states.poll_confirmation().is_some() {}
            while let Some(oldest) = states.oldest_unstored() {
                states.mark_stored(&oldest, None, replicas.now);
            }
        }
        replicas.exchange();
        replicas
    }

    fn exchange(&self) {
        let (outside, inside) = (("outside", &self.outside), ("inside", &self.inside));
        for ((name, from), (_, to)) in [(outside, inside), (inside, outside)] {
            let json = serde_json::to_vec(&from.digest(self.now)).unwrap();
            to.apply_digest(name, serde_json::from_slice(&json).unwrap(), self.now);
            to.handle_timeout(self.now);
        }
    }

    /// Reports a probe and, if it failed, a self-test that `canaries_ok` answered.
    fn report(&mut self, monitor: &str, agent: &str, outcome: &Outcome, canaries_ok: u64) {
        self.seq += 1;
        self.now += Duration::from_millis(500);
        let mut owners = [&self.outside, &self.inside].into_iter();
        let states = owners.find(|states| states.has(monitor)).unwrap();
        let context = RecordContext {
            identity: &identity_of(agent),
            boot_id: "boot",
            seq: self.seq,
            received: self.now,
            observed: self.now,
            started_at: jiff::Timestamp::UNIX_EPOCH,
            is_live: true,
            is_replayed: false,
        };
        let mut record = v1::ProbeOutcome {
            monitor_id: monitor.into(),
            generation: 1,
            started_at_us: self.seq,
            total_us: 20_000,
            ..Default::default()
        };
        convert::outcome_into(outcome, &mut record);
        states.apply_outcome(&context, &record).unwrap();
        if matches!(outcome, Outcome::Failed(_)) {
            let attestation = v1::Attestation {
                monitor_id: monitor.into(),
                of_seq: self.seq,
                canaries_asked: 0b111,
                canaries_ok,
                ..Default::default()
            };
            states.apply_attestation(&context, &attestation).unwrap();
        }
        states.handle_timeout(self.now);
        self.exchange();
    }

    fn round(&mut self, monitor: &str, outcome: &Outcome) {
        for agent in AGENTS {
            self.report(monitor, agent, outcome, 0b111);
        }
    }

    /// Returns the explanation of the outage of `public`, while its twin sees `inside`.
    fn outage(&mut self, inside: &Outcome) -> String {
        self.report("public", "a", &refused(), 0b111);
        for _ in 0..6 {
            self.round("inside", inside);
            self.round("public", &refused());
            let mut changes = std::iter::from_fn(|| self.outside.poll_transition());
            if let Some((_, change)) = changes.find(|(_, it)| it.verdict == Verdict::Outage) {
                return change.why;
            }
        }
        panic!("no outage was declared");
    }
}

#[test]
fn suspicion_makes_a_remote_twin_probe_once() {
    let mut replicas = Replicas::healthy();
    let digest = serde_json::to_string(&replicas.outside.digest(replicas.now)).unwrap();
    assert!(!digest.contains("inside"), "{digest}");
    assert!(replicas.inside.poll_confirmation().is_none());
    replicas.now += Duration::from_secs(5);
    replicas.report("public", "a", &refused(), 0b111);
    let asked = std::iter::from_fn(|| replicas.inside.poll_confirmation());
    assert!(asked.count() > 0);
    replicas.round("inside", &Outcome::Ok);
    // By now the evaluator would allow another request.
    replicas.now += Duration::from_secs(15);
    replicas.exchange();
    assert!(replicas.inside.poll_confirmation().is_none());
}

#[test]
fn outage_is_compared_with_a_remote_twin() {
    let why = Replicas::healthy().outage(&Outcome::Ok);
    assert!(why.contains("the server responds internally"), "{why}");
    let why = Replicas::healthy().outage(&refused());
    assert!(why.contains("internal probes fail too"), "{why}");
}

#[test]
fn failed_self_test_removes_the_vote_on_every_replica() {
    let mut replicas = Replicas::healthy();
    replicas.report("public", "a", &refused(), 0);
    assert_eq!(replicas.inside.fault("a").0, Some(Fault::SelfTest));
    assert_eq!(replicas.inside.fault("b").0, None);
}

#[test]
fn disagreement_covers_the_replicas_that_are_linked() {
    let mut replicas = Replicas::healthy();
    replicas.now += Duration::from_secs(5);
    replicas.exchange();
    let compared = || {
        replicas
            .inside
            .disagreement("a", replicas.now)
            .unwrap()
            .compared
    };
    assert_eq!(compared(), 2);
    replicas.inside.withdraw_digests(replicas.now);
    assert_eq!(compared(), 1);
}
