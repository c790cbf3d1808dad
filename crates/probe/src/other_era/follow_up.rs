//! Checks an era again after a server error or a timeout, to find out whether no client can use it.

use std::time::Duration;

use dial::{Dialer, RebindingGuard};
use mcp::Depth;
use model::{Era, EraPolicy, Report};
use tokio_util::sync::CancellationToken;

use super::{BRIEF_REQUESTS, OtherEra, legacy_faults, modern_era, read_lists};
use crate::Job;

/// How long clients wait for an answer.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);
/// The sessions in which one step must get a server error. With one bad replica of three, a session of
/// several requests usually fails, but rarely at the same step each time. Their lengths differ, because
/// a round robin could otherwise give that replica the same step of each.
const ATTEMPTS: [Depth; 4] = [Depth::Brief, Depth::Shifted, Depth::Brief, Depth::Brief];

/// Connects in `era` and reads the lists, with a client's timeout instead of the monitor's.
///
/// Returns [`OtherEra::ServerError`] only if every attempt fails at the same step, and
/// [`OtherEra::TimedOut`] only if a request gets no answer. Such a request is not repeated.
pub async fn follow_up_era(
    dialer: &Dialer,
    job: &Job,
    era: Era,
    cancel: &CancellationToken,
) -> OtherEra {
    let dialer = &RebindingGuard::attach(dialer);
    let usual_timeout = job.plan.step_timeout;
    let mut job = Box::new(job.clone());
    job.plan.step_timeout = usual_timeout.max(CLIENT_TIMEOUT);
    job.plan.total_timeout = job.plan.step_timeout * (BRIEF_REQUESTS + 2);
    let policy = match era {
        Era::Legacy => EraPolicy::Legacy,
        Era::Modern => EraPolicy::Modern,
    };

    let mut state = OtherEra::Unknown;
    for depth in ATTEMPTS {
        let timeout = job.plan.total_timeout;
        let Some(read) = read_lists(dialer, &job, policy, timeout, depth, cancel).await else {
            return OtherEra::Unknown;
        };
        let report = &read.report;
        let found = match era {
            Era::Legacy => legacy_faults::judge(report, false, &job.plan),
            Era::Modern => modern_era::judge(report),
        };

        if found == OtherEra::Works {
            return late_answer(report, usual_timeout).unwrap_or(found);
        }
        let OtherEra::ServerError(failure) = found else {
            return found;
        };
        if state
            .failure()
            .is_some_and(|last| last.step != failure.step)
        {
            return OtherEra::Broken(failure.cause);
        }
        state = OtherEra::ServerError(failure);
    }
    state
}

/// Returns the fault of a check in which an answer took longer than `timeout`.
fn late_answer(report: &Report, timeout: Duration) -> Option<OtherEra> {
    let slowest = report.steps.iter().max_by_key(|step| step.total_us)?;
    let took = Duration::from_micros(slowest.total_us);
    (took > timeout).then(|| {
        let (step, seconds) = (slowest.step, took.as_secs_f64());
        OtherEra::Late(format!(
            "{step}: the answer took {seconds:.1} s, which exceeds `step_timeout`"
        ))
    })
}
