//! Detects an agent that passes its self-tests but disagrees with all other agents on many targets.
//! The problem is then probably the agent's.

use std::collections::{BTreeMap, BTreeSet};

use crate::Ms;

/// Number of targets that must fail for this agent alone.
const MIN_TARGETS: usize = 3;
/// Number of hosting providers that the disputed targets must span.
const MIN_HOSTINGS: usize = 2;
/// Percentage of the agent's targets that must fail for it alone.
const MIN_PERCENT: usize = 60;
/// An agent is also in the minority if it alone succeeded during outages of this many targets
/// within [`MISSED_OUTAGE_WINDOW`].
const MIN_MISSED_OUTAGES: usize = 2;
const MISSED_OUTAGE_WINDOW: Ms = 1_800_000;
/// Maximum number of missed outages stored per agent.
const MAX_MISSED_OUTAGES: usize = 16;

/// Whether an agent agrees with the other agents about one target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stance {
    /// The agent agrees with others.
    Agrees,
    /// The target fails for this agent only.
    AloneFailing,
    /// The target works for this agent only.
    AloneOk,
    /// The agent has no vote on the target.
    Silent,
}

/// One agent's stances on all of its targets.
#[derive(Debug, Default)]
pub(super) struct Stances {
    /// Number of targets that the agent votes on. Only disputed targets are stored by name.
    targets: usize,
    /// The hosting provider and stance for each target on which the agent is alone.
    alone: BTreeMap<String, (String, Stance)>,
    /// Number of targets that fail for this agent alone, in total and by hosting provider.
    failing: usize,
    failing_by_hosting: BTreeMap<String, usize>,
    /// Outages in which only this agent succeeded, as (time, target, hosting provider).
    missed_outages: Vec<(Ms, String, String)>,
}

impl Stances {
    pub(super) const fn new() -> Self {
        Self {
            targets: 0,
            alone: BTreeMap::new(),
            failing: 0,
            failing_by_hosting: BTreeMap::new(),
            missed_outages: Vec::new(),
        }
    }

    pub(super) fn record(&mut self, target: &str, hosting: &str, stance: Stance, now: Ms) {
        self.expire(now);
        let before = self.alone.remove(target);
        let was_alone = before.is_some();
        if let Some((hosting, Stance::AloneFailing)) = before
            && let Some(count) = self.failing_by_hosting.get_mut(&hosting)
        {
            self.failing -= 1;
            *count -= 1;
            if *count == 0 {
                self.failing_by_hosting.remove(&hosting);
            }
        }
        match stance {
            Stance::Silent => self.targets = self.targets.saturating_sub(1),
            Stance::Agrees => self.targets += usize::from(!was_alone),
            Stance::AloneFailing | Stance::AloneOk => {
                let entry = (hosting.to_owned(), stance);
                self.alone.insert(target.to_owned(), entry);
            }
        }
        if stance == Stance::AloneOk {
            self.missed_outages.retain(|(_, known, _)| known != target);
            if self.missed_outages.len() >= MAX_MISSED_OUTAGES {
                self.missed_outages.remove(0);
            }
            self.missed_outages
                .push((now, target.to_owned(), hosting.to_owned()));
        } else if stance == Stance::AloneFailing {
            self.failing += 1;
            *self
                .failing_by_hosting
                .entry(hosting.to_owned())
                .or_default() += 1;
            // The agent is evidently able to detect failures.
            self.missed_outages.clear();
        }
    }

    /// Drops missed outages that are older than the window.
    pub(super) fn expire(&mut self, now: Ms) {
        self.missed_outages
            .retain(|(time, ..)| now.saturating_sub(*time) <= MISSED_OUTAGE_WINDOW);
    }

    pub(super) fn is_minority(&self) -> bool {
        let is_failing = self.failing >= MIN_TARGETS
            && self.failing * 100 >= MIN_PERCENT * self.targets
            && self.failing_by_hosting.len() >= MIN_HOSTINGS;
        let hostings = self.missed_outages.iter().map(|(_, _, hosting)| hosting);
        let misses_outages = self.missed_outages.len() >= MIN_MISSED_OUTAGES
            && hostings.collect::<BTreeSet<_>>().len() >= MIN_HOSTINGS;
        is_failing || misses_outages
    }
}
