//! Holds the reviews of the tool lists that agents see. Monitors with the same list share one.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::ToolReview;
use parking_lot::Mutex;

use super::{Contract, MonitorStates};

/// Reviews that no monitor holds are dropped once there are at least this many in all.
const MIN_CACHED: usize = 256;

/// The reviews without any monitor's requirements, by fingerprint, and their number at the next sweep.
#[derive(Debug, Default)]
pub(crate) struct ReviewCache(Mutex<(BTreeMap<String, Arc<ToolReview>>, usize)>);

impl ReviewCache {
    pub(crate) fn get(&self, fingerprint: &str) -> Option<Arc<ToolReview>> {
        self.0.lock().0.get(fingerprint).cloned()
    }

    pub(crate) fn insert(&self, review: &Arc<ToolReview>) {
        let (reviews, next_sweep) = &mut *self.0.lock();
        if reviews.len() >= *next_sweep {
            reviews.retain(|_, it| Arc::strong_count(it) > 1);
            *next_sweep = MIN_CACHED.max(2 * reviews.len());
        }
        reviews.insert(review.fingerprint.clone(), Arc::clone(review));
    }
}

impl Contract {
    /// Returns whether the list that an agent sees violates the monitor's requirements. Only a
    /// review ends a violation, so a change that keeps the fault is not a recovery.
    pub(super) fn is_rejected(&self, agent: &str) -> bool {
        self.reviews.iter().any(|it| it.violation().is_some()) && {
            let groups = self.standing.groups();
            let group = groups
                .iter()
                .find(|group| group.agents.iter().any(|it| it.0 == agent));
            let seen = group.and_then(|it| it.fingerprint);
            let review = self
                .reviews
                .iter()
                .find(|it| Some(it.fingerprint.as_str()) == seen);
            review.is_none_or(|it| it.violation().is_some())
        }
    }
}

impl MonitorStates {
    /// Sets the reviews of the lists that a monitor's agents see, with its requirements applied.
    pub(crate) fn set_reviews(&self, monitor: &str, reviews: Vec<Arc<ToolReview>>) {
        if let Some(entry) = self.lock().monitors.get_mut(monitor) {
            entry.contract.reviews = reviews.into();
        }
    }

    pub(crate) fn reviews(&self, monitor: &str) -> Vec<Arc<ToolReview>> {
        let state = self.lock();
        state
            .monitors
            .get(monitor)
            .map(|it| it.contract.reviews.to_vec())
            .unwrap_or_default()
    }

    /// Describes the finding that degrades a monitor, if there is one.
    pub(crate) fn tool_violation(&self, monitor: &str) -> Option<String> {
        let state = self.lock();
        let mut reviews = state.monitors.get(monitor)?.contract.reviews.iter();
        reviews.find_map(|it| Some(it.violation()?.sentence(1)))
    }
}
