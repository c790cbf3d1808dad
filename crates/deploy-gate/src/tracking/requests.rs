//! Decides whether a request for a marker or a gate repeats an earlier one, and what a new gate judges.

use api_types::Time;
use api_types::deploys::{Deploy, DeployKind, DeployRequest, DeployResult};
use api_types::gate_evidence::Decision;
use api_types::gates::{Gate, GateRequest};

use super::history::{History, differ, is_named, is_release, version_of};
use super::unix_ms;
use crate::Ms;

/// How long after its decision a gate answers a repeated request.
const KEY_LIFETIME: Ms = 300_000;
/// Maximum age of a deploy that a gate judges without naming it.
const MAX_DEPLOY_AGE: Ms = 30 * 60_000;
/// The key of a request that has no key, deploy or version.
const DEFAULT_KEY: &str = "default";

/// Why no gate can judge the deploy that a request names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotRunning {
    /// The monitor has no such deploy.
    Unknown,
    /// The deploy with this ID has replaced it.
    ReplacedByDeploy(u64),
    /// The gate with this ID shows that another version has replaced it.
    ReplacedByGate(u64),
}

/// Returns the key of a marker. Without one, a request repeats nothing.
#[must_use]
pub fn marker_key(request: &DeployRequest) -> Option<String> {
    let kind = request.kind.unwrap_or_default().as_str();
    let version = request.version.as_ref().or(request.revision.as_ref());
    let derived = version.map(|version| format!("{kind}:{version}"));
    request.key.clone().or(derived)
}

/// Copies the fields that the request sets. The time, key and monitors never change.
pub fn update_marker(marker: &mut Deploy, request: DeployRequest) {
    if let Some(version) = request.version {
        marker.version = version;
    }
    if let Some(kind) = request.kind {
        marker.kind = kind.into();
    }
    if let Some(result) = request.result {
        marker.result = result.into();
        marker.was_running |= result == DeployResult::Running;
    }
    for (field, value) in [
        (&mut marker.revision, request.revision),
        (&mut marker.actor, request.actor),
        (&mut marker.url, request.url),
        (&mut marker.sync, request.sync),
        (&mut marker.health, request.health),
    ] {
        *field = value.or(field.take());
    }
}

/// Returns the key of the gate that a request starts or repeats.
#[must_use]
pub fn gate_key(request: &GateRequest) -> String {
    let deploy = request.deploy.map(|id| format!("deploy:{id}"));
    let version = request.version.as_ref().or(request.expect_version.as_ref());
    let version = version.map(|version| format!("version:{version}"));
    let key = request.key.clone().or(deploy).or(version);
    key.unwrap_or_else(|| DEFAULT_KEY.to_owned())
}

impl History {
    /// Returns the marker that a request updates, or `None` if the request is a new attempt.
    ///
    /// A request with a marker's key and exact time addresses that marker. With the key alone, it
    /// repeats the latest marker, unless it names another release or that attempt is over.
    #[must_use]
    pub fn repeated_marker(&self, request: &DeployRequest) -> Option<&Deploy> {
        let key = marker_key(request)?;
        let fits = |marker: &&Deploy| {
            marker.key == key && !differ(request.revision.as_ref(), marker.revision.as_ref())
        };
        let addressed = self
            .deploys
            .iter()
            .filter(|marker| Some(marker.at) == request.at);
        if let Some(marker) = addressed.filter(fits).max_by_key(|marker| marker.id) {
            return Some(marker);
        }
        let marker = self.latest().filter(fits)?;
        let was_running = marker.result == DeployResult::Running;
        let reports_result = match request.result {
            Some(DeployResult::Running) if !was_running => return None,
            Some(DeployResult::Failed) => true,
            Some(DeployResult::Succeeded) => was_running,
            Some(DeployResult::Running) => false,
            None => request.sync.is_some() || request.health.is_some(),
        };
        // A revision that arrives after a gate may be that of another build with the same tag.
        let adds_revision = request.revision.is_some() && marker.revision.is_none();
        let mut gates = self
            .gates
            .iter()
            .filter(|gate| gate.deploy == Some(marker.id));
        let is_over = (adds_revision && gates.next().is_some())
            || self.is_rolled_back(marker)
            || self.unmarked_successor(marker).is_some();
        let is_other = differ(request.version.as_ref(), version_of(marker));
        (!is_other && (reports_result || !is_over)).then_some(marker)
    }

