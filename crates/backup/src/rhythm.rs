//! Notices when regular backups stop. Times and gaps are in milliseconds.

use serde::{Deserialize, Serialize};

const DAY: u64 = 86_400_000;
const WEEK_DAYS: u64 = 7;
/// Backups are regular once they have completed on this many days of one week.
const REGULAR_DAYS: usize = 3;
/// Regular backups have stopped after this many times their longest gap.
const MISSED_GAPS: u64 = 3;
/// A weekend is exactly three gaps of backups on working days. Without this margin, a slower backup
/// or a change to winter time would warn.
const MARGIN: u64 = 90 * 60_000;

/// How often backups have been completing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rhythm {
    /// The last backup of each day (in UTC) of the week that ends with the latest backup.
    times: Vec<u64>,
    /// The longest gap in the latest week in which backups were regular.
    regular_gap: Option<u64>,
}

impl Rhythm {
    /// Records a backup that completed at `now`.
    pub fn record(&mut self, now: u64) {
        // This also drops the times from a clock that was ahead.
        self.times
            .retain(|time| (1..WEEK_DAYS).contains(&(now / DAY).saturating_sub(time / DAY)));
        self.times.push(now);
        if self.times.len() >= REGULAR_DAYS {
            let gaps = self.times.windows(2).map(|pair| pair[1] - pair[0]);
            self.regular_gap = Some(gaps.fold(DAY, u64::max));
        }
    }

    /// Records the latest backup if it is missing, because a release without this record took it.
    pub fn catch_up(&mut self, latest: u64) {
        if self.times.last().is_some_and(|last| *last < latest) {
            self.record(latest);
        }
    }

    /// Returns what is known about the backups if they were regular, and have stopped by `now`.
    #[must_use]
    pub fn stall(&self, now: u64) -> Option<Stall> {
        let (latest, gap) = (*self.times.last()?, self.regular_gap?);
        let has_stopped = now.saturating_sub(latest) > MISSED_GAPS * gap + MARGIN;
        has_stopped.then_some(Stall { latest, gap })
    }
}

/// Regular backups that have stopped.
#[derive(Debug, Clone, Copy)]
pub struct Stall {
    /// When the last backup completed.
    pub latest: u64,
    /// The longest gap while they were regular.
    pub gap: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = DAY / 24;

    /// Returns how many whole hours after the last backup the warning opens, if it does within a month.
    fn hours_to_warning(backup_hours: &[u64]) -> Option<u64> {
        let mut rhythm = Rhythm::default();
        for hour in backup_hours {
            rhythm.record(hour * HOUR);
        }
        let last = backup_hours.last().copied().unwrap_or_default();
        (0..30 * 24).find(|hours| rhythm.stall((last + hours) * HOUR).is_some())
    }

    #[test]
    fn a_backup_during_a_downgrade_counts() {
        let mut rhythm = Rhythm::default();
        (0..3).for_each(|day| rhythm.record(day * DAY));
        rhythm.catch_up(20 * DAY);

        assert!(rhythm.stall(21 * DAY).is_none());
    }

    #[test]
    fn only_regular_backups_can_stop() {
        let hourly = Vec::from_iter(0..72);
        for (name, hours, expected) in [
            ("none", &[][..], None),
            ("three on one day", &[1, 2, 3], None),
            ("two days", &[3, 27, 28], None),
            ("weekly", &[3, 171, 339, 507], None),
            ("three days of eight", &[3, 27, 171], None),
            ("daily", &[3, 27, 51], Some(74)),
            ("hourly", &hourly, Some(74)),
            ("around midnight", &[23, 24, 48], Some(74)),
            ("every other day", &[3, 51, 99], Some(146)),
            ("working days", &[3, 27, 51, 75, 99, 171], Some(218)),
            ("one after a month's stop", &[3, 27, 51, 771], Some(74)),
            ("a clock that was ahead", &[3, 27, 9000, 51], None),
            (
                "regular despite that clock",
                &[3, 27, 51, 9000, 75],
                Some(74),
            ),
        ] {
            assert_eq!(hours_to_warning(hours), expected, "{name}");
        }
    }
}
