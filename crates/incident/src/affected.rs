//! Lists the monitors whose failed probes an incident keeps.

use assessment::Concern;

use crate::engine::Engine;
use crate::topic::Topic;
use crate::{Member, Ms, Record};

/// A monitor in an incident about availability.
#[derive(Debug, Clone)]
pub struct Affected {
    /// Number of the incident.
    pub incident: u64,
    /// Name of the monitor.
    pub monitor: String,
    /// When its problem began.
    pub since: Ms,
    /// The time of its latest transition.
    pub observed_at: Ms,
    /// When it recovered or left.
    pub until: Option<Ms>,
    /// The present reason of its problem.
    pub reason: Option<String>,
    /// Whether the incident shows this monitor's evidence.
    pub is_lead: bool,
}

fn lead(record: &Record) -> Option<&str> {
    let evidence = record.current_evidence();
    Some(&evidence.or(record.header.evidence.as_ref())?.monitor)
}

fn records(engine: &Engine) -> impl Iterator<Item = &Record> {
    engine.records().filter(|record| {
        let concern = Topic::of_first_member(record).and_then(Topic::concern);
        record.header.manual_title.is_none() && concern.is_some_and(Concern::is_probed)
    })
}

fn describe(record: &Record, name: &str, member: &Member) -> Affected {
    Affected {
        incident: record.header.id,
        monitor: name.to_owned(),
        since: member.since,
        observed_at: member.observed_at,
        until: member.until,
        reason: member.details().reason.clone(),
        is_lead: lead(record) == Some(name),
    }
}

impl Engine {
    /// Returns every monitor of the current incidents.
    #[must_use]
    pub fn affected(&self) -> Vec<Affected> {
        let members = records(self).flat_map(|record| {
            let members = record.named_members();
            members.map(move |(name, member)| describe(record, name, member))
        });
        members.collect()
    }

    /// Returns the lead monitor of each current incident, if it satisfies `is_wanted`.
    pub fn affected_leads(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Affected> {
        let leads = records(self).filter_map(|record| {
            let name = lead(record).filter(|name| is_wanted(name))?;
            Some(describe(record, name, record.member_of(name)?))
        });
        leads.collect()
    }

    /// Returns the other monitors that satisfy `is_wanted`, in incidents of at most `max_members`.
    pub fn affected_followers(
        &self,
        max_members: usize,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Vec<Affected> {
        let small = records(self).filter(|record| record.members.len() <= max_members);
        let members = small.flat_map(|record| {
            let wanted = record.named_members().filter(|(name, _)| is_wanted(name));
            wanted.map(move |(name, member)| describe(record, name, member))
        });
        members.filter(|affected| !affected.is_lead).collect()
    }
}
