//! Finds the problems that cause no verdict transition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alerting::internal::{AgentState, Findings, PeerPath, ToolChange, warning};
use api_types::incidents::IncidentKind;
use assessment::internal::Concern;
use incident::internal::Topic;
use incident::{Condition, Group, Ms, Signal, Subject};
use jiff::Timestamp;
use model::contract::ChangeClass;
use model::verdict::Verdict;

use super::Sources;
use crate::control::voters::live_voters;
use crate::identity::acme::Renewal;
use crate::status::summaries::{Row, Summaries};

/// How long before its expiry a credential opens an incident, in seconds.
const CREDENTIAL_NOTICE: i64 = 3 * 86_400;

/// The result of a scan.
#[derive(Debug, Default)]
pub(super) struct Scan {
    pub(super) findings: Findings,
    /// The monitors whose tools have changed, with the most severe class of change if it is known.
    pub(super) drifting: Vec<(String, Option<ChangeClass>)>,
    /// Number of contracts, certificates and credentials that were examined.
    pub(super) examined: usize,
}

impl Scan {
    /// Examines the agents, the shards, the channels and the HTTPS certificates.
    pub(super) fn scan_mesh(&mut self, sources: &Sources, now: Ms) {
        let Sources { fleet, status, .. } = sources;
        let voters = live_voters(fleet, status);
        let instant = tokio::time::Instant::now().into_std();
        let agents = fleet.views(instant).into_iter().map(|it| AgentState {
            fault: status.fault(&it.id),
            is_connected: it.connected,
            is_voting: voters.contains(&it.id),
            is_dns_failing: fleet.reports.settings(&it.id).is_dns_failing,
            name: it.id,
            region: it.region,
            provider: it.provider,
        });
        // Skip peers that have never answered, because UDP may be blocked.
        let paths = sources.peering.paths(instant).into_iter();
        let paths = paths
            .filter(|it| it.measurement.rtt_us > 0)
            .map(|it| PeerPath {
                agent: it.agent.agent,
                peer: it.peer.agent,
                is_connected: it.measurement.connected,
                pings: it.measurement.judged,
                lost: it.measurement.lost,
            });
        self.findings.proxy_faults = fleet.reports.proxy_faults();
        self.findings.add_agents(agents.collect(), paths.collect());
        self.findings.add_unserved(status.unserved_since(), now);
        self.findings.add_alarms(sources.notifier.alarms(), now);
        for (index, (domain, renewal)) in sources.acme.iter().flatten().enumerate() {
            let signal = match renewal.lock().clone() {
                Renewal::Current => continue,
                Renewal::Undecided => Signal::Unknown,
                Renewal::Failing { title, summary } => {
                    Signal::Failing(warning("acme_failing", title, summary, now))
                }
            };
            // The first name has the subject that 0.5.0 stored, so that an open incident continues.
            let subject = match index {
                0 => "the HTTPS certificate".to_owned(),
                _ => format!("the HTTPS certificate for {domain}"),
            };
            self.findings.add(IncidentKind::Mesh, subject, signal);
        }
    }

    /// Examines the disks of the agents and of the embedded store. This can block.
    pub(super) fn scan_disks(&mut self, sources: &Sources, now: Ms) {
        self.findings.has_disk_failed = sources.fleet.reports.disk_failures();
        self.findings.dns_times = sources.fleet.reports.dns_times();
        // The store's own alarm reports a disk that cannot be examined.
        if let Some(folder) = &sources.data_dir
            && let Ok(disk) = rustix::fs::statvfs(folder)
            && disk.f_blocks > 0
        {
            let [free, total] =
                [disk.f_bavail, disk.f_blocks].map(|blocks| blocks.saturating_mul(disk.f_frsize));
            self.findings
                .add_disk_space(&folder.to_string_lossy(), free, total, now);
        }
    }

    /// Finds monitors whose tools differ from their pinned contract. `known` are the subjects that
    /// already have a problem.
    pub(super) fn scan_contracts(
        &mut self,
        summaries: &Summaries,
        known: &BTreeSet<Subject>,
        now: Ms,
    ) {
        self.findings.kinds.push(IncidentKind::Contract);
        let own = known.iter().filter(|it| it.kind == IncidentKind::Contract);
        let mut names: BTreeSet<Arc<str>> = own.map(|it| it.name.as_str().into()).collect();
        names.extend(summaries.drifting());
        for name in names {
            let row = self.current(summaries, IncidentKind::Contract, &name);
            let summary = row.map(|row| row.summary);
            let Some(class) = summary.filter(|it| it.is_drifting).map(|it| it.drift_class) else {
                continue;
            };
            self.drifting.push((name.to_string(), class));
            // This signal applies only until the change has been described.
            let subject = Subject::new(IncidentKind::Contract, &*name);
            let signal = if known.contains(&subject) || class == Some(ChangeClass::Cosmetic) {
                Signal::Unknown
            } else {
                ToolChange::default().signal(now)
            };
            self.findings.signals.insert(subject, signal);
        }
    }

