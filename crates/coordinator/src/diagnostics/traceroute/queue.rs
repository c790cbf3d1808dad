//! Queues and limits traceroutes, without IO. A round is the set of traces for one purpose.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use verdict::Symptom;

/// How long a round waits for its agents.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum number of unfinished rounds of one class.
const MAX_QUEUED: usize = 64;
/// Maximum number of those for one origin, so that one fault does not use the origin's whole quota.
const MAX_QUEUED_PER_ORIGIN: usize = 6;
/// Maximum number of running rounds of one class.
const MAX_CONCURRENT: usize = 8;
/// An agent refuses more concurrent traces.
const AGENT_SLOTS: usize = 2;
/// The sliding window of the quotas. Faults and requests are counted separately.
const WINDOW: Duration = Duration::from_secs(3600);
const MAX_PER_ORIGIN: usize = 12;
const MAX_PER_AGENT: usize = 60;
const MAX_PER_MESH: usize = 1000;
/// Minimum time between two requests for one monitor.
const REQUEST_INTERVAL: Duration = Duration::from_secs(60);

/// Why a round runs, most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Fault,
    Request,
    /// Has its own budget, in [`super::usual`].
    Usual,
}

#[derive(Debug, Clone)]
pub(super) struct Round {
    pub(super) class: Class,
    pub(super) monitor: String,
    pub(super) symptom: Option<Symptom>,
    pub(super) origin: String,
    /// The agents that have not returned their trace.
    pub(super) agents: Vec<String>,
    pub(super) queued_at: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    Wait,
    Start,
    Expired,
}

#[derive(Debug)]
struct Entry {
    id: u64,
    round: Round,
    is_running: bool,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The unfinished rounds, by class and then by age.
    entries: Vec<Entry>,
    /// The rounds that count against a quota, oldest first.
    history: VecDeque<Round>,
    last_id: u64,
}

impl Queue {
    /// Adds a round and returns its ID. At a limit, returns how long to wait.
    pub(super) fn push(&mut self, round: Round) -> Result<u64, Duration> {
        self.history
            .retain(|it| round.queued_at < it.queued_at + WINDOW);
        if let Some(delay) = self.quota_delay(&round) {
            return Err(delay);
        }
        let queued = self.rounds().filter(|it| it.class == round.class);
        let of_origin = queued.clone().filter(|it| it.origin == round.origin);
        if queued.count() >= MAX_QUEUED || of_origin.count() >= MAX_QUEUED_PER_ORIGIN {
            return Err(super::TRACE_TIMEOUT);
        }
        if round.class != Class::Usual {
            self.history.push_back(round.clone());
        }
        self.last_id += 1;
        self.entries.push(Entry {
            id: self.last_id,
            round,
            is_running: false,
        });
        self.entries.sort_by_key(|it| it.round.class);
        Ok(self.last_id)
    }

    fn quota_delay(&self, new: &Round) -> Option<Duration> {
        let free_at = |max: usize, window: Duration, counts: &dyn Fn(&Round) -> bool| {
            let mut counted = self
                .history
                .iter()
                .filter(|it| it.class == new.class && counts(it));
            Some(counted.nth_back(max - 1)?.queued_at + window)
        };
        let shared = [
            free_at(MAX_PER_MESH, WINDOW, &|_| true),
            free_at(MAX_PER_ORIGIN, WINDOW, &|it| it.origin == new.origin),
            free_at(1, REQUEST_INTERVAL, &|it| {
                it.class == Class::Request && it.monitor == new.monitor
            }),
        ];
        let agents = new
            .agents
            .iter()
            .map(|agent| free_at(MAX_PER_AGENT, WINDOW, &|it| it.agents.contains(agent)));
        let latest = agents.chain(shared).flatten().max()?;
        (latest > new.queued_at).then(|| latest - new.queued_at)
    }

    /// Returns whether an agent is within its quota for faults.
    pub(super) fn may_ask(&self, agent: &String, now: Instant) -> bool {
        let recent = self
            .history
            .iter()
            .filter(|it| it.class == Class::Fault && now < it.queued_at + WINDOW);
        recent.filter(|it| it.agents.contains(agent)).count() < MAX_PER_AGENT
    }

