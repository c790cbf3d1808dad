//! Splits an agent's frames between backends and merges their acknowledgements. Does no IO.
//!
//! Routes change only when a new session starts, because the agent then resends. A backend that got
//! a lane in mid-session would see holes in its sequence numbers.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rpc::{limits, v1};
use tokio::time::Instant;
use tonic::Status;

use super::messages::Lanes;
use crate::grpc::acks::check_credit;
use crate::grpc::evidence::foreign_frame;
use crate::grpc::session::{ledger_status, record_count};
use crate::ingest::ledger::LedgerError;

/// How long the first session waits for all backends to announce their lanes.
const OPEN_TIMEOUT: Duration = Duration::from_millis(500);
/// How long announcements are collected before a later session starts.
const RESEND_DELAY: Duration = Duration::from_millis(100);
/// A backend is unresponsive if it owes a response and sends none for this long.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The same limit while the agent is running out of credit, which would delay the other lanes.
/// A healthy backend needs up to a second for its next flush, and then the time of that write.
const BLOCKING_TIMEOUT: Duration = Duration::from_secs(3);

/// Identifies one backend session.
pub(super) type BackendId = u64;

#[derive(Debug)]
struct Backend {
    /// The backend's latest announcement.
    lanes: Option<Lanes>,
    /// The numbers of the frames whose parts the backend has not acknowledged yet.
    parts: VecDeque<u64>,
    /// When the backend last responded, or began to owe a response.
    progress_at: Instant,
}

/// A frame that has not been acknowledged to the agent.
#[derive(Debug)]
struct PendingFrame {
    size: usize,
    missing_parts: usize,
    ack: v1::ReportAck,
}

/// The routing state of one report stream.
#[derive(Debug)]
pub(super) struct Router {
    /// Session numbers start above this one.
    stream: u64,
    session: u64,
    next_session_at: Option<Instant>,
    backends: BTreeMap<BackendId, Backend>,
    /// The fencing token and backend of each lane's owner when the session started.
    routes: Vec<Option<(u64, BackendId)>>,
    /// The newest known durable state of each lane that has one.
    states: BTreeMap<u32, v1::LaneState>,
    frames: VecDeque<PendingFrame>,
    /// The number of the first of `frames`. Numbers continue across sessions.
    first_frame: u64,
    /// The total size of `frames`, in records.
    in_flight: usize,
}

impl Router {
    /// Creates the router of a stream from the lane states in the store.
    pub(super) fn new(
        stream: u64,
        stored: impl Iterator<Item = v1::LaneState>,
        now: Instant,
    ) -> Self {
        Self {
            stream,
            session: stream,
            next_session_at: Some(now + OPEN_TIMEOUT),
            backends: BTreeMap::new(),
            routes: vec![None; model::monitor::LANES.into()],
            states: stored.map(|state| (state.lane, state)).collect(),
            frames: VecDeque::new(),
            first_frame: 0,
            in_flight: 0,
        }
    }

    pub(super) fn add_backend(&mut self, id: BackendId, now: Instant) {
        let backend = Backend {
            lanes: None,
            parts: VecDeque::new(),
            progress_at: now,
        };
        self.backends.insert(id, backend);
    }

    /// Removes a backend. Frames no longer wait for it, and the slices of its lanes are dropped.
    pub(super) fn remove_backend(&mut self, id: BackendId) {
        let parts = self.backends.remove(&id).map(|backend| backend.parts);
        for frame in parts.into_iter().flatten() {
            self.complete_part(frame, Vec::new());
        }
    }

    /// Records a backend's lanes, and schedules a session that routes to them.
    pub(super) fn handle_lanes(&mut self, id: BackendId, mut lanes: Lanes, now: Instant) {
        self.merge_states(&std::mem::take(&mut lanes.states));
        if !lanes.claims.is_empty() {
            self.schedule_session(now);
        }
        if let Some(backend) = self.backends.get_mut(&id) {
            (backend.lanes, backend.progress_at) = (Some(lanes), now);
        }
    }

    /// Schedules a new session, unless one is already scheduled.
    fn schedule_session(&mut self, now: Instant) {
        self.next_session_at.get_or_insert(now + RESEND_DELAY);
    }

    /// Records a backend's acknowledgement of its oldest part.
    pub(super) fn handle_ack(&mut self, id: BackendId, ack: v1::ReportAck, now: Instant) {
        self.merge_states(&ack.lanes);
        let Some(backend) = self.backends.get_mut(&id) else {
            return;
        };
        backend.progress_at = now;
        if let Some(frame) = backend.parts.pop_front() {
            self.complete_part(frame, ack.lanes);
        }
    }

    fn complete_part(&mut self, frame: u64, mut lanes: Vec<v1::LaneState>) {
        // The frame may belong to an earlier session.
        let index = frame.checked_sub(self.first_frame);
        let index = index.and_then(|index| usize::try_from(index).ok());
        if let Some(frame) = index.and_then(|index| self.frames.get_mut(index)) {
            frame.missing_parts -= 1;
            frame.ack.lanes.append(&mut lanes);
        }
    }

