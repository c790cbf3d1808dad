//! Gives an incident to each outage that the record has found in late results.

use std::ops::Range;

use api_types::highest_severity;
use api_types::incidents::{Incident, IncidentKind, IncidentSeverity};
use assessment::first_failure;
use incident::{MINUTE, Ms};
use store::{StoreError, Transaction};
use verdict::Transition;

use super::facts::Lookup;
use super::{Filter, Incidents};
use crate::record::past_outages::{PAST_OUTAGES, PastOutages};

/// After a message about an outage, the monitor's past outages are only listed for this long.
const QUIET_TIME: Ms = 15 * MINUTE;
/// Maximum number of monitors in one call, because live incidents wait for the engine meanwhile.
const BATCH_SIZE: usize = 32;

fn period(outage: &Transition) -> Range<Ms> {
    first_failure(outage)..outage.since
}

/// Returns whether an incident is about an outage. It must show only that monitor.
fn reports(incident: &Incident, outage: &Range<Ms>) -> bool {
    let overlaps = incident.members.iter().any(|member| {
        let until = member.until.or(incident.resolved_at);
        member.since.unix_ms() < outage.end && until.is_none_or(|end| outage.start < end.unix_ms())
    });
    // A member's row has only its latest failure.
    overlaps
        || incident
            .timeline
            .iter()
            .any(|entry| entry.verdict.is_some() && outage.contains(&entry.at.unix_ms()))
}

impl Incidents {
    /// Records the next past outages. Each monitor gets at most one message, which is about its longest.
    pub(super) async fn record_past_outages(&self) -> Result<(), StoreError> {
        let mut rows = PAST_OUTAGES.scan(&self.sources.store, "");
        for _ in 0..BATCH_SIZE {
            let Some((
                id,
                PastOutages {
                    monitor,
                    mut outages,
                },
            )) = rows.next().await?
            else {
                break;
            };
            let filter = Filter {
                monitors: Some([monitor.clone()].into()),
                from: outages.iter().map(first_failure).min(),
                ..Filter::default()
            };
            let (mut known, _) = self.page(&filter, &|name| name == monitor).await?;
            known.retain(|incident| {
                incident.kind == IncidentKind::Availability
                    && !incident.manual
                    && highest_severity(incident) == IncidentSeverity::Critical
            });
            outages.retain(|outage| {
                !known
                    .iter()
                    .any(|incident| reports(incident, &period(outage)))
            });

            let is_quiet = known
                .iter()
                .any(|incident| incident.opened_at.unix_ms() + QUIET_TIME > self.now());
            let longest = outages
                .iter()
                .map(period)
                .max_by_key(|it| it.end - it.start);
            let mut edit = self.edit().await?;
            for outage in &outages {
                let is_announced = !is_quiet && Some(period(outage)) == longest;
                let tracker = &mut edit.loaded.tracker;
                tracker
                    .handle_past_outage(&Lookup::new(self), &monitor, outage, is_announced)
                    .await?;
            }
            let _ = edit
                .commit(PAST_OUTAGES.delete(Transaction::new(), id))
                .await?;
        }
        Ok(())
    }
}
