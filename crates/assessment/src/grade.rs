//! What one result counts as in uptime and SLOs.

use model::{Class, Outcome, Reason};
use verdict::{AccessHistory, Ms};

/// What a result shows about its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grade {
    /// The server gave its usual answer.
    Good,
    /// It failed, or its users were locked out.
    Bad,
    /// The result is about the agent, or about this one caller.
    NoEvidence,
}

impl Grade {
    /// Grades a probe that started `at`. An agent that has failed its self-test is not a witness.
    #[must_use]
    pub fn of(
        outcome: &Outcome,
        is_witness: bool,
        history: Option<&AccessHistory>,
        at: Ms,
    ) -> Self {
        match outcome {
            _ if !is_witness => Self::NoEvidence,
            // The monitor's last token can still work, and a blocked address is inconclusive.
            _ if history.is_some_and(|history| history.is_locked_out(at)) => Self::Bad,
            Outcome::Ok | Outcome::Degraded { .. } => Self::Good,
            Outcome::Failed(failure)
                if is_challenge(failure.reason)
                    && history.is_some_and(|history| history.expects_challenge(at)) =>
            {
                Self::Good
            }
            Outcome::Failed(failure)
                if !matches!(failure.class(), Class::Refused | Class::Ours) =>
            {
                Self::Bad
            }
            Outcome::Failed(_) | Outcome::Inconclusive { .. } => Self::NoEvidence,
        }
    }
}

/// Returns whether a server asks for a credential.
pub(crate) const fn is_challenge(reason: Reason) -> bool {
    matches!(reason, Reason::AuthRequired | Reason::AuthMalformed)
}
