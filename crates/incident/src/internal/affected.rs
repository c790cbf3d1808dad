//! Lists the monitors whose failed probes an incident keeps.

use api_types::incidents::IncidentKind;

use crate::{Engine, Member, Ms, Record};

/// A monitor in an incident about availability.
#[derive(Debug, Clone)]
pub struct Affected {
    /// Number of the incident.
    pub incident: u64,
    /// Name of the monitor.
    pub monitor: String,
    /// When its problem began.
    pub since: Ms,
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
        record.header.kind == IncidentKind::Availability && record.header.manual_title.is_none()
    })
}

fn describe(record: &Record, name: &str, member: &Member) -> Affected {
    Affected {
        incident: record.header.id,
        monitor: name.to_owned(),
        since: member.since,
        until: member.until,
        reason: member.details.reason.clone(),
        is_lead: lead(record) == Some(name),
    }
}

/// Returns every monitor of the current incidents.
#[must_use]
pub fn all(engine: &Engine) -> Vec<Affected> {
    let members = records(engine).flat_map(|record| {
        let members = record.members.iter();
        members.map(move |(name, member)| describe(record, name, member))
    });
    members.collect()
}

/// Returns the lead monitor of each current incident, if it satisfies `is_wanted`.
pub fn leads(engine: &Engine, is_wanted: impl Fn(&str) -> bool) -> Vec<Affected> {
    let leads = records(engine).filter_map(|record| {
        let name = lead(record).filter(|name| is_wanted(name))?;
        Some(describe(record, name, record.members.get(name)?))
    });
    leads.collect()
}
