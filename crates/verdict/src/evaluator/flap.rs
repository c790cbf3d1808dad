//! Records short failures and detects flapping when they recur.

use std::collections::VecDeque;

use super::Evaluator;
use super::decide::Finding;
use super::paging::PAGE_DEDUP_WINDOW;
use super::tally::Tally;
use crate::Ms;
use crate::transition::Transition;
use model::verdict::Verdict;

/// A target is flapping if it failed at least this many times within [`FLAP_WINDOW`].
const MIN_FLAPS: usize = 3;
/// Window in which flaps are counted. Flapping ends after half of it passes without a flap.
pub(super) const FLAP_WINDOW: Ms = 1_800_000;
/// Failures in a row, over all agents, that make a flap.
const MIN_FAILURES: u32 = 4;
/// This many flaps without an outage are a fault of their own, until none has occurred for
/// [`QUIET_PERIOD`]. Fewer are ordinary restarts.
const MIN_UNREPORTED: usize = 5;
const QUIET_PERIOD: Ms = 120_000;
/// A failure that lasts longer is not a flap, however long the recent outages were.
const MAX_FLAP: Ms = 60_000;
/// Maximum number of stored flaps.
const MAX_FLAPS: usize = 64;

/// Rule number for flapping.
const RULE_FLAPPING: &str = "3";
/// Rule number for flapping in which some failures were outages.
pub(crate) const RULE_FLAPPING_WITH_OUTAGES: &str = "3b";

/// A period in which a quorum of witnesses failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flap {
    /// Start of the first failed probe.
    pub from: Ms,
    /// When the target recovered.
    pub to: Ms,
    /// Whether the period was declared an outage.
    pub was_outage: bool,
}

/// The flap history of one target.
#[derive(Debug, Default)]
pub(super) struct Flaps {
    past: VecDeque<Flap>,
    /// The failure in progress: its start, and whether it has been declared an outage.
    current: Option<(Ms, bool)>,
}

impl Flaps {
    fn recent(&self, now: Ms) -> impl Iterator<Item = &Flap> {
        let is_recent = move |flap: &&Flap| now.saturating_sub(flap.to) <= FLAP_WINDOW;
        self.past.iter().filter(is_recent)
    }

    /// Returns the duration of the longest recent flap.
    fn longest(&self, now: Ms) -> Ms {
        let flaps = self.recent(now);
        flaps.map(|flap| flap.to - flap.from).max().unwrap_or(0)
    }

    /// Returns whether any recent flap was an outage.
    pub(super) fn had_outage(&self, now: Ms) -> bool {
        self.recent(now).any(|flap| flap.was_outage)
    }

    /// Reconciles replayed flaps with the stored transitions (newest first). Drops flaps that
    /// overlap maintenance and marks those that were outages.
    pub(super) fn apply_transitions(&mut self, past: &[Transition]) {
        let mut end = Ms::MAX;
        for change in past {
            if change.verdict == Verdict::Maintenance {
                let is_outside = |flap: &Flap| flap.to < change.at || flap.from > end;
                self.past.retain(is_outside);
            }
            end = change.at;
        }
        let is_outage = |change: &&Transition| change.verdict == Verdict::Outage;
        for outage in past.iter().filter(is_outage) {
            let mut flaps = self.past.iter_mut();
            if let Some(flap) = flaps.find(|flap| (flap.from..=flap.to).contains(&outage.at)) {
                flap.was_outage = true;
            }
        }
    }

    /// Returns the median time between flaps, or `None` if the target is not flapping.
    pub(super) fn period(&self, now: Ms) -> Option<Ms> {
        let starts: Vec<Ms> = self.recent(now).map(|flap| flap.from).collect();
        let last = self.past.back()?.to;
        if starts.len() < MIN_FLAPS || now.saturating_sub(last) > FLAP_WINDOW / 2 {
            return None;
        }
        let mut gaps: Vec<Ms> = starts
            .windows(2)
            .map(|pair| pair[1].saturating_sub(pair[0]))
            .collect();
        gaps.sort_unstable();
        gaps.get(gaps.len() / 2).copied()
    }
}

