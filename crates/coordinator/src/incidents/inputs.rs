//! Collects what the detectors of warnings examine. Indexes keep it from reading healthy monitors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alerting::{Expiries, Inputs, NetworkState, ResultState, ToolList, WidgetCheck};
use assessment::Concern;
use incident::{Subject, Topic};
use model::WidgetReport;

use super::Sources;
use crate::status::summaries::{Row, Summaries};

/// Returns the inputs, and the number of rows and credentials that were examined. `known` are the
/// subjects that already have a problem.
pub(super) fn collect(sources: &Sources, known: &BTreeSet<Subject>) -> (Inputs, usize) {
    let credentials = sources.credentials.all(telemetry::clock::wall());
    let mut collector = Collector {
        summaries: sources.status.summaries(),
        known,
        examined: credentials.len(),
    };
    let expiring = credentials.into_iter().filter_map(|(id, at, ..)| {
        Some((
            id.as_str().into(),
            (at?, sources.credentials.login_lifetime(&id)),
        ))
    });

    let inputs = Inputs {
        network: collector.network(),
        widgets: collector.widgets(sources),
        results: collector.results(sources),
        contracts: collector.contracts(),
        expiries: collector.expiries(&expiring.collect()),
    };
    (inputs, collector.examined)
}

struct Collector<'a> {
    summaries: &'a Summaries,
    known: &'a BTreeSet<Subject>,
    examined: usize,
}

impl Collector<'_> {
    fn network(&mut self) -> BTreeMap<String, NetworkState> {
        let mut names = self.warned(Concern::is_network);
        names.extend(self.summaries.with_findings());

        self.read(names, |Row { summary, .. }| {
            Some(*summary.network.unwrap_or_default())
        })
    }

    fn widgets(&mut self, sources: &Sources) -> BTreeMap<String, WidgetCheck> {
        let assignments = &sources.assignments;
        let checked = BTreeSet::from_iter(
            assignments
                .preferences
                .names(|preferences| preferences.widgets),
        );
        let judged = |name: &str, report: WidgetReport| {
            report.requiring(&assignments.preferences.get(name).tools.required_clients)
        };
        let broken = checked.iter().filter(|name| {
            let report = self.summaries.widgets(name);
            report.is_some_and(|report| {
                report.regional.is_some() || judged(name, *report).broken().next().is_some()
            })
        });
        let mut names = self.warned(|concern| concern == Concern::Widgets);
        names.extend(broken.map(|name| name.as_str().into()));

        self.read(names, |row| {
            let name = &*row.monitor.name;
            // Probes that end at the login bring no report that could end the warning.
            let is_only_login = || {
                name.parse()
                    .is_ok_and(|id| assignments.checks_only_login(&id))
            };
            match row.summary.widgets {
                _ if !checked.contains(name) => Some(WidgetCheck::Off),
                Some(report) => Some(WidgetCheck::Report(Box::new(judged(name, *report)))),
                None => is_only_login().then_some(WidgetCheck::Off),
            }
        })
    }

    fn results(&mut self, sources: &Sources) -> BTreeMap<String, ResultState> {
        let mut names = self.warned(|concern| concern == Concern::ErrorResults);
        names.extend(self.summaries.with_error_results());

        self.read(names, |row| {
            // Stand-ins cannot end the warning, and no page replaces it while they probe.
            let outdated = sources.assignments.outdated(&row.monitor.name);
            let is_held = outdated.is_some_and(|outdated| outdated.omits_result_checks());
            let state = row.summary.results;
            if is_held && matches!(state, ResultState::Off | ResultState::Sound { .. }) {
                return Some(ResultState::Unknown);
            }
            Some(state)
        })
    }

    fn contracts(&mut self) -> BTreeMap<String, ToolList> {
        let mut names = self.warned(|concern| concern == Concern::Contract);
        names.extend(self.summaries.drifting());

        self.read(names, |Row { summary, .. }| {
            Some(if summary.is_drifting {
                ToolList::Undescribed(summary.drift_class)
            } else {
                ToolList::Pinned
            })
        })
    }

    /// `credentials` has the expiry of each monitor's credential, with its lifetime if it is a login.
    fn expiries(
        &mut self,
        credentials: &BTreeMap<Arc<str>, (i64, Option<i64>)>,
    ) -> BTreeMap<String, Expiries> {
        let wall = telemetry::clock::wall();
        let mut names = self.warned(|concern| concern == Concern::Expiry);
        names.extend(self.summaries.expiring(wall.as_second()));
        names.extend(credentials.keys().cloned());

        self.read(names, |row| {
            let credential = credentials.get(&row.monitor.name);
            Some(Expiries {
                certificate: row.summary.certificate_expires_at,
                certificate_lifetime: row.summary.certificate_lifetime,
                check: row.monitor.expiry_check,
                credential: credential.map(|(at, _)| *at),
                login_lifetime: credential.and_then(|(_, lifetime)| *lifetime),
                verdict: row.summary.verdict,
                is_probed: row.summary.is_probed,
                wall,
            })
        })
    }

    /// Returns the monitors that already have a problem with a selected concern.
    fn warned(&self, is_selected: impl Fn(Concern) -> bool) -> BTreeSet<Arc<str>> {
        let topics = self.known.iter().map(Topic::of);
        let selected = topics.filter(|topic| topic.concern().is_some_and(&is_selected));
        selected.filter_map(Topic::monitor).map(Arc::from).collect()
    }

    /// Returns the input of each monitor whose row is current.
    fn read<T>(
        &mut self,
        names: BTreeSet<Arc<str>>,
        input: impl Fn(Row) -> Option<T>,
    ) -> BTreeMap<String, T> {
        self.examined += names.len();
        let inputs = names.into_iter().filter_map(|name| {
            let row = self.summaries.get(&name).filter(|row| !row.is_stale)?;
            Some((name.to_string(), input(row)?))
        });
        inputs.collect()
    }
}

#[cfg(test)]
mod tests {
    use api_types::incidents::IncidentKind;
    use model::verdict::Verdict;

    use super::*;
    use crate::status::summaries::Summary;

    #[test]
    fn scans_examine_only_monitors_with_a_problem_and_skip_stale_ones() {
        let summaries = Summaries::default();
        let now = telemetry::clock::wall().as_second();
        for number in 0..1000_usize {
            let monitor = model::Monitor {
                id: format!("m{number}").parse().unwrap(),
                generation: 1,
                spec: model::MonitorDefinition::new("https://mcp.example.com/".parse().unwrap()),
            };
            summaries.declare(&monitor, 0);
            let days = [15, 13, 60, 60, 60, 3, 1, 13, 13]
                .get(number)
                .unwrap_or(&60);
            let summary = Summary {
                verdict: Verdict::Up,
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
        let mut collector = Collector {
            summaries: &summaries,
            known: &known,
            examined: 0,
        };

        assert_eq!(Vec::from_iter(collector.contracts().into_keys()), ["m2"]);
        let expiries = collector.expiries(&BTreeMap::new());
        assert_eq!(
            Vec::from_iter(expiries.into_keys()),
            ["m1", "m4", "m6", "m7", "m8"]
        );
        assert_eq!(collector.examined, 8);
    }
}
