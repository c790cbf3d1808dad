//! The input of the engine that Parallax uses.

use api_types::member_facts::MemberFacts;
use assessment::{Assessment, Cause, Closure, Impact, is_refusal};
use model::verdict::Verdict;

use crate::problem::Problem;
use crate::{Condition, Ms, Observation};

/// Everything that one event says about one subject.
#[derive(Debug, Clone)]
pub struct Update {
    /// The subject's state.
    pub observation: Observation,
    /// What its problem means, if it has one.
    pub assessment: Assessment,
    /// The facts behind the description of a problem.
    pub facts: Option<MemberFacts>,
    /// Why the subject's episode has ended, if that was not a recovery.
    pub closure: Option<Closure>,
    /// When the problem ended, if that was before the observation that proves it.
    pub ended_at: Option<Ms>,
    /// Whether the problem continues under another subject, so that this one leaves its incident.
    pub has_moved: bool,
    /// The incident that reports the same fault, so that this subject needs no alert.
    pub replaced_by: Option<u64>,
}

impl From<Observation> for Update {
    fn from(observation: Observation) -> Self {
        let condition = observation.condition();
        let details = condition.map(|condition| condition.details.clone());
        let verdict = condition.and(observation.verdict);
        let problem = Problem::read(verdict, details.unwrap_or_default(), None);
        Self::new(observation, problem.assessment, None)
    }
}

impl Update {
    /// Creates an update that ends nothing.
    #[must_use]
    pub const fn new(
        observation: Observation,
        assessment: Assessment,
        facts: Option<MemberFacts>,
    ) -> Self {
        Self {
            observation,
            assessment,
            facts,
            closure: None,
            ended_at: None,
            has_moved: false,
            replaced_by: None,
        }
    }

    pub(crate) fn problem(&self, condition: &Condition) -> Problem {
        Problem {
            verdict: self.observation.verdict,
            assessment: self.assessment.clone(),
            details: condition.details.clone(),
            facts: self.facts.clone(),
            plural: condition.plural.clone(),
        }
    }

    /// Returns whether the verdict is `unknown` and reports nothing about the server.
    pub(crate) fn lacks_evidence(&self) -> bool {
        self.observation.verdict == Some(Verdict::Unknown)
            && self.assessment.cause != Cause::AgentsBlocked
    }

    /// Returns whether the server has returned to the refusal that it gave before a failure.
    pub(crate) fn is_return(&self) -> bool {
        let condition = self.observation.condition();
        self.observation.verdict.is_some_and(is_refusal)
            && self.assessment.impact == Impact::Unseen
            && condition.is_some_and(|condition| !condition.keeps_severity)
    }
}