impl Evaluator {
    /// Rule 3: short failures keep recurring. The finding has a scope only while they are a fault of
    /// their own.
    pub(super) fn flapping(&self, now: Ms) -> Option<Finding> {
        let period = self.flaps.period(now)?;
        let rule = if self.flaps.had_outage(now) {
            RULE_FLAPPING_WITH_OUTAGES
        } else {
            RULE_FLAPPING
        };
        let mut finding = Finding::new(Verdict::Degraded, rule).with_reason("flapping");
        finding.period = Some(period);
        let unreported = self.flaps.recent(now).filter(|flap| !flap.was_outage);
        let is_current = unreported
            .skip(MIN_UNREPORTED - 1)
            .any(|flap| now < flap.to + QUIET_PERIOD);
        finding.scope = is_current.then(|| self.level_name(0));
        Some(finding)
    }

    /// Returns whether an agent in the finding has been failing for longer than any recent flap. If
    /// not, the failure may be just another flap.
    pub(super) fn outlasts_flaps(&self, found: &Finding, now: Ms) -> bool {
        let longest = self.flaps.longest(now).min(MAX_FLAP);
        let mut failing = self.panel.members(found.failing);
        failing.any(|(index, _)| {
            let vote = &self.ballots.votes(index)[found.level];
            let lasted = vote.began().saturating_sub(vote.first_fail());
            vote.observation.error().is_some() && lasted > longest
        })
    }

    /// Returns whether an outage fits a known pattern of flapping with outages. It must follow the
    /// last flap within two periods, and last at most twice as long as the longest recent flap and
    /// at most [`PAGE_DEDUP_WINDOW`].
    pub(super) fn matches_flap_pattern(&self, now: Ms) -> bool {
        let finding = self
            .flapping(now)
            .filter(|finding| finding.rule == RULE_FLAPPING_WITH_OUTAGES);
        let period = finding.and_then(|finding| finding.period);
        let last = self.flaps.past.back().map_or(0, |flap| flap.to);
        let is_outage = self.standing.verdict == Verdict::Outage;
        let lasts = if is_outage {
            now.saturating_sub(self.standing.since)
        } else {
            0
        };
        let is_near = period.is_some_and(|period| now.saturating_sub(last) <= 2 * period);
        is_near && lasts <= (2 * self.flaps.longest(now)).min(PAGE_DEDUP_WINDOW)
    }

    /// Returns the recent periods in which a quorum failed, oldest first.
    pub fn flaps(&self) -> impl Iterator<Item = &Flap> {
        self.flaps.past.iter()
    }

    /// Starts a flap when a quorum fails, however briefly, and ends it on recovery.
    pub(super) fn track_flaps(&mut self, tally: &Tally, now: Ms) {
        if self.in_maintenance {
            self.flaps.current = None; // restarts are expected during maintenance
            return;
        }
        let protocol = &tally.levels[0];
        let is_outage = self.standing.verdict == Verdict::Outage;
        let is_quorum = self.panel.independent(protocol.fail) >= self.quorum();
        let is_majority = protocol.fail.count_ones() * 2 > tally.eligible.count_ones();
        // A quorum then fails together by chance, and the share describes the fault better.
        if !is_outage && self.fails_at_random(0) && self.intermittent(tally).is_some() {
            self.flaps = Flaps::default();
            return;
        }
        if self.unsteady_outage(tally).is_some() {
            self.flaps.past.retain(|flap| flap.was_outage);
        }
        let is_run = self.samples.level(0).affected.run.0 >= MIN_FAILURES;
        if is_outage || (is_quorum && is_majority && is_run) {
            let (_, was_outage) = *self.flaps.current.get_or_insert((now, false));
            let began = self.incident.as_ref().map_or(now, |incident| incident.wave);
            let from = self.flaps.current.map_or(now, |(from, _)| from).min(began);
            // A hanging probe may have started before the previous flap ended. Flaps must not
            // overlap.
            let last = self.flaps.past.back().map_or(0, |flap| flap.to);
            let from = from.max(last);
            self.flaps.current = Some((from, was_outage || is_outage));
        } else if protocol.fail & !protocol.persistent == 0
            && let Some((from, was_outage)) = self.flaps.current.take()
        {
            if self.flaps.past.len() >= MAX_FLAPS {
                self.flaps.past.pop_front();
            }
            let flap = Flap {
                from,
                to: now,
                was_outage,
            };
            self.flaps.past.push_back(flap);
        }
    }
}
