//! Derives from the stored probes what verdicts cannot record: the state of the time that had no
//! verdict, and the share of requests that failed during a fault.
//!
//! A backlog has no confirmations, so the verdict engine is not replayed. Each scheduled probe stands
//! for the time until its agent's next one.

mod moments;
mod states;

use std::collections::BTreeMap;
use std::ops::Range;

use verdict::Ms;

use crate::log::{Counted, Measurement};
use crate::{MINUTE, Service, Share, Timeline};
use moments::Moment;

/// A share is stored for at most this long. Measuring again therefore starts at a multiple of it.
const SLICE: Ms = 5 * MINUTE;

/// A scheduled probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe<'a> {
    /// The agent's name.
    pub agent: &'a str,
    /// The agent's region, in lower case.
    pub region: &'a str,
    /// The agent's provider, in lower case.
    pub provider: &'a str,
    /// When the probe started.
    pub at: Ms,
    /// How long it took.
    pub duration: Ms,
    /// The time between the agent's slots.
    pub interval: Ms,
    /// Whether it arrived in a backlog.
    pub is_late: bool,
    /// What it shows.
    pub sighting: Sighting,
}

/// What a probe shows about its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sighting {
    /// The server gave its usual answer.
    Served,
    /// The server or its CDN sent an error.
    OwnError,
    /// The probe failed without an answer, while the agent reached its canaries.
    AttestedFailure,
    /// The probe failed without an answer, and the agent's own network may be the cause.
    Failure,
    /// The result is about the agent, or about this one caller.
    Nothing,
}

impl Sighting {
    const fn is_failure(self) -> bool {
        matches!(self, Self::OwnError | Self::AttestedFailure | Self::Failure)
    }
}

/// The evidence that a monitor's policy requires for an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quorum {
    /// The number of independent agents.
    pub agents: usize,
    /// Whether fewer are too few even if no other agent reports.
    pub is_strict: bool,
    /// How long the failures must last.
    pub span: Ms,
}

/// How a part of a measurement is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Rule {
    fill: Option<Service>,
    counted: Option<Counted>,
}

/// Returns the smallest period that includes `period` and divides no stored share.
#[must_use]
pub const fn whole_slices(period: &Range<Ms>) -> Range<Ms> {
    period.start - period.start % SLICE..period.end.next_multiple_of(SLICE)
}

