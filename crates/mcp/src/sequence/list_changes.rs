//! Reads the tool list again if the session announces a change, as clients do.
//!
//! Some servers list a placeholder until the session's connection to their back end is ready.

use std::ops::Range;
use std::time::{Duration, Instant};

use model::{Failure, Phase, Reason, Step};

use super::Sequence;

/// How long a probe waits for a change to a list that it does not know. This is below the time after
/// which an agent reports a probe as slow.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// When a probe waits for the server to announce a change of its tool list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ListWait {
    /// It waits only if an expected tool is missing.
    #[default]
    Never,
    /// It waits for any list.
    Always,
    /// It waits unless the tools have this [`names_hash`](crate::internal::names_hash).
    Unless(u64),
}

#[derive(Debug, Default)]
pub(super) struct ListChanges {
    policy: ListWait,
    /// Whether a whole list has been read, and has not been checked yet.
    pub(super) is_unchecked: bool,
    /// Whether a change was announced since the list was requested.
    pub(super) is_announced: bool,
    is_repeated: bool,
    has_waited: bool,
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
        let changes = &self.list_changes;
        if !changes.is_unchecked {
            return false;
        }

        let names = self.findings.collector.names_hash();
        let is_new = self.plan.keep_listing
            && names.is_some_and(|names| changes.policy != ListWait::Unless(names));
        let mut expected = self.plan.expect.tools.iter();
        let lacks_tool = expected.any(|name| !self.tools.names.contains(name));

        let may_change = self.announced.tool_changes && !changes.is_repeated;
        let may_wait = may_change && !changes.has_waited && self.listener.is_open();
        if may_change && changes.is_announced && (is_new || lacks_tool) {
            self.list_tools_again(now);
        } else if may_wait && (lacks_tool || is_new && changes.policy != ListWait::Never) {
            let left = self.deadline.saturating_duration_since(now);
            self.list_changes.wait = Some(now..now + MAX_WAIT.min(left / 4));
        } else {
            self.check_tool_list();
            return false;
        }
        true
    }

    fn list_tools_again(&mut self, now: Instant) {
        self.list_changes.is_unchecked = false;
        self.list_changes.is_repeated = true;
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
            self.list_changes.has_waited = true;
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
