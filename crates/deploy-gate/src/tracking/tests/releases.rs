//! Which release a marker, a gate and a rollback are about.

use api_types::Time;
use api_types::deploys::{Deploy, DeployRequest};
use api_types::gate_evidence::Decision::{self, Inconclusive, Promote, Rollback};
use api_types::gates::{Gate, GateRequest};
use model::monitor::GateSpec;
use serde_json::{Value, json};

use super::evidence::{PAIR, observation};
use crate::Ms;
use crate::tracking::{History, NotRunning, Watch, gate_key, marker_key, unix_ms, update_marker};

/// The records of one monitor. Each request takes 10 s.
pub(super) struct Log {
    pub(super) history: History,
    pub(super) now: Ms,
}

impl Log {
    pub(super) fn new() -> Self {
        Self {
            history: History::default(),
            now: 30 * 86_400_000,
        }
    }

    pub(super) fn ago(&self, seconds: Ms) -> Time {
        Time::from_unix_ms(self.now - seconds * 1000)
    }

    /// Returns the ID of the marker that the request records or updates.
    pub(super) fn mark(&mut self, mut request: Value) -> u64 {
        self.now += 10_000;
        request["monitors"] = json!(["docs"]);
        let request: DeployRequest = serde_json::from_value(request).unwrap();
        let next = self.history.deploys.len() as u64 + 1;
        let id = self
            .history
            .repeated_marker(&request)
            .map_or(next, |it| it.id);
        if id == next {
            let version = request.revision.clone().unwrap_or_default();
            let at = request.at.unwrap_or(self.ago(0));
            let mut marker = Deploy::new(id, Vec::new(), &version, at);
            marker.key = marker_key(&request).unwrap_or_default();
            self.history.deploys.push(marker);
        }
        update_marker(
            self.history
                .deploys
                .iter_mut()
                .find(|it| it.id == id)
                .unwrap(),
            request,
        );
        id
    }

    /// Returns the gate that the request starts or repeats.
    pub(super) fn ask(&mut self, mut request: Value) -> Result<Gate, NotRunning> {
        self.now += 10_000;
        request["monitor"] = json!("docs");
        let request: GateRequest = serde_json::from_value(request).unwrap();
        let known = self
            .history
            .gates
            .iter()
            .rfind(|it| it.key == gate_key(&request));
        if let Some(gate) = known.filter(|it| self.history.repeats_gate(it, &request, self.now)) {
            return Ok(gate.clone());
        }
        let (mut gate, _) = self.history.new_gate(&request, self.now)?;
        gate.id = self.history.gates.len() as u64 + 1;
        self.history.gates.push(gate.clone());
        Ok(gate)
    }

    pub(super) fn gate(&mut self, request: Value, decision: Decision) {
        self.ask(request).unwrap();
        let at = self.ago(0);
        let gate = self.history.gates.last_mut().unwrap();
        (gate.decision, gate.decided_at) = (decision.into(), Some(at));
    }

    /// Records and gates a version.
    pub(super) fn release(&mut self, version: &str, decision: Decision) {
        let id = self.mark(json!({ "version": version }));
        self.gate(json!({ "deploy": id }), decision);
    }

    /// Returns whether the gate that `request` starts is ended by what `then` records.
    fn is_ended(&mut self, request: Value, then: impl FnOnce(&mut Self)) -> bool {
        let (gate, seen) = (self.ask(request).unwrap(), observation(PAIR));
        let started = unix_ms(gate.started_at);
        let mut watch = Watch::start(gate, started, GateSpec::default(), &self.history, &seen);
        then(self);
        watch.tick(&seen, &self.history, self.now);
        watch.gate.decision == Inconclusive
    }
}

#[test]
fn marker_is_new_for_another_release_or_after_its_attempt() {
    let plain = json!({ "version": "latest" });
    let with = |name: &str, value: &str| json!({ "version": "latest", name: value });
    let keyed = |version: &str| json!({ "version": version, "key": "prod" });
    for (first, decision, second, is_new) in [
        (with("revision", "a"), Promote, with("revision", "b"), true),
        (with("revision", "a"), Promote, with("revision", "a"), false),
        (plain.clone(), Promote, with("revision", "b"), true),
        (keyed("1"), Promote, keyed("2"), true),
        (plain.clone(), Promote, plain.clone(), false),
        (plain.clone(), Promote, with("result", "running"), true),
        (plain.clone(), Rollback, plain.clone(), true),
        (plain, Rollback, with("result", "failed"), false),
        (
            with("result", "running"),
            Rollback,
            with("result", "running"),
            true,
        ),
        (
            with("result", "running"),
            Rollback,
            with("result", "succeeded"),
            false,
        ),
    ] {
        let mut log = Log::new();
        log.mark(first.clone());
        log.gate(json!({}), decision);
        assert_eq!(
            log.mark(second.clone()) == 2,
            is_new,
            "{first} {decision:?} {second}"
        );
    }
}

