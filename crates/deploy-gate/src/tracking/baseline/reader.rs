//! Asks for the probes of one period after another, until a baseline has enough.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use api_types::{GateBaseline, Time};

use super::plan::{Period, Plan};
use super::replaced::Replaced;
use super::samples::{BASELINE_LENGTH, ListSighting, PastProbe, Run, Samples};
use super::{AcceptedTools, Baseline, Usual, errors, has_enough, step};
use crate::tracking::watch::arrival::WithStep;
use crate::tracking::{History, Watch};
use crate::{MIN_BASELINE_PROBES, Ms, text};

/// An agent repeats an unchanged version or tool list only this often, so each read begins earlier.
const REPEAT_INTERVAL: Ms = 3_600_000;
/// Number of the latest sightings whose tool lists count as those of the replaced release.
const MAX_REPLACED_SIGHTINGS: usize = 32;
/// A withdrawn release whose p95 is this many times as high shows that probes have become slower.
const MIN_SLOWDOWN_SINCE: f64 = 1.15;

/// What the latest range was requested for.
#[derive(Debug, Clone, Copy)]
enum Stage {
    Start,
    /// The period with this index.
    Period(usize),
    /// The release whose gate was inconclusive.
    Undecided,
    /// The release that a rollback withdraws.
    Withdrawn,
    /// The time from the end of the baseline, which is this, to the deploy.
    Gap(Ms),
    Done,
}

/// Collects a gate's baseline. Pass it the records of each [`Self::next_range`], and then finish it.
#[derive(Debug)]
pub struct BaselineReader {
    plan: Plan,
    /// Whether the periods are the time of one release each.
    follows_releases: bool,
    stage: Stage,
    reading: Samples,
    /// The periods that have probes, in the order of their use.
    found: Vec<(Period, Samples)>,
    /// The first of those periods with its step, if one was left out.
    with_step: Option<Samples>,
    /// The first period that shows the accepted tools. It need not have probes.
    tools: Option<AcceptedTools>,
    /// The same with the new list at its end, if one was left out.
    tools_with_step: Option<AcceptedTools>,
    undecided: Option<(Period, Samples)>,
    withdrawn: Option<(Period, Samples)>,
    replaced: Option<Replaced>,
    replaced_lists: BTreeSet<String>,
}

impl BaselineReader {
    /// Starts the baseline of `watch`. `history` is that of its monitor.
    #[must_use]
    pub fn new(history: &History, watch: &Watch) -> Self {
        Self::of_plan(Plan::new(history, watch), true)
    }

    /// Starts a baseline from the hours before a deploy, for the rule that names another monitor.
    #[must_use]
    pub fn of_other_monitor(history: &History, deployed: Ms) -> Self {
        let plan = Plan {
            periods: vec![Period::before(deployed, history)],
            ..Plan::default()
        };
        Self::of_plan(plan, false)
    }

    fn of_plan(plan: Plan, follows_releases: bool) -> Self {
        Self {
            plan,
            follows_releases,
            stage: Stage::Start,
            reading: Samples::default(),
            found: Vec::new(),
            with_step: None,
            tools: None,
            tools_with_step: None,
            undecided: None,
            withdrawn: None,
            replaced: None,
            replaced_lists: BTreeSet::new(),
        }
    }

    /// Records a probe of the current range.
    pub fn handle_probe(&mut self, probe: PastProbe<'_>) {
        if let Some(version) = probe.version {
            self.plan.naming.add_version(version, probe.started);
        }
        self.reading.add(probe);
    }

    /// Records that an agent saw the tool list with this fingerprint.
    pub fn handle_tool_list(&mut self, agent: &str, at: Ms, fingerprint: &str) {
        self.reading.lists.push(ListSighting {
            agent: agent.to_owned(),
            at,
            fingerprint: fingerprint.to_owned(),
        });
    }

