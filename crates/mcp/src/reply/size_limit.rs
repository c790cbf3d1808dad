//! Faults for responses that exceed the probe's size limits.

use std::collections::BTreeSet;

use model::{Reason, Step};

use super::{Fault, Reader};
use crate::limits::{MAX_BODY_BYTES, MAX_EVENTS};

/// The number of different names that shows a long list rather than a few oversized items.
const LONG_LIST: usize = 10;
/// The number of names that are examined in each part of an oversized response.
const SAMPLE: usize = 1000;

/// The limit that a response exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SizeLimit {
    Bytes,
    Events,
    /// The number of JSON values (see [`model::json::BUDGET`]).
    Values,
    /// The bytes of a tool's result that has ended.
    Result,
    /// The bytes of a tool's result that has not ended.
    Endless,
}

impl SizeLimit {
    /// Too many bytes or events count as a failure of the server. Too many JSON values make the
    /// probe inconclusive, because a legitimate list can exceed that limit. So can a tool's result
    /// exceed the limit on bytes.
    pub(crate) fn fault(self) -> Fault {
        let (reason, detail) = match self {
            Self::Bytes => {
                let max_mib = MAX_BODY_BYTES >> 20;
                let detail = format!("the response is larger than {max_mib} MiB");
                (Reason::HttpBodyTooLarge, detail)
            }
            Self::Result => {
                let detail = format!("the result is larger than {} MiB", MAX_BODY_BYTES >> 20);
                (Reason::BudgetExceeded, detail)
            }
            Self::Endless => {
                let max_mib = MAX_BODY_BYTES >> 20;
                let detail = format!("the response is larger than {max_mib} MiB, and does not end");
                (Reason::HttpBodyTooLarge, detail)
            }
            Self::Events => {
                let detail = format!("the response has more than {MAX_EVENTS} events");
                (Reason::HttpBodyTooLarge, detail)
            }
            Self::Values => {
                let detail = "the response has more JSON values than a probe can read (roughly a \
                              few thousand tools); configure the server to return smaller pages";
                (Reason::BudgetExceeded, detail.to_owned())
            }
        };
        Fault {
            reason,
            detail,
            check: None,
            quote: None,
        }
    }
}

impl Fault {
    /// Turns the fault of an oversized response into a limit of the probe if it was a long list, of
    /// which `count` items with `distinct` names were read. A list that repeats itself stays a fault.
    pub(crate) fn unless_long_list(self, distinct: usize, count: usize) -> Self {
        if self.reason != Reason::HttpBodyTooLarge || distinct < LONG_LIST || distinct * 2 < count {
            return self;
        }
        Self {
            reason: Reason::BudgetExceeded,
            detail: format!("the list is longer than a probe can read: {}", self.detail),
            check: None,
            quote: None,
        }
    }
}

impl Reader {
    /// Applies [`Fault::unless_long_list`] to the buffered start of the response and to `unread`.
    pub(super) fn unless_long_list(&self, fault: Fault, unread: &[u8]) -> Fault {
        let lists = model::ListKind::ALL.iter().map(|list| list.step());
        // With HTTP+SSE, every response arrives on the stream.
        if !lists
            .chain([Step::ToolsList, Step::Stream])
            .any(|step| step == self.step)
        {
            return fault;
        }
        let event = self.sse.iter().flat_map(crate::sse::Parser::unfinished);
        let parts = event.chain([&self.body[..], unread]);
        let names: Vec<&[u8]> = parts.flat_map(|part| names(part).take(SAMPLE)).collect();
        let distinct: BTreeSet<_> = names.iter().collect();
        fault.unless_long_list(distinct.len(), names.len())
    }
}

/// Returns the string values of the members called `name` in truncated JSON.
fn names(json: &[u8]) -> impl Iterator<Item = &[u8]> {
    let quoted = move || json.split(|byte| *byte == b'"');
    let members = quoted().zip(quoted().skip(1)).zip(quoted().skip(2));
    members.filter_map(|((key, colon), value)| {
        (key == b"name" && colon.trim_ascii() == b":").then_some(value)
    })
}
