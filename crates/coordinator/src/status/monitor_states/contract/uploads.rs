//! Requests tool lists from agents, and reassembles them from the uploaded parts.

use std::collections::VecDeque;
use std::time::Instant;

use contract::{SAMPLE_INTERVAL_MS, is_sampled};
use rpc::convert::{self, ConvertError};
use rpc::{limits, v1};
use verdict::Ms;

use super::fingerprint;
use crate::status::monitor_states::MonitorStates;

/// Number of parts in the largest tool list.
const MAX_PARTS: usize = limits::MAX_SURFACE_BYTES.div_ceil(limits::SURFACE_PART_BYTES);
/// Minimum time between two unanswered tool list requests for one monitor.
const REQUEST_INTERVAL_MS: Ms = 60_000;
/// Number of tool list requests per monitor and hour beyond which there are only samples. This
/// prevents a flood of uploads when a server returns a different list to every client.
pub(super) const MAX_REQUESTS_PER_HOUR: usize = 12;
const HOUR_MS: Ms = 3_600_000;
/// Maximum number of uploads in progress. At the limit, the oldest is evicted and requested again
/// later.
pub(super) const MAX_UPLOADS: usize = 32;
/// The same for the total size of the completed uploads that await processing. One frame can hold
/// hundreds of small lists.
const MAX_COMPLETE_BYTES: usize = MAX_UPLOADS * limits::MAX_SURFACE_BYTES;
/// The size that is charged for a completed upload in addition to its list.
const UPLOAD_OVERHEAD_BYTES: usize = 512;

/// Identifies an upload: the monitor, the tool list and the agent that was asked for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ToolListSource {
    pub(crate) monitor: String,
    pub(crate) fingerprint: String,
    pub(crate) agent: String,
}

/// An upload whose parts have not all arrived.
#[derive(Debug)]
pub(super) struct PartialUpload {
    source: ToolListSource,
    parts: Vec<Option<Vec<u8>>>,
}

/// A completely uploaded tool list that has not been decompressed or validated yet.
#[derive(Debug)]
pub(crate) struct ReceivedToolList {
    pub(crate) source: ToolListSource,
    pub(crate) compressed: Vec<u8>,
}

impl ReceivedToolList {
    const fn size(&self) -> usize {
        self.compressed.len() + UPLOAD_OVERHEAD_BYTES
    }
}

/// The uploads in progress, and the completed ones that await processing.
#[derive(Debug, Default)]
pub(super) struct Uploads {
    /// At most one upload per monitor: the one that was requested last.
    pub(super) partial: VecDeque<PartialUpload>,
    complete: VecDeque<ReceivedToolList>,
    complete_bytes: usize,
}

impl Uploads {
    /// Adds part number `part` of `total_parts`. Returns `true` if it completed the upload.
    pub(super) fn add_part(
        &mut self,
        source: ToolListSource,
        record: v1::SurfacePart,
        total_parts: usize,
        part: usize,
    ) -> bool {
        // A different total number of parts starts a new upload.
        let is_same_upload = |partial: &PartialUpload| {
            partial.source == source && partial.parts.len() == total_parts
        };
        let at = self
            .partial
            .iter()
            .position(is_same_upload)
            .unwrap_or_else(|| {
                self.partial
                    .retain(|partial| partial.source.monitor != source.monitor);
                if self.partial.len() >= MAX_UPLOADS {
                    self.partial.pop_front();
                }
                self.partial.push_back(PartialUpload {
                    source,
                    parts: vec![None; total_parts],
                });
                self.partial.len() - 1
            });
        let Some(partial) = self.partial.get_mut(at) else {
            return false;
        };
        if let Some(slot) = partial.parts.get_mut(part) {
            *slot = Some(record.data);
        }
        if partial.parts.iter().any(Option::is_none) {
            return false;
        }
        let Some(partial) = self.partial.remove(at) else {
            return false;
        };
        let list = ReceivedToolList {
            source: partial.source,
            compressed: partial.parts.into_iter().flatten().flatten().collect(),
        };
        self.complete_bytes += list.size();
        self.complete.push_back(list);
        while self.complete_bytes > MAX_COMPLETE_BYTES {
            self.pop_complete();
        }
        true
    }

