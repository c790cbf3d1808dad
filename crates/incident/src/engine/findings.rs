//! The warnings about a monitor's network findings. Each symptom is a subject of its own, named
//! `SYMPTOM MONITOR`. An older release takes that for a deleted monitor, and closes its incident.
//! The warning about a monitor's widgets is named `widgets MONITOR` in the same way.

use api_types::incidents::{IncidentKind, IncidentSeverity, MemberState};
use assessment::internal::{Cause, Part, Symptom};
use model::Reason;
use model::verdict::Verdict;

use super::Engine;
use crate::{Details, MINUTE, Ms, Observation, Subject};

/// How long timeouts on a lossy path must continue to get a warning of their own.
pub(super) const LOSSY_FAILURE_DELAY: Ms = 5 * MINUTE;
/// A verdict about a share of failures can outlast the finding that explains it by this long.
const SHARE_LAG: Ms = 10 * MINUTE;
const WIDGETS_PREFIX: &str = "widgets ";

/// Returns the subject of one finding of a monitor.
#[must_use]
pub fn finding_subject(symptom: Symptom, monitor: &str) -> Subject {
    Subject::new(
        IncidentKind::Availability,
        format!("{} {monitor}", symptom.as_str()),
    )
}

/// Returns the symptom and the monitor in the name of a finding's subject.
#[must_use]
pub fn finding_in(name: &str) -> Option<(Symptom, &str)> {
    let (word, monitor) = name.split_once(' ')?;
    Some((Symptom::parse(word)?, monitor))
}

/// Returns the subject of the warning about a monitor's widgets.
#[must_use]
pub fn widgets_subject(monitor: &str) -> Subject {
    Subject::new(
        IncidentKind::Availability,
        format!("{WIDGETS_PREFIX}{monitor}"),
    )
}

/// Returns the monitor in the name of a [`widgets_subject`].
#[must_use]
pub fn widgets_monitor(name: &str) -> Option<&str> {
    name.strip_prefix(WIDGETS_PREFIX)
}

/// Returns the name that users see for a subject's name.
#[must_use]
pub fn member_name(name: &str) -> &str {
    let monitor = finding_in(name).map(|(_, monitor)| monitor);
    monitor.or_else(|| widgets_monitor(name)).unwrap_or(name)
}

/// Returns the description of a subject that is failing in an incident.
#[must_use]
pub fn failing_details<'a>(engine: &'a Engine, subject: &Subject) -> Option<&'a Details> {
    let (_, member) = engine.member(subject)?;
    (member.state == MemberState::Failing).then_some(&member.details)
}

impl Subject {
    pub(crate) fn member_name(&self) -> &str {
        member_name(&self.name)
    }
}

impl Engine {
    /// Returns whether a delayed `partial` verdict, which blames addresses, has a warning about them.
    pub(super) fn is_explained_by_address(&self, seen: &Observation, now: Ms) -> bool {
        let symptoms = [
            Symptom::BadAddress,
            Symptom::Ipv4Broken,
            Symptom::Ipv6Broken,
        ]
        .into_iter();
        let mut members = symptoms
            .filter_map(|symptom| self.member(&finding_subject(symptom, &seen.subject.name)));
        let is_blaming = self
            .offered_facts
            .get(&seen.subject)
            .is_none_or(|(details, facts)| {
                details
                    .assess(Verdict::Partial)
                    .with_stored(Some(facts))
                    .cause
                    == Cause::Addresses
            });
        seen.verdict == Some(Verdict::Partial)
            && is_blaming
            && members.any(|(_, it)| it.until.is_none_or(|end| now < end + SHARE_LAG))
    }

    /// Returns whether a verdict warns only of timeouts in regions that have a warning about loss.
    pub(super) fn is_explained_by_loss(&self, seen: &Observation, now: Ms) -> bool {
        let loss = self.member(&finding_subject(Symptom::Loss, &seen.subject.name));
        let (Some(condition), Some((id, loss))) = (seen.condition(), loss) else {
            return false;
        };
        let reason = condition
            .details
            .reason
            .as_deref()
            .and_then(|it| it.parse().ok());
        // An acknowledgement or a snooze covers only the failures that its author could see.
        let response = self.header(id).and_then(|it| {
            it.acknowledged
                .as_ref()
                .map(|(at, _)| *at)
                .or(it.resolved_at)
        });
        let is_after_response = response.is_some_and(|at| at < condition.since);
        seen.subject.kind == IncidentKind::Availability
            && condition.severity < IncidentSeverity::Critical
            && condition.details.assess(Verdict::Degraded).part == Part::Whole
            && !is_after_response
            && reason.is_some_and(Reason::is_timeout)
            && condition
                .details
                .regions
                .iter()
                .all(|it| loss.details.regions.contains(it))
            && loss
                .until
                .is_none_or(|end| condition.since < end && now < end + SHARE_LAG)
    }
}
