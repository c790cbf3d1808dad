//! The facts that a message reports in addition to its event.

use std::collections::{BTreeMap, BTreeSet};

use api_types::deploys::Deploy;
use api_types::failures::{IncidentDetail, IncidentFailure};
use api_types::incidents::Incident;
use api_types::member_facts::{FactsByMonitor, MemberFacts};
use assessment::{Cause, Selection, is_path, regional_sides};
use model::response::fingerprint;
use model::{Reason, Step};
use serde::{Deserialize, Serialize};

use crate::DigestEntry;
use crate::ending::Ending;
use crate::news::News;

/// Maximum number of failures in a message.
const MAX_FAILURES: usize = 3;

/// The facts that are stored and sent with a notification.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Context {
    /// The failures behind an incident, without headers and bodies. The most relevant is first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) failures: Vec<IncidentFailure>,
    /// The summary of the traceroutes of the monitor in the incident's evidence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) trace: Option<String>,
    /// Whether the traceroutes cannot explain the incident, so that short messages omit them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_trace_irrelevant: bool,
    /// The deploys whose unsent messages this one has replaced, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) earlier_deploys: Vec<Deploy>,
    /// The facts about the members of an incident.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) facts: FactsByMonitor,
    /// The members that an update adds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) news: Option<Box<News>>,
    /// The outages that recovered members now have in other incidents.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) other_outages: Vec<OtherOutage>,
    /// The monitors that the channel receives only because no route matched them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unmatched: Vec<String>,
    /// See [`ChannelState::is_quiet`](crate::ChannelState).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_quiet: bool,
    /// Why an incident that is still open ends for this channel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) channel_ending: Option<Ending>,
    /// The incidents of a digest whose problem has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) recovered: Option<BTreeSet<u64>>,
    /// The link that acknowledges the incident. It is added to each attempt, and never stored.
    #[serde(skip)]
    pub(crate) ack_link: Option<String>,
    /// The display names by monitor, which are also added to each attempt.
    #[serde(skip)]
    pub(crate) display_names: BTreeMap<String, String>,
    /// The channel's time zone, which is also added to each attempt.
    #[serde(skip)]
    pub(crate) time_zone: Option<String>,
}

/// A monitor's critical problem in another incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct OtherOutage {
    pub(crate) monitor: String,
    /// The title that the monitor has there.
    pub(crate) title: String,
    pub(crate) incident: u64,
}

/// Returns whether an incident is about a path that is slow or loses packets for only some agents.
pub(crate) fn is_about_path(incident: &Incident) -> bool {
    is_path(incident.reason.as_deref(), incident.scope.as_deref())
}

/// Returns whether an incident is about a delay, a loss or a stall, which any trace can help to explain.
fn is_about_timing(incident: &Incident) -> bool {
    let reason = incident.reason.as_deref();
    let error = reason.and_then(|code| code.parse::<Reason>().ok());
    error.is_none_or(Reason::is_timeout)
}

impl Context {
    /// Returns the member of `incident` that needs a new login.
    pub(crate) fn ended_login<'a>(&self, incident: &'a Incident) -> Option<&'a str> {
        let failing = incident
            .members
            .iter()
            .filter(|member| member.until.is_none());
        failing
            .map(|member| member.monitor.as_str())
            .find(|monitor| Cause::LoginEnded.is_in(self.facts.get(*monitor)))
    }

    pub(crate) fn of(detail: &IncidentDetail) -> Self {
        let traces = detail.trace.as_ref();
        Self {
            failures: detail.failures.iter().map(IncidentFailure::brief).collect(),
            trace: traces.map(|traces| traces.summary.clone()),
            is_trace_irrelevant: traces
                .is_some_and(|traces| !traces.has_finding() && !is_about_timing(&detail.incident)),
            facts: detail.facts.clone(),
            ..Self::default()
        }
    }

    /// Returns whether a digest's entry is resolved because its problem ended.
    pub(crate) fn has_recovered(&self, entry: &DigestEntry) -> bool {
        self.recovered
            .as_ref()
            .is_some_and(|ids| ids.contains(&entry.id))
    }

    /// Returns the facts that a message about a channel's copy of the incident needs.
    pub(crate) fn facts_for(&self, seen: &Incident) -> impl Iterator<Item = (String, MemberFacts)> {
        let lead = Selection::all(seen).lead_facts(&self.facts);
        let own = seen
            .monitors
            .iter()
            .filter_map(|name| self.facts.get_key_value(name));
        let edited = own.clone().filter(|(_, facts)| facts.edit.is_some());
        let edited = edited.max_by_key(|(_, facts)| facts.edit.as_ref().map(|edit| edit.at));
        let closed = own.filter(|(_, facts)| facts.ended_by_edit || facts.replaced_by.is_some());
        closed
            .chain(edited)
            .chain(lead)
            .map(|(name, facts)| (name.clone(), facts.clone()))
    }

    /// Returns up to three distinct failures of the monitors in a channel's copy of the incident.
    pub(crate) fn confined_to(&self, seen: &Incident) -> Self {
        // A channel that does not receive the traced monitor has no evidence either.
        let traced = Self {
            trace: self.trace.clone().filter(|_| seen.evidence.is_some()),
            is_trace_irrelevant: self.is_trace_irrelevant,
            ..Self::default()
        };
        if is_about_path(seen) {
            return traced;
        }
        let mut failures: Vec<_> = self.failures.iter().collect();
        // Monitors are sorted by name.
        failures.retain(|it| seen.monitors.binary_search(&it.monitor).is_ok());
        if let Some(reason) = seen
            .reason
            .as_ref()
            .and_then(|it| it.parse::<Reason>().ok())
        {
            failures.sort_by_key(|it| it.reason != reason);
            // An earlier failure must not pass for the present one.
            if failures.first().is_some_and(|it| it.reason != reason) {
                failures.clear();
            }
        }
        let mut kinds = BTreeSet::new();
        // A regional alert names the address of each monitor.
        let is_regional = regional_sides(seen).is_some();
        failures.retain(|it| kinds.insert((kind(it), is_regional.then_some(it.address))));
        Self {
            failures: failures.into_iter().take(MAX_FAILURES).cloned().collect(),
            ..traced
        }
    }
}

