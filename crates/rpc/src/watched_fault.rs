//! Carries the faults that fail a probe only if their call or login has worked.

use model::{Failure, text};

use crate::limits::MAX_NAME_BYTES;
use crate::{convert, v1};

/// Maximum number of such faults in one record.
pub const MAX_WATCHED_FAULTS: usize = 8;

/// An error in a call's result, or a failed login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchedFault {
    /// A hash of the monitor and the call or login. It is the same on every agent.
    pub subject: u64,
    /// Whether the agent has seen the subject work. If not, its outcome does not show the fault.
    pub has_worked: bool,
    /// The outcome of a probe that the fault fails.
    pub failure: Failure,
    /// Empty for a login.
    pub tool: String,
}

impl WatchedFault {
    /// Returns the message.
    #[must_use]
    pub fn encode(&self) -> v1::WatchedFault {
        v1::WatchedFault {
            subject: self.subject,
            has_worked: self.has_worked,
            step: convert::step(self.failure.step).into(),
            phase: convert::phase(self.failure.phase).into(),
            reason: convert::reason(self.failure.reason).into(),
            tool: text::line(&self.tool, MAX_NAME_BYTES),
        }
    }

    /// Returns the faults in a record that this release can read.
    pub fn all_in(record: &v1::ProbeOutcome) -> impl Iterator<Item = Self> {
        let sent = record.watched_faults.iter().take(MAX_WATCHED_FAULTS);
        sent.filter_map(|fault| {
            Some(Self {
                subject: fault.subject,
                has_worked: fault.has_worked,
                failure: Failure {
                    step: convert::step_from(fault.step).ok()?,
                    phase: convert::phase_from(fault.phase).ok()?,
                    reason: convert::reason_from(fault.reason).ok()?,
                },
                tool: text::line(&fault.tool, MAX_NAME_BYTES),
            })
        })
    }
}
