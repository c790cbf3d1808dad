//! Reports the fingerprint of a target's tool list after a probe, and uploads the list on request.

use std::time::Duration;

use model::Report;
use rpc::v1;

use super::{Core, now};
use crate::item::Item;
use crate::record;
use crate::tool_lists::ListChange;

/// Maximum length of a server-supplied text field, such as the server name.
const MAX_FIELD_BYTES: usize = 128;

impl Core {
    /// Spools a record of the tool list that a probe saw, if it has changed or is due to be
    /// repeated. `age` is the time from process start to the start of the probe.
    pub(super) fn report_tool_list(
        &mut self,
        item: &Item,
        age: Duration,
        report: &Report,
        change: Option<ListChange>,
    ) {
        let Some(change) = change else {
            return;
        };
        // Ignore the result if the monitor was removed or changed during the probe.
        if !self.schedule.is_current(item) {
            return;
        }
        let field = |text: Option<String>| truncate(text.unwrap_or_default());
        let server = report.server.as_ref();
        let seen = v1::SurfaceSeen {
            monitor_id: item.monitor.clone(),
            generation: item.generation,
            seen_at_us: record::micros(age),
            credential: item.spec.credential.clone(),
            era: field(report.era.map(|era| era.to_string())),
            protocol_version: field(report.protocol_version.map(|revision| revision.to_string())),
            server_name: field(server.map(|server| server.name.clone())),
            server_version: field(server.map(|server| server.version.clone())),
            ..Default::default()
        };
        let records = self.memory.tool_lists.handle_compared(seen, change, now());
        self.spool_all(item.lane, records);
    }

    /// Spools the tool list that the coordinator requested.
    pub(super) fn upload_tool_list(&mut self, request: v1::SurfaceRequest) {
        let Some(lane) = self
            .schedule
            .items
            .get(&request.monitor_id)
            .map(|item| item.lane)
        else {
            return;
        };
        let records = self.memory.tool_lists.handle_request(request);
        self.spool_all(lane, records);
    }

    fn spool_all(&mut self, lane: u16, records: Vec<v1::Record>) {
        for record in records {
            self.spool(lane, record, false);
        }
    }
}

/// Truncates `text` to [`MAX_FIELD_BYTES`] at a character boundary.
fn truncate(mut text: String) -> String {
    while text.len() > MAX_FIELD_BYTES {
        text.pop();
    }
    text
}

#[cfg(test)]
mod tests;
