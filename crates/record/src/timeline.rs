//! The only reader of a log. It decides what each moment of a monitor's past counts as.

mod layers;

use std::collections::BTreeMap;
use std::ops::Range;

use model::verdict::Verdict;
use verdict::{AccessHistory, Ms};

use crate::log::{Counted, Entry, Fault};
use crate::{Annotations, Gaps, Log, Service, Share, lockouts};

/// What a log's figures depend on, apart from the log.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    /// The gaps of the coordinator and of the monitor's shard.
    pub gaps: &'a [&'a Gaps],
    /// What people have declared.
    pub annotations: &'a Annotations,
    /// The present verdict and its start, which can be ahead of the log. `None` if no replica evaluates
    /// the monitor.
    pub verdict: Option<(Verdict, Ms)>,
    /// What incidents have concluded about refusals, which can be ahead of the log too.
    pub access: Option<&'a AccessHistory>,
    /// The time.
    pub now: Ms,
}

/// Why the probes of a time count in no SLO.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exclusion {
    /// The monitor was in maintenance.
    Maintenance,
    /// A person has marked the incident as a false alarm.
    FalseAlarm,
}

/// What has decided the state of a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The verdict, or the lack of one.
    Verdict,
    /// Results that arrived late.
    LateResults,
    /// Planned maintenance during a gap.
    Plan,
    /// A person's mark on an incident.
    FalseAlarm,
    /// A person's correction.
    Correction,
}

/// A time with one state. It lasts until the next span begins, which can be at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span {
    /// Its start.
    pub from: Ms,
    /// When its state was declared, which can be later.
    pub at: Ms,
    /// The first failed probe, if it precedes `from`.
    began: Option<Ms>,
    /// The state that the figures count.
    pub service: Service,
    /// The share of its time that uptime loses although the server was not down.
    pub loss: Share,
    /// The share of each region's probes that failed. `None` if they were not measured.
    pub(crate) regions: Option<BTreeMap<String, Share>>,
    /// The state that the evidence declares. A gap or maintenance does not hide that an outage has ended.
    declared: Service,
    /// Whether an earlier span has the start of the same entry.
    is_resumed: bool,
    /// Whether no verdict was evaluated.
    is_in_gap: bool,
    /// What has decided the state.
    pub source: Source,
}

impl Span {
    pub(crate) const fn new(entry: Entry) -> Self {
        Self {
            from: entry.from,
            at: entry.at,
            began: entry.began,
            service: entry.service,
            loss: Share::NONE,
            regions: None,
            declared: entry.service,
            is_resumed: false,
            is_in_gap: false,
            source: Source::Verdict,
        }
    }

    /// Returns the state that an incident shows from the start of this span. Returns `None` if a gap
    /// only interrupts the previous one.
    fn announced(&self) -> Option<Service> {
        (!(self.is_resumed && self.is_unfilled_gap())).then_some(self.declared)
    }

    /// Returns whether no verdict was evaluated, and no late result has arrived.
    fn is_unfilled_gap(&self) -> bool {
        self.is_in_gap && self.service == Service::Unseen && self.source != Source::FalseAlarm
    }

    /// Returns whether an outage only continues from before a gap, so that it may have ended meanwhile.
    pub(crate) fn is_resumed_outage(&self) -> bool {
        self.is_resumed && self.service == Service::Down
    }

    /// Returns why the probes of this time count in no SLO, if they do not.
    #[must_use]
    pub fn exclusion(&self) -> Option<Exclusion> {
        if self.service == Service::Maintenance {
            return Some(Exclusion::Maintenance);
        }
        (self.source == Source::FalseAlarm).then_some(Exclusion::FalseAlarm)
    }

    /// Returns the regions of a partial outage in which most probes failed. A single failure in another
    /// region does not make it a part of the outage.
    pub(crate) fn failing_regions(&self) -> impl Iterator<Item = &String> {
        let measured = self.regions.iter().flatten();
        let failing = measured
            .filter(|(_, share)| self.service == Service::Partial && **share >= Share::new(1, 2));
        failing.map(|(name, _)| name)
    }

    const fn set(&mut self, service: Service, source: Source) {
        self.source = source;
        self.service = service;
        self.declared = service;
    }
}

