//! The findings that the report does not show, and that an agent passes to the coordinator.

use std::time::{Duration, Instant};

use model::{CallLimit, CheckId, Step};

use super::Findings;
use crate::exchange::Head;
use crate::retry_after::date;

/// Returns the limit that kept a call from being completed, unless another call's result is wrong.
#[must_use]
pub fn call_limit(findings: &Findings) -> Option<CallLimit> {
    let check = findings.checks.get(&CheckId::CallExpected)?;
    if check.violation.is_some() {
        return None;
    }
    findings.call_limit
}

/// Returns the server's latest `Date` header as the time since the Unix epoch, and when it arrived.
#[must_use]
pub const fn server_date(findings: &Findings) -> Option<(Duration, Instant)> {
    findings.server_date
}

impl Findings {
    pub(crate) fn record_call_limit(&mut self, limit: CallLimit, detail: &str) {
        self.call_limit.get_or_insert(limit);
        self.leave_unchecked(CheckId::CallExpected, Step::ToolsCall, detail);
    }

    pub(crate) fn record_date(&mut self, head: &Head, now: Instant) {
        if let Some(date) = head.header("date").and_then(date) {
            self.server_date = Some((date, now));
        }
    }
}
