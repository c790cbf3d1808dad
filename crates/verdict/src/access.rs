//! What has been concluded about a monitor's refusals. Incidents write it, and SLOs and status pages
//! read it, so that all three agree.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::Ms;

/// Maximum length of each list. The oldest items are dropped.
const MAX_ITEMS: usize = 500;

/// The history of one monitor's access. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessHistory {
    /// Whether the monitor has only been refused since it got its URL and credential.
    pub is_unproven: bool,
    /// When users were locked out, oldest first. A lockout that continues ends at `Ms::MAX`.
    pub lockouts: Vec<Range<Ms>>,
    /// When the monitor's usual refusal returned after a failure.
    pub returns: Vec<Ms>,
}

impl AccessHistory {
    /// Starts a lockout, unless one continues.
    pub fn begin(&mut self, at: Ms) {
        let start = self.lockouts.last().map_or(at, |last| last.end.max(at));
        if start < Ms::MAX {
            push(&mut self.lockouts, start..Ms::MAX);
        }
    }

    /// Ends the lockout that continues, if there is one.
    pub fn end(&mut self, at: Ms) {
        if let Some(last) = self.lockouts.last_mut().filter(|it| it.end == Ms::MAX) {
            last.end = at.max(last.start);
        }
    }

    /// Records a return of the usual refusal.
    pub fn add_return(&mut self, at: Ms) {
        if self.returns.last() < Some(&at) {
            push(&mut self.returns, at);
        }
    }

    /// Returns whether users were locked out at a time.
    #[must_use]
    pub fn is_locked_out(&self, at: Ms) -> bool {
        let later = self.lockouts.partition_point(|it| it.end <= at);
        self.lockouts.get(later).is_some_and(|it| it.start <= at)
    }

    /// Adds what is new in `later`, which can belong to a new monitor of the same name. Returns
    /// `true` if there was anything.
    pub fn merge(&mut self, later: &Self) -> bool {
        let latest = |it: &Self| (it.lockouts.last().cloned(), it.returns.last().copied());
        let before = latest(self);
        let known = self.lockouts.last().map_or(0, |it| it.start);
        for lockout in later.lockouts.iter().filter(|it| it.start >= known) {
            self.lockouts.pop_if(|it| it.start == lockout.start);
            self.end(lockout.start);
            push(&mut self.lockouts, lockout.clone());
        }
        later.returns.iter().for_each(|at| self.add_return(*at));
        before != latest(self)
    }
}

fn push<T>(list: &mut Vec<T>, item: T) {
    list.push(item);
    list.drain(..list.len().saturating_sub(MAX_ITEMS));
}