/// A monitor's states up to the present. It is valid for the period for which its log was read.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    /// Oldest first.
    spans: Vec<Span>,
    pub(crate) faults: Vec<Fault>,
    /// Nothing before this time is measured.
    pub(crate) kept_until: Ms,
    /// The latest change of the state.
    latest: Option<Entry>,
    /// Whether the monitor is being evaluated.
    is_current: bool,
    visible_from: Ms,
    now: Ms,
}

impl Timeline {
    /// Reads a log.
    #[must_use]
    pub fn new(log: &Log, context: Context<'_>) -> Self {
        let mut timeline = Self::of_verdicts(log, context);
        timeline.add_late_outages(&log.body.late);
        timeline.add_measurements(&log.body.measurements);
        timeline.add_planned_maintenance(&log.body.maintenance);
        timeline.add_annotations(context.annotations);
        timeline
    }

    /// Reads only the verdicts of a log, of which none holds during a gap.
    #[must_use]
    pub fn of_verdicts(log: &Log, context: Context<'_>) -> Self {
        let unstored = context.verdict.and_then(|verdict| log.unstored(verdict));
        let mut entries = Vec::from_iter(log.body.entries.iter().copied().chain(unstored));
        layers::end_failures_with_their_results(&mut entries);
        let undecided = layers::end_maintenance_as_planned(&mut entries, &log.body.maintenance);
        let mut access = log.head.access.clone();
        if let Some(later) = context.access {
            access.merge(later);
        }
        let entries = lockouts::overlay(entries, &access);

        let now = context.now;
        let is_in_gap = context.gaps.iter().any(|gaps| gaps.open(now).is_some());
        let mut timeline = Self {
            latest: entries.last().copied(),
            spans: entries.into_iter().map(Span::new).collect(),
            faults: log.faults().cloned().collect(),
            kept_until: log.head.kept_until.unwrap_or(0),
            is_current: context.verdict.is_some() && !is_in_gap,
            visible_from: 0,
            now,
        };
        let gaps = context.gaps.iter().flat_map(|gaps| gaps.all(now));
        let gaps = gaps.chain(log.body.gaps.iter().cloned());
        timeline.add_gaps(gaps.map(|gap| layers::widen_gap(gap, &undecided)));
        timeline
    }

