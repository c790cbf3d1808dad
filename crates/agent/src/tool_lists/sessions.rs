//! Learns which tool list a server's sessions end up with, and which lists they replace on the way.

use std::time::Duration;

use mcp::ListWait;

/// One in this many probes also waits on the known list, because the server may have begun to replace it.
const PROBES_PER_WAIT: u8 = 4;
/// A list that sessions used to replace is reported once this many in a row have kept it. Each
/// further one delays the warning about a lost tool by an interval.
const SESSIONS_TO_KEEP: u8 = 2;
/// A list that was new in this many probes in a row varies by itself, as with a time in a description.
const CHANGES_TO_VARY: u8 = 3;

/// What the sessions of one monitor have shown. Lists are identified by their hashes.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    /// The list that was last reported.
    known: Option<u64>,
    /// The earlier lists of the latest session that replaced any.
    replaced: Box<[u64]>,
    /// The number of sessions in a row that ended with one of those.
    unfinished: u8,
    /// The number of reported lists in a row that were new.
    changes: u8,
    probes: u8,
}

impl Sessions {
    /// Counts a probe, and returns how long it waits.
    pub(super) fn next_wait(&mut self) -> ListWait {
        self.probes = (self.probes + 1) % PROBES_PER_WAIT;
        let mut wait = ListWait::until(self.known);
        let replaces_lists = !self.replaced.is_empty();

        if self.probes == 0 {
            wait.on_known = ListWait::BRIEF.max(self.usual_wait());
        }
        if replaces_lists {
            wait.on_new = ListWait::PATIENT;
        } else if self.changes >= CHANGES_TO_VARY {
            wait.on_new = wait.on_known;
        }
        wait
    }

    pub(super) fn usual_wait(&self) -> Duration {
        if self.replaced.is_empty() {
            Duration::ZERO
        } else {
            ListWait::FULL
        }
    }

    /// Records the lists of one session. Returns whether the last one is the server's contract.
    pub(super) fn handle_lists(&mut self, earlier: &[u64], last: u64) -> bool {
        let is_new = self.known != Some(last);
        if is_new && self.replaced.contains(&last) {
            self.unfinished += 1;
            if self.unfinished < SESSIONS_TO_KEEP {
                return false;
            }
        }

        if earlier.iter().any(|list| *list != last) {
            self.replaced = earlier
                .iter()
                .copied()
                .filter(|list| *list != last)
                .collect();
        }
        self.unfinished = 0;
        self.changes = if is_new {
            self.changes.saturating_add(1)
        } else {
            0
        };
        self.known = Some(last);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: u64 = 1;
    const SECOND: u64 = 2;
    const NEVER: u64 = 1_000_000;

    /// Probes a session that replaces [`FIRST`] after `delay_ms`. Returns the list that is reported.
    fn probe(sessions: &mut Sessions, delay_ms: u64, later: u64) -> Option<u64> {
        let wait = sessions.next_wait();
        let is_known = wait.known == Some(FIRST);
        let waited = if is_known { wait.on_known } else { wait.on_new };

        if waited > Duration::from_millis(delay_ms) {
            sessions.handle_lists(&[FIRST], later).then_some(later)
        } else {
            sessions.handle_lists(&[], FIRST).then_some(FIRST)
        }
    }

    #[test]
    fn a_server_that_behaves_alike_has_one_contract_whichever_session_is_slow() {
        for (usual, slow) in [(800, 800), (3_500, 3_500), (0, 3_000), (1_000, 3_500)] {
            for slow_session in 0..9 {
                let mut sessions = Sessions::default();
                for session in 0..27 {
                    let delay = if session % 9 == slow_session {
                        slow
                    } else {
                        usual
                    };
                    assert_eq!(probe(&mut sessions, delay, SECOND), Some(SECOND));
                }
            }
        }
    }

    #[test]
    fn a_list_that_is_usually_replaced_is_reported_only_if_it_stays() {
        let mut sessions = Sessions::default();
        let delays = [0, NEVER, 0, NEVER, NEVER, NEVER, NEVER, 3_500];
        let reported = delays.map(|delay| probe(&mut sessions, delay, SECOND));

        let (first, second) = (Some(FIRST), Some(SECOND));
        assert_eq!(
            reported,
            [second, None, second, None, first, first, first, second]
        );
    }

    #[test]
    fn sessions_that_become_slower_keep_their_contract() {
        let mut sessions = Sessions::default();
        for delay in [3_000, 5_000, 5_000, 5_000, 7_000] {
            assert_eq!(probe(&mut sessions, delay, SECOND), Some(SECOND));
        }
    }

    #[test]
    fn a_change_of_the_second_list_is_reported_at_once() {
        let mut sessions = Sessions::default();
        probe(&mut sessions, 300, SECOND);
        assert_eq!(probe(&mut sessions, 300, 3), Some(3));
    }

    #[test]
    fn a_server_that_replaces_nothing_costs_one_brief_wait_in_four_probes() {
        let constant: fn(u64) -> u64 = |_| FIRST;
        for list_of in [constant, |session| session] {
            let mut sessions = Sessions::default();
            let waits = (0..16).map(|session| {
                let wait = sessions.next_wait();
                let list = list_of(session);
                assert!(sessions.handle_lists(&[], list));
                if wait.known == Some(list) {
                    wait.on_known
                } else {
                    wait.on_new
                }
            });

            let waits = Vec::from_iter(waits);
            assert_eq!(waits[4..].iter().sum::<Duration>(), Duration::from_secs(6));
        }
    }
}