#[test]
fn key_never_returns_the_decision_of_another_release() {
    let key = json!({ "key": "k" });
    let named = |version: &str| json!({ "key": "k", "version": version });
    let latest = json!({ "version": "latest" });
    let rebuilt = json!({ "version": "latest", "revision": "b" });
    let restored = json!({ "version": "0", "kind": "rollback" });
    for (first, decision, marker, second, is_new) in [
        (&key, Promote, None, &key, false),
        (&key, Promote, Some(&rebuilt), &key, true),
        (&key, Rollback, Some(&rebuilt), &key, true),
        (&key, Rollback, Some(&restored), &key, false),
        (
            &key,
            Promote,
            Some(&json!({ "kind": "config" })),
            &key,
            true,
        ),
        (&json!({}), Promote, Some(&rebuilt), &json!({}), true),
        (&latest, Promote, Some(&rebuilt), &latest, true),
        (&latest, Rollback, None, &latest, false),
        (&named("1"), Promote, None, &named("2"), true),
        (&named("1"), Promote, Some(&rebuilt), &named("1"), false),
        (
            &key,
            Promote,
            Some(&rebuilt),
            &json!({ "key": "k", "deploy": 2 }),
            true,
        ),
    ] {
        let mut log = Log::new();
        log.mark(json!({ "version": "latest", "revision": "a" }));
        log.gate(first.clone(), decision);
        if let Some(marker) = marker {
            log.mark(marker.clone());
        }
        let gate = log.ask(second.clone()).unwrap();
        assert_eq!(
            gate.id == 2,
            is_new,
            "{first} {decision:?} {marker:?} {second}"
        );
    }
}

#[test]
fn key_identifies_a_gate_until_five_minutes_after_its_decision() {
    for (seconds, id) in [(289, 1), (290, 2)] {
        let mut log = Log::new();
        log.gate(json!({}), Promote);
        log.now += seconds * 1000;
        assert_eq!(log.ask(json!({})).unwrap().id, id);
    }
}

#[test]
fn new_gate_judges_only_a_running_deploy_that_was_not_rolled_back() {
    let mut log = Log::new();
    log.mark(json!({ "version": "1" }));
    log.mark(json!({ "version": "2", "at": log.ago(60) }));
    log.mark(json!({ "version": "0", "at": log.ago(7200) }));
    assert_eq!(
        log.ask(json!({ "deploy": 1 })),
        Err(NotRunning::ReplacedByDeploy(2))
    );
    assert_eq!(log.ask(json!({ "deploy": 9 })), Err(NotRunning::Unknown));
    log.gate(json!({}), Rollback);
    assert_eq!(log.history.gates[0].deploy, Some(2));
    for _ in 0..2 {
        let retry = log.ask(json!({ "deploy": 2 })).unwrap();
        assert_eq!(
            (retry.id, retry.deploy, retry.version.as_deref()),
            (2, None, Some("2"))
        );
    }
    let id = log.mark(json!({ "version": "3" }));
    log.ask(json!({ "version": "4" })).unwrap();
    assert_eq!(
        log.ask(json!({ "deploy": id })),
        Err(NotRunning::ReplacedByGate(3))
    );
    assert_eq!(log.ask(json!({ "key": "k" })).unwrap().deploy, None);
}

#[test]
fn gate_ends_when_a_marker_shows_another_release() {
    let (one, two) = (json!({ "version": "1" }), json!({ "version": "2" }));
    let built = |revision: &str| json!({ "version": "1", "revision": revision });
    let hook = |app: &str, sha: &str| json!({ "key": format!("argocd:{app}:deploy:{sha}"), "revision": sha });
    let dated = |seconds| json!({ "version": "2", "at": Log::new().ago(seconds) });
    let any = json!({});
    for (own, request, later, is_ended) in [
        (None, &one, vec![two.clone()], true),
        (None, &one, vec![one.clone()], false),
        (None, &one, vec![built("a"), built("b")], true),
        (None, &any, vec![one.clone()], false),
        (None, &any, vec![one.clone(), two.clone()], true),
        (Some(&one), &any, vec![dated(3600)], true),
        (Some(&one), &any, vec![dated(3 * 86_400)], false),
        (
            Some(&one),
            &any,
            vec![two, json!({ "kind": "config" })],
            true,
        ),
        (Some(&one), &any, vec![json!({ "kind": "rollback" })], true),
        (Some(&built("a")), &any, vec![built("b")], true),
        (
            Some(&one),
            &any,
            vec![hook("docs", "a"), one.clone()],
            false,
        ),
        (
            Some(&hook("docs", "a")),
            &any,
            vec![hook("docs", "b")],
            true,
        ),
        (
            Some(&hook("docs", "a")),
            &any,
            vec![hook("proxy", "b")],
            false,
        ),
    ] {
        let mut log = Log::new();
        if let Some(own) = own {
            log.mark(own.clone());
        }
        let record = |log: &mut Log| later.iter().for_each(|it| _ = log.mark(it.clone()));
        assert_eq!(
            log.is_ended(request.clone(), record),
            is_ended,
            "{own:?} {request} {later:?}"
        );
    }
}

#[test]
fn pending_gate_ends_when_a_gate_names_another_version() {
    for (later, is_ended) in [
        (json!({ "version": "2" }), true),
        (json!({ "key": "k" }), false),
    ] {
        let start = |log: &mut Log| drop(log.ask(later));
        assert_eq!(
            Log::new().is_ended(json!({ "version": "1" }), start),
            is_ended
        );
    }
}

#[test]
fn promotion_is_not_repeated_after_a_later_release_was_rolled_back() {
    for request in [
        json!({}),
        json!({ "key": "k" }),
        json!({ "version": "latest" }),
    ] {
        let mut log = Log::new();
        log.mark(json!({ "version": "latest", "revision": "a" }));
        log.gate(request.clone(), Promote);
        let id = log.mark(json!({ "version": "latest", "revision": "b" }));
        log.gate(json!({ "deploy": id }), Rollback);
        assert_eq!(log.ask(request).unwrap().id, 3);
    }
}

#[test]
fn gate_that_expects_another_version_does_not_adopt_a_judged_marker() {
    let mut log = Log::new();
    log.release("1", Promote);
    let gate = log.ask(json!({ "expect_version": "2" })).unwrap();
    assert_eq!((gate.deploy, gate.version.as_deref()), (None, Some("2")));
    assert_eq!(gate.last_promoted_version.as_deref(), Some("1"));
}
