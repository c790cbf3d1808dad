//! Adapts a gate to the probes that it really gets, which depend on its agents and the request caps.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::agent::Agent;
use crate::gate::Gate;
use crate::statistics::Shares;
use crate::{Ms, ms, text};

/// Maximum length to which a default timeout grows. It is the limit for an explicit one.
const MAX_TIMEOUT: Ms = 2 * 3_600_000;

/// What the schedule of a gate allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Schedule {
    /// The length of a round.
    pub(crate) interval: Ms,
    /// The time from the end of the warm-up to the timeout.
    pub(crate) timeout: Ms,
    /// The time in which faultless probes allow a promotion. `None` if the assigned agents
    /// cannot supply the witnesses.
    pub(crate) promotion_time: Option<Ms>,
}

impl Gate {
    /// Reports the probe interval after the request caps, and the agents that are assigned and not
    /// excluded. Unless the rules set `timeout`, it grows until a good version can be promoted.
    pub(crate) fn handle_schedule(&mut self, interval: Duration, assigned: &[Agent]) {
        let interval = ms(interval).max(1);
        let rounds = self.rounds_to_promote(assigned);
        let promotion_time = rounds.map(|rounds| rounds.saturating_mul(interval));
        if let Some(time) = promotion_time {
            self.grow_timeout(time);
        }
        if interval != self.schedule.interval {
            self.round_end = self.now.max(self.warmup_until) + interval;
        }
        (self.schedule.interval, self.schedule.promotion_time) = (interval, promotion_time);
    }

    /// Lets the default timeout grow if every agent skips rounds because its probes work but are slow.
    /// Call this only when the timeout has passed, so that a brief slowdown does not lengthen a gate.
    pub(crate) fn allow_for_slow_probes(&mut self) {
        let durations = self.agents.iter().map(|it| it.last_success.unwrap_or(0));
        let rounds_per_probe = durations.min().unwrap_or(0) / self.schedule.interval + 1;
        if let Some(time) = self.schedule.promotion_time {
            self.grow_timeout(time.saturating_mul(rounds_per_probe));
        }
    }

    fn grow_timeout(&mut self, promotion_time: Ms) {
        if self.spec.timeout.is_none() {
            // The margin allows for a few bad or missed probes.
            let wanted = promotion_time.saturating_add(promotion_time / 2);
            self.schedule.timeout = self.schedule.timeout.max(wanted.min(MAX_TIMEOUT));
        }
    }

    fn rounds_to_promote(&self, assigned: &[Agent]) -> Option<u64> {
        if !self.are_witnesses(assigned.iter()) {
            return None;
        }
        let mut providers: BTreeMap<&str, u64> = BTreeMap::new();
        for agent in assigned {
            *providers.entry(&agent.provider).or_default() += 1;
        }
        let spared = providers.values().min().filter(|_| !self.is_weak);
        let counted = providers.values().sum::<u64>() - spared.unwrap_or(&0);
        let rounds = |shares: Shares| {
            let fleet = shares.probes_to_promote().div_ceil(counted);
            fleet.max(shares.for_one_agent().probes_to_promote())
        };
        let latency = self.latency_support().map(|_| rounds(Shares::SLOW));
        Some(rounds(self.error_shares()).max(latency.unwrap_or(0)))
    }

    /// Returns whether the witnesses are neither assigned nor taking part.
    pub(crate) fn lacks_agents(&self) -> bool {
        self.schedule.promotion_time.is_none() && !self.could_have_witnesses()
    }

    /// Returns sentences with the cause and the fix if the schedule rules out a promotion.
    pub(crate) fn obstacle(&self) -> Option<String> {
        if self.lacks_agents() {
            return Some(
                "The gate cannot promote without two agents that differ in both region and \
                 provider. Assign such agents to the monitor. A monitor without them can use weak \
                 evidence, unless its `policy` sets `strict` or `quorum`."
                    .to_owned(),
            );
        }
        let time = self.schedule.promotion_time?;
        (time > self.schedule.timeout).then(|| {
            format!(
                "With a probe every {}, a promotion takes at least {}, which is longer than the \
                 timeout. Raise `timeout`, or shorten the interval within the request caps.",
                text::duration(self.schedule.interval),
                text::duration(time)
            )
        })
    }

    /// Returns sentences with the cause and the fix if a promotion takes longer than `for`.
    pub(crate) fn delay(&self) -> Option<String> {
        let Schedule {
            interval,
            promotion_time,
            ..
        } = self.schedule;
        let time = promotion_time.filter(|time| *time > ms(self.spec.effective_observe()))?;
        Some(format!(
            "A promotion takes at least {}, which is longer than `for`, because it needs {} probes \
             from each agent, one every {}. To decide sooner, shorten `interval`, raise \
             `error_rate.limit` or add agents.",
            text::duration(time),
            time / interval,
            text::duration(interval),
        ))
    }
}