    /// Starts a round if its agents are free, and no earlier or more urgent round needs them.
    pub(super) fn poll(&mut self, id: u64, now: Instant) -> Turn {
        let is_live = |it: &Entry| it.id == id && now < it.round.queued_at + QUEUE_TIMEOUT;
        let Some(index) = self.entries.iter().position(is_live) else {
            return Turn::Expired;
        };
        let round = &self.entries[index].round;
        // Other classes need an idle agent, which leaves a slot for a fault.
        let slots = if round.class == Class::Fault {
            AGENT_SLOTS
        } else {
            1
        };
        let is_free = |agent: &String| {
            let ahead = self
                .entries
                .iter()
                .enumerate()
                .filter(|(at, it)| it.is_running || *at < index);
            ahead
                .filter(|(_, it)| it.round.agents.contains(agent))
                .count()
                < slots
        };
        let running = self
            .entries
            .iter()
            .filter(|it| it.is_running && it.round.class == round.class);
        if running.count() >= MAX_CONCURRENT || !round.agents.iter().all(is_free) {
            return Turn::Wait;
        }
        self.entries[index].is_running = true;
        Turn::Start
    }

    /// Frees an agent whose trace has ended.
    pub(super) fn release(&mut self, id: u64, agent: &str) {
        if let Some(entry) = self.entries.iter_mut().find(|it| it.id == id) {
            entry.round.agents.retain(|it| it != agent);
        }
    }

    pub(super) fn remove(&mut self, id: u64) {
        self.entries.retain(|it| it.id != id);
    }

    /// Returns the waiting and running rounds.
    pub(super) fn rounds(&self) -> impl Iterator<Item = &Round> + Clone {
        self.entries.iter().map(|it| &it.round)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start() -> (Queue, Instant) {
        (Queue::default(), tokio::time::Instant::now().into_std())
    }

    fn round(class: Class, target: usize, agent: usize, queued_at: Instant) -> Round {
        Round {
            class,
            monitor: target.to_string(),
            symptom: None,
            origin: target.to_string(),
            agents: vec![agent.to_string()],
            queued_at,
        }
    }

    #[test]
    fn a_third_fault_starts_when_a_trace_returns_and_before_older_rounds_of_other_classes() {
        use Turn::{Start, Wait};
        let (mut queue, now) = start();
        let classes = [
            Class::Usual,
            Class::Request,
            Class::Fault,
            Class::Fault,
            Class::Fault,
        ];
        let ids = classes.map(|class| queue.push(round(class, 0, 0, now)).unwrap());
        assert_eq!(
            ids.map(|id| queue.poll(id, now)),
            [Wait, Wait, Start, Start, Wait]
        );
        queue.release(ids[2], "0");
        assert_eq!(
            [0, 1, 4].map(|at| queue.poll(ids[at], now)),
            [Wait, Wait, Start]
        );
        queue.remove(ids[3]);
        queue.remove(ids[4]);
        assert_eq!([0, 1].map(|at| queue.poll(ids[at], now)), [Wait, Start]);
        assert_eq!(queue.poll(ids[0], now + QUEUE_TIMEOUT), Turn::Expired);
    }

    #[test]
    fn holds_64_rounds_and_runs_eight() {
        let (mut queue, now) = start();
        let mut ids =
            Vec::from_iter((0..99).filter_map(|n| queue.push(round(Class::Fault, n, n, now)).ok()));
        assert_eq!(ids.len(), 64);
        ids.retain(|id| queue.poll(*id, now) == Turn::Start);
        assert_eq!(ids.len(), 8);
    }

    #[test]
    fn limits_each_origin_each_agent_and_the_mesh_for_an_hour() {
        for (targets, agents, limit) in [(1, 99, 12), (99, 1, 60), (99, 99, 1000)] {
            let (mut queue, now) = start();
            for n in 0..limit {
                let id = queue
                    .push(round(Class::Fault, n % targets, n % agents, now))
                    .unwrap();
                queue.remove(id);
            }
            assert_eq!(queue.push(round(Class::Fault, 0, 0, now)), Err(WINDOW));
            assert!(queue.push(round(Class::Fault, 0, 0, now + WINDOW)).is_ok());
        }
    }

    #[test]
    fn requests_leave_the_quota_of_faults() {
        let (mut queue, mut now) = start();
        for _ in 0..MAX_PER_ORIGIN {
            let id = queue.push(round(Class::Request, 0, 0, now)).unwrap();
            queue.remove(id);
            assert!(queue.push(round(Class::Request, 0, 0, now)).is_err());
            now += REQUEST_INTERVAL;
        }
        assert!(queue.push(round(Class::Request, 0, 0, now)).is_err());
        assert!(queue.push(round(Class::Fault, 0, 0, now)).is_ok());
    }
}
