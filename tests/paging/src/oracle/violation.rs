//! The promises, and how a broken one is reported.

use std::fmt;

/// What Parallax promises about alerts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Promise {
    /// While a monitor is down, every working destination that is routed for it holds an alert.
    DownMeansPaged,
    /// Only successful probes end an alert as a recovery.
    ResolvedMeansRecovered,
    /// An acknowledgement covers only what its author could see, and a snooze ends.
    SilenceHasOwnerAndEnd,
    /// A worse or new failure gets new attention, with its own start time and deploy.
    WorseIsAnnounced,
    /// Every alert is closed where it was opened.
    ClosedWhereOpened,
    /// When Parallax cannot page, it reports that.
    CannotPageIsReported,
    /// Only those concerned are paged, and on enough evidence.
    OnlyThoseConcerned,
    /// Time without evidence is not success, and no failure is left out.
    UnobservedIsNotHealthy,
    /// A gate decides about the release that it probed.
    GateJudgesItsRelease,
    /// The public page shows what users experienced.
    PageShowsExperience,
    /// Every page has a cause of its own.
    NoNoise,
}

/// A broken promise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The promise.
    pub promise: Promise,
    /// The check that failed, in the same words for every history.
    pub rule: &'static str,
    /// The monitor, destination or message.
    pub subject: String,
    /// Seconds since the start of the history.
    pub second: u64,
    /// Number of steps that had been applied.
    pub steps: usize,
    /// Whether an outage went unpaged, a team without a fault was paged, or a bad release was promoted.
    pub is_safety_failure: bool,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (promise, second) = (self.promise, self.second);
        write!(
            f,
            "{promise:?} at {second} s: {} ({})",
            self.rule, self.subject
        )
    }
}
