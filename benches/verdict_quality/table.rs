//! Formats scores as a Markdown table, and defines the quality thresholds.

use std::fmt;

use super::replay::hours;
use super::score::Score;

/// The rows of a result table: a name and its score.
pub(crate) struct Table<'a>(pub(crate) &'a [(String, Score)]);

impl fmt::Display for Table<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((_, first)) = self.0.first() else {
            return Ok(());
        };
        let outages = first.missed(..).1;
        let target_hours = hours(first.target_ms);
        writeln!(
            f,
            "{target_hours} target-hours, {outages} outages, {} blips\n",
            first.blips
        )?;
        writeln!(
            f,
            "| | false pages | missed ≥ 120 s | missed ≥ 60 s | missed < 60 s | p50 s | p95 s | suspected p50 s | recovery p50 s | accuracy | late | flap pages | blips paged | agent faults found / extra | extra probes | slowdowns found / false | their warning p50 / p95 s |"
        )?;
        writeln!(f, "|{}", "---|".repeat(17))?;
        for (name, score) in self.0 {
            let (long, short) = (score.missed(60_000..), score.missed(..60_000));
            let longest = score.missed(120_000..);
            writeln!(
                f,
                "| {name} | {} | {} of {} | {} of {} | {} of {} | {:.1} | {:.1} | {:.1} | {:.1} | {:.3} | {} | {} | {} of {} | {} of {} / {} | {:.1} % | {} / {} | {:.0} / {:.0} |",
                score.false_count(),
                longest.0,
                longest.1,
                long.0,
                long.1,
                short.0,
                short.1,
                score.latency(0.5),
                score.latency(0.95),
                score.suspicion(),
                score.recovery(),
                score.macro_mean(),
                score.late,
                score.flap_pages,
                score.blip_pages,
                score.blips,
                score.agents[1],
                score.agents[0],
                score.agents[2],
                score.extra_percent(),
                score.found_slowdowns(),
                score.false_slowdowns,
                score.slow_warning(0.5),
                score.slow_warning(0.95),
            )?;
        }
        Ok(())
    }
}

/// Returns a description of each threshold that a score misses.
pub(crate) fn missed_thresholds(score: &Score) -> Vec<String> {
    let (long, short) = (score.missed(60_000..), score.missed(..60_000));
    let mut broken = Vec::new();
    let mut must = |holds: bool, what: &str| {
        if !holds {
            broken.push(what.to_owned());
        }
    };
    must(score.false_count() <= 2, "at most 2 false pages");
    must(long.0 == 0, "no outage of a minute or more is missed");
    // A hang of less than about 25 s is over before enough probes have timed out.
    must(
        short.0 * 100 <= short.1 * 6,
        "at most 6 % of shorter outages are missed",
    );
    must(score.macro_mean() >= 0.96, "an accuracy of at least 0.96");
    must(score.extra_percent() <= 10.0, "at most 10 % extra probes");
    broken
}
