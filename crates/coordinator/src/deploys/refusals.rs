//! Collects the facts that decide whether a refusal pages and rolls back a deploy. The rules are in
//! [`assessment`].

use alerting::BlockedAddress;
use api_types::deploys::DeployKind;
use assessment::{
    AFTER_DEPLOY, Access, Answer, Downtime, LATE_DEPLOY, access, first_denial, first_failure,
    needs_history, shows_success,
};
use incident::Known;
use model::{Monitor, MonitorId, Outcome};
use store::StoreError;
use verdict::{Ms, Transition};

use super::Deploys;
use super::records::Record as _;
use crate::control::transitions;
use crate::history::probes::{self, StoredProbe};

/// Number of transitions that are read first. They nearly always include the latest success.
const FIRST_READ: usize = 50;
/// An edit cannot explain a refusal that begins this much later. It limits the probes that are read.
const MAX_EDIT_AGE: Ms = 3_600_000;

impl Deploys {
    /// Returns what is known about a monitor's access at `transition`.
    pub(crate) async fn access(
        &self,
        monitor: &Monitor,
        transition: &Transition,
        known: Known,
    ) -> Result<Access, StoreError> {
        let mut past = Vec::new();
        if needs_history(transition) {
            past = self.transitions(&monitor.id).await?;
            // Older ones can have later times, if the clock was set back.
            let newer = past.iter().take_while(|it| it.at > transition.at).count();
            past.drain(..newer);
        }
        self.access_after(monitor, transition, &past, known).await
    }

    /// Returns the outage or the lockout that counts against the deploy at `deployed_ms`.
    pub(super) async fn downtime(
        &self,
        monitor: &Monitor,
        deployed_ms: u64,
    ) -> Result<Option<Downtime>, StoreError> {
        let past = self.transitions(&monitor.id).await?;
        let Some(latest) = past.first() else {
            return Ok(None);
        };
        let access = self
            .access_after(monitor, latest, &past, Known::default())
            .await?;
        Ok(Downtime::of(&past, &access, deployed_ms))
    }

    /// Returns a monitor's transitions, newest first, at least back to its latest success.
    pub(super) async fn transitions(&self, id: &MonitorId) -> Result<Vec<Transition>, StoreError> {
        let mut numbered = transitions::recent(&self.store, id, FIRST_READ).await?;
        if numbered.len() == FIRST_READ && !numbered.iter().any(|(_, it)| shows_success(it)) {
            numbered = transitions::recent(&self.store, id, store::MAX_TRANSITIONS).await?;
        }
        Ok(numbered.into_iter().map(|(_, it)| it).collect())
    }

    /// `past` has the transitions up to `current`, newest first. Only a refusal needs them.
    async fn access_after(
        &self,
        monitor: &Monitor,
        current: &Transition,
        past: &[Transition],
        known: Known,
    ) -> Result<Access, StoreError> {
        let (mut is_unproven, mut deploy) = (known.is_setup_mistake, None);
        if let Some(served) = past
            .iter()
            .find(|it| shows_success(it))
            .filter(|_| !is_unproven)
        {
            let first = first_denial(past).unwrap_or(current);
            is_unproven = self.is_broken_by_edit(&monitor.id, served, first).await?;
            deploy = self.deploy_near(monitor.id.as_str(), first).await?;
        }
        let credential = self
            .credentials
            .diagnose(monitor, current.since, known.issuer_down_at);
        let mut access = access(current, past, credential, is_unproven);
        let edit = self.credentials.access_edit(&monitor.id);
        let is_edited = edit.is_some_and(|it| current.at < it.at + MAX_EDIT_AGE);
        if access.answer == Answer::Unreachable && is_edited {
            access.answer = Answer::Other;
        }
        if let Some(mut block) = BlockedAddress::at(current, past) {
            for period in block.periods.clone() {
                let visit = |it: StoredProbe<'_>| block.add(it.from.boot_id.clone(), &it.outcome);
                probes::read_prompt(&self.store, &monitor.id, period, visit).await?;
            }
            block.apply(&mut access);
        }
        Ok(Access {
            is_near_deploy: deploy.is_some(),
            is_near_rotation: deploy == Some(DeployKind::Secret),
            ..access
        })
    }

    /// Returns whether a monitor's URL or credential was edited after the transition `served`,
    /// and no probe has succeeded since. `refusal` is the first refusal after `served`.
    async fn is_broken_by_edit(
        &self,
        id: &MonitorId,
        served: &Transition,
        refusal: &Transition,
    ) -> Result<bool, StoreError> {
        let earliest = served.at.max(refusal.at.saturating_sub(MAX_EDIT_AGE));
        let edit = self.credentials.access_edit(id);
        let Some(edit) = edit.filter(|edit| edit.at >= earliest) else {
            return Ok(false);
        };
        if edit.at > refusal.at {
            return Ok(true);
        }
        if let Some(has_worked) = edit.has_worked {
            return Ok(!has_worked);
        }
        let mut has_worked = false;
        let visit = |probe: StoredProbe<'_>| {
            has_worked |= matches!(probe.outcome, Outcome::Ok | Outcome::Degraded { .. });
        };
        probes::read(&self.store, id, edit.at..refusal.at, visit).await?;
        self.credentials.judge_access_edit(id, edit.at, has_worked);
        Ok(!has_worked)
    }

    /// Returns the kind of deploy that a marker, or the start of a gate, shows close to a refusal.
    async fn deploy_near(
        &self,
        name: &str,
        refusal: &Transition,
    ) -> Result<Option<DeployKind>, StoreError> {
        let from = first_failure(refusal).saturating_sub(AFTER_DEPLOY);
        let until = refusal.at + LATE_DEPLOY;
        let marker = self.latest(name, until).await?;
        if let Some(marker) = marker.filter(|it| it.at_ms() >= from) {
            return Ok(Some(marker.kind.known().copied().unwrap_or_default()));
        }
        let gate = self.gates.until(Some(name), until, 1).await?.pop();
        Ok(gate
            .is_some_and(|gate| gate.at_ms() >= from)
            .then_some(DeployKind::Deploy))
    }
}