    /// Updates the lane states. A state may be older than a known one, from a lane's former owner.
    fn merge_states(&mut self, states: &[v1::LaneState]) {
        let applied = |state: &v1::LaneState| {
            let runs = state
                .runs
                .iter()
                .map(|run| run.end.saturating_sub(run.first));
            runs.fold(state.prefix_end, u64::saturating_add)
        };
        for state in states {
            if applied(state) > self.states.get(&state.lane).map_or(0, applied) {
                self.states.insert(state.lane, state.clone());
            }
        }
    }

    /// Splits a frame into one part for each backend that owns any of its lanes. A frame of an
    /// earlier session has no parts and gets no acknowledgement, because the agent resends it.
    pub(super) fn split(
        &mut self,
        frame: v1::EvidenceFrame,
        now: Instant,
    ) -> Result<BTreeMap<BackendId, v1::EvidenceFrame>, Status> {
        let size = record_count(&frame)?.max(1);
        let mut parts = BTreeMap::<BackendId, v1::EvidenceFrame>::new();
        if frame.session <= self.stream || frame.session > self.session {
            return Err(foreign_frame());
        }
        if frame.session < self.session {
            return Ok(parts);
        }
        self.in_flight += size;
        check_credit(self.in_flight)?;
        for slice in frame.slices {
            let lane = slice.lane;
            let route = usize::try_from(lane)
                .ok()
                .and_then(|lane| self.routes.get(lane));
            let route = route.ok_or_else(|| ledger_status(&LedgerError::NoLane { lane }))?;
            if let Some((_, id)) = route.filter(|(_, id)| self.backends.contains_key(id)) {
                let part = parts.entry(id).or_default();
                part.sent_at_us = frame.sent_at_us;
                part.slices.push(slice);
            }
        }
        let number = self.first_frame + self.frames.len() as u64;
        for (id, backend) in &mut self.backends {
            if parts.contains_key(id) {
                if backend.parts.is_empty() {
                    backend.progress_at = now;
                }
                backend.parts.push_back(number);
            }
        }
        self.frames.push_back(PendingFrame {
            size,
            missing_parts: parts.len(),
            ack: v1::ReportAck::default(),
        });
        Ok(parts)
    }

    /// Returns the acknowledgement of the oldest frame, once none of its parts is missing.
    pub(super) fn poll_ack(&mut self) -> Option<v1::ReportAck> {
        let frame = self.frames.pop_front_if(|frame| frame.missing_parts == 0)?;
        self.first_frame += 1;
        self.in_flight -= frame.size;
        Some(frame.ack)
    }

    /// Starts a new session if one is due, and returns its number and the lane states.
    pub(super) fn poll_session(&mut self, now: Instant) -> Option<(u64, Vec<v1::LaneState>)> {
        let is_first_ready = self.session == self.stream
            && self
                .backends
                .values()
                .all(|backend| backend.lanes.is_some());
        self.next_session_at
            .take_if(|at| is_first_ready || *at <= now)?;
        self.routes.fill(None);
        for (id, backend) in &self.backends {
            for claim in backend.lanes.iter().flat_map(|lanes| &lanes.claims) {
                let lane = usize::try_from(claim.lane).unwrap_or(usize::MAX);
                if let Some(route) = self.routes.get_mut(lane) {
                    *route = Some((claim.fence, *id)).max(*route);
                }
            }
        }
        self.first_frame += self.frames.len() as u64;
        self.frames.clear();
        self.in_flight = 0;
        self.session += 1;
        Some((self.session, self.states.values().cloned().collect()))
    }

    /// Returns whether a backend has parts to acknowledge.
    pub(super) fn is_waiting_for(&self, id: BackendId) -> bool {
        self.backends
            .get(&id)
            .is_some_and(|backend| !backend.parts.is_empty())
    }

    /// Returns a backend that has timed out, which the caller must remove. `is_blocked` is whether
    /// the relay has stopped reading from the agent.
    pub(super) fn poll_unresponsive(&self, is_blocked: bool, now: Instant) -> Option<BackendId> {
        self.deadlines(is_blocked)
            .find(|(_, at)| *at <= now)
            .map(|(id, _)| id)
    }

    /// Returns when a session is due or a backend times out.
    pub(super) fn poll_timeout(&self, is_blocked: bool) -> Option<Instant> {
        let deadlines = self.deadlines(is_blocked).map(|(_, at)| at);
        deadlines.chain(self.next_session_at).min()
    }

    fn deadlines(&self, is_blocked: bool) -> impl Iterator<Item = (BackendId, Instant)> {
        let is_blocking = is_blocked || self.in_flight >= limits::CREDIT_RECORDS as usize / 2;
        self.backends.iter().filter_map(move |(id, backend)| {
            let has_parts = !backend.parts.is_empty();
            let timeout = if has_parts && is_blocking {
                BLOCKING_TIMEOUT
            } else {
                RESPONSE_TIMEOUT
            };
            (has_parts || backend.lanes.is_none()).then(|| (*id, backend.progress_at + timeout))
        })
    }

    /// Returns the number of records that the spool has lost, in all lanes.
    pub(super) fn lost_records(&self) -> u64 {
        self.states
            .values()
            .map(|state| state.lost)
            .fold(0, u64::saturating_add)
    }
}
