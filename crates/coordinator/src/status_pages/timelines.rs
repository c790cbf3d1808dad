//! Reads the states of any monitor as a status page would show them.

use std::collections::BTreeMap;
use std::ops::Range;

use api_types::internal::Availability;
use model::MonitorId;
use status_page::internal::{Gaps, Log, Timeline};
use store::StoreError;
use verdict::Ms;

use super::StatusPages;
use crate::base::clock::unix_ms;
use crate::control::transitions;

/// What the timelines of all monitors share.
pub(crate) struct Timelines<'a> {
    pages: &'a StatusPages,
    gaps: Gaps,
    false_alarms: BTreeMap<String, Vec<Range<Ms>>>,
    now: Ms,
}

impl StatusPages {
    pub(crate) async fn timelines(&self) -> Result<Timelines<'_>, StoreError> {
        self.recorder.update(&self.sources).await?;

        let mut false_alarms = BTreeMap::<_, Vec<_>>::new();
        for (monitor, period) in self.sources.incidents.false_alarms().await?.into_periods() {
            false_alarms.entry(monitor).or_default().push(period);
        }
        Ok(Timelines {
            pages: self,
            gaps: self.gaps(),
            false_alarms,
            now: unix_ms(telemetry::clock::wall()),
        })
    }

    /// Returns the times in which the coordinator evaluated nothing.
    pub(crate) fn gaps(&self) -> Gaps {
        self.recorder.gaps.current()
    }

    /// Returns a monitor's availability in the elapsed part of each period.
    pub(crate) async fn availability<const N: usize>(
        &self,
        monitor: &MonitorId,
        periods: [Range<Ms>; N],
    ) -> Result<[Availability; N], StoreError> {
        let timelines = self.timelines().await?;
        let start = periods.iter().map(|period| period.start).min();
        let (timeline, _) = timelines.read(monitor, start.unwrap_or(0)).await?;

        Ok(periods
            .map(|period| timeline.availability(&(period.start..period.end.min(timelines.now)))))
    }
}

impl Timelines<'_> {
    /// Returns a timeline that is valid since `from`. If some of its transitions have been evicted,
    /// also returns the time of the oldest that remains.
    pub(crate) async fn read(
        &self,
        monitor: &MonitorId,
        from: Ms,
    ) -> Result<(Timeline, Option<Ms>), StoreError> {
        let (mut log, oldest) = match self.pages.recorder.log(monitor.as_str()).await {
            Some(log) => {
                let oldest = log.truncated_at().filter(|at| *at > from);
                (log, oldest)
            }
            None => self.replay(monitor, from).await?,
        };

        log.false_alarms = self
            .false_alarms
            .get(monitor.as_str())
            .cloned()
            .unwrap_or_default();
        Ok((Timeline::new(&log, &self.gaps, self.now), oldest))
    }

    async fn replay(&self, monitor: &MonitorId, from: Ms) -> Result<(Log, Option<Ms>), StoreError> {
        let sources = &self.pages.sources;
        // After a step of the clock, an early time does not show that the older ones can be skipped.
        let earliest = if self.gaps.steps.is_empty() { from } else { 0 };
        let (transitions, is_evicted) =
            transitions::since(&sources.store, monitor, earliest).await?;

        let mut log = Log::default();
        log.handle_transitions(&transitions, &self.gaps.steps, self.now);
        if let Some(history) = sources.access.read().get(monitor.as_str()) {
            log.handle_access(history);
        }
        if let Some(row) = sources
            .status
            .summaries()
            .get(monitor.as_str())
            .filter(|row| !row.is_stale)
        {
            log.handle_verdict(Some((row.summary.verdict, row.summary.since)), self.now);
        }

        let oldest = transitions.first().map(|transition| transition.at);
        Ok((log, oldest.filter(|at| is_evicted && *at > from)))
    }
}
