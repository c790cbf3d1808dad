//! The probes of one period, and what the versions in them show about its real limits.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use model::{CheckId, Outcome, WidgetReport};

use super::plan::Period;
use super::{AcceptedTools, step};
use crate::Ms;
use crate::former_versions::without_prefix;
use crate::tracking::harms::harmful_checks;
use crate::tracking::queue::QueuedResult;

/// The longest part of a period that a baseline uses.
pub(super) const BASELINE_LENGTH: Ms = 3 * 3_600_000;
/// A version that has answered alone for this long is a release without a marker, and not a rollout.
pub(super) const MAX_MARKER_DELAY: Ms = 30 * 60_000;
/// A probe's requests can reach a new release a few rounds before any probe reports its version.
const ROUNDS_BEFORE_ANSWER: usize = 2;
/// A single tool list from that release would accept its changes, so lists need a wider margin.
const PROBES_BEFORE_LIST: usize = 12;
/// The end of a period that shows its tool lists.
const STEADY_TIME: Ms = 10 * 60_000;

/// A scheduled probe from before a gate.
#[derive(Debug)]
pub struct PastProbe<'a> {
    /// Name of the agent.
    pub agent: &'a str,
    /// When the probe started.
    pub started: Ms,
    /// The result.
    pub outcome: &'a Outcome,
    /// The duration.
    pub took: Duration,
    /// The version that the server reported to this probe.
    pub version: Option<&'a str>,
    /// When the agent's latest check of the widgets began, and its report.
    pub widgets: Option<(Ms, WidgetReport)>,
}

#[derive(Debug, Clone)]
pub(in crate::tracking) struct Sample {
    pub(in crate::tracking) agent: String,
    pub(in crate::tracking) started: Ms,
    pub(in crate::tracking) result: QueuedResult,
    pub(in crate::tracking) harms: Vec<CheckId>,
    /// Without a leading `v`.
    pub(in crate::tracking) version: Option<String>,
    pub(in crate::tracking) widgets: Option<(Ms, Arc<WidgetReport>)>,
}

impl Sample {
    pub(in crate::tracking) const fn duration(&self) -> Option<Duration> {
        match self.result {
            QueuedResult::Ok(took) => Some(took),
            QueuedResult::ServerError | QueuedResult::NetworkError | QueuedResult::Uncounted => {
                None
            }
        }
    }
}

/// An agent's report of the tool list that it sees.
#[derive(Debug, Clone)]
pub(super) struct ListSighting {
    pub(super) agent: String,
    pub(super) at: Ms,
    pub(super) fingerprint: String,
}

/// Consecutive probes in which only one version answered.
#[derive(Debug, Clone)]
pub(super) struct Run {
    pub(super) version: String,
    pub(super) probes: Range<usize>,
}

/// The probes and tool lists of a time.
#[derive(Debug, Clone, Default)]
pub(in crate::tracking) struct Samples {
    pub(super) probes: Vec<Sample>,
    pub(super) lists: Vec<ListSighting>,
    /// The end of the time.
    pub(super) until: Ms,
    /// The latest report on widgets. Every probe repeats one, so equal reports share their memory.
    report: Option<Arc<WidgetReport>>,
}

impl Samples {
    pub(in crate::tracking) fn add(&mut self, probe: PastProbe<'_>) {
        let Some(result) = QueuedResult::of(probe.outcome, probe.took) else {
            return;
        };
        let widgets = probe.widgets.map(|(began, report)| {
            self.report.take_if(|known| **known != report);
            (
                began,
                Arc::clone(self.report.get_or_insert_with(|| Arc::new(report))),
            )
        });
        self.probes.push(Sample {
            agent: probe.agent.to_owned(),
            started: probe.started,
            result,
            harms: harmful_checks(probe.outcome).collect(),
            version: probe
                .version
                .map(|version| without_prefix(version).to_owned()),
            widgets,
        });
    }

    /// Sorts the probes by time, and keeps those in `spans`, which end at `until`.
    pub(super) fn keep_spans(&mut self, spans: &[Range<Ms>], until: Ms) {
        self.probes
            .retain(|probe| spans.iter().any(|span| span.contains(&probe.started)));
        self.probes.sort_by_key(|probe| probe.started);
        self.lists.sort_by_key(|sighting| sighting.at);
        self.until = until;
    }

    /// Drops the probes that the release before or after `period` may have answered.
    pub(super) fn keep_own_version(&mut self, period: &Period) {
        let runs = self.runs();
        let is_later = |run: &Run| period.later_names.contains(&run.version);
        let replaced_at = period.replaced_rejected_at;
        let may_have_rejected = replaced_at.is_some_and(|at| at + BASELINE_LENGTH > period.end);
        if runs.is_empty() || runs.len() == 1 && !may_have_rejected {
            return;
        }

        let has_own_name = runs.iter().any(|run| period.names.contains(&run.version));
        let own_runs = runs
            .iter()
            .filter(|run| !is_later(run) && (!has_own_name || period.names.contains(&run.version)));
        let unmarked = runs.last().filter(|run| {
            let first = &self.probes[run.probes.start];
            !is_later(run) && first.started + MAX_MARKER_DELAY < period.end
        });
        let own = unmarked.or_else(|| own_runs.max_by_key(|run| run.probes.len()));
        let own = own.map_or(0..0, |run| run.probes.clone());

        // Several versions can also answer for good, such as during a long canary.
        let is_lasting_mix = 4 * own.len() < self.probes.len() && unmarked.is_none();
        if is_lasting_mix && !may_have_rejected {
            let later = runs.iter().find(|run| is_later(run));
            self.keep(0..later.map_or(self.probes.len(), |run| run.probes.start));
        } else {
            self.keep(own);
        }
    }

