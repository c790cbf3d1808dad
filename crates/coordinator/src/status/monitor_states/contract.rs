//! Tracks which tool list each agent sees for a monitor, and compares it with the pinned one. The
//! ledger supplies the sightings. The task in `monitors::contracts` requests and stores the lists.

mod alternation;
mod queue;
mod reviews;
mod uploads;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use contract::{Known, Seen, Sighting, Standing, ToolListError, is_behind};
use model::monitor::{ContractPin, ContractSpec};
use model::report::ServerInfo;
use model::{CheckId, Outcome, ToolReview};
use rpc::convert::{self, ConvertError};
use rpc::v1;
use verdict::Ms;

use super::monitors::names_after;
use super::{MonitorStates, RecordContext, State};
use alternation::Alternation;
pub(crate) use queue::ContractQueue;
pub(crate) use reviews::ReviewCache;
pub(crate) use uploads::{ReceivedToolList, ToolListSource};

/// Minimum time between two writes of a contract if only its sightings changed. This limits the
/// load on the store from such a server. Unstored sightings are not lost, as agents report again.
const WRITE_INTERVAL_MS: Ms = 10_000;
/// Maximum length in characters of a server name or version that an agent reports.
const MAX_TEXT_CHARS: usize = 128;

/// The contract state of one monitor.
#[derive(Debug, Default)]
pub(super) struct Contract {
    spec: ContractSpec,
    /// Whether the spec pins a lock file, which contains the tool list.
    has_lock_file: bool,
    standing: Standing,
    /// The reviews of the lists that agents see.
    pub(super) reviews: Box<[Arc<ToolReview>]>,
    /// The times of the tool list requests in the last hour.
    requests: VecDeque<Ms>,
    /// The number of all requests, with which agents and lists take turns.
    request_count: usize,
    /// Whether the list of the last request has arrived.
    is_answered: bool,
    /// The fingerprint and agent of the last request, until the list arrives.
    awaited: Option<(String, String)>,
    /// The time and revision of the last write to the store.
    last_write: Option<(Ms, u64)>,
    /// Whether there are changes that are not stored yet.
    is_unstored: bool,
    /// Set while agents have recently seen a list other than the pinned one.
    alternation: Option<Box<Alternation>>,
}

/// A summary of a monitor's tools, for metrics.
#[derive(Debug)]
pub(crate) struct ToolsSummary {
    /// Number of tools, by region.
    pub(crate) tools: BTreeMap<String, u32>,
    pub(crate) changes: u64,
    pub(crate) drift: Option<Option<model::contract::ChangeClass>>,
}

impl Contract {
    /// Applies the monitor's contract settings. Returns `true` if the contract needs processing.
    pub(super) fn set(&mut self, spec: &ContractSpec, now: Ms) -> bool {
        self.spec = ContractSpec {
            // The pin can contain a large tool list, and only its fingerprint is needed here.
            pin: None,
            ..spec.clone()
        };
        self.has_lock_file = matches!(spec.pin, Some(ContractPin::Lock(_)));
        if !spec.watch {
            self.standing = Standing::default();
            (self.awaited, self.last_write, self.reviews) = (None, None, Box::default());
            return true;
        }
        let pin = spec.pin.as_ref().and_then(|pin| pin.fingerprint());
        self.standing.declare(pin, now)
    }

    /// Returns `Some` if an agent sees a tool list other than the pinned one, or keeps returning to
    /// one. It has the most severe class of change if that is known.
    #[expect(clippy::option_option, reason = "the class can be unknown")]
    pub(super) fn drift(&self) -> Option<Option<model::contract::ChangeClass>> {
        let present = self.is_drifting().then(|| self.standing.worst());
        let classes = [present, self.alternating_drift()];
        let is_drifting = self.spec.watch && classes.iter().any(Option::is_some);
        is_drifting.then(|| classes.into_iter().flatten().flatten().min())
    }

    /// Returns whether there is drift, without reading the agents' sightings.
    const fn is_drifting(&self) -> bool {
        self.standing.drift_since_ms().is_some()
    }

