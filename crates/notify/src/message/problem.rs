//! What failed, in the server's words where there are any, and what to do first.

mod advice;

use api_types::failures::IncidentFailure;
use api_types::incidents::{Incident, IncidentKind, IncidentMember, WitnessState};
use api_types::member_facts::{MemberFacts, MonitorEdit};
use api_types::{Time, differing_errors, without_check_ids};
use assessment::{Assessment, Cause, Concern, Selection};
use model::verdict::Verdict;
use model::{ERROR_RESULT, Reason, phrase};

use super::{Message, elapsed, has_verdict};
use crate::context::{Context, is_about_path};

/// The label of the server's own words.
pub(super) const QUOTE: &str = "Server said";
/// The maximum length of the list of changes to tools, in characters.
const MAX_CHANGES: usize = 1_200;
/// Maximum length of quoted results, with the assertion that follows them.
const MAX_RESULTS: usize = 1_200;

/// Agents can return without a transition, so weak evidence is reported only for this long after one.
const WEAKNESS_SECONDS: i64 = 120;

/// The problem of one incident.
pub(super) struct Problem<'a> {
    incident: &'a Incident,
    /// The assessment of the member that the incident describes.
    pub(super) assessment: Assessment,
    concern: Concern,
    /// The failed probe that is quoted.
    failure: Option<&'a IncidentFailure>,
    /// Each error with its agents, if the agents have different ones.
    errors: Option<String>,
    /// The error of the probes, which a verdict such as `flapping` does not name itself.
    reason: Option<Reason>,
    /// The facts about the member that the incident describes.
    facts: MemberFacts,
    /// The latest edit that preceded the problem of a member in the title.
    edit: Option<(&'a IncidentMember, &'a MonitorEdit)>,
    /// The monitor that needs a new login.
    ended_login: Option<&'a str>,
}

