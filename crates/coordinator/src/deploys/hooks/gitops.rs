//! Records the changes that Argo CD and Flux make, and the sync and health state of their objects.

use api_types::Time;
use api_types::deploys::{Deploy, DeployRequest, DeployResult};
use api_types::hooks::{ArgoCdReport, FluxEvent, HookResponse};
use model::MonitorId;

use super::report::{Event, Report, Step};
use super::states::ObjectState;
use super::{argocd, flux, ignored, is_from_hook, key_part, response, short_line, update_of};
use crate::deploys::{DeployError, Deploys, Requester, now_ms};

impl Deploys {
    /// Records or updates the deploy of an Argo CD application's latest sync.
    pub(crate) async fn report_argocd(
        &self,
        requester: &Requester,
        monitors: &[MonitorId],
        hook: ArgoCdReport,
    ) -> Result<HookResponse, DeployError> {
        let report = argocd::report(hook, now_ms());
        self.report(requester, monitors, report).await
    }

    /// Records or updates the deploy that a Flux event describes.
    pub(crate) async fn report_flux(
        &self,
        requester: &Requester,
        monitors: &[MonitorId],
        event: &FluxEvent,
    ) -> Result<HookResponse, DeployError> {
        let report = flux::report(event, now_ms());
        self.report(requester, monitors, report).await
    }

    async fn report(
        &self,
        requester: &Requester,
        monitors: &[MonitorId],
        report: Option<Report>,
    ) -> Result<HookResponse, DeployError> {
        self.require_monitors(requester, monitors).await?;
        let Some((report, first)) = report.zip(monitors.first()) else {
            return Ok(ignored());
        };
        let _writing = self.hook_writes.lock().await;
        let mut state = self.object_state(first, &report.object).await?;
        let Some(report) = report.reordered(&state) else {
            return Ok(ignored());
        };
        let is_current = |deploy: &Deploy| {
            let covers = |monitor: &MonitorId| deploy.monitors.contains(&monitor.to_string());
            report.concerns(&state, deploy)
                && monitors.iter().all(covers)
                && deploy.monitors.iter().all(|name| requester.allows(name))
        };
        // A pipeline's later marker must not take over a change that is still running.
        let is_running =
            |it: &Deploy| state.deploy == Some(it.id) && it.result == DeployResult::Running;
        let current = match self
            .find_deploy(first, |it| is_running(it) && is_current(it))
            .await?
        {
            Some(running) => Some(running),
            None => self.find_deploy(first, is_current).await?,
        };
        let step = report.step(&state, current.as_ref(), now_ms());
        if let (Step::Create(_), Some(replaced)) = (step, &current)
            && is_from_hook(replaced)
        {
            self.abandon(requester, replaced, monitors).await?;
        }
        let mut answer = ignored();
        if let Some(request) = marker(&report, step, current.as_ref(), monitors) {
            let (deploy, written) = self.record(requester, request).await?;
            if step != Step::Observe {
                state.deploy = Some(deploy.id);
                state.release = report.release.clone().or(state.release);
            }
            answer = response(written, Some(deploy));
        }
        self.save_object_state(monitors, &advance(state, report))
            .await?;
        Ok(answer)
    }
}

/// Returns the request that carries out `step`, or `None` if there is no deploy to update.
fn marker(
    report: &Report,
    step: Step,
    current: Option<&Deploy>,
    monitors: &[MonitorId],
) -> Option<DeployRequest> {
    let mut request = match step {
        Step::Update | Step::Observe => update_of(current?, monitors),
        Step::Create(kind) => {
            let revision = key_part(&report.revision);
            let mut key = format!("{}{}:{revision}", report.object, kind.as_str());
            // With the key of the previous deploy, the request would update that one.
            if let Some(previous) = current.filter(|deploy| report.has_revision_of(deploy)) {
                key = format!("{key} {}", previous.id);
            }
            let is_sync = matches!(report.event, Event::Sync { .. });
            let started_ms = report.changed_ms(now_ms()).filter(|_| is_sync);
            DeployRequest {
                monitors: monitors.to_vec(),
                key: Some(key),
                kind: Some(kind),
                at: started_ms.map(|at_ms| Time::from_unix_ms(at_ms.min(now_ms()))),
                revision: short_line(&report.revision),
                ..DeployRequest::default()
            }
        }
    };
    (request.sync, request.health) = (report.sync.clone(), report.health.clone());
    if step != Step::Observe {
        request.result = report.result;
        (request.version, request.url) = (report.version.clone(), report.url.clone());
    }
    Some(request)
}

/// Returns an object's state after a report.
fn advance(state: ObjectState, report: Report) -> ObjectState {
    let received_ms = now_ms();
    let changed_ms = report.changed_ms(received_ms).unwrap_or_default();
    ObjectState {
        name: short_line(&report.name).unwrap_or_default(),
        object: report.object,
        revision: short_line(&report.revision).or(state.revision),
        result: report.result.or(state.result),
        sync: report.sync.or(state.sync),
        health: report.health.or(state.health),
        changed_ms: changed_ms.max(state.changed_ms),
        sent_ms: report.sent_ms.max(state.sent_ms),
        received_ms,
        ..state
    }
}
