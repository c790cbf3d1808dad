//! Gives an expiring certificate one warning, although it also degrades the verdict.

use api_types::incidents::IncidentKind;

use super::Engine;
use super::teams::{TeamRule, Teams};
use crate::{Ms, Observation, Subject};

/// Sets the rule that returns the channels that a monitor's warnings of one kind reach.
pub fn set_warning_channels(engine: &mut Engine, rule: TeamRule) {
    engine.warning_channels = Teams(Some(rule));
}

/// Returns whether the subject's incident was opened for the certificate with this group key.
pub fn has_warned_about(engine: &Engine, subject: &Subject, key: &str) -> bool {
    let header = engine
        .active_incident(subject)
        .and_then(|id| engine.header(id));
    header.is_some_and(|header| header.groups.iter().any(|group| group == key))
}

impl Engine {
    /// Returns whether `seen` is a verdict about a certificate alone, and the certificate's own incident
    /// reaches all of its channels. That ends one delay after the renewal, because the verdict can lag.
    pub(super) fn is_covered_by_expiry(&self, seen: &Observation, now: Ms) -> bool {
        let Some(condition) = seen
            .condition()
            .filter(|condition| condition.details.is_certificate_check())
        else {
            return false;
        };
        let expiry = Subject::new(IncidentKind::Expiry, &seen.subject.name);
        let Some((_, member)) = self.member(&expiry) else {
            return false;
        };
        let channels = |subject| self.warning_channels.of(subject, member.monitor.as_ref());
        member.details.is_certificate_expiry()
            && member.until.is_none_or(|end| now < end + condition.delay)
            && channels(&seen.subject).is_subset(&channels(&expiry))
    }
}
