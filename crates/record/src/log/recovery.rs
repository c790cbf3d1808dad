//! Ends a failure in a log when its probes succeeded again, and not when the verdict followed.

use verdict::{Ms, Recovery};

use super::{Entry, Log};
use crate::Service;

/// A probe can start this long after it was due.
const START_DELAY: Ms = 1000;

/// Returns when the probes stopped, if they did between the last failure and a recovery.
fn unprobed_since(recovery: Recovery) -> Option<Ms> {
    let due = recovery.unprobed_since?;
    (due + START_DELAY < recovery.at).then_some(due)
}

impl Log {
    /// Ends an outage when its probes stopped, if its verdict lasted longer. The log must have the recovery.
    pub(super) fn end_outage_with_its_probes(&mut self, recovery: Recovery) {
        let Some(since) = unprobed_since(recovery) else {
            return;
        };
        let entries = &mut self.body.entries;
        let position = entries.partition_point(|entry| entry.from <= since);
        if let ([.., before], [next, ..]) = entries.split_at(position)
            && before.service == Service::Down
            && next.service != Service::Unseen
        {
            entries.insert(position, Entry::new(next.at, since, Service::Unseen));
        }
    }

    /// Applies a recovery that a transition to `service` has reported at `at`.
    pub(super) fn end_failure(&mut self, at: Ms, recovery: Recovery, service: Service) {
        let end = recovery.at.max(self.head.run_start);
        if let [.., failure, unseen] = self.body.entries[..]
            && failure.service.is_failing()
            && unseen.service == Service::Unseen
            && end <= unseen.from
        {
            self.body.entries.pop();
        }

        let Some(last) = self.body.entries.last().copied() else {
            return;
        };
        let end = end.max(last.from);
        let at = at.max(last.at).max(end);
        let failed_until = unprobed_since(recovery).unwrap_or(end);
        if let Some(start) = self
            .outage_start()
            .zip(recovery.failed_since)
            .map(|(declared, proven)| declared.max(proven))
            && start < failed_until
        {
            self.body.late.push(start..failed_until);
        }

        let is_better = match last.service {
            Service::Down => service != Service::Down && service != Service::Maintenance,
            Service::Partial | Service::Degraded | Service::Unseen => service.is_serving(),
            Service::Up | Service::Maintenance | Service::Unmonitored => false,
        };
        if !is_better || service == last.service {
            return;
        }
        self.body.entries.push(Entry::new(at, end, service));
        if recovery.served_since > end && service != Service::Unseen {
            self.body.entries.push(Entry::new(at, end, Service::Unseen));
            self.body
                .entries
                .push(Entry::new(at, recovery.served_since, service));
        }
    }

    /// Ends the fault from before a maintenance, which continues. The entry of the recovery has no length,
    /// unless the probes had succeeded before the maintenance began.
    pub(super) fn end_failure_in_maintenance(&mut self, at: Ms, recovered_at: Ms, end: Service) {
        let entries = &mut self.body.entries;
        let [.., before, last] = entries[..] else {
            return;
        };
        if last.service != Service::Maintenance || before.service.is_serving() {
            return;
        }

        let is_kept = self.head.kept_until.is_some_and(|until| at < until);
        if before.service.is_failing() && recovered_at < last.from && !is_kept {
            let recovery = Entry::new(last.at, recovered_at.max(before.from), end);
            entries.insert(entries.len() - 1, recovery);
        } else {
            let from = recovered_at.clamp(last.from, at.max(last.from));
            let entry = |service| Entry::new(at.max(last.at), from, service);
            entries.extend([entry(end), entry(Service::Maintenance)]);
        }
    }

    /// Notes when the results ended, if a failure has just given way to missing data.
    pub(super) fn note_last_result(&mut self, at: Ms, ended_at: Ms) {
        if let [.., failure, unseen] = &mut self.body.entries[..]
            && failure.service.is_failing()
            && unseen.at == at
        {
            unseen.began = Some(ended_at.clamp(failure.at.min(unseen.from), unseen.from));
        }
    }

    /// Returns the start of the outage that no other state has ended. Missing data does not end it.
    fn outage_start(&self) -> Option<Ms> {
        let entries = self.body.entries.iter().rev();
        let open =
            entries.take_while(|entry| matches!(entry.service, Service::Down | Service::Unseen));
        let outages = open.filter(|entry| entry.service == Service::Down);
        outages.map(|entry| entry.from).min()
    }
}
