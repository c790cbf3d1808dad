//! Decides which checks run a [`Trial`], and keeps its result for the others.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use model::{Allowance, Unusual};
use parking_lot::Mutex;
use url::Url;

use super::LoginCheck;
use super::sample::{Role, Sample};
use super::trial::Trial;
use crate::net::Net;

const MAX_ENDPOINTS: usize = 16_384;
/// The time without a trial after a 429 that states none.
const DEFAULT_HOLD: Duration = Duration::from_mins(30);

/// The hashes of an endpoint's URL and of the network settings with which it is reached. An issuer can
/// advertise another long URL for every check.
type Key = (u64, Role, u64);

#[derive(Default)]
pub(super) struct Trials {
    kept: Mutex<BTreeMap<Key, Kept>>,
    hasher: RandomState,
}

struct Kept {
    allowance: Allowance,
    trial: Trial,
    /// The status of the `GET` before the trial.
    get_status: Option<u16>,
}

/// The trial by which a check judges an endpoint.
pub(super) enum Evidence {
    New {
        trial: Trial,
        get_status: Option<u16>,
    },
    Kept(Trial),
    /// No trial was allowed.
    Missing,
}

impl Evidence {
    pub(super) const fn trial(&self) -> Option<&Trial> {
        match self {
            Self::New { trial, .. } | Self::Kept(trial) => Some(trial),
            Self::Missing => None,
        }
    }
}

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

impl LoginCheck {
    /// Returns the endpoint's last trial, or runs one if it is due or `get` shows a change.
    pub(super) async fn evidence(
        &self,
        net: &mut Net,
        role: Role,
        url: &Url,
        get: &Sample,
    ) -> Evidence {
        let get_status = get.status();
        let mut last_error = None;
        if let Some(kept) = self.memory.trials.kept.lock().get(&self.key(role, url)) {
            let (allowance, has_changed) = (&kept.allowance, kept.get_status != get_status);
            let is_due = allowance.is_due(Unusual::LoginRequest, self.released_at, now())
                || has_changed && !allowance.is_held(now())
                || self.is_urgent() && allowance.may_confirm(now());
            if !is_due {
                // A rate limit must not hide a new server error.
                let is_outdated = has_changed && get_status.is_none_or(|status| status >= 500);
                return if is_outdated {
                    Evidence::Missing
                } else {
                    Evidence::Kept(kept.trial.clone())
                };
            }
            last_error.clone_from(&kept.trial.server_error);
        }

        if !self.has_history && has_used_quota(net, url) {
            return Evidence::Missing;
        }
        let mut trial = Trial::run(net, role, url, Some(get)).await;
        if trial.is_inconclusive {
            // Neither a 429 nor a hang shows that the error has ended.
            trial.server_error = last_error;
        }
        Evidence::New { trial, get_status }
    }

    /// Stores a new trial. `is_fault` is set if the endpoint was judged to be broken.
    pub(super) fn keep(&self, role: Role, url: &Url, evidence: Evidence, is_fault: bool) {
        let Evidence::New { trial, get_status } = evidence else {
            return;
        };
        let (mut trials, key) = (self.memory.trials.kept.lock(), self.key(role, url));

        let mut allowance = trials
            .remove(&key)
            .map(|kept| kept.allowance)
            .unwrap_or_default();
        allowance.record(
            is_fault || trial.blocked_by.is_some() || trial.is_inconclusive,
            now(),
        );
        let unstated = trial.limit.is_exceeded.then_some(DEFAULT_HOLD);
        let delay = trial.limit.delay.or(unstated).unwrap_or_default();
        allowance.hold(now() + delay.min(Unusual::LoginRequest.period()));

        if trials.len() >= MAX_ENDPOINTS {
            trials.retain(|_, kept| !kept.allowance.is_due(Unusual::LoginRequest, None, now()));
        }
        if trials.len() < MAX_ENDPOINTS {
            trials.insert(
                key,
                Kept {
                    allowance,
                    trial,
                    get_status,
                },
            );
        }
    }

    fn key(&self, role: Role, url: &Url) -> Key {
        (self.memory.trials.hasher.hash_one(url), role, self.settings)
    }
}

/// Returns whether the origin has a rate limit that this address had used before the check. A check
/// without a history can tell in no other way that it is being repeated.
fn has_used_quota(net: &Net, url: &Url) -> bool {
    let responses = net.responses().iter();
    let mut quotas = responses
        .filter(|response| response.url.origin() == url.origin())
        .filter_map(|response| response.limit.quota);
    quotas.next().is_some_and(|quota| !quota.was_unused())
}
