//! The result of `probe --wait`.

use schemars::JsonSchema;
use serde::Serialize;

model::closed_words! {
    /// The reason why a wait ended.
    pub enum End ("end") {
        /// The required number of consecutive healthy results was reached.
        Healthy = "healthy",
        /// The last result is a failure that waiting cannot fix.
        Unrecoverable = "incurable",
        /// The time limit passed.
        TimeUp = "time_up",
        /// A signal interrupted the wait.
        Interrupted = "interrupted",
    }
}

/// Summary of `--wait`.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[schemars(rename = "Waited")]
pub(crate) struct WaitSummary {
    /// Why the wait ended.
    pub(crate) end: End,
    /// Number of probes that ran.
    pub(crate) attempts: u32,
    /// Total duration in microseconds, including pauses.
    pub(crate) elapsed_us: u64,
    /// Number of consecutive healthy results at the end.
    pub(crate) streak: u32,
    /// Number of consecutive healthy results required.
    pub(crate) consecutive: u32,
    /// Whether a failure followed a success, which makes `consecutive` at least 20.
    pub(crate) has_relapsed: bool,
    /// Number of probes without the calls of tools that are not marked as read-only or idempotent.
    pub(crate) partial_attempts: u32,
    /// The pause in seconds that a rate limit or a quota asked for, if that ended the wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refused_pause_seconds: Option<u64>,
    /// The first 100 changes of the result, oldest first.
    pub(crate) changes: Vec<Change>,
}

/// A result that differs from the previous one.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub(crate) struct Change {
    /// Number of the probe, starting at 1.
    pub(crate) attempt: u32,
    /// Microseconds from the start of the wait to the end of this probe.
    pub(crate) at_us: u64,
    /// The outcome, or the failure reason and step.
    pub(crate) result: String,
}

impl WaitSummary {
    /// Describes the result in one sentence.
    pub(crate) fn sentence(&self) -> String {
        let probes = if self.attempts == 1 {
            "probe"
        } else {
            "probes"
        };
        #[expect(clippy::cast_precision_loss, reason = "only used for display")]
        let seconds = self.elapsed_us as f64 / 1e6;
        let (n, required) = (self.streak, self.consecutive);
        let end = match self.end {
            End::Healthy if required == 1 => "healthy".to_owned(),
            End::Healthy => format!("healthy {n} times in a row"),
            End::Unrecoverable => "stopped because waiting cannot fix this failure".to_owned(),
            End::TimeUp if n > 0 => {
                format!("timed out with {n} of {required} consecutive healthy results")
            }
            End::TimeUp => "timed out".to_owned(),
            End::Interrupted => "interrupted".to_owned(),
        };
        let main = format!("{end}, after {} {probes} in {seconds:.1} s", self.attempts);

        let relapse = format!("{required} were needed because a failure followed a success");
        let partial = format!(
            "{} of them omitted the tools that are not marked as read-only or idempotent",
            self.partial_attempts
        );
        let pause = self.refused_pause_seconds.map(|seconds| {
            format!(
                "the server's rate limit or quota needs a pause of {seconds} s, so raise --wait or \
                 lower --consecutive"
            )
        });
        let parts = [
            Some(main),
            (self.partial_attempts > 0).then_some(partial),
            self.has_relapsed.then_some(relapse),
            pause,
        ];
        Vec::from_iter(parts.into_iter().flatten()).join("; ")
    }
}
