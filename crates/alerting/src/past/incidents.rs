//! Finds who was alerted about a stored incident.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use api_types::deliveries::{Delivery, DeliveryState};
use api_types::incidents::{Incident, IncidentMember, IncidentSeverity, TimelineEvent};
use api_types::{AlertReason, PastAlert, PastIncident, highest_severity};
use assessment::{Alert, is_refusal, names};
use incident::Ms;
use model::verdict::Verdict;
use notify::Change;
use verdict::Transition;

use super::{Answer, Focus, alert, duration, regional};

/// An alert that arrives later than this after a failure is described with its delay.
const MAX_DELAY: Ms = 2 * incident::MINUTE;

/// An incident, and where it was sent.
#[derive(Debug)]
pub struct RoutedIncident {
    /// The incident, as a reader of the monitor sees it.
    pub incident: Incident,
    /// The monitor's row.
    pub member: IncidentMember,
    /// Oldest first.
    pub deliveries: Vec<Delivery>,
    /// Whether the reader may see the names of the channels.
    pub shows_channels: bool,
    /// See [`incident::Header::unrouted_until`].
    pub unrouted_until: Ms,
}

impl RoutedIncident {
    pub(super) fn overlaps(&self, period: &RangeInclusive<Ms>) -> bool {
        // `since` moves on with each new failure.
        let joined = self
            .incident
            .timeline
            .iter()
            .find(|entry| entry.monitor.as_ref() == Some(&self.member.monitor));
        let start = joined.map_or(self.member.since, |entry| entry.at.min(self.member.since));
        let is_snoozed = self.is_about_probes() && self.incident.resolved_by.is_some();
        let end = if is_snoozed {
            self.member.until
        } else {
            self.member.until.or(self.incident.resolved_at)
        };

        start.unix_ms() <= *period.end() && end.is_none_or(|end| end.unix_ms() >= *period.start())
    }

    /// Returns `false` for a drill, and for a warning such as that about a certificate.
    pub(super) fn is_about_probes(&self) -> bool {
        !self.incident.manual && self.member.worst_verdict.is_some()
    }

    pub(super) fn was_critical(&self) -> bool {
        highest_severity(&self.incident) == IncidentSeverity::Critical
    }

    /// Returns the messages that report the problem.
    fn attempts(&self) -> impl Iterator<Item = &Delivery> {
        let responses = [Change::Acknowledged, Change::Resolved].map(Change::event_name);
        self.deliveries
            .iter()
            .filter(move |delivery| !responses.contains(&delivery.event.as_str()))
    }

    /// Returns each channel's first alert since the onset, or else its latest earlier one.
    fn alerts(&self, focus: &Focus) -> Vec<&Delivery> {
        let mut by_channel = BTreeMap::new();
        for delivery in self
            .attempts()
            .filter(|delivery| delivery.state == DeliveryState::Delivered)
        {
            let chosen = by_channel.entry(&delivery.channel).or_insert(delivery);
            if chosen.created_at.unix_ms() < focus.onset {
                *chosen = delivery;
            }
        }
        by_channel.into_values().collect()
    }

    pub(super) fn summary(&self, focus: &Focus) -> PastIncident {
        let alerts = self.alerts(focus).into_iter().map(|delivery| PastAlert {
            channel: self.shows_channels.then(|| delivery.channel.clone()),
            at: delivery.finished_at.unwrap_or(delivery.created_at),
        });
        PastIncident {
            id: self.incident.id,
            title: self.member.title.clone(),
            alerts: alerts.collect(),
        }
    }

    /// Describes the acknowledgement or snooze that was in effect.
    fn silence(&self, focus: &Focus) -> Option<String> {
        let response = self.incident.timeline.iter().rfind(|entry| {
            let is_response = entry.event == TimelineEvent::Acknowledged
                || entry.event == TimelineEvent::Resolved && entry.actor.is_some();
            is_response && entry.at.unix_ms() <= focus.at
        })?;

        let since = response.at.unix_ms() + 1..=*focus.period.end();
        let pages = self
            .attempts()
            .filter(|delivery| delivery.event != Change::Updated.event_name());
        if pages
            .map(|delivery| delivery.created_at)
            .chain([self.incident.raised_at])
            .any(|at| since.contains(&at.unix_ms()))
        {
            return None;
        }

        let verb = if response.event == TimelineEvent::Acknowledged {
            "acknowledged"
        } else {
            "snoozed"
        };
        let actor = response.actor.as_deref().unwrap_or("a user");
        Some(format!(
            "Nobody was alerted again, because {actor} had {verb} the incident {} before.",
            duration(focus.at - response.at.unix_ms())
        ))
    }

