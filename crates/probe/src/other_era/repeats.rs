//! Decides within a single probe whether two tool lists belong to the eras or to mixed releases.

use std::time::{Duration, Instant};

use dial::Dialer;
use mcp::{Depth, QuotaLog};
use model::{EraPolicy, Reason, Report, Step};
use tokio_util::sync::CancellationToken;

use super::{BRIEF_REQUESTS, ListDifference, OtherEra, read_lists, tool_lists};
use crate::Job;
use crate::clock::now;

/// The order of the repeats. Their irregular lengths keep them out of step with a round robin.
const ORDER: [(EraPolicy, Depth); 8] = [
    (EraPolicy::Modern, Depth::Brief),
    (EraPolicy::Legacy, Depth::Shifted),
    (EraPolicy::Legacy, Depth::Brief),
    (EraPolicy::Modern, Depth::Brief),
    (EraPolicy::Modern, Depth::Brief),
    (EraPolicy::Legacy, Depth::Brief),
    (EraPolicy::Modern, Depth::Brief),
    (EraPolicy::Legacy, Depth::Shifted),
];
/// Random routing gives each era its own list this many more times in at most 1 of 130,000 probes.
const MAX_REPEATS: usize = 16;
/// How often each era must repeat its list if the time or the quota ends the repeats early.
const MIN_REPEATS_PER_ERA: u32 = 2;

/// Reads the lists again after the probe `first`, which left `quota`. Returns the fault of the
/// `difference` if each era keeps giving its list, and otherwise [`OtherEra::Unknown`].
pub(super) async fn decide(
    dialer: &Dialer,
    job: &Job,
    first: &Report,
    mut quota: QuotaLog,
    difference: &ListDifference,
    deadline: Instant,
    cancel: &CancellationToken,
) -> OtherEra {
    let discover = first.steps.iter().rfind(|step| step.step == Step::Discover);
    let needed = Duration::from_micros(discover.map_or(0, |step| step.total_us)) * BRIEF_REQUESTS;
    let mut modern_repeats = 0;
    let mut legacy_repeats = 0;

    for (era, depth) in ORDER.into_iter().cycle().take(MAX_REPEATS) {
        let left = deadline.saturating_duration_since(now());
        if left <= needed || quota.being_used_up().is_some() || cancel.is_cancelled() {
            break;
        }
        let Some(read) = read_lists(dialer, job, era, left, depth, cancel).await else {
            break;
        };
        quota = read.readings.quota;

        let (expected, repeats) = if era == EraPolicy::Modern {
            (difference.modern, &mut modern_repeats)
        } else {
            (difference.legacy, &mut legacy_repeats)
        };
        match tool_lists::names(&read) {
            Some(names) if tool_lists::identity(&names) != expected => return OtherEra::Unknown,
            Some(_) => *repeats += 1,
            None => {}
        }
        if read.report.outcome.reason().is_some_and(asks_to_stop) {
            break;
        }
    }

    if modern_repeats.min(legacy_repeats) < MIN_REPEATS_PER_ERA {
        return OtherEra::Unknown;
    }
    difference.fault.clone()
}

/// Returns whether a failure shows that the server is overloaded or wants fewer requests.
fn asks_to_stop(reason: Reason) -> bool {
    let is_refusal = matches!(reason, Reason::RateLimited | Reason::WafChallenge);
    is_refusal || reason == Reason::Upstream5xx || reason.is_timeout()
}
