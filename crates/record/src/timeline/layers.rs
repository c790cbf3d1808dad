//! What lies over the verdicts, in the order in which it is applied.

use std::ops::Range;

use verdict::Ms;

use super::{Source, Span, Timeline};
use crate::log::{Entry, Measurement};
use crate::{Annotations, Correction, MINUTE, Service, Share};

/// Returns the same time as disjoint periods, oldest first.
fn united(periods: impl IntoIterator<Item = Range<Ms>>) -> Vec<Range<Ms>> {
    let mut periods = Vec::from_iter(periods.into_iter().filter(|period| !period.is_empty()));
    periods.sort_by_key(|period| period.start);
    periods.dedup_by(|next, previous| {
        let is_joined = next.start <= previous.end;
        if is_joined {
            previous.end = previous.end.max(next.end);
        }
        is_joined
    });
    periods
}

/// Makes missing data after a failure begin when the results ended. The verdict first waits for more.
pub(super) fn end_failures_with_their_results(entries: &mut [Entry]) {
    for entry in entries
        .iter_mut()
        .filter(|entry| entry.service == Service::Unseen)
    {
        entry.from = entry.began.take().unwrap_or(entry.from);
    }
}

/// Makes the state after each maintenance begin at its planned end. The verdict can follow seconds later,
/// because it first confirms a failure. Returns the periods in which it had not followed yet.
pub(super) fn end_maintenance_as_planned(
    entries: &mut [Entry],
    planned: &[Range<Ms>],
) -> Vec<Range<Ms>> {
    let mut undecided = Vec::new();
    for next in 1..entries.len() {
        let (entry, end) = (entries[next - 1], entries[next].from);
        let begun = &planned[..planned.partition_point(|period| period.start < end)];
        if entry.service == Service::Maintenance
            && let Some(latest) = begun.last().filter(|period| period.end > entry.from)
        {
            entries[next].from = end.min(latest.end);
            undecided.push(entries[next].from..end);
        }
    }
    undecided
}

/// Makes a gap that begins in an `undecided` period begin with that period, because the verdict after
/// the gap knows nothing about it.
pub(super) fn widen_gap(gap: Range<Ms>, undecided: &[Range<Ms>]) -> Range<Ms> {
    let next = undecided.get(undecided.partition_point(|period| period.end <= gap.start));
    next.map_or(gap.start, |period| period.start.min(gap.start))..gap.end
}

impl Span {
    fn set_maintenance(&mut self, source: Source) {
        if !self.announced().is_some_and(Service::is_serving) {
            self.declared = Service::Maintenance;
        }
        self.service = Service::Maintenance;
        self.loss = Share::NONE;
        self.source = source;
    }
}