    /// Sets the agents that are assigned to the monitor.
    pub(super) fn assign<'a>(&mut self, agents: impl Iterator<Item = &'a str>, now: Ms) {
        let agents = agents.map(str::to_owned).collect();
        self.standing.assign(agents, now);
    }

    /// Returns a summary for metrics, or `None` if the contract is not watched.
    pub(super) fn tools_summary(&self) -> Option<ToolsSummary> {
        if !self.spec.watch {
            return None;
        }
        let standing = &self.standing;
        let mut tools = BTreeMap::new();
        let groups = standing.groups();
        let agents = groups.iter().flat_map(|group| &group.agents);
        let mut sightings: Vec<_> = agents.collect();
        sightings.sort_by_key(|(_, sighting)| sighting.at_ms);
        for (_, sighting) in sightings {
            let entry = sighting
                .fingerprint
                .as_ref()
                .and_then(|f| standing.entry(f));
            if let Some(entry) = entry {
                tools.insert(sighting.region.clone(), entry.tools);
            }
        }
        Some(ToolsSummary {
            tools,
            changes: standing.changes(),
            drift: self.drift(),
        })
    }

    /// Returns `true` if a tool list is missing that an agent may be able to upload.
    fn has_missing_list(&self) -> bool {
        let mut known = self.standing.known().iter();
        known.any(|known| known.held_bytes == 0 && known.is_sendable)
    }

    /// Returns whether the agent sees a tool change whose class is listed in the monitor's
    /// `degrade_on`, or a list that violates its requirements.
    fn is_violated(&self, agent: &str) -> bool {
        let is_changed = self.is_drifting()
            && self.standing.is_changed(agent, &self.spec.degrade_on)
            && !is_behind(&self.standing, agent);
        is_changed || self.is_rejected(agent)
    }

    /// Turns an `ok` outcome into `degraded` if the agent's tool list violates the contract. While
    /// the agent's lists alternate, one of them decides for all its probes.
    pub(super) fn degrade_on_drift(&self, agent: &str, outcome: Outcome) -> Outcome {
        let is_violated = || {
            let steady = self.alternating_violation(agent);
            steady.unwrap_or_else(|| self.is_violated(agent))
        };
        if outcome == Outcome::Ok && is_violated() {
            return Outcome::Degraded {
                checks: vec![CheckId::ContractBaseline],
            };
        }
        outcome
    }
}

impl State {
    /// Updates the index of incomplete contracts. Call this after every change to a contract.
    fn index_contract(&mut self, monitor: &str) {
        let Some(entry) = self.monitors.get_mut(monitor) else {
            return;
        };
        if entry.contract.is_unstored || entry.contract.has_missing_list() {
            self.incomplete_contracts.insert(Arc::clone(&entry.name));
        } else {
            self.incomplete_contracts.remove(monitor);
        }
    }
}

fn fingerprint(bytes: &[u8]) -> Result<String, ConvertError> {
    let fingerprint = contract::fingerprint_of(bytes);
    fingerprint.ok_or_else(|| ConvertError::new("fingerprint", "is not 32 bytes"))
}

fn sanitised(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| model::text::line(text, MAX_TEXT_CHARS))
}

/// Extracts the metadata of a tool list from a record.
fn tool_list_metadata(record: &v1::SurfaceSeen, fingerprint: String, at: Ms) -> Known {
    let server = sanitised(&record.server_name).map(|name| ServerInfo {
        name,
        version: sanitised(&record.server_version).unwrap_or_default(),
    });
    Known {
        fingerprint,
        tools: record.tools,
        first_seen_ms: at,
        seen: Seen {
            era: sanitised(&record.era),
            protocol_version: sanitised(&record.protocol_version),
            server,
        },
        is_sendable: record.is_sendable,
        held_bytes: 0,
        class: None,
    }
}

impl MonitorStates {
    /// Records which tool list an agent sees.
    pub(crate) fn apply_surface_seen(
        &self,
        context: &RecordContext<'_>,
        record: &v1::SurfaceSeen,
    ) -> Result<(), ConvertError> {
        let monitor = convert::id_from("monitor_id", &record.monitor_id)?;
        let unfit = match &record.unfit[..] {
            "" => None,
            text => {
                let known = ToolListError::word(text);
                Some(known.ok_or_else(|| {
                    ConvertError::new(
                        "unfit",
                        "is not a value that this version of Parallax knows",
                    )
                })?)
            }
        };
        let seen = match unfit {
            None => Some(fingerprint(&record.fingerprint)?),
            Some(_) => None,
        };
        let at = self.clock.ms(context.observed);
        let mut state = self.lock();
        let Some(entry) = state.monitors.get_mut(&monitor) else {
            return Ok(());
        };
        // Ignore sightings from an earlier generation of the monitor.
        if !entry.contract.spec.watch || record.generation != entry.generation {
            return Ok(());
        }
        // Ignore agents that are not assigned to the monitor.
        let mut witnesses = entry.evaluator.panel().witnesses().iter();
        if !witnesses.any(|witness| witness.agent == context.identity.agent) {
            return Ok(());
        }
        let metadata = seen
            .clone()
            .map(|seen| tool_list_metadata(record, seen, at));
        let sighting = Sighting {
            fingerprint: seen,
            unfit: unfit.map(str::to_owned),
            region: context.identity.region.clone(),
            credential: model::text::line(&record.credential, 2 * MAX_TEXT_CHARS),
            generation: record.generation,
            at_ms: at,
            since_ms: at,
            judged: None,
            is_live: context.is_live,
        };
        let now = self.clock.ms(context.received);
        let agent = &context.identity.agent;
        let standing = &mut entry.contract.standing;
        let is_new = standing.handle_sighting(agent, sighting, metadata, now);
        // If a list is still missing, an earlier request for it may have gone unanswered.
        let is_due = is_new || !standing.wanted().is_empty();
        state.index_contract(&monitor);
        state.publish(&monitor);
        if is_due {
            self.contract_queue.mark(&monitor);
            drop(state);
            self.contract_queue.notify();
        }
        Ok(())
    }

