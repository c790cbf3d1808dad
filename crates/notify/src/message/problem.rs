//! What failed, in the server's words where there are any, and what to do first.

mod advice;

use api_types::Time;
use api_types::failures::IncidentFailure;
use api_types::incidents::{Incident, IncidentKind, IncidentMember, WitnessState};
use api_types::internal::{differing_errors, facts_in};
use api_types::member_facts::{MemberFacts, MonitorEdit};
use assessment::internal::{Assessment, Cause, Concern};
use model::Reason;
use model::internal::phrase;
use model::verdict::Verdict;

use super::{Message, elapsed};
use crate::context::{Context, is_about_path};

/// The label of the server's own words.
pub(super) const QUOTE: &str = "Server said";
/// The maximum length of the list of changes to tools, in characters.
const MAX_CHANGES: usize = 1_200;
/// Maximum length of quoted results, with the assertion that follows them.
const MAX_RESULTS: usize = 1_200;

/// Agents can return without a transition, so weak evidence is reported only for this long after one.
const WEAKNESS_SECONDS: i64 = 120;

/// Returns the assessment of the member that an incident describes.
fn assess(incident: &Incident, facts: &MemberFacts) -> Assessment {
    let lead = incident
        .members
        .iter()
        .find(|it| it.reason == incident.reason);
    let verdict = lead.and_then(|it| {
        if it.until.is_some() {
            &it.worst_verdict
        } else {
            &it.verdict
        }
        .as_ref()?
        .known()
        .copied()
    });
    Assessment::of_verdict(
        verdict.unwrap_or(Verdict::Degraded),
        incident.reason.as_deref(),
        incident.scope.as_deref(),
        true,
    )
    .with_stored(Some(facts))
}

/// The problem of one incident.
pub(super) struct Problem<'a> {
    incident: &'a Incident,
    /// The failed probe that is quoted.
    failure: Option<&'a IncidentFailure>,
    /// Each error with its agents, if the agents have different ones.
    errors: Option<String>,
    /// The error of the probes, which a verdict such as `flapping` does not name itself.
    reason: Option<Reason>,
    /// The facts about the member that the incident describes.
    facts: MemberFacts,
    /// The latest edit that preceded a member's problem.
    edit: Option<(&'a IncidentMember, &'a MonitorEdit)>,
    /// The monitor that needs a new login.
    ended_login: Option<&'a str>,
}

impl<'a> Problem<'a> {
    pub(super) fn of(incident: &'a Incident, context: &'a Context) -> Self {
        let concern =
            |kind| Concern::of(kind, incident.reason.as_deref(), incident.scope.as_deref());
        let kind = incident.kind.known().copied();
        let is_probed = !incident.drill && kind.map(concern).is_some_and(Concern::is_probed);
        let own = incident.reason.as_ref().filter(|_| is_probed);
        let own: Option<Reason> = own.and_then(|code| code.parse().ok());
        let why = incident.evidence.as_ref().map_or("", |it| &it.why);
        let mut facts = match MemberFacts::of_lead(incident, &context.facts) {
            Some((_, stored)) => stored.clone(),
            None if is_probed => facts_in(&incident.summary, why),
            None => {
                let mut plain = MemberFacts::default();
                plain.remark.clone_from(&incident.summary);
                plain
            }
        };
        facts.remark = facts.remark.trim_end_matches(['.', ' ']).to_owned();
        let has_no_error = is_about_path(incident)
            || matches!(
                assess(incident, &facts).cause,
                Cause::Latency
                    | Cause::Checks
                    | Cause::Addresses
                    | Cause::MixedRollout
                    | Cause::Harm(_)
                    | Cause::AgentsBlocked
                    | Cause::RenewalLimited
                    | Cause::LoginEnded
            );
        // An earlier failure of another kind would mislead.
        let mut failures = context.failures.iter();
        let failure = failures.find(|it| own.map_or(!has_no_error, |reason| it.reason == reason));
        let edits = incident.members.iter().filter_map(|member| {
            Some((member, context.facts.get(&member.monitor)?.edit.as_ref()?))
        });
        Self {
            incident,
            ended_login: context.ended_login(incident),
            failure,
            errors: incident
                .evidence
                .as_ref()
                .and_then(|evidence| differing_errors(evidence, &context.failures)),
            reason: own.or_else(|| failure?.reason.known().copied()),
            facts,
            edit: edits.max_by_key(|(_, edit)| edit.at),
        }
    }

