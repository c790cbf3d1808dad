//! Detects an agent that passes its self-tests but disagrees with all other agents on many targets.
//! The problem is then probably the agent's.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::hosting::has_distinct;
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
pub enum Agreement {
    /// The agent agrees with others.
    Agrees,
    /// The target fails for this agent only.
    AloneFailing,
    /// The target works for this agent only.
    AloneOk,
    /// The agent has no vote on the target.
    Silent,
}

/// Whether one agent agrees with the others about each of its targets.
#[derive(Debug, Default)]
pub(super) struct Agreements {
    /// Number of targets that the agent votes on. Only disputed targets are stored by name.
    targets: usize,
    /// The hosting provider and agreement for each target on which the agent is alone.
    alone: BTreeMap<String, (String, Agreement)>,
    /// Number of targets that fail for this agent alone, in total and by hosting provider.
    failing: usize,
    failing_by_hosting: BTreeMap<String, usize>,
    /// Outages in which only this agent succeeded, as (time, target, hosting provider).
    missed_outages: Vec<(Ms, String, String)>,
    /// When a target last started to fail for this agent alone.
    failed_alone_at: Ms,
    /// The agent's agreements on the targets of other meshes.
    others: AgreementDigest,
}

/// The parts of [`Agreements`] that decide whether an agent is in the minority.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct AgreementDigest {
    targets: usize,
    failing: usize,
    /// Up to [`MIN_HOSTINGS`] of the failing targets' hosting providers from each mesh.
    failing_hostings: Vec<String>,
    /// Missed outages, as (time, hosting provider).
    missed_outages: Vec<(Ms, String)>,
    failed_alone_at: Ms,
}

impl AgreementDigest {
    pub(super) fn add(mut self, other: &Self) -> Self {
        self.targets += other.targets;
        self.failing += other.failing;
        self.failing_hostings
            .extend_from_slice(&other.failing_hostings);
        self.missed_outages.extend_from_slice(&other.missed_outages);
        self.failed_alone_at = self.failed_alone_at.max(other.failed_alone_at);
        self
    }
}

impl Agreements {
    pub(super) fn digest(&self) -> AgreementDigest {
        let hostings = self.failing_by_hosting.keys().take(MIN_HOSTINGS);
        let missed = self.missed_outages.iter();
        AgreementDigest {
            targets: self.targets,
            failing: self.failing,
            failing_hostings: hostings.cloned().collect(),
            missed_outages: missed
                .map(|(at, _, hosting)| (*at, hosting.clone()))
                .collect(),
            failed_alone_at: self.failed_alone_at,
        }
    }

    /// Replaces the agreements on the targets of other meshes. As in [`Self::record`], a failure that
    /// the agent alone detects cancels the outages that it missed before.
    pub(super) fn set_others(&mut self, mut others: AgreementDigest, now: Ms) {
        self.missed_outages
            .retain(|(at, ..)| *at >= others.failed_alone_at);
        let cancelled = others.failed_alone_at.max(self.failed_alone_at);
        others.missed_outages.retain(|(at, _)| *at >= cancelled);
        self.others = others;
        self.expire(now);
    }

    pub(super) fn record(&mut self, target: &str, hosting: &str, agreement: Agreement, now: Ms) {
        self.expire(now);
        let before = self.alone.remove(target);
        let was_alone = before.is_some();
        if let Some((hosting, Agreement::AloneFailing)) = before
            && let Some(count) = self.failing_by_hosting.get_mut(&hosting)
        {
            self.failing -= 1;
            *count -= 1;
            if *count == 0 {
                self.failing_by_hosting.remove(&hosting);
            }
        }
        match agreement {
            Agreement::Silent => self.targets = self.targets.saturating_sub(1),
            Agreement::Agrees => self.targets += usize::from(!was_alone),
            Agreement::AloneFailing | Agreement::AloneOk => {
                let entry = (hosting.to_owned(), agreement);
                self.alone.insert(target.to_owned(), entry);
            }
        }
        if agreement == Agreement::AloneOk {
            self.missed_outages.retain(|(_, known, _)| known != target);
            if self.missed_outages.len() >= MAX_MISSED_OUTAGES {
                self.missed_outages.remove(0);
            }
            self.missed_outages
                .push((now, target.to_owned(), hosting.to_owned()));
        } else if agreement == Agreement::AloneFailing {
            self.failing += 1;
            *self
                .failing_by_hosting
                .entry(hosting.to_owned())
                .or_default() += 1;
            // The agent is evidently able to detect failures.
            self.missed_outages.clear();
            self.others.missed_outages.clear();
            self.failed_alone_at = now;
        }
    }

    /// Drops missed outages that are older than the window.
    pub(super) fn expire(&mut self, now: Ms) {
        let is_recent = |time: &Ms| now.saturating_sub(*time) <= MISSED_OUTAGE_WINDOW;
        self.missed_outages.retain(|(time, ..)| is_recent(time));
        self.others
            .missed_outages
            .retain(|(time, _)| is_recent(time));
    }

    pub(super) fn is_minority(&self) -> bool {
        let others = &self.others;
        let failing = self.failing + others.failing;
        let hostings = self.failing_by_hosting.keys();
        let is_failing = failing >= MIN_TARGETS
            && failing * 100 >= MIN_PERCENT * (self.targets + others.targets)
            && has_distinct(hostings.chain(&others.failing_hostings), MIN_HOSTINGS);
        let hostings = self.missed_outages.iter().map(|(_, _, hosting)| hosting);
        let hostings = hostings.chain(others.missed_outages.iter().map(|(_, hosting)| hosting));
        let missed = self.missed_outages.len() + others.missed_outages.len();
        let misses_outages = missed >= MIN_MISSED_OUTAGES && has_distinct(hostings, MIN_HOSTINGS);
        is_failing || misses_outages
    }
}