    pub(super) fn runs(&self) -> Vec<Run> {
        let mut runs: Vec<Run> = Vec::new();
        for (index, probe) in self.probes.iter().enumerate() {
            match (runs.last_mut(), &probe.version) {
                (None, None) => {}
                (None, Some(version)) => runs.push(Run {
                    version: version.clone(),
                    probes: 0..index + 1,
                }),
                (Some(run), Some(version)) if run.version != *version => runs.push(Run {
                    version: version.clone(),
                    probes: index..index + 1,
                }),
                (Some(run), _) => run.probes.end = index + 1,
            }
        }
        runs
    }

    /// Keeps these probes, except for those that are next to another version's.
    pub(super) fn keep(&mut self, Range { mut start, mut end }: Range<usize>) {
        let margin = ROUNDS_BEFORE_ANSWER * self.successes().len();
        if end < self.probes.len() {
            self.until = self.probes[end.saturating_sub(margin.max(PROBES_BEFORE_LIST))].started;
            end = end.saturating_sub(margin);
        }
        if start > 0 {
            start += margin;
        }

        self.probes.truncate(end);
        self.probes.drain(..start.min(end));
    }

    /// Returns whether a version or a marker shows when the release after `period` began.
    pub(super) const fn has_known_end(&self, period: &Period) -> bool {
        period.is_end_exact || self.until < period.end
    }

    /// Returns the tools from before a new list that may be that of the release after `period`.
    pub(super) fn tools_before_new_list(&self, period: &Period) -> Option<AcceptedTools> {
        let start = self.probes.first()?.started;
        let until = step::find_new_list(&self.lists, start, period.end)?;
        (!self.has_known_end(period)).then(|| self.tools_until(until))
    }

    /// Drops a step that may be the release after `period`. Returns the samples with the step.
    pub(super) fn cut_step(&mut self, period: &Period) -> Option<Self> {
        let start = step::find(&self.probes, period.end);
        let start = start.filter(|_| !self.has_known_end(period))?;
        let whole = self.clone();
        self.until = self.probes[start].started;
        self.probes.truncate(start);
        Some(whole)
    }

    pub(super) fn keep_last_hours(&mut self) {
        let from = self.until.saturating_sub(BASELINE_LENGTH);
        self.probes.retain(|probe| probe.started >= from);
    }

    /// Returns the durations of each agent's successful probes, oldest first.
    pub(super) fn successes(&self) -> BTreeMap<&str, Vec<Duration>> {
        let mut successes = BTreeMap::<&str, Vec<Duration>>::new();
        for probe in &self.probes {
            successes
                .entry(&probe.agent)
                .or_default()
                .extend(probe.duration());
        }
        successes
    }

    pub(super) fn versions(&self) -> BTreeSet<String> {
        let versions = self
            .probes
            .iter()
            .filter_map(|probe| probe.version.as_ref());
        BTreeSet::from_iter(versions).into_iter().cloned().collect()
    }

    /// Returns the list that over three quarters of the last minutes' probes saw. A list that
    /// alternates with another may be that of the next release.
    pub(super) fn tools(&self) -> AcceptedTools {
        self.tools_until(self.until)
    }

    fn tools_until(&self, until: Ms) -> AcceptedTools {
        let mut sightings = self
            .lists
            .iter()
            .filter(|sighting| sighting.at < until)
            .peekable();
        let mut current = BTreeMap::<&str, &str>::new();
        let mut seen = Vec::new();
        for probe in self
            .probes
            .iter()
            .filter(|probe| (until.saturating_sub(STEADY_TIME)..until).contains(&probe.started))
        {
            while let Some(sighting) = sightings.next_if(|sighting| sighting.at <= probe.started) {
                current.insert(&sighting.agent, &sighting.fingerprint);
            }
            seen.extend(current.get(probe.agent.as_str()).copied());
        }
        // A period without probes has only the lists that the agents saw last.
        if seen.is_empty() {
            current.extend(sightings.map(|sighting| (&*sighting.agent, &*sighting.fingerprint)));
            seen.extend(current.into_values());
        }

        seen.sort_unstable();
        let mut same_lists = seen.chunk_by(|one, next| one == next);
        let steady = same_lists.find(|same| 4 * same.len() > 3 * seen.len());
        AcceptedTools {
            until,
            list: steady.map(|same| same[0].to_owned()),
        }
    }
}
