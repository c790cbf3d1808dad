//! Finds incidents by facts that the indexes do not have.

use std::collections::BTreeSet;
use std::ops::Range;

use alerting::RoutedIncident;
use api_types::highest_severity;
use api_types::incidents::{Incident, IncidentSeverity};
use incident::{MAX_SNOOZE, Ms};
use store::StoreError;

use super::{Filter, Incidents, Visibility, rows};

/// A page ends after this many incidents were read, which limits the cost of a search.
const MAX_EXAMINED: usize = 2000;

/// Conditions on an incident's content. The default matches all.
#[derive(Debug, Default)]
pub(crate) struct Search {
    /// In lower case. Each must occur in the title, the summary, a monitor's name, the timeline or a failure.
    pub(crate) words: Vec<String>,
    /// The highest severity that the incident has had.
    pub(crate) severity: Option<IncidentSeverity>,
}

fn has_word<'a>(texts: impl IntoIterator<Item = &'a String>, word: &str) -> bool {
    texts
        .into_iter()
        .any(|text| text.to_lowercase().contains(word))
}

impl Incidents {
    async fn matches(&self, search: &Search, incident: &Incident) -> Result<bool, StoreError> {
        if search
            .severity
            .is_some_and(|severity| severity != highest_severity(incident))
        {
            return Ok(false);
        }

        let timeline = incident.timeline.iter().map(|entry| &entry.text);
        let texts = [&incident.title, &incident.summary]
            .into_iter()
            .chain(&incident.monitors)
            .chain(timeline);
        let missing = Vec::from_iter(
            search
                .words
                .iter()
                .filter(|word| !has_word(texts.clone(), word)),
        );
        if missing.is_empty() {
            return Ok(true);
        }

        let responses = self.failure_texts(incident).await?;
        Ok(missing.iter().all(|word| has_word(&responses, word)))
    }

    /// Like [`Self::page`], with further conditions. They see only what the reader may see.
    pub(crate) async fn search(
        &self,
        mut filter: Filter,
        search: &Search,
        is_visible: Visibility<'_>,
    ) -> Result<(Vec<Incident>, Option<u64>), StoreError> {
        let limit = filter.limit;
        let mut found = Vec::new();
        let mut examined = 0;
        loop {
            let (page, next) = self.page(&filter, is_visible).await?;
            for incident in page {
                if self.matches(search, &incident).await? {
                    found.push(incident);
                }
            }
            examined += filter.limit;

            if found.len() > limit {
                found.truncate(limit);
                let last = found.last().map(|incident| incident.id);
                return Ok((found, last));
            }
            if next.is_none() || found.len() == limit || examined >= MAX_EXAMINED {
                return Ok((found, next));
            }

            filter.after = next;
            filter.limit = Filter::default().limit;
            tokio::task::yield_now().await;
        }
    }

    /// Returns a monitor's incidents around a period, and where each was sent. `allowed` are the
    /// monitors to which the reader's key is restricted.
    pub(crate) async fn routed(
        &self,
        monitor: &str,
        period: &Range<Ms>,
        allowed: Option<&BTreeSet<String>>,
    ) -> Result<Vec<RoutedIncident>, StoreError> {
        let filter = Filter {
            monitors: Some([monitor.to_owned()].into()),
            // A snoozed incident is stored as resolved.
            from: Some(period.start.saturating_sub(MAX_SNOOZE)),
            to: Some(period.end),
            ..Filter::default()
        };

        let mut found = Vec::new();
        for incident in self.page(&filter, &|name| name == monitor).await?.0 {
            let record = rows::read_record(&self.sources.store, incident.id).await?;
            if let Some((record, member)) = record.zip(incident.members.first().cloned()) {
                found.push(RoutedIncident {
                    member,
                    deliveries: self.deliveries(incident.id, None).await?,
                    shows_channels: self.shows_deliveries(incident.id, allowed).await?,
                    unrouted_until: record.header.unrouted_until(),
                    incident,
                });
            }
        }
        Ok(found)
    }
}
