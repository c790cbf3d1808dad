//! Chooses which of a destination's waiting deliveries is attempted next.

use std::collections::{BTreeMap, VecDeque};

type Ms = u64;

/// The due time of a first attempt. It sorts before all retries of its priority.
pub(crate) const AT_ONCE: Ms = 0;
/// A priority that has been overtaken for this long gets one turn.
const MAX_OVERTAKEN: Ms = 60_000;

/// How urgent a delivery is, most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// Tells a destination of a critical problem for the first time.
    Page,
    /// Stops an escalation, reverts a release or keeps an alert from expiring.
    Control,
    Routine,
}

/// Deliveries that are sent one at a time and in order.
#[derive(Debug, Default)]
struct Stream {
    waiting: VecDeque<(u64, Priority)>,
    /// When the first delivery may be attempted. `None` while it is in flight.
    due_at: Option<Ms>,
}

impl Stream {
    fn first(&self) -> Option<u64> {
        self.waiting.front().map(|(sequence, _)| *sequence)
    }

    /// Returns the stream's lane and its key there. The deliveries ahead of a page inherit its priority.
    fn position(&self) -> Option<(Priority, (Ms, u64))> {
        let priority = self.waiting.iter().map(|(_, priority)| *priority).min()?;
        Some((priority, (self.due_at?, self.first()?)))
    }
}

/// The streams of one priority that are not in flight.
#[derive(Debug, Default)]
struct Lane {
    /// By due time and then by age.
    streams: BTreeMap<(Ms, u64), String>,
    overtaken_since: Option<Ms>,
}

/// The sequence numbers of the pending deliveries, in named streams.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    streams: BTreeMap<String, Stream>,
    lanes: BTreeMap<Priority, Lane>,
}

impl Backlog {
    /// Returns the deliveries of a stream, oldest first.
    pub(crate) fn waiting(&self, stream: &str) -> Vec<u64> {
        let waiting = self
            .streams
            .get(stream)
            .into_iter()
            .flat_map(|it| &it.waiting);
        waiting.map(|(sequence, _)| *sequence).collect()
    }

    /// Returns the first delivery of a stream if it waits for a retry while others wait behind it.
    pub(crate) fn blocking(&self, stream: &str) -> Option<u64> {
        let stream = self.streams.get(stream)?;
        stream
            .first()
            .filter(|_| stream.due_at.is_some() && stream.waiting.len() > 1)
    }

    /// Adds a delivery to a stream, in the order of sequence numbers but behind one that is in
    /// flight. `due_at` applies if it is then the first.
    pub(crate) fn push(&mut self, name: &str, sequence: u64, priority: Priority, due_at: Ms) {
        self.edit(name, |stream| {
            let in_flight = stream.first().filter(|_| stream.due_at.is_none());
            let is_ahead =
                |(other, _): &(u64, Priority)| *other < sequence || Some(*other) == in_flight;
            let index = stream
                .waiting
                .iter()
                .rposition(is_ahead)
                .map_or(0, |at| at + 1);
            stream.waiting.insert(index, (sequence, priority));
            if index == 0 {
                stream.due_at = Some(due_at);
            }
        });
    }

    /// Sets when a delivery is attempted, if it is first in its stream.
    pub(crate) fn schedule(&mut self, name: &str, sequence: u64, due_at: Ms) {
        self.edit(name, |stream| {
            if stream.first() == Some(sequence) {
                stream.due_at = Some(due_at);
            }
        });
    }

    pub(crate) fn set_priority(&mut self, name: &str, sequence: u64, priority: Priority) {
        self.edit(name, |stream| {
            if let Some((_, own)) = stream
                .waiting
                .iter_mut()
                .find(|(other, _)| *other == sequence)
            {
                *own = priority;
            }
        });
    }

    /// Removes a delivery. If it was the first of its stream, the next becomes due.
    pub(crate) fn remove(&mut self, name: &str, sequence: u64) {
        self.edit(name, |stream| {
            if stream.first() == Some(sequence) {
                stream.due_at = Some(AT_ONCE);
            }
            stream.waiting.retain(|(other, _)| *other != sequence);
        });
    }

    pub(crate) fn next_due_at(&self) -> Option<Ms> {
        let first = self
            .lanes
            .values()
            .filter_map(|lane| lane.streams.keys().next());
        first.map(|(due_at, _)| *due_at).min()
    }

    /// Returns the delivery to attempt, and holds its stream until it is scheduled again or removed.
    /// If its sequence number is above `stored`, nothing starts, so that it does not lose its turn.
    pub(crate) fn start(&mut self, stored: u64, now: Ms) -> Option<u64> {
        let mut due = Vec::new();
        for lane in self.lanes.values_mut() {
            match lane.streams.keys().next() {
                Some((at, _)) if *at <= now => due.push(lane),
                Some(_) | None => lane.overtaken_since = None,
            }
        }
        let is_starved = |lane: &&mut Lane| {
            lane.overtaken_since
                .is_some_and(|at| at + MAX_OVERTAKEN <= now)
        };
        let chosen = due.iter().position(is_starved).unwrap_or(0);
        let (&(_, sequence), name) = due.get(chosen)?.streams.first_key_value()?;
        if sequence > stored {
            return None;
        }
        let name = name.clone();
        for (index, lane) in due.into_iter().enumerate() {
            lane.overtaken_since = lane
                .overtaken_since
                .or(Some(now))
                .filter(|_| index != chosen);
        }
        self.edit(&name, |stream| stream.due_at = None);
        Some(sequence)
    }

    /// Handles a clock that was set back. What is due after `latest` becomes due now.
    pub(crate) fn rewind(&mut self, latest: Ms, now: Ms) {
        let mut late = Vec::new();
        for lane in self.lanes.values_mut() {
            lane.overtaken_since = lane.overtaken_since.min(Some(now));
            late.extend(lane.streams.split_off(&(latest + 1, 0)));
        }
        for ((_, sequence), name) in late {
            self.schedule(&name, sequence, now);
        }
    }

    /// Changes a stream, and moves it to its new position.
    fn edit(&mut self, name: &str, change: impl FnOnce(&mut Stream)) {
        let stream = self.streams.entry(name.to_owned()).or_default();
        if let Some((priority, key)) = stream.position() {
            self.lanes.entry(priority).or_default().streams.remove(&key);
        }
        change(stream);
        if let Some((priority, key)) = stream.position() {
            let lane = self.lanes.entry(priority).or_default();
            lane.streams.insert(key, name.to_owned());
        }
        if stream.waiting.is_empty() {
            self.streams.remove(name);
        }
    }
}