    /// Finds certificates and credentials that expire soon. `credentials` has the expiry of each
    /// monitor's credential in seconds, and `known` the subjects that already have a problem.
    pub(super) fn scan_expiries(
        &mut self,
        summaries: &Summaries,
        credentials: &BTreeMap<String, i64>,
        known: &BTreeSet<Subject>,
        now: Ms,
    ) {
        self.findings.kinds.push(IncidentKind::Expiry);
        let wall = telemetry::clock::wall();
        let own = known.iter().filter(|it| it.kind == IncidentKind::Expiry);
        let mut names: BTreeSet<Arc<str>> = own.map(|it| it.name.as_str().into()).collect();
        names.extend(summaries.expiring(wall.as_second()));
        names.extend(credentials.keys().map(|name| name.as_str().into()));
        for name in names {
            let Some(row) = self.current(summaries, IncidentKind::Expiry, &name) else {
                continue;
            };
            let summary = &row.summary;
            let certificate = summary.certificate_expires_at;
            // An edit or a restart can leave the verdict `up` until the next probe.
            let is_reached = summary.verdict == Verdict::Up && summary.is_probed;
            let subject = Subject::new(IncidentKind::Expiry, &*name);
            let is_due = row.is_certificate_due(known.contains(&subject), wall.as_second());
            let overdue = if is_due { certificate } else { None };
            let signal = match expiry(overdue, credentials.get(&*name).copied(), wall, now) {
                Some(condition) => Signal::Failing(condition),
                // A server that cannot be reached shows no certificate.
                None if certificate.is_none() && !is_reached => Signal::Unknown,
                None => {
                    if let Some(Ok(at)) = certificate.map(Timestamp::from_second) {
                        let key = group_key("certificate", at);
                        self.findings.accepted_certificates.push((subject, key));
                    }
                    continue;
                }
            };
            self.findings.add(IncidentKind::Expiry, &*name, signal);
        }
    }

    /// Collects the network findings. `known` are the subjects that already have a problem.
    pub(super) fn scan_network(&mut self, summaries: &Summaries, known: &BTreeSet<Subject>) {
        let warned = known
            .iter()
            .map(Topic::of)
            .filter_map(|topic| topic.symptom().and(topic.monitor()).map(Arc::from));
        for name in BTreeSet::from_iter(summaries.with_findings().chain(warned)) {
            let row = self.current(summaries, IncidentKind::Availability, &name);
            let summary = row.map(|row| row.summary);
            if let Some(summary) = summary.filter(|it| it.lists_findings) {
                self.findings
                    .network
                    .insert(name.to_string(), *summary.network.unwrap_or_default());
            }
        }
    }

    /// Finds broken widgets. `known` are the subjects that already have a problem.
    pub(super) fn scan_widgets(&mut self, sources: &Sources, known: &BTreeSet<Subject>) {
        let summaries = sources.status.summaries();
        let checked = BTreeSet::from_iter(sources.assignments.options.names(|it| it.widgets));
        let warned = BTreeSet::from_iter(
            known
                .iter()
                .map(Topic::of)
                .filter(|topic| topic.is(Concern::Widgets))
                .filter_map(Topic::monitor),
        );
        for name in &checked {
            if let Some(report) = summaries.widgets(name)
                && (report.broken().next().is_some() || warned.contains(name.as_str()))
            {
                self.examined += 1;
                self.findings.widgets.insert(name.clone(), *report);
            }
        }
        for name in warned {
            let Some(row) = summaries.get(name).filter(|row| !row.is_stale) else {
                continue;
            };
            // Probes that end at the login bring no report that could end the warning.
            let is_only_login = name
                .parse()
                .is_ok_and(|id| sources.assignments.checks_only_login(&id));
            if !checked.contains(name) || is_only_login && row.summary.widgets.is_none() {
                self.findings
                    .edited
                    .push(Topic::Monitor(name, Concern::Widgets).subject());
            }
        }
    }

    /// Returns a monitor's row. If that is stale, skips the subject and returns `None`.
    fn current(&mut self, summaries: &Summaries, kind: IncidentKind, name: &str) -> Option<Row> {
        self.examined += 1;
        let row = summaries.get(name)?;
        if row.is_stale {
            self.findings.skipped.insert(Subject::new(kind, name));
        }
        (!row.is_stale).then_some(row)
    }
}

