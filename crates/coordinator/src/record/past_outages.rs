//! Describes the outages that late results have added to the record, so that each gets an incident.

use std::collections::{BTreeMap, BTreeSet};

use record::{Service, Timeline};
use serde::{Deserialize, Serialize};
use verdict::transition::Said;
use verdict::{Ms, Transition, past_outage};

use super::probes::StoredProbe;
use crate::base::table::{OnCorrupt, Table};

/// The outages that incidents have not handled, with the ID `<monitor> <time of the measurement>`.
pub(crate) const PAST_OUTAGES: Table<PastOutages> =
    Table::named("record-past-outages", OnCorrupt::Skip);
/// Maximum number of incidents for one measurement. The latest outages get them.
const MAX_OUTAGES: usize = 20;

/// The outages of one measurement, oldest first. Some may have an incident. This is a stored format.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PastOutages {
    pub(crate) monitor: String,
    pub(crate) outages: Vec<Transition>,
}

/// The numbers of a monitor's independent agents.
#[derive(Debug, Clone, Copy)]
pub(super) struct Agents {
    pub(super) quorum: u32,
    pub(super) independent: u32,
}

/// Returns the ended outages of a period whose failures all arrived late.
pub(super) fn find(
    timeline: &Timeline,
    period: &std::ops::Range<Ms>,
    probes: &[StoredProbe],
    agents: Agents,
    now: Ms,
) -> Vec<Transition> {
    let ended = timeline.outages(period).into_iter().rev().filter(|outage| {
        let next = timeline.at(outage.period.end).map(|span| span.service);
        !outage.is_partial && next.is_some_and(|it| it.is_serving() || it == Service::Maintenance)
    });
    let described = ended.filter_map(|outage| {
        let mut failing = BTreeMap::<&str, Said>::new();
        let mut is_late = true;
        for stored in probes {
            let probe = stored.borrowed();
            let Some(failure) = stored.failure.filter(|_| outage.period.contains(&probe.at)) else {
                continue;
            };
            is_late &= probe.is_late;
            let in_a_row = failing.get(probe.agent).map_or(1, |said| said.in_a_row + 1);
            let said = Said {
                agent: probe.agent.to_owned(),
                region: probe.region.to_owned(),
                provider: probe.provider.to_owned(),
                step: Some(failure.step),
                reason: Some(failure.reason),
                began: probe.at,
                in_a_row,
            };
            failing.insert(probe.agent, said);
        }

        // The backlog of another agent could still disprove the outage, and a message cannot be taken back.
        let regions = BTreeSet::from_iter(failing.values().map(|said| &said.region));
        let providers = BTreeSet::from_iter(failing.values().map(|said| &said.provider));
        let count = u32::try_from(regions.len().min(providers.len())).ok()?;
        if !is_late || count < agents.quorum.min(agents.independent) {
            return None;
        }
        let mut transition = past_outage(failing.into_values().collect(), outage.period, now)?;
        transition.evidence.quorum = agents.quorum;
        transition.evidence.independent = agents.independent;
        transition.evidence.independent_failing = count;
        Some(transition)
    });

    let mut outages = Vec::from_iter(described.take(MAX_OUTAGES));
    outages.reverse();
    outages
}
