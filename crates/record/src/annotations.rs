//! What people have declared about a monitor's past.

use std::collections::BTreeMap;
use std::ops::Range;

use api_types::Time;
use api_types::incidents::{Incident, MemberState};
use assessment::Concern;
use serde::{Deserialize, Serialize};
use verdict::Ms;

/// The annotations of one monitor.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Annotations {
    /// The periods of the incidents that were marked as false alarms.
    pub false_alarms: Vec<Range<Ms>>,
    /// In the order in which they were declared. A later one overrides an earlier one.
    pub corrections: Vec<(Correction, Range<Ms>)>,
}

impl Annotations {
    /// Returns a time after which none of them has any effect.
    #[must_use]
    pub fn end(&self) -> Ms {
        let corrected = self.corrections.iter().map(|(_, period)| period);
        let ends = self
            .false_alarms
            .iter()
            .chain(corrected)
            .map(|period| period.end);
        ends.max().map_or(0, |end| end + crate::MINUTE)
    }
}

/// What a person has declared about a past time. This is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Correction {
    /// The server was in maintenance.
    Maintenance,
    /// The server was down.
    Outage,
}

fn ms(at: Time) -> Ms {
    Ms::try_from(at.0.as_millisecond()).unwrap_or_default()
}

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