    /// Returns the worst state and the highest loss of several monitors at every moment. Each comes with
    /// the time at which it ceased to count.
    #[must_use]
    pub fn worst_of<'a>(monitors: impl Iterator<Item = (&'a Self, Option<Ms>)>, now: Ms) -> Self {
        let mut steps = Vec::new();
        for (timeline, left_at) in monitors {
            for (part, span) in timeline.within(&(0..left_at.unwrap_or(now))) {
                let state = (span.service, span.loss);
                steps.extend([(part.start, state, 1), (part.end, state, -1)]);
            }
        }
        steps.sort_by_key(|(at, ..)| *at);

        // The number of monitors with each state and loss.
        let mut counts = BTreeMap::<(Service, Share), i32>::new();
        let spans = steps.into_iter().map(|(at, state, step)| {
            *counts.entry(state).or_default() += step;
            counts.retain(|_, count| *count != 0);
            let worst = counts.keys().next_back().map(|(service, _)| *service);
            let mut span = Span::new(Entry::new(at, at, worst.unwrap_or(Service::Unmonitored)));
            if span.service.is_serving() || span.service == Service::Partial {
                span.loss = counts
                    .keys()
                    .map(|(_, loss)| *loss)
                    .max()
                    .unwrap_or_default();
            }
            span
        });
        Self {
            spans: spans.collect(),
            now,
            ..Self::default()
        }
    }

    /// Removes the time before `from`, which belongs to another server.
    pub fn hide_before(&mut self, from: Ms) {
        self.spans.retain(|span| span.from >= from);
        self.visible_from = from;
    }

    /// Returns the time before which nothing about the monitor may be shown.
    #[must_use]
    pub const fn visible_from(&self) -> Ms {
        self.visible_from
    }

    /// Returns the present state. It is [`Service::Unseen`] unless the monitor is being evaluated.
    #[must_use]
    pub fn present(&self) -> Service {
        match self.latest {
            Some(entry) if self.is_current => entry.service,
            Some(_) | None => Service::Unseen,
        }
    }

    /// Returns when the latest change of the state was declared.
    #[must_use]
    pub fn changed_at(&self) -> Option<Ms> {
        self.latest.map(|entry| entry.at)
    }

    /// Returns the changes that an incident shows, oldest first. They end at `left_at`, when the monitor
    /// left a page.
    #[must_use]
    pub fn announcements(&self, left_at: Option<Ms>) -> Vec<Entry> {
        let end = left_at.unwrap_or(Ms::MAX);
        let spans = self.spans.iter().take_while(|span| span.at < end);
        let entries = spans.filter_map(|span| {
            Some(Entry {
                began: span.began,
                ..Entry::new(span.at, span.from, span.announced()?)
            })
        });
        let left = left_at.map(|at| Entry::new(at, at, Service::Unmonitored));
        let mut entries = Vec::from_iter(entries.chain(left));
        entries.dedup_by_key(|entry| entry.service);
        entries
    }

    /// Returns the span that contains a time.
    #[must_use]
    pub fn at(&self, at: Ms) -> Option<&Span> {
        self.spans[..self.spans.partition_point(|span| span.from <= at)].last()
    }

    /// Returns since when the state at a time has lasted, as far as the log was read.
    #[must_use]
    pub fn state_since(&self, at: Ms) -> Option<Ms> {
        let service = self.at(at)?.service;
        let earlier = self.spans.iter().rev().skip_while(|span| span.from > at);
        earlier
            .take_while(|span| span.service == service)
            .last()
            .map(|span| span.from)
    }

    /// Returns the spans that overlap the elapsed part of a period, each with its part of it.
    pub fn within(&self, period: &Range<Ms>) -> impl Iterator<Item = (Range<Ms>, &Span)> + use<'_> {
        let (start, end) = (period.start, period.end.min(self.now));
        let first = self.spans.partition_point(|span| span.from <= start);
        let spans = &self.spans[first.saturating_sub(1)..];
        let ends = spans.iter().skip(1).map(|next| next.from).chain([end]);
        let parts = spans
            .iter()
            .zip(ends)
            .take_while(move |(span, _)| span.from < end);
        let parts = parts.map(move |(span, until)| (span.from.max(start)..until.min(end), span));
        parts.filter(|(part, _)| !part.is_empty())
    }

    /// Returns whether a region is part of a regional fault at a time.
    #[must_use]
    pub fn is_regional(&self, region: &str, at: Ms) -> bool {
        let Some(span) = self.at(at).filter(|span| span.service == Service::Partial) else {
            return false;
        };
        if span.source == Source::LateResults {
            return span.failing_regions().any(|name| name == region);
        }
        let position = self.faults.partition_point(|fault| fault.period.end <= at);
        self.faults.get(position).is_some_and(|fault| {
            fault.period.start <= at
                && fault.counted == Counted::OwnErrors
                && fault.regions.contains(region)
        })
    }

    /// Returns the parts of a period in which no verdict was evaluated, oldest first.
    pub fn gaps(&self, period: &Range<Ms>) -> impl Iterator<Item = Range<Ms>> + use<'_> {
        let parts = self.within(period);
        parts.filter_map(|(part, span)| span.is_in_gap.then_some(part))
    }

    /// Returns how much of a period lies in gaps that began during it, and that no result has filled.
    #[must_use]
    pub fn interrupted(&self, period: &Range<Ms>) -> Ms {
        let parts = self
            .within(period)
            .skip_while(|(_, span)| span.is_unfilled_gap());
        let gaps = parts.filter(|(_, span)| span.is_unfilled_gap());
        gaps.map(|(part, _)| part.end - part.start).sum()
    }

    /// Returns the parts of a period whose probes count in no SLO, oldest first.
    #[must_use]
    pub fn exclusions(&self, period: &Range<Ms>) -> Vec<(Range<Ms>, Exclusion)> {
        let excluded = self
            .within(period)
            .filter_map(|(part, span)| Some((part, span.exclusion()?)));
        excluded.collect()
    }
}
