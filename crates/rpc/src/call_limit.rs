//! Carries the limit that kept a probe from completing a call.

use model::CallLimit;

use crate::v1;

/// Writes the limit into an outcome record.
pub fn attach_call_limit(record: &mut v1::ProbeOutcome, limit: Option<CallLimit>) {
    record.set_call_limit(match limit {
        None => v1::CallLimit::Unspecified,
        Some(CallLimit::Input) => v1::CallLimit::Input,
        Some(CallLimit::Extension) => v1::CallLimit::Extension,
        Some(CallLimit::Size) => v1::CallLimit::Size,
    });
}

/// Returns the limit in an outcome record.
#[must_use]
pub fn call_limit_of(record: &v1::ProbeOutcome) -> Option<CallLimit> {
    match record.call_limit() {
        v1::CallLimit::Unspecified => None,
        v1::CallLimit::Input => Some(CallLimit::Input),
        v1::CallLimit::Extension => Some(CallLimit::Extension),
        v1::CallLimit::Size => Some(CallLimit::Size),
    }
}
