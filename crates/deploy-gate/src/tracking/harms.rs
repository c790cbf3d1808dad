//! Counts a successful probe as failed if it shows a harm that the server did not have in the baseline.

use std::collections::BTreeSet;

use assessment::Harm;
use model::{CheckId, Outcome};
use serde::{Deserialize, Serialize};

use super::baseline::Sample;

/// The minutes that show whether a check already failed. A rollout can precede its marker by a few.
const USUAL_MINUTES: usize = 10;

/// Returns the checks that showed a harm in most of the latest probes, which are in the order of time.
pub(super) fn usual_harms(probes: &[Sample]) -> BTreeSet<CheckId> {
    let minutes = probes.chunk_by(|one, next| one.started / 60_000 == next.started / 60_000);
    let latest = Vec::from_iter(minutes.rev().take(USUAL_MINUTES).flatten());

    let mut checks = BTreeSet::from_iter(latest.iter().flat_map(|probe| &probe.harms).copied());
    checks.retain(|check| {
        let failed = latest.iter().filter(|probe| probe.harms.contains(check));
        2 * failed.count() > latest.len()
    });
    checks
}

/// Returns the failed checks of a successful probe that show a harm.
pub(super) fn harmful_checks(outcome: &Outcome) -> impl Iterator<Item = CheckId> {
    let checks = if let Outcome::Degraded { checks } = outcome {
        &checks[..]
    } else {
        &[]
    };
    checks
        .iter()
        .copied()
        .filter(|it| Harm::shown_by(&[*it]).is_some())
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Harms {
    /// The checks that already failed in the baseline.
    pub(super) usual: BTreeSet<CheckId>,
    /// The other checks that have failed, and in how many probes.
    new: BTreeSet<CheckId>,
    probes: u64,
}

impl Harms {
    /// Returns whether the probe shows a new harm.
    pub(super) fn add(&mut self, outcome: &Outcome) -> bool {
        let new = Vec::from_iter(harmful_checks(outcome).filter(|it| !self.usual.contains(it)));
        self.probes += u64::from(!new.is_empty());
        self.new.extend(&new);
        !new.is_empty()
    }

    /// Returns a sentence about the harm, if it explains most of the `failed` probes.
    pub(super) fn describe(&self, failed: u64) -> Option<&'static str> {
        let harm = Harm::shown_by(&Vec::from_iter(self.new.iter().copied()))?;
        (2 * self.probes > failed).then_some(match harm {
            Harm::Unprotected => {
                "Probes count as failed because the server is no longer protected."
            }
            Harm::NewLogins => "Probes count as failed because new users cannot log in.",
            Harm::OneEra | Harm::LegacyDown | Harm::ModernDown => {
                "Probes count as failed because the server fails the clients of one protocol era."
            }
            Harm::RequiredClients => {
                "Probes count as failed because the server rejects the requests of a required client."
            }
        })
    }
}
