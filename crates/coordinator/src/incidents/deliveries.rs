//! What a reader may see of an incident's notifications.

use std::collections::BTreeSet;

use api_types::deliveries::{Delivery, DeliveryState};
use api_types::failures::HiddenDeliveries;
use api_types::incidents::{Incident, IncidentDelivery, TimelineEntry, TimelineEvent};
use store::StoreError;

use super::Incidents;

impl Incidents {
    /// Returns the deliveries of an incident that a reader may see. `monitors` are those to which
    /// the reader's key is restricted.
    ///
    /// A restricted key has no access to channels. It sees where an incident of only its own monitors
    /// was sent, so that it can run a drill, but not what the receivers answered.
    pub(crate) async fn deliveries(
        &self,
        id: u64,
        monitors: Option<&BTreeSet<String>>,
    ) -> Result<Vec<Delivery>, StoreError> {
        if !self.shows_deliveries(id, monitors).await? {
            return Ok(Vec::new());
        }

        let mut deliveries = self.sources.notifier.deliveries(id).await?;
        if monitors.is_some() {
            for delivery in &mut deliveries {
                delivery.detail = None;
            }
        }
        Ok(deliveries)
    }

    /// Lists an incident's [deliveries](Self::deliveries), and adds the successful ones to its
    /// timeline.
    pub(crate) async fn with_deliveries(
        &self,
        mut incident: Incident,
        monitors: Option<&BTreeSet<String>>,
    ) -> Result<Incident, StoreError> {
        for delivery in self.deliveries(incident.id, monitors).await? {
            let is_delivered = delivery.state == DeliveryState::Delivered;
            let delivered_at = delivery.finished_at.filter(|_| is_delivered);
            incident
                .timeline
                .extend(delivered_at.map(|at| TimelineEntry {
                    at,
                    event: TimelineEvent::Delivery.into(),
                    text: format!("Sent {} to {}", delivery.event, delivery.channel),
                    monitor: None,
                    verdict: None,
                    actor: None,
                    public: false,
                }));
            incident.deliveries.push(IncidentDelivery {
                id: delivery.id,
                channel: delivery.channel,
                event: delivery.event,
                state: delivery.state.to_string(),
                delivered_at,
                error: delivery.detail.filter(|_| !is_delivered),
            });
        }
        incident.timeline.sort_by_key(|entry| entry.at);
        Ok(incident)
    }

    /// Sums up the deliveries of an incident if the reader may not see them, and there are any.
    pub(crate) async fn hidden_deliveries(
        &self,
        id: u64,
        monitors: Option<&BTreeSet<String>>,
    ) -> Result<Option<HiddenDeliveries>, StoreError> {
        if self.shows_deliveries(id, monitors).await? {
            return Ok(None);
        }
        let deliveries = self.sources.notifier.deliveries(id).await?;
        if deliveries.is_empty() {
            return Ok(None);
        }

        let mut hidden = HiddenDeliveries::default();
        hidden.delivered_at = deliveries
            .iter()
            .filter(|delivery| delivery.state == DeliveryState::Delivered)
            .filter_map(|delivery| delivery.finished_at)
            .min();
        Ok(Some(hidden))
    }

    /// Returns whether a key that is restricted to `monitors` covers the whole incident.
    pub(super) async fn shows_deliveries(
        &self,
        id: u64,
        monitors: Option<&BTreeSet<String>>,
    ) -> Result<bool, StoreError> {
        let Some(allowed) = monitors else {
            return Ok(true);
        };
        let members = self.get(id).await?.map(|incident| incident.monitors);
        Ok(members.is_some_and(|names| names.iter().all(|name| allowed.contains(name))))
    }
}
