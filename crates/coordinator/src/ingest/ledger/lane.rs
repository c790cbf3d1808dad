//! Tracks which records in one lane of a spool have been applied, and which of those are durable.

use std::collections::HashMap;

use delivery::{Applied, Refused, Span};
use rpc::v1;
use rpc::v1::record::Kind;
use store::{Batch, Position, Provenance};

use super::decisions::Decisions;

/// The state of one lane of one spool.
#[derive(Debug, Default)]
pub(super) struct SpoolLane {
    applied: Applied,
    /// The position of the append that stored `applied`, which is durable once the store reaches
    /// it.
    position: Position,
    /// The state that was durable when that append started.
    last_durable: Applied,
    /// Admission decisions for records that arrived while the store was stalled.
    decisions: Decisions,
}

/// The changes that a slice makes to a lane.
#[derive(Debug)]
pub(super) struct SliceDelta {
    /// The state of the lane after the slice.
    pub(super) applied: Applied,
    /// The sequence numbers in the slice that were not applied before.
    new: Vec<Span>,
    /// The number of records that the slice newly reports as lost.
    pub(super) lost: u64,
}

impl SliceDelta {
    /// Returns whether the slice's record with this number was not applied before.
    pub(super) fn is_new(&self, seq: u64) -> bool {
        let contains = |span: &Span| (span.first..span.end).contains(&seq);
        self.new.iter().any(contains)
    }
}

impl SpoolLane {
    /// Creates the state from what was read from the store.
    fn from_stored(stored: Applied) -> Self {
        Self {
            last_durable: stored.clone(),
            applied: stored,
            ..Self::default()
        }
    }

    pub(super) const fn applied(&self) -> &Applied {
        &self.applied
    }

    pub(super) const fn position(&self) -> Position {
        self.position
    }

    /// Returns the state that may be acknowledged when the store is durable up to `durable`.
    pub(super) fn durable(&self, durable: Position) -> &Applied {
        if self.position <= durable {
            &self.applied
        } else {
            &self.last_durable
        }
    }

    /// Marks the records in `below` as no longer expected. Returns how many of them never arrived,
    /// or 0 for an unknown spool, whose earlier records went to another store.
    pub(super) fn begin_at(&mut self, below: Span, is_known: bool) -> u64 {
        let begin = |applied: &mut Applied| {
            // This cannot fail, because a prefix never adds a run.
            if is_known {
                return applied.lose(below).unwrap_or_default();
            }
            let _ = applied.apply(below);
            0
        };
        begin(&mut self.last_durable);
        begin(&mut self.applied)
    }

    /// Returns a batch that stores the lane's state without any records.
    pub(super) fn empty_batch(&self, agent: &str, spool_epoch: u64, lane: u16) -> Batch {
        Batch {
            provenance: Provenance {
                agent: agent.to_owned(),
                spool_epoch,
                // These fields describe records, and the batch has none.
                region: String::new(),
                provider: String::new(),
                boot_id: String::new(),
                sent_at_us: 0,
                received_at_ms: 0,
            },
            lane,
            applied: self.applied.clone(),
            records: Vec::new(),
        }
    }

    /// Computes the changes that a slice would make, without applying them.
    pub(super) fn preview(
        &self,
        span: Span,
        records: &[v1::Record],
    ) -> Result<SliceDelta, Refused> {
        let mut applied = self.applied.clone();
        let mut lost = 0;
        // Apply an in-place gap together with the records that it replaces, so it adds no run.
        let is_gap = match records.first().and_then(|record| record.kind.as_ref()) {
            Some(Kind::Gap(gap)) if gap.in_place && gap.end_seq == span.first => {
                let dropped = Span {
                    first: gap.first_seq,
                    end: span.first + 1,
                };
                // If the record with this number has already arrived, the gap does not replace it.
                let is_new = !applied.contains(span.first);
                lost = applied.lose(dropped)?;
                is_new
            }
            Some(_) | None => false,
        };
        let mut new = applied.apply(span)?;
        new.extend(Span::of(span.first, 1).filter(|_| is_gap));
        let mut delta = SliceDelta { applied, new, lost };
        // The span was checked, so no sequence overflows.
        for (seq, record) in (span.first..).zip(records) {
            if delta.is_new(seq) {
                delta.lost += apply_legacy_gap(&mut delta.applied, seq, record);
            }
        }
        Ok(delta)
    }

    /// Returns whether more records may be evaluated while the store is stalled.
    pub(super) fn can_defer(&self) -> bool {
        self.decisions.has_capacity()
    }

    /// Returns whether a record was admitted, if that was decided while the store was stalled.
    pub(super) fn decision(&self, seq: u64, record: &v1::Record) -> Option<bool> {
        match &record.kind {
            // A gap may reuse the number of a rejected record, so that decision does not apply.
            Some(Kind::Gap(_)) => None,
            Some(_) | None => self.decisions.get(seq),
        }
    }

    /// Records that `applied` was appended at `position`. The store is durable up to `durable`.
    pub(super) fn commit(&mut self, applied: Applied, position: Position, durable: Position) {
        if self.position <= durable {
            self.last_durable = std::mem::take(&mut self.applied);
        }
        self.decisions.remove_applied(&applied);
        (self.applied, self.position) = (applied, position);
    }

    /// Remembers the admission decisions for records that could not be stored.
    pub(super) fn defer(&mut self, records: &[(u64, bool)]) {
        for &(seq, is_admitted) in records {
            self.decisions.add(seq, is_admitted);
        }
    }
}

/// Applies a gap from an older agent, which reports it in a separate, later record. Returns the
/// number of lost records.
fn apply_legacy_gap(applied: &mut Applied, seq: u64, record: &v1::Record) -> u64 {
    let Some(Kind::Gap(gap)) = &record.kind else {
        return 0;
    };
    let span = Span {
        first: gap.first_seq,
        end: gap.end_seq,
    };
    if gap.in_place || span.is_empty() || span.end > seq {
        return 0;
    }
    // These agents drop their oldest records, so the gap extends the prefix and adds no run.
    applied.lose(span).unwrap_or_default()
}

/// The state of one lane for each agent, and for each of the agent's spool epochs.
#[derive(Debug, Default)]
pub(super) struct Spools(HashMap<String, Vec<(u64, SpoolLane)>, foldhash::fast::RandomState>);

impl Spools {
    pub(super) fn contains(&self, agent: &str, epoch: u64) -> bool {
        let mut spools = self.0.get(agent).into_iter().flatten();
        spools.any(|(known, _)| *known == epoch)
    }

    /// Returns the state of a spool. A spool that is not in memory starts from `stored`.
    pub(super) fn get_or_load(
        &mut self,
        agent: &str,
        epoch: u64,
        stored: Option<Applied>,
    ) -> &mut SpoolLane {
        let spools = self.0.entry(agent.to_owned()).or_default();
        let index = spools.iter().position(|(known, _)| *known == epoch);
        let index = index.unwrap_or_else(|| {
            spools.reserve_exact(1);
            spools.push((epoch, SpoolLane::from_stored(stored.unwrap_or_default())));
            spools.len() - 1
        });
        &mut spools[index].1
    }

    /// Evicts an agent's other spools from memory if their state is durable. They are reloaded from
    /// the store if they are used again.
    pub(super) fn evict_others(&mut self, agent: &str, epoch: u64, durable: Position) {
        if let Some(spools) = self.0.get_mut(agent) {
            spools.retain(|(known, state)| {
                *known == epoch || state.position > durable || !state.decisions.is_empty()
            });
        }
    }

    /// Returns the number of spools in memory.
    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }
}
