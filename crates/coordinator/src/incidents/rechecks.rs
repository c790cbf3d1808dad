//! Requests fresh probes after an event that suggests that a problem is over, such as a resolution by
//! hand, and before a snooze ends. The evaluator decides which probes to run.

use std::collections::BTreeSet;

use incident::{Engine, MINUTE, Ms};
use model::regional::RegionalProbe;
use model::{CheckId, MonitorId, Outcome, Reason, Report};

use super::Incidents;
use crate::scheduling::placement::Update;
use crate::status::detail::MonitorDetail;

/// How long before the end of a snooze the probes start.
const SNOOZE_LEAD: Ms = MINUTE;

/// The reasons for a recheck that the next tick handles.
#[derive(Debug, Default)]
pub(super) struct Rechecks {
    monitors: BTreeSet<String>,
    /// The snoozes that end by this time have had their recheck.
    snoozes_until: Ms,
}

impl Incidents {
    /// Rechecks a monitor's open problem if a probe on demand no longer shows it.
    pub(crate) async fn handle_probe_on_demand(&self, monitor: &MonitorId, probe: &RegionalProbe) {
        if let Ok(Some(detail)) = self.sources.status.detail(monitor, None).await
            && contradicts(probe, &detail)
        {
            self.request_recheck([monitor.to_string()]);
        }
    }

    pub(super) fn request_recheck(&self, monitors: impl IntoIterator<Item = String>) {
        self.rechecks.lock().monitors.extend(monitors);
    }

    /// Starts the rechecks that are due, for those monitors that have a problem.
    pub(super) fn start_rechecks(&self, engine: &Engine) {
        let (now, mut rechecks) = (self.now(), self.rechecks.lock());
        let mut monitors = std::mem::take(&mut rechecks.monitors);
        monitors.extend(self.sources.deploys.take_finished());

        // The clock may have been set back.
        let until = now + SNOOZE_LEAD;
        let after = std::mem::replace(&mut rechecks.snoozes_until, until);
        drop(rechecks);
        monitors.extend(engine.snoozes_ending(after.clamp(now, until), until));
        if monitors.is_empty() {
            return;
        }

        let open = engine.monitors_to_recheck();
        let due = monitors.iter().filter(|name| open.contains(name.as_str()));
        for id in due.filter_map(|name| name.parse().ok()) {
            self.sources.placement.send(Update::Recheck(id));
        }
    }
}

/// Returns whether an agent's report lacks the fault of its latest probe. If no latest probe has a
/// fault, the problem is one that outcomes do not show, and any success may have ended it.
fn contradicts(probe: &RegionalProbe, detail: &MonitorDetail) -> bool {
    let mut latest = detail.last_probes.values();
    let has_fault = latest.any(|latest| latest.outcome != Outcome::Ok);

    probe.results.iter().any(|result| {
        let Some(report) = &result.report else {
            return false;
        };
        let latest = result
            .agent
            .as_ref()
            .and_then(|agent| detail.last_probes.get(agent));
        match latest {
            Some(latest) if has_fault => lacks_fault(&report.outcome, &latest.outcome),
            Some(_) | None => report.outcome.reason().is_none() && !has_error_result(report),
        }
    })
}

fn has_error_result(report: &Report) -> bool {
    let mut checks = report.checks.iter();
    checks.any(|check| check.id == CheckId::CallIsError && !check.passed)
}

fn lacks_fault(outcome: &Outcome, earlier: &Outcome) -> bool {
    let fails =
        |check: &CheckId| matches!(outcome, Outcome::Degraded { checks } if checks.contains(check));
    match (earlier, outcome.reason()) {
        (Outcome::Ok, _) => false,
        (Outcome::Degraded { checks }, reason) => reason.is_none() && !checks.iter().all(fails),
        // A challenge is the usual answer for a monitor without a credential.
        (Outcome::Failed(_) | Outcome::Inconclusive { .. }, reason) => {
            reason != earlier.reason() && matches!(reason, None | Some(Reason::AuthRequired))
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{Failure, Phase, Step};

    use super::*;

    #[test]
    fn only_a_report_without_the_earlier_fault_contradicts_it() {
        let failed = |reason| {
            let (step, phase) = (Step::Initialize, Phase::Wait);
            Outcome::of_failure(Failure {
                step,
                phase,
                reason,
            })
        };
        let degraded = |checks: &[CheckId]| Outcome::Degraded {
            checks: checks.to_vec(),
        };
        let (down, slow) = (failed(Reason::Upstream5xx), degraded(&[CheckId::PerfTotal]));
        let challenge = failed(Reason::AuthRequired);

        for (earlier, report, expected) in [
            (&down, &Outcome::Ok, true),
            (&down, &slow, true),
            (&down, &challenge, true),
            (&slow, &degraded(&[CheckId::NetCertExpiry]), true),
            (&down, &down, false),
            (&down, &failed(Reason::TcpRefused), false),
            (&challenge, &challenge, false),
            (&slow, &slow, false),
            (&slow, &down, false),
            (&Outcome::Ok, &Outcome::Ok, false),
        ] {
            assert_eq!(
                lacks_fault(report, earlier),
                expected,
                "{earlier:?} {report:?}"
            );
        }
    }
}