/// Measures a period. `verdicts` must come from [`Timeline::of_verdicts`], and `probes` should begin
/// some intervals before the period. The result does not depend on their order.
#[must_use]
pub fn measure(
    verdicts: &Timeline,
    probes: &[Probe<'_>],
    quorum: Quorum,
    period: &Range<Ms>,
) -> Vec<Measurement> {
    let moments = moments::of(probes);
    let states = states::of(&moments, quorum);
    let mut late = Vec::from_iter(probes.iter().filter(|it| it.is_late).map(|it| it.at));
    late.sort_unstable();

    let start = period.start.max(verdicts.kept_until);
    let mut slices = Vec::<Slice<'_>>::new();
    for (moment, state) in moments.iter().zip(states) {
        // The probes around a backlog cover its edges.
        let reach = 2 * moment.interval() + MINUTE;
        let nearest = late.get(late.partition_point(|at| at + reach < moment.period.start));
        let is_near_backlog = nearest.is_some_and(|at| *at <= moment.period.end + reach);

        let is_served = moment.votes.iter().all(|vote| vote.run == 0);
        let own = moment.period.start.max(start)..moment.period.end.min(period.end);
        for (part, span) in verdicts.within(&own) {
            let lacks_verdict =
                span.service == Service::Unseen || is_served && span.is_resumed_outage();
            let fill = state.filter(|_| lacks_verdict && is_near_backlog);
            if fill.is_none() && !span.service.is_serving() && span.service != Service::Partial {
                continue;
            }
            for (part, counted) in divide(verdicts, part, fill) {
                add(&mut slices, part, Rule { fill, counted }, moment);
            }
        }
    }
    slices.into_iter().map(Slice::finish).collect()
}

/// Returns the parts of a period that must be stored, each with the failures that lower its uptime.
fn divide(
    verdicts: &Timeline,
    period: Range<Ms>,
    fill: Option<Service>,
) -> Vec<(Range<Ms>, Option<Counted>)> {
    match fill {
        Some(Service::Partial) => vec![(period, Some(Counted::OwnErrors))],
        Some(Service::Degraded) => vec![(period, Some(Counted::Failures))],
        Some(_) => vec![(period, None)],
        None => {
            let faults = &verdicts.faults;
            let first = faults.partition_point(|fault| fault.period.end <= period.start);
            let faults = faults[first..]
                .iter()
                .take_while(|fault| fault.period.start < period.end);
            let parts = faults.map(|fault| {
                let part = fault.period.start.max(period.start)..fault.period.end.min(period.end);
                (part, Some(fault.counted))
            });
            parts.collect()
        }
    }
}

/// Adds a part of a moment to the latest slice, or to new ones.
fn add<'a>(slices: &mut Vec<Slice<'a>>, mut part: Range<Ms>, rule: Rule, moment: &Moment<'a>) {
    while !part.is_empty() {
        // A period without a share can be cut anywhere, and needs no slices.
        let has_share = rule.counted.is_some();
        let end = if has_share {
            part.end.min((part.start / SLICE + 1) * SLICE)
        } else {
            part.end
        };
        let continues = slices.last().is_some_and(|last| {
            last.rule == rule
                && last.period.end == part.start
                && !(has_share && part.start.is_multiple_of(SLICE))
        });
        if !continues {
            slices.push(Slice {
                period: part.start..part.start,
                rule,
                total: Tally::default(),
                regions: BTreeMap::new(),
            });
        }
        if let Some(slice) = slices.last_mut() {
            slice.extend(end, moment);
        }
        part.start = end;
    }
}

/// The time that probes stand for, and how much of it failed.
#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    failed: Ms,
    all: Ms,
}

impl Tally {
    const fn add(&mut self, length: Ms, is_failure: bool) {
        self.all += length;
        if is_failure {
            self.failed += length;
        }
    }

    fn share(self) -> Share {
        Share::new(self.failed, self.all)
    }
}

/// A measurement that is still being counted.
#[derive(Debug)]
struct Slice<'a> {
    period: Range<Ms>,
    rule: Rule,
    total: Tally,
    regions: BTreeMap<&'a str, Tally>,
}

impl<'a> Slice<'a> {
    fn extend(&mut self, end: Ms, moment: &Moment<'a>) {
        let length = end - self.period.end;
        self.period.end = end;
        let Some(counted) = self.rule.counted else {
            return;
        };
        for vote in &moment.votes {
            let sighting = vote.probe.sighting;
            let is_lost = match counted {
                Counted::OwnErrors => sighting == Sighting::OwnError,
                Counted::Failures => sighting.is_failure(),
            };
            self.total.add(length, is_lost);
            let region = self.regions.entry(vote.probe.region).or_default();
            region.add(length, sighting.is_failure());
        }
    }

    fn finish(self) -> Measurement {
        let regions = self
            .regions
            .into_iter()
            .filter(|(_, tally)| tally.failed > 0);
        Measurement {
            period: self.period,
            fill: self.rule.fill,
            loss: self.total.share(),
            regions: regions
                .map(|(name, tally)| (name.to_owned(), tally.share()))
                .collect(),
        }
    }
}

impl Timeline {
    /// Returns the parts of a period that [`measure`] can say something about, from the start of the
    /// first to the end of the last. Returns `None` if there are none.
    #[must_use]
    pub fn measurable(&self, period: &Range<Ms>) -> Option<Range<Ms>> {
        let unseen = self
            .within(period)
            .filter(|(_, span)| span.service == Service::Unseen);
        let faults = self
            .faults
            .iter()
            .map(|fault| fault.period.start.max(period.start)..fault.period.end.min(period.end));
        let parts = unseen
            .map(|(part, _)| part)
            .chain(faults)
            .filter(|part| !part.is_empty());
        parts.reduce(|all, part| all.start.min(part.start)..all.end.max(part.end))
    }
}
