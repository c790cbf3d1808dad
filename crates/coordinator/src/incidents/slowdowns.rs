//! Gives incidents about slow servers their present figures when they are read. Storing those would
//! take a write for every probe.

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::failures::IncidentDetail;
use api_types::incidents::{IncidentMember, MemberState};
use api_types::member_facts::MemberFacts;
use assessment::{Cause, Selection};

use super::Incidents;
use crate::status::detail::{DetailRequest, MonitorDetail};

/// Maximum number of one incident's members that are read. The others keep their stored text.
const MAX_MEMBERS: usize = 50;
/// A page can wait behind this read, so a replica that takes longer leaves the stored text.
const READ_TIMEOUT: Duration = Duration::from_millis(250);
const STOPPED: &str = "The target was slower than usual, but its latest probes are not";

/// The present description of a slow server.
struct Slowdown {
    summary: String,
    is_recovering: bool,
}

impl Incidents {
    /// Replaces the descriptions of the members that are slow. The timeline keeps its text.
    pub(super) async fn restate_slowdowns(&self, incidents: Vec<&mut IncidentDetail>) {
        let mut requests = Vec::new();
        for detail in &incidents {
            requests.extend(requests_of(detail));
        }
        if requests.is_empty() {
            return;
        }

        let status = &self.sources.status;
        let views = status.details_within(&requests, READ_TIMEOUT).await;
        let mut slowdowns = BTreeMap::new();
        for (request, view) in requests.iter().zip(views) {
            let name = request.monitor.as_str();
            if let Ok(Some(view)) = view
                && view.is_slow_server()
            {
                slowdowns.insert(name, self.slowdown(name, &view));
            }
        }

        for detail in incidents {
            restate(detail, &slowdowns);
        }
    }

    fn slowdown(&self, monitor: &str, view: &MonitorDetail) -> Slowdown {
        let row = self.sources.status.summaries().get(monitor);
        let is_recovering = row.is_some_and(|row| row.summary.signals.is_recovering);
        Slowdown {
            summary: if is_recovering {
                STOPPED.to_owned()
            } else {
                view.describe_slowdown()
            },
            is_recovering,
        }
    }
}

fn is_slow(member: &IncidentMember, facts: Option<&MemberFacts>) -> bool {
    member.state == MemberState::Failing && Cause::Latency.is_in(facts)
}

/// Returns the member whose summary is that of the incident.
fn lead(detail: &IncidentDetail) -> Option<String> {
    Some(Selection::all(&detail.incident).lead()?.monitor.clone())
}

/// Returns a request for each slow member, the lead's first.
fn requests_of(detail: &IncidentDetail) -> Vec<DetailRequest> {
    if detail.incident.is_resolved() {
        return Vec::new();
    }

    let mut members = Vec::from_iter(&detail.incident.members);
    members.retain(|member| is_slow(member, detail.facts.get(&member.monitor)));
    let lead = lead(detail);
    members.sort_by_key(|member| Some(&member.monitor) != lead.as_ref());

    let request = |member: &IncidentMember| {
        Some(DetailRequest {
            monitor: member.monitor.parse().ok()?,
            twin: None,
            with_failures: false,
            is_brief: false,
        })
    };
    Vec::from_iter(members.into_iter().take(MAX_MEMBERS).filter_map(request))
}

fn restate(detail: &mut IncidentDetail, slowdowns: &BTreeMap<&str, Slowdown>) {
    if detail.incident.is_resolved() {
        return;
    }

    let lead = lead(detail);
    let incident = &mut detail.incident;
    for member in &mut incident.members {
        let Some(slowdown) = slowdowns.get(member.monitor.as_str()) else {
            continue;
        };
        let facts = detail.facts.get_mut(&member.monitor);
        let Some(facts) = facts.filter(|facts| is_slow(member, Some(facts))) else {
            continue;
        };

        facts.remark.clone_from(&slowdown.summary);
        facts.is_recovering = slowdown.is_recovering;
        member.summary.clone_from(&slowdown.summary);
        if lead.as_ref() == Some(&member.monitor) {
            incident.summary.clone_from(&slowdown.summary);
        }
        if let Some(evidence) = &mut incident.evidence
            && evidence.monitor == member.monitor
        {
            evidence.why.clone_from(&slowdown.summary);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRESENT: &str = "A probe takes 4800 ms";

    /// Returns an open incident whose only member, `docs`, has this cause.
    fn incident(cause: &str) -> IncidentDetail {
        let mut detail = IncidentDetail::from(incident::example());
        let mut facts = MemberFacts::default();
        facts.cause = cause.to_owned();
        detail.facts.insert("docs".to_owned(), facts);
        detail
    }

    fn restated(mut detail: IncidentDetail) -> IncidentDetail {
        let slowdown = Slowdown {
            summary: PRESENT.to_owned(),
            is_recovering: false,
        };
        restate(&mut detail, &BTreeMap::from([("docs", slowdown)]));
        detail
    }

    #[test]
    fn slow_member_gets_its_present_figures() {
        let stored = incident("latency");
        assert_eq!(requests_of(&stored).len(), 1);

        let read = restated(stored.clone());
        let evidence = read.incident.evidence.as_ref().unwrap();
        assert_eq!(read.incident.summary, PRESENT);
        assert_eq!(read.incident.members[0].summary, PRESENT);
        assert_eq!(read.facts["docs"].remark, PRESENT);
        assert_eq!(evidence.why, PRESENT);
        assert_eq!(read.incident.timeline, stored.incident.timeline);
        assert_eq!(read.incident.revision, stored.incident.revision);
    }

    #[test]
    fn other_problems_and_past_slowdowns_keep_their_text() {
        let mut recovered = incident("latency");
        recovered.incident.members[0].state = MemberState::Recovered.into();

        for stored in [incident("failures"), incident("slow_path"), recovered] {
            assert!(requests_of(&stored).is_empty());
            assert_eq!(restated(stored.clone()).incident, stored.incident);
        }
    }
}
