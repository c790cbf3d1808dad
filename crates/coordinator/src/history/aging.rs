//! Determines the reference time against which the age of all stored history is measured.
//!
//! Deletion is permanent, and a clock can briefly be wrong by months. After the clock jumps
//! forward, data therefore does not age until evidence has arrived for a day at the new time.
//! Evidence is stored by its hour of arrival, so it reveals both the jump and the time since.

use store::{EvidenceKey, PIECE_MS};

/// A gap in the evidence of more than this many hours may be a clock jump. Every monitor is probed
/// at least once a day.
const MAX_GAP_HOURS: u32 = 30;
/// The clock is trusted after evidence has arrived for this many hours in total, not counting
/// jumps.
const HOURS_UNTIL_TRUSTED: u32 = 24;

/// Returns the reference time for retention, in milliseconds since the Unix epoch: `now_ms`, or the
/// time of the last evidence before a recent clock jump. `hours` lists the hours in which evidence
/// arrived, in ascending order.
pub(crate) fn reference_time(hours: &[u32], now_ms: u64) -> u64 {
    let current = EvidenceKey::hour_of(now_ms);
    let (mut last, mut first, mut continuous_hours) = (current, current, 0);
    for &hour in hours.iter().rev().filter(|hour| **hour <= current) {
        if continuous_hours >= HOURS_UNTIL_TRUSTED {
            break;
        }
        if first - hour > MAX_GAP_HOURS {
            last = hour;
        } else {
            continuous_hours += first - hour;
        }
        first = hour;
    }
    if last == current {
        return now_ms;
    }
    u64::from(last) * PIECE_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trusts_the_clock_one_day_after_a_jump() {
        let day = |first: u32| (first..=first + 24).collect::<Vec<_>>();
        let table = [
            // Hours with evidence, current hour, expected reference hour.
            (vec![], 5000_u32, 5000_u32),
            (vec![5000], 5000, 5000),
            (day(1000), 1024, 1024),
            // Daily probes and an overnight shutdown are not jumps.
            (vec![1000, 1024, 1049], 1070, 1070),
            // A long downtime is indistinguishable from a clock jump.
            (day(1000), 5000, 1024),
            ([day(1000), vec![5000, 5001]].concat(), 5001, 1024),
            ([day(1000), day(5000)].concat(), 5023, 1024),
            ([day(1000), day(5000)].concat(), 5024, 5024),
            // A mesh on a laptop runs for a few hours every few days, which adds up to a day.
            (
                [1000, 1100, 1200, 1300]
                    .map(|first| (first..=first + 8).collect::<Vec<_>>())
                    .concat(),
                1308,
                1108,
            ),
            // The clock jumped twice.
            ([day(1000), vec![3000], vec![5000]].concat(), 5000, 1024),
            // The clock was set back.
            ([day(1000), vec![5000]].concat(), 1025, 1025),
        ];
        for (hours, current, expected) in table {
            let now_ms = u64::from(current) * PIECE_MS;
            let found = reference_time(&hours, now_ms) / PIECE_MS;
            assert_eq!(found, u64::from(expected), "{hours:?}, {current}");
        }
    }
}