impl<'a> Problem<'a> {
    pub(super) fn of(incident: &'a Incident, context: &'a Context) -> Self {
        let kind = incident.kind.known().unwrap_or(&IncidentKind::Manual);
        let concern = Concern::of(*kind, incident.reason.as_deref(), incident.scope.as_deref());
        let is_probed = !incident.drill && concern.is_probed();
        let titled = Selection::titled(incident);
        let assessment = titled.assessment(&context.facts);
        let own = assessment.error.filter(|_| is_probed);
        let mut facts = match titled.lead_facts(&context.facts) {
            Some((_, stored)) => stored.clone(),
            None => MemberFacts::with_remark(&incident.summary),
        };
        facts.remark = facts.remark.trim_end_matches(['.', ' ']).to_owned();
        let has_no_error = is_about_path(incident)
            || matches!(
                assessment.cause,
                Cause::Latency
                    | Cause::Checks
                    | Cause::Addresses
                    | Cause::MixedRollout
                    | Cause::Harm(_)
                    | Cause::CallLimit(_)
                    | Cause::AgentsBlocked
                    | Cause::RenewalLimited
                    | Cause::LoginEnded
                    | Cause::IssuerChanged
            );
        // An earlier failure of another kind would mislead.
        let mut failures = context.failures.iter();
        let failure = failures.find(|it| own.map_or(!has_no_error, |reason| it.reason == reason));
        let edits = titled.members().iter().filter_map(|&member| {
            Some((member, context.facts.get(&member.monitor)?.edit.as_ref()?))
        });
        Self {
            incident,
            assessment,
            concern,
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
        self.add_remark(message, &self.facts.remark);
        self.add_quote(message);
    }

    /// Like [`Self::describe`], in plain terms and without what the headline has said.
    pub(super) fn describe_briefly(&self, message: &mut Message) {
        if !self.only_lists_places() {
            self.add_remark(message, &without_check_ids(&self.facts.remark));
        }
        if !self.reason.is_some_and(is_self_explanatory) {
            self.add_quote(message);
        }
        message.fact("Errors", self.errors.as_deref());
        message.fact("Request ID", self.request_id());
        message.fact("Trace ID", self.trace_id());
    }

    /// Returns whether the remark only says where probes fail and succeed, which other lines do too.
    fn only_lists_places(&self) -> bool {
        let scope = self.incident.scope.iter();
        let mut scopes = scope.flat_map(|scope| scope.split(" + "));
        has_verdict(self.incident, Verdict::Partial)
            && self.facts.probes.is_none()
            && scopes.all(|scope| scope.starts_with("region:") || scope.starts_with("provider:"))
    }

    fn add_remark(&self, message: &mut Message, remark: &str) {
        // Facts are plain text, in which backticks would look like broken markup.
        let remark = remark.replace('`', "\"");
        if self.facts.rollout.is_some() {
            message.fact("Elsewhere", &*remark);
        } else if self.incident.kind == IncidentKind::Contract {
            message.fact_within(MAX_CHANGES, "Changes", &remark);
        } else if self.is_about_results() {
            message.fact_within(MAX_RESULTS, "Problem", &remark);
        } else {
            message.fact("Problem", &*remark);
        }
    }

    /// Returns whether the problem's description quotes the results of tools.
    pub(super) fn is_about_results(&self) -> bool {
        self.incident.reason.as_deref() == Some(ERROR_RESULT)
    }

    fn add_quote(&self, message: &mut Message) {
        let Some(failure) = self.failure else {
            return;
        };
        if failure.excerpt.is_empty() {
            message.fact("Probe saw", failure.detail.as_str());
        } else {
            message.fact(QUOTE, &*format!("\"{}\"", failure.excerpt));
        }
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
    }

    pub(super) fn request_id(&self) -> Option<&str> {
        self.failure?.request_id.as_deref()
    }

    pub(super) fn trace_id(&self) -> Option<&str> {
        self.failure?.trace_id.as_deref()
    }

    /// Describes the request, unless the failure came before any was sent.
    pub(super) fn request(&self) -> String {
        let is_unsent = self
            .reason
            .is_some_and(|reason| reason.class() == model::Class::Network);
        let Some(failure) = self.failure.filter(|_| !is_unsent) else {
            return String::new();
        };
        let mut parts = Vec::from_iter(match (&failure.method, &failure.tool) {
            (Some(method), Some(tool)) => Some(format!("{method} of {tool}")),
            (method, _) => method.clone(),
        });
        if self.incident.members.len() > 1 {
            parts.push(format!("monitor {}", failure.monitor));
        }
        if let Some(code) = failure.rpc_code {
            parts.push(format!("JSON-RPC error {code}"));
        }
        parts.extend(self.request_id().map(|id| format!("request ID {id}")));
        parts.extend(self.trace_id().map(|id| format!("trace ID {id}")));
        parts.join(", ")
    }

    /// Describes the edit that preceded the problem.
    pub(super) fn edit(&self) -> Option<String> {
        let (member, edit) = self.edit?;
        let delay = elapsed(edit.at.min(member.since), member.since);
        let actor = edit.actor.as_ref();
        let author = actor.map_or(String::new(), |actor| format!(" by {actor}"));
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
        parts.extend(self.weakness(now).map(str::to_owned));
        parts.join(". ")
    }

    /// Like [`Self::weakness`], for a line whose label says that the evidence is weak.
    pub(super) fn weakness_cause(&self, now: Time) -> Option<&str> {
        let sentence = self.weakness(now)?;
        let cause = self.facts.weak_evidence_cause.as_deref();
        Some(cause.unwrap_or(sentence))
    }

    /// Returns the sentence about weak evidence, while it holds.
    fn weakness(&self, now: Time) -> Option<&str> {
        let evidence = self.incident.evidence.as_ref()?;
        let is_complete = evidence
            .witnesses
            .iter()
            .all(|witness| witness.state != WitnessState::Abstaining);
        let is_recent = now.0.duration_since(evidence.at.0).as_secs() < WEAKNESS_SECONDS;
        self.facts
            .weak_evidence
            .as_deref()
            .filter(|_| is_complete || is_recent)
    }
}

/// Returns whether the probe's description of an error only repeats its phrase.
const fn is_self_explanatory(reason: Reason) -> bool {
    use Reason as R;
    matches!(
        reason,
        R::DnsNxdomain
            | R::DnsNoData
            | R::DnsTimeout
            | R::TcpRefused
            | R::TcpTimeout
            | R::TcpReset
            | R::TcpUnreachable
            | R::TlsTimeout
            | R::HttpTimeoutHeaders
            | R::HttpTimeoutBody
    )
}
