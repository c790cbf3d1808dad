//! The agent's side: chooses which sequence numbers of a lane to send next.

use std::collections::VecDeque;

use crate::MAX_RUNS;
use crate::applied::{Applied, Span};

/// A span of records to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offer {
    /// The sequence numbers of the records.
    pub span: Span,
    /// Whether the records were added during this session, as opposed to being backlog.
    pub is_live: bool,
}

/// Tracks what one lane still has to send during one session.
///
/// When the agent connects, the coordinator reports what it has applied. All other records in the
/// spool are *backlog*. Records that are added afterwards are *live*, and are offered first. The
/// exception is a lane that already has [`MAX_RUNS`] runs: its newest hole goes first, because a
/// live record would start another run.
///
/// Records that the spool has dropped are offered too. The caller reports them as lost
/// ([`Applied::lose`]), so that every hole is eventually closed.
#[derive(Debug)]
pub struct LaneSender {
    /// The lowest unacknowledged sequence number.
    oldest: u64,
    /// The sequence number that the next record will get.
    next: u64,
    /// The next live sequence number to offer.
    live: u64,
    /// The backlog that has not been offered yet, in ascending order.
    backlog: VecDeque<Span>,
    /// Whether live records must wait for a hole to be filled.
    holes_first: bool,
    applied: Applied,
}

impl LaneSender {
    /// Starts a session. `oldest..next` are the unacknowledged sequence numbers, and `applied` is
    /// the state that the coordinator reported.
    #[must_use]
    pub fn new(oldest: u64, next: u64, applied: Applied) -> Self {
        let backlog: VecDeque<Span> = applied
            .missing(Span {
                first: oldest,
                end: next,
            })
            .into();
        // A live record would start a new run unless everything before it is applied.
        let opens_run = !backlog.is_empty() || applied.prefix_end() < next;
        let holes_first = opens_run && applied.runs().len() >= MAX_RUNS;
        Self {
            oldest,
            next,
            live: next,
            backlog,
            holes_first,
            applied,
        }
    }

    /// Notes that records were added to the spool, up to but not including `next`.
    pub fn handle_added(&mut self, next: u64) {
        self.next = self.next.max(next);
    }

    /// Notes that all of `span` was reported as lost, so that this session does not offer it again.
    pub fn handle_told(&mut self, span: Span) {
        let mut remaining = VecDeque::with_capacity(self.backlog.len() + 1);
        for hole in self.backlog.drain(..) {
            let before = Span {
                first: hole.first,
                end: hole.end.min(span.first),
            };
            let after = Span {
                first: hole.first.max(span.end),
                end: hole.end,
            };
            remaining.extend([before, after].into_iter().filter(|part| !part.is_empty()));
        }
        self.backlog = remaining;
        if (span.first..span.end).contains(&self.live) {
            self.live = span.end.min(self.next);
        }
    }

    /// Returns the next span to send, of at most `limit` records. This session does not offer it
    /// again.
    pub fn poll_offer(&mut self, limit: usize) -> Option<Offer> {
        if self.holes_first
            && let Some(span) = self.backlog.pop_back()
        {
            // Send the hole from its start, which extends the previous run. Its end may not be
            // adjacent to any run yet.
            let (first, rest) = split(span, limit);
            self.backlog.extend(rest);
            self.holes_first = rest.is_some();
            return Some(Offer {
                span: first,
                is_live: false,
            });
        }
        if self.live < self.next {
            let (span, rest) = split(
                Span {
                    first: self.live,
                    end: self.next,
                },
                limit,
            );
            self.live = rest.map_or(self.next, |rest| rest.first);
            return Some(Offer {
                span,
                is_live: true,
            });
        }
        self.poll_backlog(limit)
    }

    /// Like [`Self::poll_offer`], but returns only live records.
    pub fn poll_live(&mut self, limit: usize) -> Option<Offer> {
        if self.holes_first || self.live >= self.next {
            return None;
        }
        self.poll_offer(limit)
    }

    /// Like [`Self::poll_offer`], but returns only the hole that is blocking live records.
    pub fn poll_hole(&mut self, limit: usize) -> Option<Offer> {
        if self.holes_first && self.live < self.next {
            self.poll_offer(limit)
        } else {
            None
        }
    }

