//! Finds the probes in agents' evidence whose access token the target rejected.

use auth::renewal::Ms;
use model::MonitorId;
use rpc::{limits, v1};

use super::Credentials;
use super::access_log::TOKEN_DELIVERY;
use crate::scheduling::assignment::Assignments;

/// A probe whose token the target rejected.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rejection {
    pub(crate) id: MonitorId,
    pub(crate) generation: u64,
    /// When the probe began.
    pub(crate) began: Ms,
    /// Whether the target had accepted the same token before.
    pub(crate) has_worked: bool,
}

impl Credentials {
    /// Reports that the target rejected a probe's token. The report is ignored unless the probe
    /// used the monitor's current generation.
    pub(crate) fn report_rejection(&self, rejection: Rejection) {
        let Rejection {
            id,
            generation,
            began,
            has_worked,
        } = rejection;
        let mut state = self.lock();
        let known = state
            .known
            .get(&id)
            .filter(|it| it.generation == generation);
        let Some(status) = known.and_then(|known| known.status.as_ref()) else {
            return;
        };
        if let Some(got_at) = status.record.access.as_ref().map(|token| token.got_at) {
            if has_worked && began >= got_at + TOKEN_DELIVERY {
                state.log.clear_rejections(&id);
                state.accepted.insert(id.clone());
            }
            state.log.record_rejection(&id, got_at, began);
        }
        let last = state.rejected.entry(id).or_insert(began);
        *last = began.max(*last);
        drop(state);
        self.wake.notify_one();
    }
}

/// Returns the rejections in a frame that was received at `at`. Only monitors assigned to `agent`
/// count, because each renewal puts load on the authorization server.
pub(crate) fn read(
    frame: &v1::EvidenceFrame,
    agent: &str,
    assignments: &Assignments,
    at: Ms,
) -> Vec<Rejection> {
    let records = frame.slices.iter().flat_map(|slice| &slice.records);
    let records = records.take(2 * limits::FRAME_RECORDS);
    let rejections = records.filter_map(|record| {
        let Some(v1::record::Kind::Outcome(outcome)) = &record.kind else {
            return None;
        };
        // A token requested while the target was unreachable may lack the scope that the target's
        // challenge would have named, so a scope error also counts as a rejection.
        let is_rejection = matches!(
            outcome.reason(),
            v1::Reason::AuthTokenRejected | v1::Reason::AuthScope
        );
        // A probe from an earlier run of the agent started before the current token was issued.
        if !is_rejection || !record.other_boot_id.is_empty() {
            return None;
        }
        let id = outcome.monitor_id.parse().ok()?;
        let age = frame.sent_at_us.saturating_sub(outcome.started_at_us) / 1000;
        assignments.is_assigned(&id, agent).then(|| Rejection {
            id,
            generation: outcome.generation,
            began: at.saturating_sub(age),
            has_worked: outcome.has_token_worked,
        })
    });
    rejections.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(reason: v1::Reason, other_boot_id: &str) -> v1::EvidenceFrame {
        let outcome = v1::ProbeOutcome {
            monitor_id: "docs".to_owned(),
            generation: 3,
            started_at_us: 2_000_000,
            has_token_worked: true,
            reason: reason.into(),
            ..Default::default()
        };
        let record = v1::Record {
            kind: Some(v1::record::Kind::Outcome(outcome)),
            other_boot_id: other_boot_id.to_owned(),
        };
        v1::EvidenceFrame {
            sent_at_us: 7_000_000,
            slices: vec![v1::Slice {
                records: vec![record],
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    #[test]
    fn accepts_rejections_only_from_assigned_agents() {
        let assignments = Assignments::default();
        let id: MonitorId = "docs".parse().unwrap();
        assignments.set_for_test(&id, &["a".to_owned()]);
        let rejected = frame(v1::Reason::AuthTokenRejected, "");
        let found = read(&rejected, "a", &assignments, 100_000);
        let began = 95_000;
        let generation = 3;
        assert_eq!(
            found,
            [Rejection {
                id,
                generation,
                began,
                has_worked: true
            }]
        );
        let narrow = frame(v1::Reason::AuthScope, "");
        assert_eq!(read(&narrow, "a", &assignments, 100_000).len(), 1);
        assert_eq!(read(&rejected, "b", &assignments, 100_000), []);
        assert_eq!(read(&rejected, "a", &Assignments::default(), 100_000), []);
        for nothing in [
            frame(v1::Reason::AuthTokenRejected, "another"),
            frame(v1::Reason::AuthRequired, ""),
        ] {
            assert_eq!(read(&nothing, "a", &assignments, 100_000), []);
        }
    }
}