impl Timeline {
    /// Calls `change` for the time of each period, with the period's index. They must be in order.
    fn apply<'a>(
        &mut self,
        periods: impl Iterator<Item = &'a Range<Ms>> + Clone,
        mut change: impl FnMut(usize, &mut Span),
    ) {
        let edges = periods
            .clone()
            .flat_map(|period| [period.start, period.end]);
        self.split(edges);
        for (index, period) in periods.enumerate() {
            let first = self.spans.partition_point(|span| span.from < period.start);
            for span in self.spans[first..]
                .iter_mut()
                .take_while(|span| span.from < period.end)
            {
                change(index, span);
            }
        }
    }

    /// Makes a span begin at each of the past `edges`, which must be in order.
    fn split(&mut self, edges: impl Iterator<Item = Ms>) {
        let mut remaining = std::mem::take(&mut self.spans).into_iter().peekable();
        for edge in edges.take_while(|edge| *edge < self.now) {
            self.spans.extend(std::iter::from_fn(|| {
                remaining.next_if(|span| span.from <= edge)
            }));
            let next = match self.spans.last() {
                Some(last) if last.from >= edge => continue,
                Some(last) => Span {
                    from: edge,
                    at: last.at.max(edge),
                    began: None,
                    is_resumed: true,
                    ..last.clone()
                },
                None => Span::new(Entry::new(edge, edge, Service::Unmonitored)),
            };
            self.spans.push(next);
        }
        self.spans.extend(remaining);
    }

    pub(super) fn add_gaps(&mut self, gaps: impl Iterator<Item = Range<Ms>>) {
        self.apply(united(gaps).iter(), |_, span| {
            if span.service != Service::Unmonitored {
                span.service = Service::Unseen;
                span.is_in_gap = true;
            }
        });
    }

    /// Adds the outages that transitions have proven afterwards. A successful probe has ended each.
    pub(super) fn add_late_outages(&mut self, periods: &[Range<Ms>]) {
        let periods = united(periods.iter().cloned());
        self.apply(periods.iter(), |_, span| {
            if !matches!(
                span.service,
                Service::Unmonitored | Service::Maintenance | Service::Down
            ) {
                span.set(Service::Down, Source::LateResults);
            }
        });
        for period in periods {
            let position = self.spans.partition_point(|span| span.from < period.end);
            if let Some(next) = self.spans.get_mut(position)
                && next.is_resumed
                && next.service == Service::Unseen
            {
                next.declared = Service::Up;
                next.is_resumed = false;
            }
        }
    }

    pub(super) fn add_measurements(&mut self, measurements: &[Measurement]) {
        let periods = measurements.iter().map(|measurement| &measurement.period);
        self.apply(periods, |index, span| {
            if matches!(span.service, Service::Unmonitored | Service::Maintenance) {
                return;
            }
            let measurement = &measurements[index];
            // Few probes cannot prove a transition's outage, but only other evidence disproves it.
            let is_proven = span.source == Source::LateResults && span.service == Service::Down;
            if let Some(service) = measurement
                .fill
                .filter(|fill| !(is_proven && *fill == Service::Up))
            {
                span.set(service, Source::LateResults);
                span.at = span.from;
                span.began = None;
            }
            if span.service.is_serving() || span.service == Service::Partial {
                span.loss = measurement.loss;
                span.regions = Some(measurement.regions.clone());
            }
        });
    }

    /// Adds the maintenance that took place during gaps. At other times, it is the verdict.
    pub(super) fn add_planned_maintenance(&mut self, periods: &[Range<Ms>]) {
        self.apply(united(periods.iter().cloned()).iter(), |_, span| {
            if span.is_in_gap {
                span.set_maintenance(Source::Plan);
            }
        });
    }

    pub(super) fn add_annotations(&mut self, annotations: &Annotations) {
        for period in &annotations.false_alarms {
            self.retract(period);
            // Its first failures can precede the monitor's first verdict.
            self.apply(std::iter::once(period), |_, span| {
                if matches!(span.service, Service::Unmonitored | Service::Unseen) {
                    span.source = Source::FalseAlarm;
                }
            });
        }
        for (correction, period) in &annotations.corrections {
            self.apply(std::iter::once(period), |_, span| match correction {
                Correction::Maintenance if span.service == Service::Unmonitored => {}
                Correction::Maintenance => span.set_maintenance(Source::Correction),
                Correction::Outage => {
                    span.set(Service::Down, Source::Correction);
                    span.loss = Share::NONE;
                }
            });
        }
    }

    /// Replaces the faults that began and ended within a false alarm. That time has no data, and is not
    /// uptime. The present state always stays.
    fn retract(&mut self, period: &Range<Ms>) {
        let is_fault =
            |span: &Span| span.declared.is_failing() || span.declared == Service::Degraded;
        let mut first = 0;
        while let Some(start) = self.spans.get(first) {
            let same = self.spans[first..].iter();
            let after = first
                + same
                    .take_while(|span| span.declared == start.declared)
                    .count();
            let Some(next) = self.spans.get(after) else {
                return;
            };
            let end = if next.declared.is_serving() {
                next.from
            } else {
                next.at
            };
            // A fault reaches incidents and logs at slightly different times.
            let is_covered = (period.start..=period.end + MINUTE)
                .contains(&(end.saturating_sub(1)))
                && (period.start.saturating_sub(MINUTE)..period.end)
                    .contains(&start.at.min(end.saturating_sub(1)));
            if is_fault(start) && is_covered {
                for span in &mut self.spans[first..after] {
                    span.declared = Service::Unseen;
                    if span.service != Service::Maintenance {
                        span.service = Service::Unseen;
                    }
                    span.loss = Share::NONE;
                    span.source = Source::FalseAlarm;
                }
            }
            first = after;
        }
    }
}