    /// Like [`Self::poll_offer`], but returns only backlog, oldest first.
    pub(crate) fn poll_backlog(&mut self, limit: usize) -> Option<Offer> {
        let span = self.backlog.pop_front()?;
        let (span, rest) = split(span, limit);
        if let Some(rest) = rest {
            self.backlog.push_front(rest);
        }
        Some(Offer {
            span,
            is_live: false,
        })
    }

    /// Handles an acknowledgement, which lists the records that are durable on the coordinator.
    /// Returns the sequence number below which records can be removed from the spool.
    pub fn handle_ack(&mut self, applied: Applied) -> u64 {
        if applied.prefix_end() >= self.applied.prefix_end() {
            self.applied = applied;
        }
        self.oldest = self.oldest.max(self.applied.prefix_end().min(self.next));
        self.oldest
    }
}

fn split(span: Span, limit: usize) -> (Span, Option<Span>) {
    let cut = Span::of(span.first, limit).map_or(span.end, |s| s.end.min(span.end));
    let rest = Span {
        first: cut,
        end: span.end,
    };
    (
        Span {
            first: span.first,
            end: cut,
        },
        (!rest.is_empty()).then_some(rest),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn span(first: u64, end: u64) -> Span {
        Span { first, end }
    }

    #[test]
    fn offers_live_records_before_the_backlog() {
        let mut lane = LaneSender::new(0, 10, Applied::new(4, vec![]).unwrap());
        lane.handle_added(12);
        assert_eq!(
            lane.poll_offer(8),
            Some(Offer {
                span: span(10, 12),
                is_live: true
            })
        );
        assert_eq!(
            lane.poll_offer(4),
            Some(Offer {
                span: span(4, 8),
                is_live: false
            })
        );
        lane.handle_added(13);
        assert_eq!(
            lane.poll_offer(4),
            Some(Offer {
                span: span(12, 13),
                is_live: true
            })
        );
        assert_eq!(
            lane.poll_offer(4),
            Some(Offer {
                span: span(8, 10),
                is_live: false
            })
        );
        assert_eq!(lane.poll_offer(4), None);
        assert_eq!(lane.handle_ack(Applied::new(13, vec![]).unwrap()), 13);
    }

    #[test]
    fn offers_the_newest_hole_first_at_eight_runs() {
        let runs: Vec<Span> = (1..=8).map(|n| span(n * 10, n * 10 + 5)).collect();
        let mut lane = LaneSender::new(0, 90, Applied::new(0, runs).unwrap());
        lane.handle_added(91);
        let first = lane.poll_offer(100).unwrap();
        assert_eq!((first.span, first.is_live), (span(85, 90), false));
        assert!(lane.poll_offer(100).unwrap().is_live);
    }

    #[test]
    fn does_not_offer_a_span_that_was_reported_lost() {
        let mut lane = LaneSender::new(0, 100, Applied::new(0, vec![span(40, 50)]).unwrap());
        lane.handle_added(120);
        lane.handle_told(span(10, 60));
        let mut offered = Vec::new();
        while let Some(offer) = lane.poll_offer(100) {
            offered.push((offer.span, offer.is_live));
        }
        let expected = [
            (span(100, 120), true),
            (span(0, 10), false),
            (span(60, 100), false),
        ];
        assert_eq!(offered, expected);
        lane.handle_added(130);
        lane.handle_told(span(115, 125));
        assert_eq!(lane.poll_offer(100).unwrap().span, span(125, 130));
    }

    /// Models a coordinator and an agent whose spool drops records.
    #[derive(Default)]
    struct Simulation {
        next: u64,
        acknowledged: u64,
        dropped: BTreeSet<u64>,
        applied: Applied,
        counted: u64,
        lost: u64,
    }

    impl Simulation {
        fn connect(&self) -> LaneSender {
            LaneSender::new(self.acknowledged, self.next, self.applied.clone())
        }

        /// Uploads a span, reporting dropped records as lost. Returns `false` if the coordinator
        /// rejects it for having too many runs.
        fn upload(&mut self, lane: &mut LaneSender, mut span: Span) -> bool {
            while !span.is_empty() {
                let is_dropped = self.dropped.contains(&span.first);
                let ends =
                    |seq: &u64| self.dropped.contains(seq) != is_dropped || *seq == self.next;
                let end = (span.first..=self.next).find(ends).unwrap();
                // A lost range is reported whole, even if it extends beyond the offer.
                let end = if is_dropped { end } else { end.min(span.end) };
                let part = Span {
                    first: span.first,
                    end,
                };
                if is_dropped {
                    lane.handle_told(part);
                    let Ok(lost) = self.applied.lose(part) else {
                        return false;
                    };
                    self.lost += lost;
                } else {
                    let Ok(new) = self.applied.apply(part) else {
                        return false;
                    };
                    self.counted += new.into_iter().map(Span::len).sum::<u64>();
                }
                span.first = end;
            }
            true
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// The connection breaks at least 1,000 times. Offers and acknowledgements can be lost, and
        /// the spool drops arbitrary records. The lane never exceeds eight runs, and each record is
        /// counted exactly once, as either delivered or lost.
        #[test]
        fn accounts_for_every_record_across_a_thousand_reconnects(
            script in proptest::collection::vec(
                (1u64..9, 0usize..6, 1usize..7, 0u8..8, any::<u64>()), 1000..1100,
            ),
        ) {
            let mut sim = Simulation::default();
            for (new, offers, limit, action, random) in script {
                let mut lane = sim.connect();
                sim.next += new;
                lane.handle_added(sim.next);
                for _ in 0..offers {
                    if let Some(offer) = lane.poll_offer(limit) {
                        prop_assert!(sim.upload(&mut lane, offer.span), "a valid offer is never rejected");
                    }
                }
                prop_assert!(sim.applied.runs().len() <= MAX_RUNS);
                if action & 1 == 0 {
                    sim.acknowledged = lane.handle_ack(sim.applied.clone());
                }
                if action & 2 == 0 {
                    let _ = lane.poll_offer(limit); // never arrives
                }
                if action & 4 == 0 && sim.acknowledged < sim.next {
                    let waiting = sim.next - sim.acknowledged;
                    let first = sim.acknowledged + random % waiting;
                    sim.dropped.extend(first..(first + new).min(sim.next));
                }
            }
            let mut lane = sim.connect();
            while let Some(offer) = lane.poll_offer(5) {
                prop_assert!(sim.upload(&mut lane, offer.span));
            }
            prop_assert_eq!((sim.applied.prefix_end(), sim.applied.runs().len()), (sim.next, 0));
            prop_assert_eq!(sim.counted + sim.lost, sim.next);
            prop_assert_eq!(sim.applied.lost(), sim.lost);
            prop_assert!(sim.lost <= sim.dropped.len() as u64);
        }

        /// The connection loses frames and can break at any time. In the end, each record has been
        /// applied exactly once, and the lane has never exceeded eight runs.
        #[test]
        fn applies_every_record_exactly_once(
            script in proptest::collection::vec((0u8..5, 1u64..9, 1usize..7), 1..200),
        ) {
            let (mut next, mut oldest) = (0u64, 0u64);
            let mut coordinator = Applied::default();
            let mut counted = 0u64;
            let mut lane = LaneSender::new(0, 0, Applied::default());
            for (action, n, limit) in script {
                match action {
                    0 | 1 => {
                        next += n;
                        lane.handle_added(next);
                    }
                    2 | 3 => {
                        if let Some(offer) = lane.poll_offer(limit) {
                            let new = coordinator.apply(offer.span);
                            prop_assert!(new.is_ok(), "a valid offer is never rejected");
                            counted += new.unwrap().into_iter().map(Span::len).sum::<u64>();
                            oldest = lane.handle_ack(coordinator.clone());
                        }
                    }
                    // The connection breaks while an offer is in flight.
                    _ => {
                        let _ = lane.poll_offer(limit);
                        lane = LaneSender::new(oldest, next, coordinator.clone());
                    }
                }
            }
            lane = LaneSender::new(oldest, next, coordinator.clone());
            while let Some(offer) = lane.poll_offer(5) {
                let new = coordinator.apply(offer.span).unwrap();
                counted += new.into_iter().map(Span::len).sum::<u64>();
            }
            prop_assert_eq!((coordinator.prefix_end(), coordinator.runs().len()), (next, 0));
            prop_assert_eq!(counted, next);
        }
    }
}