    /// `verdict` is the most serious transition of the failure, if one is stored.
    pub(super) fn answer(&self, focus: &Focus, verdict: Option<&Transition>) -> Answer {
        if let Some(why) = self.silence(focus) {
            return (AlertReason::Acknowledged, why);
        }

        // The verdict alone does not show whether a refusal or a lack of results paged.
        let is_warning = !self.was_critical()
            || verdict.is_some_and(|transition| {
                alert(transition) == Alert::Warning
                    && !is_refusal(transition.verdict)
                    && transition.verdict != Verdict::Unknown
            });
        let noun = if is_warning {
            "warning"
        } else {
            "critical alert"
        };
        let (reason, sent) = self.delivery(focus, noun);
        match verdict.filter(|transition| transition.verdict == Verdict::Regional) {
            _ if !is_warning => (reason, sent),
            Some(transition) => (
                AlertReason::TooFewRegions,
                format!("{} {sent}", regional(transition).1),
            ),
            None => (
                AlertReason::WarningOnly,
                format!("Nobody was paged, because the problem was only a warning. {sent}"),
            ),
        }
    }

    fn late_delivery(&self, focus: &Focus, arrived_at: Ms, channels: &str) -> Answer {
        let in_time = focus.onset..=focus.period.end() + MAX_DELAY;
        let was_queued = self
            .attempts()
            .any(|delivery| in_time.contains(&delivery.created_at.unix_ms()));
        let reason = if was_queued {
            AlertReason::NotDelivered
        } else {
            AlertReason::Paged
        };
        (
            reason,
            format!(
                "No alert arrived at this time. One reached {channels} {} later.",
                duration(arrived_at.saturating_sub(focus.at))
            ),
        )
    }

    /// Describes what became of the incident's alert, which `noun` names.
    fn delivery(&self, focus: &Focus, noun: &str) -> Answer {
        let alerts = self.alerts(focus);
        let channels = Vec::from_iter(alerts.iter().map(|delivery| delivery.channel.clone()));
        let channels = if self.shows_channels {
            names(&channels, "channels")
        } else {
            "a channel".to_owned()
        };
        let was_routed = self
            .deliveries
            .iter()
            .any(|delivery| delivery.created_at.unix_ms() < self.unrouted_until);
        let is_new = |delivery: &Delivery| delivery.created_at.unix_ms() >= focus.onset;
        let first_arrival = alerts
            .iter()
            .filter(|delivery| is_new(delivery))
            .map(|delivery| {
                delivery
                    .finished_at
                    .unwrap_or(delivery.created_at)
                    .unix_ms()
            })
            .min();

        if self.unrouted_until > focus.at && !was_routed {
            (
                AlertReason::NoRoute,
                format!(
                    "The {noun} reached nobody at this time, because no route sent it to a channel."
                ),
            )
        } else if let Some(arrived_at) = first_arrival {
            if arrived_at > focus.period.end() + MAX_DELAY {
                return self.late_delivery(focus, arrived_at, &channels);
            }
            (AlertReason::Paged, format!("A {noun} reached {channels}."))
        } else if self.attempts().any(is_new)
            || alerts.is_empty() && self.attempts().next().is_some()
        {
            (
                AlertReason::NotDelivered,
                format!(
                    "The {noun} was queued, but no channel has accepted it. The incident lists the attempts."
                ),
            )
        } else if alerts.is_empty() {
            (
                AlertReason::Unknown,
                format!("No delivery of the {noun} is stored."),
            )
        } else {
            (
                AlertReason::Paged,
                format!(
                    "An earlier alert of the same incident had reached {channels}, and no new one was sent."
                ),
            )
        }
    }
}