/// Returns the problem of a monitor whose certificate and credential expire at the given seconds.
/// `certificate` is `None` unless its warning is due.
fn expiry(
    certificate: Option<i64>,
    credential: Option<i64>,
    wall: Timestamp,
    now: Ms,
) -> Option<Condition> {
    let credential =
        credential.filter(|at| at.saturating_sub(wall.as_second()) <= CREDENTIAL_NOTICE);
    let candidates = [(certificate, "certificate"), (credential, "credential")];
    let due = candidates
        .into_iter()
        .filter_map(|(at, noun)| Some((Timestamp::from_second(at?).ok()?, noun)));
    let mut due: Vec<_> = due.collect();
    due.sort_unstable();
    let verb = |at: Timestamp| if at <= wall { "expired" } else { "expires" };
    let sentence = |(at, noun): &(Timestamp, &str)| format!("The {noun} {} at {at}", verb(*at));
    let summary = due.iter().map(sentence).collect::<Vec<_>>().join(". ");
    let (at, noun) = *due.first()?;
    let headline = format!("has a {noun} that {} on {}", verb(at), at.strftime("%F"));
    Some(Condition {
        group: Group::Key(group_key(noun, at)),
        ..warning(&format!("{noun}_expiry"), headline, summary, now)
    })
}

/// Identifies a certificate or credential. The same second of expiry almost always means the same one.
fn group_key(noun: &str, expires_at: Timestamp) -> String {
    format!("{noun} {expires_at}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::summaries::Summary;

    #[test]
    fn names_the_earliest_expiry_and_gives_credentials_three_days_of_notice() {
        let wall: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
        let day = |days: i64| Some(wall.as_second() + days * 86_400);
        let table = [
            (None, day(4), None),
            (day(7), None, Some("certificate that expires on 2026-12-08")),
            (None, day(3), Some("credential that expires on 2026-12-04")),
            (
                day(5),
                day(-1),
                Some("credential that expired on 2026-11-30"),
            ),
        ];
        for (certificate, credential, expected) in table {
            let found = expiry(certificate, credential, wall, 0);
            let expected = expected.map(|text| format!("has a {text}"));
            assert_eq!(found.map(|found| found.details.headline), expected);
        }
    }

    #[test]
    fn scans_examine_only_monitors_with_a_problem_and_skip_stale_ones() {
        let summaries = Summaries::default();
        let now = telemetry::clock::wall().as_second();
        for number in 0..1000_usize {
            let monitor = model::Monitor {
                id: format!("m{number}").parse().unwrap(),
                generation: 1,
                spec: model::MonitorSpec::new("https://mcp.example.com/".parse().unwrap()),
            };
            summaries.declare(&monitor, 0);
            // No probe of `m7` or `m8` has failed the check, but `m8` already has a warning.
            let days = [15, 13, 60, 60, 60, 3, 1, 13, 13]
                .get(number)
                .unwrap_or(&60);
            let summary = Summary {
                verdict: if number == 1 {
                    Verdict::Degraded
                } else {
                    Verdict::Up
                },
                is_drifting: number == 2,
                certificate_lifetime: matches!(number, 5 | 6).then_some(6 * 86_400),
                certificate_expires_at: Some(now + days * 86_400),
                ..Summary::unknown(0)
            };
            // The row of `m3` stays stale.
            if number != 3 {
                summaries.update(monitor.id.as_str(), summary);
            }
        }
        let expiry = |name| Subject::new(IncidentKind::Expiry, name);
        let contract = |name| Subject::new(IncidentKind::Contract, name);
        let known = BTreeSet::from([expiry("m3"), contract("m3"), expiry("m4"), expiry("m8")]);
        let mut scan = Scan::default();
        scan.scan_contracts(&summaries, &known, 0);
        scan.scan_expiries(&summaries, &BTreeMap::new(), &known, 0);
        let found: BTreeSet<Subject> = scan.findings.signals.into_keys().collect();
        assert_eq!(
            found,
            [expiry("m1"), expiry("m6"), expiry("m8"), contract("m2")].into()
        );
        assert_eq!(scan.findings.skipped, [expiry("m3"), contract("m3")].into());
        let accepted = scan.findings.accepted_certificates.into_iter();
        let accepted = Vec::from_iter(accepted.map(|(subject, _)| subject));
        assert_eq!(accepted, [expiry("m4"), expiry("m7")]);
        assert_eq!(scan.examined, 8);
    }
}
