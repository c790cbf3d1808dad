//! Removes the downtime of false alarms from a log. That time has no data, and is not uptime.

use std::collections::BTreeMap;
use std::ops::Range;

use api_types::incidents::{Incident, MemberState};
use assessment::internal::Concern;
use verdict::Ms;

use super::log::{Entry, Service};
use super::{MINUTE, ms};

/// Returns the period in which each monitor failed during an ended incident.
#[must_use]
pub fn failing_periods(incident: &Incident) -> BTreeMap<String, Range<Ms>> {
    let Some(&kind) = incident.kind.known().filter(|_| !incident.manual) else {
        return BTreeMap::new();
    };
    let members = incident.members.iter().filter(|member| {
        let concern = Concern::of(kind, member.reason.as_deref(), member.scope.as_deref());
        concern.is_downtime() && member.state != MemberState::Moved
    });

    let periods = members.filter_map(|member| {
        // A member's row has only its latest failure.
        let own = incident
            .timeline
            .iter()
            .filter(|it| it.monitor.as_ref() == Some(&member.monitor));
        let start = own.map(|it| ms(it.at)).fold(ms(member.since), Ms::min);
        Some((
            member.monitor.clone(),
            start..ms(member.until.or(incident.resolved_at)?),
        ))
    });
    periods.collect()
}

/// Returns whether a fault began and ended within one of the periods. A pause reaches incidents and logs
/// at slightly different times.
pub(super) fn covers(periods: &[Range<Ms>], fault: &Range<Ms>) -> bool {
    periods
        .iter()
        .any(|it| it.contains(&fault.start) && fault.end <= it.end + MINUTE)
}

/// Replaces the faults that the periods cover. The present state always stays.
pub(super) fn retract(entries: &mut [Entry], periods: &[Range<Ms>]) {
    for next in 1..entries.len() {
        let end = match entries[next] {
            next if next.service.is_serving() => next.from,
            next => next.at,
        };
        let entry = &mut entries[next - 1];
        // The verdict can follow the end of a short fault.
        let start = entry.at.min(end.saturating_sub(1));
        if (entry.service.is_failing() || entry.service == Service::Degraded)
            && covers(periods, &(start..end))
        {
            entry.service = Service::Unseen;
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_false_slow_path_retracts_no_outage() {
        let mut incident = incident::example();
        incident.resolved_at = Some(incident.opened_at);
        assert_eq!(super::failing_periods(&incident).len(), 1);
        incident.members[0].reason = Some("latency".into());
        incident.members[0].scope = Some("region:eu".into());
        assert!(super::failing_periods(&incident).is_empty());
    }

    #[test]
    fn a_false_widget_warning_retracts_no_outage() {
        let mut incident = incident::example();
        incident.resolved_at = Some(incident.opened_at);
        incident.members[0].reason = Some("widget_broken".into());
        assert!(super::failing_periods(&incident).is_empty());
    }
}