    /// Queues every contract that has a missing tool list or unstored changes.
    pub(crate) fn mark_incomplete_contracts(&self) {
        let mut last: Option<Arc<str>> = None;
        loop {
            let state = &mut *self.lock();
            let mut remaining = names_after(&state.incomplete_contracts, last.as_deref());
            let Some(monitor) = remaining.next().cloned() else {
                return;
            };
            let is_due = state.monitors.get(&monitor).is_some_and(|entry| {
                let contract = &entry.contract;
                let is_missing = contract.has_missing_list();
                contract.is_unstored || is_missing && !contract.standing.wanted().is_empty()
            });
            if is_due {
                self.contract_queue.mark(&monitor);
            }
            last = Some(monitor);
        }
    }

    /// Returns a monitor's contract, or `None` if the monitor does not exist or does not watch it.
    pub(crate) fn contract(&self, monitor: &str) -> Option<Standing> {
        let state = self.lock();
        let contract = &state.monitors.get(monitor)?.contract;
        contract.spec.watch.then(|| contract.standing.clone())
    }

    /// Calls `change` on a monitor's contract. Returns `None` in the same cases as
    /// [`Self::contract`].
    pub(crate) fn change_contract<T>(
        &self,
        monitor: &str,
        change: impl FnOnce(&mut Standing) -> T,
    ) -> Option<T> {
        let mut state = self.lock();
        let contract = &mut state.monitors.get_mut(monitor)?.contract;
        let result = contract.spec.watch.then(|| change(&mut contract.standing));
        state.index_contract(monitor);
        state.publish(monitor);
        result
    }

    /// Marks the contract as unstored, and returns `true` if it should be written now. Returns
    /// `false` if only sightings have changed and the last write was recent.
    pub(crate) fn should_persist_contract(&self, monitor: &str, now: Instant) -> bool {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        let Some(entry) = state.monitors.get_mut(monitor) else {
            return false;
        };
        let contract = &mut entry.contract;
        let revision = contract.standing.revision();
        let is_time = contract
            .last_write
            .is_none_or(|(last, stored)| stored != revision || last + WRITE_INTERVAL_MS <= at);
        contract.is_unstored = true;
        state.index_contract(monitor);
        is_time
    }

    /// Records that `revision` of the contract has been stored.
    pub(crate) fn contract_persisted(&self, monitor: &str, revision: u64, now: Instant) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            entry.contract.last_write = Some((at, revision));
            entry.contract.is_unstored = false;
            state.index_contract(monitor);
        }
    }

    /// Returns `true` if the monitor's spec pins a lock file.
    pub(crate) fn has_lock_file(&self, monitor: &str) -> bool {
        let state = self.lock();
        let entry = state.monitors.get(monitor);
        entry.is_some_and(|entry| entry.contract.has_lock_file)
    }

    /// Returns `true` if the monitor exists.
    pub(crate) fn has(&self, monitor: &str) -> bool {
        self.lock().monitors.contains_key(monitor)
    }

    /// Restores a contract that was stored before a restart.
    pub(crate) fn restore_contract(&self, monitor: &str, mut standing: Standing, now: Instant) {
        let at = self.clock.ms(now);
        // The assignment was loaded first, and is not stored with the contract.
        let assigned = self.lock().monitors.get(monitor).map(|entry| {
            let witnesses = entry.evaluator.panel().witnesses().iter();
            BTreeSet::from_iter(witnesses.map(|witness| witness.agent.clone()))
        });
        if let Some(agents) = assigned.filter(|agents| !agents.is_empty()) {
            standing.assign(agents, at);
        }
        let restored = self.change_contract(monitor, |known| {
            // Keep the pin from the monitor's spec, which was loaded first.
            let declared = known.pin().map(|pin| pin.fingerprint.clone());
            standing.handle_restored(at);
            standing.declare(declared.as_deref(), at);
            *known = standing;
        });
        if restored.is_none() {
            // The coordinator stopped before it deleted a contract that is no longer watched.
            self.contract_queue.mark(monitor);
            self.contract_queue.notify();
        }
    }
}

#[cfg(test)]
mod tests;
