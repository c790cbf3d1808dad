//! Reads the tool list again if the session announces a change, as clients do.
//!
//! Some servers list a placeholder until the session's connection to their back end is ready.

use std::ops::Range;
use std::time::{Duration, Instant};

use model::{Failure, Phase, Reason, Step};
use serde_json::Value;

use super::Sequence;
use crate::Findings;
use crate::listing::tools_hash;

/// How often a probe that waits reads the list again. Some sessions change it in stages.
const MAX_REPEATS: usize = 3;

/// How long a probe waits for the server to announce a change of its tool list. The times count from
/// the end of the first list.
#[derive(Debug, Clone, Copy)]
pub struct ListWait {
    /// The hash of the list that sessions are known to end up with.
    pub known: Option<u64>,
    /// The wait on any other list.
    pub on_new: Duration,
    /// The wait if the first list is the known one.
    pub on_known: Duration,
    /// A wait takes at most the probe's remaining time divided by this.
    pub time_shares: u32,
    /// Hashes a list.
    pub hash: fn(&[Value]) -> u64,
}

impl ListWait {
    /// The wait before a list counts as a contract. It covers a slow connection to a back end.
    pub const FULL: Duration = Duration::from_secs(4);
    /// The wait for a server that is known to replace its lists, whose slow sessions must not look like a change.
    pub const PATIENT: Duration = Duration::from_secs(8);
    /// A wait that ends before an agent reports the probe as slow.
    pub const BRIEF: Duration = Duration::from_secs(2);

    /// Waits only if an expected tool is missing.
    pub const NEVER: Self = Self {
        known: None,
        on_new: Duration::ZERO,
        on_known: Duration::ZERO,
        time_shares: 4,
        hash: tools_hash,
    };

    /// Waits until the list is the known one, for at most [`Self::FULL`].
    #[must_use]
    pub const fn until(known: Option<u64>) -> Self {
        Self {
            known,
            on_new: Self::FULL,
            ..Self::NEVER
        }
    }
}

impl Default for ListWait {
    fn default() -> Self {
        Self::NEVER
    }
}

/// Returns the hash of each tool list that a probe read, in order. There are none unless the server
/// declares `listChanged` and the plan keeps the listing.
#[must_use]
pub fn read_lists(findings: &Findings) -> Vec<u64> {
    findings.read_lists.clone()
}

#[derive(Debug, Default)]
pub(super) struct ListChanges {
    policy: ListWait,
    /// Whether a whole list has been read, and has not been checked yet.
    pub(super) is_unchecked: bool,
    /// Whether a change was announced since the list was requested.
    pub(super) is_announced: bool,
    repeats: usize,
    first_read_at: Option<Instant>,
    wait: Option<Range<Instant>>,
}

impl ListChanges {
    pub(super) fn new(policy: ListWait) -> Self {
        Self {
            policy,
            ..Self::default()
        }
    }

    pub(super) const fn is_waiting(&self) -> bool {
        self.wait.is_some()
    }
}

impl Sequence {
    /// Repeats or checks the list that has just been read, or starts to wait. Returns `false` if the
    /// next step may begin.
    pub(super) fn settle_tool_list(&mut self, now: Instant) -> bool {
        if !self.list_changes.is_unchecked {
            return false;
        }

        let first_read_at = *self.list_changes.first_read_at.get_or_insert(now);
        if let Some(wait) = self.wait_on_list() {
            let left = self.deadline.saturating_duration_since(first_read_at);
            let end = first_read_at + wait.min(left / self.list_changes.policy.time_shares);
            let changes = &mut self.list_changes;
            let is_in_time = now < end;

            if changes.is_announced && (is_in_time || changes.repeats == 0) {
                self.list_tools_again(now);
                return true;
            }
            if is_in_time && self.listener.is_open() {
                changes.wait = Some(now..end);
                return true;
            }
        }

        self.check_tool_list();
        false
    }

    /// Returns how long to wait for the present list to be replaced, or `None` if it is final.
    fn wait_on_list(&mut self) -> Option<Duration> {
        if !self.announced.tool_changes {
            return None;
        }

        let hash = self.record_list();
        let ListChanges {
            policy, repeats, ..
        } = self.list_changes;
        let for_contract = match hash {
            Some(hash) if policy.known != Some(hash) => Some(policy.on_new),
            Some(_) if repeats == 0 && !policy.on_known.is_zero() => Some(policy.on_known),
            Some(_) | None => None,
        };

        let mut expected = self.plan.expect.tools.iter();
        let lacks_tool = expected.any(|name| !self.tools.names.contains(name));
        let wait = for_contract.max(lacks_tool.then_some(ListWait::BRIEF))?;
        (repeats < MAX_REPEATS).then_some(wait)
    }

    /// Returns the hash of the present list, and records it once.
    fn record_list(&mut self) -> Option<u64> {
        if !self.plan.keep_listing {
            return None;
        }

        let changes = &self.list_changes;
        let tools = self.findings.collector.tools()?;
        let lists = &mut self.findings.read_lists;
        if lists.len() <= changes.repeats {
            lists.push((changes.policy.hash)(tools));
        }
        lists.last().copied()
    }

    fn list_tools_again(&mut self, now: Instant) {
        self.list_changes.is_unchecked = false;
        self.list_changes.repeats += 1;
        self.tools.restart();
        self.findings.collector.discard_tools();
        self.start(Step::ToolsList, now);
    }

    /// Returns when the wait ends. An announcement or the end of the stream makes it due at once.
    pub(super) fn list_wait_end(&self) -> Option<Instant> {
        let wait = self.list_changes.wait.as_ref()?;
        let is_over = self.list_changes.is_announced || !self.listener.is_open();
        Some(if is_over { wait.start } else { wait.end })
    }

    /// Ends the wait if it is due. Returns `false` if there is none.
    pub(super) fn finish_list_wait(&mut self, now: Instant) -> bool {
        let Some(end) = self.list_wait_end() else {
            return false;
        };
        if end <= now {
            self.stop_list_wait(now);
            self.advance(Step::ToolsList, now);
        }
        true
    }

    /// Ends the probe if it is waiting. Returns `true` if it was.
    pub(super) fn cancel_list_wait(&mut self, now: Instant) -> bool {
        if !self.list_changes.is_waiting() {
            return false;
        }

        self.stop_list_wait(now);
        self.findings.failure.get_or_insert(Failure {
            step: Step::ToolsList,
            phase: Phase::Wait,
            reason: Reason::Cancelled,
        });
        self.close(now);
        true
    }

    fn stop_list_wait(&mut self, now: Instant) {
        if let Some(wait) = self.list_changes.wait.take() {
            self.findings.untimed += now.saturating_duration_since(wait.start);
        }
    }

    /// Records a notification from the server.
    pub(super) fn note_list_change(&mut self, method: &str) {
        self.list_changes.is_announced |= method == "notifications/tools/list_changed";
    }
}
