//! Detects several running processes that use one agent's identity.
//!
//! Each process has its own boot ID, and takes the stream from the others when it connects. After a
//! restart or with a new address, an earlier ID never returns.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

/// How long earlier processes must keep returning. An old and a new pod may overlap for less.
const MIN_OVERLAP: Duration = Duration::from_secs(90);
/// A running process connects at least this often, which is over twice its longest backoff.
const RETURN_TIME: Duration = Duration::from_secs(150);
/// More copies than this still show up, because some return sooner than others.
const MAX_BOOT_IDS: usize = 64;

/// The processes that have connected as one agent.
#[derive(Debug, Default)]
pub(super) struct Processes {
    /// The latest is last.
    boot_ids: VecDeque<String>,
    first_seen: Option<Instant>,
    /// The first and the latest return of an earlier process.
    returns: Option<Range<Instant>>,
}

impl Processes {
    pub(super) fn handle_connection(&mut self, boot_id: String, now: Instant) {
        self.first_seen.get_or_insert(now);
        if self.boot_ids.back() == Some(&boot_id) {
            return;
        }

        if let Some(index) = self.boot_ids.iter().position(|known| *known == boot_id) {
            self.boot_ids.remove(index);
            let first = self
                .current_returns(now)
                .map_or(now, |returns| returns.start);
            self.returns = Some(first..now);
        } else if self.boot_ids.len() == MAX_BOOT_IDS {
            self.boot_ids.pop_front();
        }
        self.boot_ids.push_back(boot_id);
    }

    /// Returns whether several processes run, or `None` if it is too early to tell.
    pub(super) fn are_copies(&self, now: Instant) -> Option<bool> {
        match self.current_returns(now) {
            Some(returns) => (returns.start + MIN_OVERLAP <= returns.end).then_some(true),
            None => (self.first_seen? + RETURN_TIME <= now).then_some(false),
        }
    }

    /// Returns whether several processes have just run, however briefly.
    pub(super) fn overlap(&self, now: Instant) -> bool {
        self.current_returns(now).is_some()
    }

    fn current_returns(&self, now: Instant) -> Option<&Range<Instant>> {
        self.returns
            .as_ref()
            .filter(|returns| now < returns.end + RETURN_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Connects the processes that the letters name, 20 s apart, and returns the state after each.
    /// A dot is a pause.
    fn states(connections: &str) -> String {
        let (mut processes, mut now) =
            (Processes::default(), tokio::time::Instant::now().into_std());
        let mut states = String::new();
        for process in connections.chars() {
            now += Duration::from_secs(20);
            if process != '.' {
                processes.handle_connection(process.into(), now);
            }
            states.push(match processes.are_copies(now) {
                Some(true) => 'C',
                Some(false) => '-',
                None => '?',
            });
        }
        states
    }

    #[test]
    fn copies_are_found_until_one_stops() {
        assert_eq!(states("abababab........"), "???????CCCCCCCC-");
        assert!(states("ab..a..b..a").ends_with('C'));
    }

    #[test]
    fn restarts_reconnections_and_a_short_overlap_are_no_copies() {
        for connections in ["abcdefghijkl", "aaaaaaaaaaaa", "ababb........cbc........"] {
            let states = states(connections);
            assert!(!states.contains('C') && states.ends_with('-'), "{states}");
        }
    }
}