    /// Returns whether `gate`, the latest with the request's key, is the answer to the request.
    ///
    /// A request that names a release receives only the gate of that release's latest attempt. One
    /// that names none is about whatever runs now.
    #[must_use]
    pub fn repeats_gate(&self, gate: &Gate, request: &GateRequest, now: Ms) -> bool {
        let is_recent = |at: Time| now < unix_ms(at) + KEY_LIFETIME;
        let is_other = |asked: &Option<String>, own| asked.is_some() && asked != own;
        if gate.key_released
            || (gate.armed_until.is_none() && !gate.decided_at.is_none_or(is_recent))
            || is_other(&request.version, &gate.version)
            || is_other(&request.expect_version, &gate.expect_version)
        {
            return false;
        }
        if request.deploy.is_some() {
            let is_retried = |it: &Deploy| {
                gate.deploy.is_none() && gate.started_at >= it.at && self.is_rolled_back(it)
            };
            return request.deploy == gate.deploy
                || self.deploy(request.deploy).is_some_and(is_retried);
        }
        let names_release = request.version.is_some() || request.expect_version.is_some();
        let Some(current) = self
            .current(request, now)
            .filter(|it| Some(it.id) != gate.deploy)
        else {
            // A later release that was rolled back may still run.
            let is_later = |it: &Deploy| {
                it.at > gate.started_at
                    && self.is_rolled_back(it)
                    && request.version.as_ref().is_none_or(|v| *v == it.version)
                    && self.ends(it, gate)
            };
            let is_outdated =
                gate.decision == Decision::Promote && self.deploys.iter().any(is_later);
            return !is_outdated && (names_release || !self.has_later_version(gate));
        };
        // The controller that polls must still learn of the rollback that the marker records.
        let is_restored =
            gate.decision == Decision::Rollback && current.kind == DeployKind::Rollback;
        if is_restored && gate.key != DEFAULT_KEY {
            return true;
        }
        let is_new = |marker: &&Deploy| {
            marker.at > gate.started_at
                || marker.id == current.id
                || gate.deploy.is_some_and(|id| marker.id > id)
        };
        let is_replaced = self
            .deploys
            .iter()
            .filter(is_new)
            .any(|it| self.ends(it, gate));
        !is_replaced && gate.decided_at.is_none_or(|at| current.at <= at)
    }

    /// Returns a new gate with its key, deploy and versions, and the time of its deploy. The caller
    /// sets the other fields.
    ///
    /// A deploy is rolled back once. A later gate is a new attempt without a marker, so that it has
    /// its own event.
    pub fn new_gate(&self, request: &GateRequest, now: Ms) -> Result<(Gate, Ms), NotRunning> {
        let marker = match request.deploy {
            Some(id) => Some(self.running(id)?),
            None => self.current(request, now),
        };
        let mut gate = Gate::new(0, request.monitor.as_str(), Time::from_unix_ms(now));
        let deployed = marker.map(|it| &it.version).filter(|it| !it.is_empty());
        let version = request.version.as_ref().or(deployed);
        gate.version = version.or(request.expect_version.as_ref()).cloned();
        gate.key = gate_key(request);
        gate.deploy = marker.filter(|it| !self.is_rolled_back(it)).map(|it| it.id);
        gate.expect_version.clone_from(&request.expect_version);
        gate.last_promoted_version = self.version_to_restore(&gate);
        Ok((gate, marker.map_or(now, |it| unix_ms(it.at))))
    }

    /// Returns a deploy unless another release has replaced it.
    fn running(&self, id: u64) -> Result<&Deploy, NotRunning> {
        let own = self.deploy(Some(id)).ok_or(NotRunning::Unknown)?;
        let timeline = self.timeline();
        let mut later = timeline
            .iter()
            .map(|(_, it)| *it)
            .skip_while(|it| it.id != id);
        if let Some(marker) = later.find(|it| self.replaces(it, own)) {
            return Err(NotRunning::ReplacedByDeploy(marker.id));
        }
        let successor = self.unmarked_successor(own);
        successor.map_or(Ok(own), |gate| Err(NotRunning::ReplacedByGate(gate.id)))
    }

    /// Returns the recent marker of the release that runs, unless the request contradicts it.
    fn current(&self, request: &GateRequest, now: Ms) -> Option<&Deploy> {
        let timeline = self.timeline();
        let mut newest_first = timeline.iter().rev().map(|(_, marker)| *marker);
        let version = request.version.as_ref();
        let marker =
            newest_first.find(|it| is_release(it) || version.is_none_or(|v| *v == it.version))?;
        // A server may name its version differently, so only an earlier gate shows a difference.
        let expected = request
            .expect_version
            .as_ref()
            .filter(|it| !is_named(marker, it));
        let was_other = |gate: &Gate| {
            gate.deploy == Some(marker.id)
                && gate.decided_at.is_some()
                && gate.expect_version.as_ref() != expected
        };
        let is_current = unix_ms(marker.at) + MAX_DEPLOY_AGE >= now
            && !(expected.is_some() && self.gates.iter().any(was_other))
            && version.is_none_or(|version| *version == marker.version)
            && !self.is_rolled_back(marker)
            && self.unmarked_successor(marker).is_none();
        is_current.then_some(marker)
    }
}