    /// Ends the current range, and returns the next time whose records the baseline needs.
    pub fn next_range(&mut self) -> Option<Range<Ms>> {
        let samples = std::mem::take(&mut self.reading);
        self.stage = match self.stage {
            Stage::Start => self.period_or_gap(0),
            Stage::Period(index) => {
                if self.add_period(index, samples) {
                    self.withdrawn_or_gap()
                } else {
                    self.period_or_gap(index + 1)
                }
            }
            Stage::Undecided => {
                self.undecided = with_own_probes(self.plan.undecided.take(), samples);
                if let Some((period, samples)) = &mut self.undecided {
                    samples.cut_step(period);
                }
                self.withdrawn_or_gap()
            }
            Stage::Withdrawn => {
                self.withdrawn = with_own_probes(self.plan.withdrawn.take(), samples);
                self.gap()
            }
            Stage::Gap(from) => {
                self.add_gap(from, samples);
                Stage::Done
            }
            Stage::Done => Stage::Done,
        };

        let (start, end) = match self.stage {
            Stage::Period(index) => self.plan.periods[index].limits(),
            Stage::Undecided => self.plan.undecided.as_ref()?.limits(),
            Stage::Withdrawn => self.plan.withdrawn.as_ref()?.limits(),
            Stage::Gap(from) => (from, self.plan.deployed),
            Stage::Start | Stage::Done => return None,
        };
        let start = start.max(end.saturating_sub(BASELINE_LENGTH));
        Some(start.saturating_sub(REPEAT_INTERVAL)..end)
    }

    /// Returns the baseline.
    #[must_use]
    pub fn finish(self) -> Baseline {
        let periods = || self.found.iter().map(|(_, samples)| samples);
        let (mut source, mut with_step) = (self.found.first(), self.with_step.as_ref());
        // Latency must not go untested because a slow step was left out.
        let min_probes = with_step.map_or(MIN_BASELINE_PROBES, |_| step::MIN_REFERENCE as u64);
        let mut usual = Usual::of_at_least(&Vec::from_iter(periods()), min_probes);

        let newest = with_step.or(periods().next());
        let latest_errors = newest.map(|it| errors::latest(&it.probes, &usual.harms));
        let latest_errors = latest_errors.unwrap_or_default();
        if source
            .zip(newest)
            .is_some_and(|((period, _), it)| it.has_known_end(period))
        {
            usual.errors.clone_from(&latest_errors);
        }

        // A back end or an edit of the monitor may have slowed every release since the restored one ran.
        if let Some((_, withdrawn)) = &self.withdrawn {
            let recent = Usual::of(&Vec::from_iter([withdrawn].into_iter().chain(periods()))).p95s;
            let slower = usual.p95s.iter().filter(|(agent, p95)| {
                recent
                    .get(*agent)
                    .is_some_and(|recent| *recent > p95.mul_f64(MIN_SLOWDOWN_SINCE))
            });
            if 2 * slower.count() > usual.p95s.len() {
                usual.p95s = recent;
                (source, with_step) = (self.withdrawn.as_ref(), None);
            }
        }

        // Nothing was found wrong with that release, and latency would otherwise go untested.
        if let Some((_, undecided)) = &self.undecided
            && usual.p95s.is_empty()
        {
            usual.p95s = Usual::of(&Vec::from_iter([undecided].into_iter().chain(periods()))).p95s;
            if !usual.p95s.is_empty() {
                (source, with_step) = (self.undecided.as_ref(), None);
            }
        }

        let p95s_with = |whole| {
            let periods = [whole].into_iter().chain(periods().skip(1));
            Usual::of(&Vec::from_iter(periods)).p95s
        };
        Baseline {
            usual,
            origin: source.and_then(|(period, samples)| origin(period, samples, with_step)),
            with_step: newest.map(|newest| WithStep {
                versions: newest.versions(),
                errors: latest_errors,
                p95s: with_step.map(p95s_with),
                tools: self.tools_with_step,
            }),
            outdated_versions: self.plan.naming.followed(),
            tools: self.tools.unwrap_or_default(),
            replaced: self.replaced,
            replaced_lists: self.replaced_lists,
            is_retry: self.plan.is_retry,
        }
    }

    fn period_or_gap(&self, index: usize) -> Stage {
        if index < self.plan.periods.len() {
            Stage::Period(index)
        } else if self.plan.undecided.is_some() {
            Stage::Undecided
        } else {
            self.withdrawn_or_gap()
        }
    }

    fn withdrawn_or_gap(&self) -> Stage {
        if self.plan.withdrawn.is_some() {
            Stage::Withdrawn
        } else {
            self.gap()
        }
    }

    fn gap(&self) -> Stage {
        let from = self.found.first().map_or(0, |(period, _)| period.end);
        if from < self.plan.deployed {
            Stage::Gap(from)
        } else {
            Stage::Done
        }
    }