/// Returns a number that is equal for monitors that fail in the same way.
fn kind(failure: &IncidentFailure) -> u64 {
    // Agents start with different requests, depending on what they know about the server.
    let step = failure.step.known();
    let step = step.filter(|it| !matches!(it, Step::Discover | Step::Stream | Step::Initialize));
    let (reason, status, tool) = (&failure.reason, failure.http_status, &failure.tool);
    let words = status.map_or("", |_| &failure.detail);
    fingerprint(&format!("{reason} {step:?} {status:?} {tool:?}"), words)
}

#[cfg(test)]
mod tests {
    use api_types::Time;
    use serde_json::json;

    use super::*;

    fn incident(reason: &str, monitors: &[&str]) -> Incident {
        let at = Time::default();
        serde_json::from_value(json!({
            "id": 1, "revision": 1, "kind": "availability", "severity": "critical", "state": "open",
            "title": "", "monitors": monitors, "members": [], "drill": false, "manual": false,
            "muted": false, "since": at, "opened_at": at, "raised_at": at, "updated_at": at,
            "reopened": 0, "regions": [], "reason": reason, "summary": "", "change": "none",
            "timeline": [], "timeline_dropped": 0,
    }))
    .unwrap()
    }

    #[test]
    fn traces_are_omitted_only_if_they_cannot_explain_the_error() {
        let agent = |target: &str, end: &str, mtu: u32| {
            let trace = json!({
                "target": target, "protocol": "tcp", "end": end, "mtu": mtu, "hops": [], "elapsed_us": 1,
            });
            json!({ "agent": "a", "region": "r", "provider": "p", "failing": true, "trace": trace })
        };
        let (address, other_address) = ("192.0.2.1:443", "192.0.2.2:443");

        for (reason, failing, expected) in [
            ("tcp_reset", agent(address, "reached", 1500), false),
            ("tls_timeout", agent(address, "reached", 1500), true),
            ("tcp_reset", agent(address, "unreachable", 1500), true),
            ("tcp_reset", agent(other_address, "reached", 1500), true),
            ("tcp_reset", agent(address, "reached", 1400), true),
        ] {
            let agents = [&failing, &agent(address, "reached", 1500)];
            let traces = json!({ "summary": "", "agents": agents });
            let mut detail = IncidentDetail::from(incident(reason, &["docs"]));
            detail.trace = serde_json::from_value(traces).unwrap();

            let is_shown = !Context::of(&detail).is_trace_irrelevant;
            assert_eq!(is_shown, expected, "{reason}: {failing}");
        }
    }

    #[test]
    fn failures_are_chosen_among_those_of_the_channels_own_monitors() {
        let failure = |(monitor, reason, status)| {
            let mut failure = IncidentFailure::new(monitor, Time::default(), Step::Ping, reason);
            failure.http_status = Some(status);
            failure
        };
        let failures = [
            ("api", Reason::Server5xx, 500),
            ("docs", Reason::NotMcp, 200),
            ("docs", Reason::Server5xx, 500),
            ("api", Reason::Server5xx, 501),
            ("api", Reason::Server5xx, 505),
        ];
        let context = Context {
            failures: failures.map(failure).into(),
            ..Context::default()
        };
        let chosen =
            |reason, monitors: &[&str]| context.confined_to(&incident(reason, monitors)).failures;
        let at = |indexes: &[usize]| {
            indexes
                .iter()
                .map(|at| failure(failures[*at]))
                .collect::<Vec<_>>()
        };
        assert_eq!(chosen("server_5xx", &["api", "docs"]), at(&[0, 3, 4]));
        assert_eq!(chosen("server_5xx", &["docs"]), at(&[2, 1]));
        assert_eq!(chosen("tcp_refused", &["docs"]), at(&[]));
    }
}