    pub(super) fn pop_complete(&mut self) -> Option<ReceivedToolList> {
        let list = self.complete.pop_front()?;
        self.complete_bytes -= list.size();
        Some(list)
    }

    pub(super) fn remove(&mut self, monitor: &str) {
        self.partial
            .retain(|partial| partial.source.monitor != monitor);
    }
}

impl MonitorStates {
    /// Returns the fingerprint to request and the agent to ask. Returns `None` if no list is
    /// missing, the last request was recent, or the hourly limit has been reached.
    pub(crate) fn next_tool_list_request(
        &self,
        monitor: &str,
        now: Instant,
    ) -> Option<(String, String)> {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        let contract = &mut state.monitors.get_mut(monitor)?.contract;
        let requests = &mut contract.requests;
        while requests
            .pop_front_if(|first| *first + HOUR_MS <= at)
            .is_some()
        {}

        let pause = if requests.len() >= MAX_REQUESTS_PER_HOUR {
            is_sampled(&contract.standing).then_some(SAMPLE_INTERVAL_MS)?
        } else if contract.is_answered {
            0
        } else {
            REQUEST_INTERVAL_MS
        };
        if requests.back().is_some_and(|last| *last + pause > at) {
            return None;
        }

        // When requests become scarce, lists take turns, because each region may have its own.
        let wanted = contract.standing.wanted();
        let is_scarce = 2 * requests.len() > MAX_REQUESTS_PER_HOUR;
        let turn = if is_scarce { contract.request_count } else { 0 };
        let (fingerprint, agents) = wanted.get(turn % wanted.len().max(1))?;
        // Rotate through the agents, in case one of them does not respond.
        let agent = agents.get(requests.len() % agents.len().max(1))?;
        let ask = ((*fingerprint).to_owned(), (*agent).to_owned());

        requests.push_back(at);
        contract.request_count = contract.request_count.wrapping_add(1);
        contract.is_answered = false;
        contract.awaited = Some(ask.clone());
        Some(ask)
    }

    /// Records that a requested list has arrived, which allows the next request at once.
    pub(crate) fn tool_list_received(&self, monitor: &str) {
        let mut state = self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            entry.contract.is_answered = true;
        }
    }

    /// Adds one part of a tool list that an agent is uploading.
    pub(crate) fn apply_surface_part(
        &self,
        agent: &str,
        record: v1::SurfacePart,
    ) -> Result<(), ConvertError> {
        let monitor = convert::id_from("monitor_id", &record.monitor_id)?;
        let fingerprint = fingerprint(&record.fingerprint)?;
        let total_parts = usize::try_from(record.parts).unwrap_or(usize::MAX);
        let part = usize::try_from(record.part).unwrap_or(usize::MAX);
        if !(1..=MAX_PARTS).contains(&total_parts) || part >= total_parts {
            return Err(ConvertError::new("parts", "is out of range"));
        }
        if record.data.is_empty() || record.data.len() > limits::SURFACE_PART_BYTES {
            return Err(ConvertError::new("data", "is empty or too long"));
        }
        let mut state = self.lock();
        let is_wanted = state.monitors.get(&monitor).is_some_and(|entry| {
            let contract = &entry.contract;
            let awaited = contract.awaited.as_ref();
            let is_asked =
                awaited.is_some_and(|(list, uploader)| *list == fingerprint && uploader == agent);
            let entry = contract.standing.entry(&fingerprint);
            is_asked && entry.is_some_and(|known| known.held_bytes == 0)
        });
        if !is_wanted {
            // The list was not requested, or not from this agent, or only before a restart.
            return Ok(());
        }
        let from = ToolListSource {
            monitor: monitor.clone(),
            fingerprint,
            agent: agent.to_owned(),
        };
        let queue = &self.contract_queue;
        if queue
            .uploads
            .lock()
            .add_part(from, record, total_parts, part)
        {
            if let Some(entry) = state.monitors.get_mut(&monitor) {
                entry.contract.awaited = None;
            }
            drop(state);
            queue.notify();
        }
        Ok(())
    }
}