    /// Returns whether each of the period's agents now has enough probes.
    fn add_period(&mut self, index: usize, mut samples: Samples) -> bool {
        let period = self.plan.periods[index].clone();
        samples.keep_spans(&period.spans, period.end);
        let had_probes = !samples.probes.is_empty();
        if self.follows_releases {
            samples.keep_own_version(&period);
        }
        samples.keep_last_hours();

        let is_of_other_release = had_probes && samples.probes.is_empty();
        if self.tools.is_none() && !is_of_other_release {
            let earlier = samples.tools_before_new_list(&period);
            self.tools_with_step = earlier.is_some().then(|| samples.tools());
            self.tools = earlier.or_else(|| Some(samples.tools()));
        }
        if samples.probes.is_empty() {
            return false;
        }
        let with_step = self.follows_releases.then(|| samples.cut_step(&period));
        if self.found.is_empty() {
            self.with_step = with_step.flatten();
        }

        let successes = samples.successes().into_iter();
        let mut counts =
            BTreeMap::from_iter(successes.map(|(agent, all)| (agent.to_owned(), all.len())));
        for (agent, durations) in self.found.iter().flat_map(|(_, later)| later.successes()) {
            if let Some(count) = counts.get_mut(agent) {
                *count += durations.len();
            }
        }
        self.found.push((period, samples));
        counts.into_values().all(has_enough)
    }

    /// Finds out what has answered since the baseline.
    fn add_gap(&mut self, from: Ms, mut samples: Samples) {
        let deployed = self.plan.deployed;
        samples.keep_spans(std::slice::from_ref(&(from..deployed)), deployed);

        if let Some((period, accepted)) = self.found.first()
            && let Some(restored) = restored(&self.plan, accepted, &samples)
        {
            samples
                .probes
                .retain(|probe| probe.started >= restored.until);
            samples
                .lists
                .retain(|sighting| sighting.at >= restored.until);
            self.tools = Some(restored.tools());
            self.found.insert(0, (period.clone(), restored));
            (self.with_step, self.tools_with_step) = (None, None);
        }

        let sightings = samples.lists.iter().rev().take(MAX_REPLACED_SIGHTINGS);
        self.replaced_lists = sightings
            .map(|sighting| sighting.fingerprint.clone())
            .collect();
        let accepted = self.found.first().map(|(_, accepted)| accepted);
        self.replaced = Replaced::find(&self.plan, from, accepted, samples);
    }
}

/// Returns a period with the last hours of its own release's probes.
fn with_own_probes(period: Option<Period>, mut samples: Samples) -> Option<(Period, Samples)> {
    let period = period?;
    samples.keep_spans(&period.spans, period.end);
    samples.keep_own_version(&period);
    samples.keep_last_hours();
    Some((period, samples))
}

fn origin(period: &Period, samples: &Samples, with_step: Option<&Samples>) -> Option<GateBaseline> {
    let reported = samples
        .probes
        .iter()
        .rev()
        .find_map(|probe| probe.version.as_deref());
    Some(GateBaseline {
        release: period.release.as_deref().or(reported).map(text::version),
        monitor: None,
        from: Time::from_unix_ms(samples.probes.first()?.started),
        until: Time::from_unix_ms(samples.probes.last()?.started),
        left_out_ms: with_step.map(|whole| whole.until - samples.until),
    })
}

/// Returns the probes since the `accepted` version has returned without a marker. They are closer
/// to the gate's time of day than those from before the release that was rolled back.
fn restored(plan: &Plan, accepted: &Samples, gap: &Samples) -> Option<Samples> {
    let versions = accepted.versions();
    let runs = gap.runs();

    // The other version may be older than the probes that were read.
    let follows_another = |run: &Run| {
        plan.previous_gate.as_ref().is_some_and(|(started, seen)| {
            (accepted.until..=gap.probes[run.probes.start].started).contains(started)
                && !seen.is_subset(&versions)
        })
    };
    let after_another = runs
        .iter()
        .skip_while(|run| versions.contains(&run.version) && !follows_another(run));
    let returned = after_another.filter(|run| versions.contains(&run.version));
    let longest = returned.max_by_key(|run| run.probes.len())?;

    let mut restored = gap.clone();
    restored.keep(longest.probes.clone());
    restored.keep_last_hours();
    let most = restored.successes().values().map(Vec::len).max();
    most.is_some_and(has_enough).then_some(restored)
}
