//! Takes the time that the agent's own host lost out of a probe's report.

use std::ops::Range;
use std::time::Duration;

use mcp::Plan;
use model::report::StepReport;
use model::{CheckId, Outcome, Period, Phase, Reason, Report};
use rpc::v1::HostFacts;

use crate::record::{micros, raw_failure};

/// If the canaries' names take this long to resolve, the host's resolver is slow. The coordinator's
/// warning about that ends below the same time.
pub(crate) const SLOW_RESOLVER: Duration = Duration::from_millis(500);
/// A wait that went on for longer after a stall was the server's.
const WAKE_UP: Duration = Duration::from_millis(100);

/// What the host lost during one probe.
pub(crate) struct LostTime {
    /// The stalls, measured from the start of the probe.
    pub(crate) stalls: Vec<Range<Duration>>,
    /// How long the canaries' names take to resolve.
    pub(crate) lookup: Option<Duration>,
}

impl LostTime {
    /// Corrects the durations, and an outcome that they caused. Returns what the probe measured.
    pub(crate) fn remove_from(&self, report: &mut Report, plan: &Plan) -> HostFacts {
        let stalled_us: u64 = self.stalls.iter().map(length_us).sum();
        let mut facts = HostFacts {
            measured_us: report.total_us,
            stalled_us: stalled_us.min(report.total_us),
            lookup_us: lookup_us(report),
            canary_lookup_us: self.lookup.map(micros),
            ..HostFacts::default()
        };

        if let Outcome::Failed(failure) = &report.outcome
            && 2 * stalled_us > report.total_us
            && may_be_from_a_stall(failure.reason, report)
        {
            // A time limit that the stall exceeded leaves no failure to weigh.
            if failure.reason != Reason::CheckViolated {
                facts.raw_failure = Some(raw_failure(failure, &report.summary));
            }

            // The agent's own latency windows rely on this outcome.
            let reason = Reason::ProberInternal;
            let seconds = Duration::from_micros(stalled_us).as_secs_f64();
            report.outcome = Outcome::Inconclusive { reason };
            report.summary =
                format!("inconclusive: {reason}: the agent's host stalled for {seconds:.1} s");
        } else {
            self.subtract(report, plan);
        }
        facts
    }

    fn subtract(&self, report: &mut Report, plan: &Plan) {
        let measured_us = report.total_us;

        // Later stalls go first, so that the earlier phases keep their offsets.
        for stall in &self.stalls {
            remove_stall(report, stall);
        }
        if let Some(lookup) = self.lookup.filter(|lookup| *lookup >= SLOW_RESOLVER) {
            for step in 0..report.steps.len() {
                shorten(report, step, Phase::Dns, micros(lookup));
            }
        }

        if let Outcome::Degraded { checks } = &report.outcome
            && report.total_us < measured_us
        {
            let mut checks = checks.clone();
            checks.retain(|check| !is_within_limit(*check, report, plan));
            report.outcome = if checks.is_empty() {
                Outcome::Ok
            } else {
                Outcome::Degraded { checks }
            };
        }
    }
}

/// Returns the time that a probe spent in DNS lookups, including one that failed.
pub(crate) fn lookup_us(report: &Report) -> u64 {
    let steps = report.steps.iter();
    steps
        .filter_map(|step| step.phases_us.get(&Phase::Dns))
        .sum()
}

/// Returns whether a check is about speed, and the report's times meet its limits.
fn is_within_limit(check: CheckId, report: &Report, plan: &Plan) -> bool {
    let expect = &plan.expect;
    let meets =
        |us: u64, limit: Option<Period>| limit.is_none_or(|limit| us <= micros(limit.duration()));
    let is_step_in_time = |step: &StepReport| {
        let mut calls = plan
            .calls
            .iter()
            .filter(|call| step.tool.as_ref() == Some(&call.name));
        meets(step.total_us, expect.max_step.get(&step.step).copied())
            && calls.all(|call| meets(step.total_us, call.expect.max))
    };
    let is_answer_in_time = |step: &StepReport| {
        let waits = step.phases_us.range(Phase::Send..=Phase::Wait);
        meets(waits.map(|(_, us)| us).sum(), expect.max_ttfb)
    };

    check == CheckId::PerfTotal && meets(report.total_us, expect.max_total)
        || check == CheckId::PerfStep && report.steps.iter().all(is_step_in_time)
        || check == CheckId::PerfTtfb && report.steps.iter().all(is_answer_in_time)
}

fn length_us(stall: &Range<Duration>) -> u64 {
    micros(stall.end.saturating_sub(stall.start))
}

const fn is_about_speed(check: CheckId) -> bool {
    matches!(
        check,
        CheckId::PerfTotal | CheckId::PerfStep | CheckId::PerfTtfb
    )
}

/// Returns whether the probe failed without an answer. A server also closes an idle connection.
fn may_be_from_a_stall(reason: Reason, report: &Report) -> bool {
    if reason == Reason::CheckViolated {
        return report
            .violations()
            .first()
            .is_some_and(|check| is_about_speed(check.id));
    }
    reason.is_timeout() || matches!(reason, Reason::TcpReset | Reason::HttpConnClosed)
}

/// A stall lies within one phase, which is taken to be the shortest that is long enough.
fn remove_stall(report: &mut Report, stall: &Range<Duration>) {
    let (stalled_us, mut end_us, mut phases) = (length_us(stall), 0, Vec::new());
    for (index, step) in report.steps.iter().enumerate() {
        for (&phase, &us) in &step.phases_us {
            end_us += us;
            phases.push((us, index, phase, end_us));
        }
    }

    let long_enough = phases
        .into_iter()
        .filter(|(us, ..)| us + micros(WAKE_UP) >= stalled_us);
    if let Some((_, step, phase, end_us)) = long_enough.min()
        && (phase != Phase::Wait || end_us <= micros(stall.end + WAKE_UP))
    {
        shorten(report, step, phase, stalled_us);
    }
}

fn shorten(report: &mut Report, step: usize, phase: Phase, by_us: u64) {
    let step = &mut report.steps[step];
    if let Some(us) = step.phases_us.get_mut(&phase) {
        let by_us = by_us.min(*us);
        *us -= by_us;
        step.total_us = step.total_us.saturating_sub(by_us);
        report.total_us = report.total_us.saturating_sub(by_us);
    }
}

#[cfg(test)]
mod tests;
