//! Divides a gate's time into rounds, and runs the rollback tests in each.

use api_types::gate_evidence::Decision;

use crate::gate::Gate;
use crate::{Ms, ms};

impl Gate {
    pub(crate) fn run_tests(&mut self, now: Ms) {
        self.now = self.now.max(now);
        if self.now >= self.round_end {
            self.run_round();
        }
        for threshold in &mut self.thresholds {
            threshold.slide(self.now.saturating_sub(self.warmup_until));
        }
    }

    fn run_round(&mut self) {
        let interval = self.schedule.interval;
        // Rounds that passed without a call are skipped.
        self.round_end += ((self.now - self.round_end) / interval + 1) * interval;
        // Half of the stake is spread over the rounds. An armed gate divides it between its phases.
        let (timeout, armed_for) = (self.spec.effective_timeout(), self.spec.armed_for);
        // The stake is used up when the original timeout passes, even if the timeout has grown.
        let is_late = self.now > self.warmup_until + ms(timeout);
        let (stake, span) = match armed_for {
            _ if is_late && self.decision == Decision::Pending => (0.0, timeout),
            None => (0.5, timeout),
            Some(_) if self.decision == Decision::Pending => (0.25, timeout),
            Some(period) => (0.25, period.duration()),
        };
        let stake = stake / ms(span).div_ceil(interval).max(1) as f64;
        let acceptable = self.error_shares().acceptable;
        let limits = self.regional_limits();
        let agents = [&mut self.agents[..], &mut self.excused_agents];
        self.rollback
            .run_round(agents, (acceptable, &limits), stake);
    }
}
