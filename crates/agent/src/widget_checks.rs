//! Runs the checks of monitors' widgets, and adds each monitor's latest report to its results.
//!
//! A check is a separate MCP session. It uses no slot and does not change the outcome of a probe.

mod known_uris;
mod state;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use model::{Class, Report, Widget, WidgetReport, WidgetState};
use probe::{WidgetCheck, WidgetUris};
use prost::Message as _;
use rpc::limits::MAX_RECORD_BYTES;
use rpc::v1;
use tokio::task::{Id, JoinSet};

use crate::item::Item;
use state::State;

/// Maximum number of concurrent checks. Further checks wait for their monitor's next slot.
const MAX_RUNNING: usize = 4;
/// Space in a record for the field's framing, and for the process ID that the spool adds.
const RESERVED_BYTES: usize = 128;

/// The result of one check.
pub(crate) struct FinishedCheck {
    pub(crate) item: Arc<Item>,
    pub(crate) check: WidgetCheck,
    began: Instant,
}

/// The running checks, and the state of each monitor that checks its widgets.
#[derive(Default)]
pub(crate) struct WidgetChecks {
    states: BTreeMap<String, State>,
    tasks: JoinSet<FinishedCheck>,
    /// The monitor of each task.
    running: BTreeMap<Id, String>,
}

impl WidgetChecks {
    /// Records that a monitor's tool list has changed.
    pub(crate) fn handle_list_change(&mut self, monitor: &str) {
        if let Some(state) = self.states.get_mut(monitor) {
            state.handle_change();
        }
    }

    /// Makes a check due if a widget has a known fault, so that a repair is noticed at once.
    pub(crate) fn recheck_fault(&mut self, monitor: &str, now: Instant) {
        if let Some(state) = self.states.get_mut(monitor) {
            state.recheck_fault(now);
        }
    }

    /// Counts a successful scheduled probe.
    pub(crate) fn handle_success(&mut self, item: &Item, report: &Report, now: Instant) {
        let version = report.server.as_ref().map_or("", |server| &server.version);
        let state = self.states.entry(item.monitor.clone()).or_default();
        state.handle_success(version, item.deploy_mark, now);
    }

    /// Returns whether a check of the monitor is due, and the concurrency limits allow it.
    pub(crate) fn can_start(&self, item: &Item, now: Instant) -> bool {
        let state = self.states.get(&item.monitor);
        state.is_some_and(|state| state.is_due(item.is_gated, now))
            && self.running.len() < MAX_RUNNING
            && !self
                .running
                .values()
                .any(|monitor| *monitor == item.monitor)
    }

    /// Returns the URIs that hosts may have cached for a monitor's widgets.
    pub(crate) fn known_uris(&self, monitor: &str, now: Instant) -> WidgetUris {
        self.states
            .get(monitor)
            .map(|state| state.uris.recent(now))
            .unwrap_or_default()
    }

    /// Runs `check` in its own task.
    pub(crate) fn start(
        &mut self,
        item: Arc<Item>,
        check: impl Future<Output = WidgetCheck> + Send + 'static,
        began: Instant,
    ) {
        let monitor = item.monitor.clone();
        if let Some(state) = self.states.get_mut(&monitor) {
            state.handle_start(began);
        }
        let task = self.tasks.spawn(async move {
            let check = check.await;
            FinishedCheck { item, check, began }
        });
        self.running.insert(task.id(), monitor);
    }

    /// Waits for a check to finish. Returns `None` if none is running. This method is cancel safe.
    pub(crate) async fn join_next(&mut self) -> Option<FinishedCheck> {
        loop {
            match self.tasks.join_next_with_id().await? {
                Ok((id, done)) => {
                    self.running.remove(&id);
                    return Some(done);
                }
                Err(error) => {
                    self.running.remove(&error.id());
                    tracing::error!(%error, "widget check task failed");
                }
            }
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Stores the result of a check of the monitor's current generation.
    pub(crate) fn record(&mut self, done: FinishedCheck) {
        if let Some(state) = self.states.get_mut(&done.item.monitor) {
            let WidgetCheck {
                widgets,
                session,
                working,
            } = done.check;
            state.uris.update(working, done.began);
            let report = widgets.or_else(|| failed_session(session.as_ref()?));
            state.handle_report(report, done.began);
        }
    }

    /// Adds the latest report to the record of a probe that began at `started`, if it fits.
    pub(crate) fn attach(&self, record: &mut v1::Record, started: Instant) {
        let free = MAX_RECORD_BYTES.saturating_sub(record.encoded_len() + RESERVED_BYTES);
        if let Some(v1::record::Kind::Outcome(outcome)) = &mut record.kind
            && let Some((report, began)) =
                self.states.get(&outcome.monitor_id).and_then(State::latest)
        {
            let age = started.saturating_duration_since(*began);
            let check = v1::WidgetCheck {
                report_json: report.to_json(),
                age_ms: u64::try_from(age.as_millis()).unwrap_or(u64::MAX),
            };
            outcome.widgets = (check.encoded_len() <= free).then_some(check);
        }
    }

    /// Deletes the state of a monitor that was edited or removed.
    pub(crate) fn reset(&mut self, monitor: &str) {
        self.states.remove(monitor);
    }
}

/// Returns a fault of all widgets, if the server failed before it listed the tools for a check.
fn failed_session(session: &Report) -> Option<WidgetReport> {
    let reason = session.outcome.reason()?;
    if matches!(reason.class(), Class::Ours | Class::Refused) {
        return None;
    }
    let all = Widget {
        tool: "*".to_owned(),
        uri: "ui://*".to_owned(),
        state: WidgetState::Broken,
        problem: format!(
            "a client that supports widgets cannot list the tools ({}); check the server's logs",
            reason.as_str()
        ),
        is_transient: true,
        ..Widget::default()
    };
    Some(WidgetReport {
        items: vec![all],
        ..WidgetReport::default()
    })
}
