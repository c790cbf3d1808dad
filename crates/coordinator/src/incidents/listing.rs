//! Finds incidents through the stored indexes.

use std::collections::BTreeSet;

use api_types::incidents::{Incident, IncidentKind, IncidentState};
use incident::Ms;
use store::StoreError;

use super::rows::{self, CURRENT, SUMMARIES, Summary};
use super::{Incidents, Visibility};

/// Selects incidents. An empty list of states or kinds selects all.
#[derive(Debug, Clone)]
pub(crate) struct Filter {
    /// The incident must include one of these monitors.
    pub(crate) monitors: Option<BTreeSet<String>>,
    /// The incident must overlap this period, in milliseconds since the Unix epoch.
    pub(crate) from: Option<Ms>,
    pub(crate) to: Option<Ms>,
    pub(crate) states: Vec<IncidentState>,
    pub(crate) kinds: Vec<IncidentKind>,
    /// The last ID of the previous page.
    pub(crate) after: Option<u64>,
    pub(crate) limit: usize,
}

impl Default for Filter {
    fn default() -> Self {
        Self {
            monitors: None,
            from: None,
            to: None,
            states: Vec::new(),
            kinds: Vec::new(),
            after: None,
            limit: 100,
        }
    }
}

impl Filter {
    fn allows(&self, state: IncidentState) -> bool {
        self.states.is_empty() || self.states.contains(&state)
    }

    fn matches(&self, summary: &Summary) -> bool {
        let ended_before = |from| summary.resolved_at.is_some_and(|end| end < from);
        self.allows(summary.state)
            && (self.kinds.is_empty() || self.kinds.contains(&summary.kind))
            && !self.from.is_some_and(ended_before)
            && self.to.is_none_or(|to| summary.since <= to)
    }
}

impl Incidents {
    /// Returns the incidents that match, newest first, without their deliveries and without the monitors
    /// that the reader may not see. Also returns the value of `after` for the next page.
    pub(crate) async fn page(
        &self,
        filter: &Filter,
        is_visible: Visibility<'_>,
    ) -> Result<(Vec<Incident>, Option<u64>), StoreError> {
        let count = filter.limit.saturating_add(1);
        let mut ids = match &filter.monitors {
            Some(monitors) => {
                self.find_by_monitor(monitors, filter, is_visible, count)
                    .await?
            }
            None => {
                let allows_resolved = filter.allows(IncidentState::Resolved);
                let matches = |summary: &Summary| filter.matches(summary);
                self.find(allows_resolved, filter.after, count, matches)
                    .await?
            }
        };
        let has_more = ids.len() > filter.limit;
        ids.truncate(filter.limit);
        let next = ids.last().copied().filter(|_| has_more);
        let mut incidents = Vec::new();
        for id in ids {
            incidents.extend(self.get_visible(id, is_visible).await?);
        }
        Ok((incidents, next))
    }

    /// Returns the IDs of up to `count` matching incidents that are older than `after`.
    pub(super) async fn find(
        &self,
        includes_final: bool,
        after: Option<u64>,
        count: usize,
        matches: impl Fn(&Summary) -> bool,
    ) -> Result<Vec<u64>, StoreError> {
        let index = if includes_final { SUMMARIES } else { CURRENT };
        let summaries = index.scan(&self.sources.store, "");
        let (mut ids, mut summaries) = (Vec::new(), summaries.after(after.map(rows::descending)));
        while ids.len() < count
            && let Some((_, summary)) = summaries.next().await?
        {
            ids.extend(matches(&summary).then_some(summary.id));
        }
        Ok(ids)
    }

    async fn find_by_monitor(
        &self,
        monitors: &BTreeSet<String>,
        filter: &Filter,
        is_visible: Visibility<'_>,
        count: usize,
    ) -> Result<Vec<u64>, StoreError> {
        let store = &self.sources.store;
        let mut candidates = BTreeSet::new();
        for monitor in monitors {
            candidates.extend(rows::ids_of_monitor(store, monitor).await?);
        }
        let mut ids = Vec::new();
        for id in candidates.range(..filter.after.unwrap_or(u64::MAX)).rev() {
            let mut summary = SUMMARIES.get(store, &rows::descending(*id)).await?;
            // The reader's members can have a response that the whole incident lacks.
            if let Some(summary) = &mut summary
                && summary.resolved_at.is_none()
                && !filter.states.is_empty()
                && let Some(seen) = self.get_visible(*id, is_visible).await?
                && let Some(state) = seen.state.known()
            {
                summary.state = *state;
            }

            ids.extend(summary.filter(|s| filter.matches(s)).map(|_| *id));
            if ids.len() >= count {
                break;
            }
        }
        Ok(ids)
    }
}