    /// Returns the error in a few words, for the headline.
    pub(super) fn cause(&self) -> Option<String> {
        let status = self.failure.and_then(|it| it.http_status);
        Some(phrase(self.reason?, status))
    }

    /// Adds the facts about a problem that continues.
    pub(super) fn describe(&self, message: &mut Message) {
        // Facts are plain text, in which backticks would look like broken markup.
        let remark = self.facts.remark.replace('`', "\"");
        if self.facts.rollout.is_some() {
            message.fact("Elsewhere", &*remark);
        } else if self.incident.kind == IncidentKind::Contract {
            message.fact_within(MAX_CHANGES, "Changes", &remark);
        } else if self.incident.reason.as_deref() == Some(model::internal::ERROR_RESULT) {
            message.fact_within(MAX_RESULTS, "Problem", &remark);
        } else {
            message.fact("Problem", &*remark);
        }
        let Some(failure) = self.failure else {
            return;
        };
        if failure.excerpt.is_empty() {
            message.fact("Probe saw", failure.detail.as_str());
        } else {
            message.fact(QUOTE, &*format!("\"{}\"", failure.excerpt));
        }
        message.fact("Failed request", &*self.request(failure));
    }

    /// Adds the problem to a message about its end. The label shows that it is not current.
    pub(super) fn recall(&self, message: &mut Message) {
        // The title names the regions that were behind.
        if self.facts.rollout.is_some() {
            return;
        }
        let mut text = self
            .cause()
            .unwrap_or_else(|| self.facts.remark.replace('`', "\""));
        if let Some(failure) = self.failure.filter(|it| !it.excerpt.is_empty()) {
            text = format!("{text}: \"{}\"", failure.excerpt);
        }
        message.fact("Problem was", &*text);
        let id = self.failure.and_then(|it| it.request_id.as_deref());
        message.fact("Request ID", id);
    }

    /// Describes the request, unless the failure came before any was sent.
    fn request(&self, failure: &IncidentFailure) -> String {
        if self
            .reason
            .is_some_and(|it| it.class() == model::Class::Network)
        {
            return String::new();
        }
        let mut parts = Vec::from_iter(match (&failure.method, &failure.tool) {
            (Some(method), Some(tool)) => Some(format!("{method} of {tool}")),
            (method, _) => method.clone(),
        });
        if self.incident.members.len() > 1 {
            parts.push(format!("monitor {}", failure.monitor));
        }
        parts.extend(
            failure
                .rpc_code
                .map(|code| format!("JSON-RPC error {code}")),
        );
        parts.extend(
            failure
                .request_id
                .iter()
                .map(|id| format!("request ID {id}")),
        );
        parts.join(", ")
    }

    /// Describes the edit that preceded the problem.
    pub(super) fn edit(&self) -> Option<String> {
        let (member, edit) = self.edit?;
        let delay = elapsed(edit.at.min(member.since), member.since);
        let author = edit
            .actor
            .as_ref()
            .map(|actor| format!(" by {actor}"))
            .unwrap_or_default();
        Some(format!(
            "the problem began {delay} after the monitor {} was edited{author}",
            member.monitor
        ))
    }

    /// Returns the one line about witnesses.
    pub(super) fn evidence(&self, now: Time) -> String {
        let mut parts = Vec::from_iter(self.facts.seen_by().map(|count| match &self.errors {
            Some(errors) => format!("failing for {count}: {errors}"),
            None => format!("seen by {count}"),
        }));
        let is_current = self.incident.evidence.as_ref().is_some_and(|evidence| {
            evidence
                .witnesses
                .iter()
                .all(|it| it.state != WitnessState::Abstaining)
                || now.0.duration_since(evidence.at.0).as_secs() < WEAKNESS_SECONDS
        });
        if is_current {
            parts.extend(self.facts.weak_evidence.clone());
        }
        parts.join(". ")
    }
}
