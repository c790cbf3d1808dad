//! The two sequential tests: an e-process for rollback and Wald's ratio for promotion.

use std::iter::Sum;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The e-value at which a test rejects an acceptable share. By Ville's inequality, that happens by
/// chance with a probability of at most 1/300. The three rollback tests together stay within 1%.
pub(crate) const ROLLBACK_THRESHOLD: f64 = 300.0;
/// The likelihood ratio at which a test rejects an unacceptable share.
const PROMOTION_RATIO: f64 = 20.0;
/// Maximum factor by which one round raises an e-value, so that a short blip cannot decide.
const MAX_GAIN: f64 = 5.0;
/// Maximum e-value. The limit lets the value fall again soon after a regional fault has ended.
const MAX_E_VALUE: f64 = 1e6;

/// A number of probes, and how many of them were bad.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Count {
    pub(crate) probes: u64,
    pub(crate) bad: u64,
}

impl Count {
    pub(crate) fn add(&mut self, is_bad: bool) {
        self.probes += 1;
        self.bad += u64::from(is_bad);
    }

    /// Returns the share of bad probes, or 0 without probes.
    pub(crate) fn share(self) -> f64 {
        self.bad as f64 / self.probes.max(1) as f64
    }

    /// Returns the share plus two standard errors, which allows for a count of few probes.
    pub(crate) fn upper_share(self) -> f64 {
        let share = self.share();
        let variance = share * (1.0 - share) / self.probes.max(1) as f64;
        (share + 2.0 * variance.sqrt()).min(1.0)
    }
}

impl Sum for Count {
    fn sum<I: Iterator<Item = Self>>(counts: I) -> Self {
        counts.fold(Self::default(), |sum, count| Self {
            probes: sum.probes + count.probes,
            bad: sum.bad + count.bad,
        })
    }
}

/// Returns the 95th percentile by nearest rank, or `None` without durations.
pub(crate) fn p95(mut durations: Vec<Duration>) -> Option<Duration> {
    let rank = (durations.len() * 95).div_ceil(100).checked_sub(1)?;
    Some(*durations.select_nth_unstable(rank).1)
}

/// The two shares of bad probes that a test tells apart.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shares {
    pub(crate) acceptable: f64,
    pub(crate) limit: f64,
}

impl Shares {
    /// The shares of slow probes. By the definition of a p95, 5% are acceptable.
    pub(crate) const SLOW: Self = Self {
        acceptable: 0.05,
        limit: 0.10,
    };

    /// Returns the shares for a single agent, whose few probes can only rule out a larger fault.
    pub(crate) fn for_one_agent(self) -> Self {
        let limit = (self.limit * 3.0).min(0.9);
        Self { limit, ..self }
    }

    /// Returns these shares on top of a share that is `usual`. The limit also rises with the
    /// variance of that share, so that a similar number of probes can rule it out.
    pub(crate) fn above(self, usual: f64) -> Self {
        Self {
            acceptable: (self.acceptable + usual).min(0.8),
            limit: (self.limit + usual + usual * (1.0 - usual)).min(0.9),
        }
    }

    /// Returns the logarithm of Wald's likelihood ratio for `acceptable` against `limit`, scaled so
    /// that 1 is enough for a promotion.
    pub(crate) fn support(self, count: Count) -> f64 {
        let per_good = ((1.0 - self.acceptable) / (1.0 - self.limit)).ln();
        let per_bad = (self.acceptable / self.limit).ln();
        let good = count.probes - count.bad;
        (good as f64 * per_good + count.bad as f64 * per_bad) / PROMOTION_RATIO.ln()
    }

    /// Returns the number of faultless probes that is enough for a promotion.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the number is positive, and the cast saturates"
    )]
    pub(crate) fn probes_to_promote(self) -> u64 {
        self.support(Count { probes: 1, bad: 0 }).recip().ceil() as u64
    }
}

/// The wealth of a gambler who bets in each round that the share of bad probes is too high.
///
/// If the share is acceptable, the bet has no expected gain, however the probes of a round are
/// correlated. The value may therefore be compared with a threshold after every round.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct EProcess(f64);

impl Default for EProcess {
    /// Starts with half of the total stake of 1. The other half is added round by round, so that
    /// a fault that begins late is still found.
    fn default() -> Self {
        Self(0.5)
    }
}

impl EProcess {
    /// Adds `stake` and bets on one round.
    pub(crate) fn update(&mut self, round: Count, acceptable: f64, stake: f64) {
        // A bad probe gains little against a high share, unless the bet is high too.
        let bet = (acceptable.max(0.05) * round.probes as f64).min(0.5);
        let gain = (1.0 - bet + bet * round.share() / acceptable).min(MAX_GAIN);
        self.0 = ((self.0 + stake) * gain).min(MAX_E_VALUE);
    }

    /// Returns the logarithm of the e-value, scaled so that `threshold` gives 1.
    pub(crate) fn progress(self, threshold: f64) -> f64 {
        self.0.ln() / threshold.ln()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// ln 20 / ln(0.99 / 0.95) is 72.6.
    #[test]
    fn seventy_three_clean_probes_rule_out_five_percent() {
        let shares = Shares {
            acceptable: 0.01,
            limit: 0.05,
        };
        let clean = |probes| shares.support(Count { probes, bad: 0 });
        assert!(clean(72) < 1.0 && clean(73) > 1.0);
        assert_eq!(shares.probes_to_promote(), 73);
    }

    /// This is the supermartingale property on which the false rollback bound rests. It is checked
    /// for independent probes and for probes that all fail together.
    #[test]
    fn acceptable_share_gives_no_expected_gain() {
        for (probes, p) in [(1, 0.01_f64), (6, 0.01), (6, 0.05), (20, 0.3)] {
            let gain = |bad| {
                let mut process = EProcess(1.0);
                process.update(Count { probes, bad }, p, 0.0);
                process.0
            };
            let (mut independent, mut chance) = (0.0, (1.0 - p).powf(probes as f64));
            for bad in 0..=probes {
                independent += chance * gain(bad);
                chance *= (probes - bad) as f64 / (bad + 1) as f64 * p / (1.0 - p);
            }
            let correlated = p * gain(probes) + (1.0 - p) * gain(0);
            assert!(independent <= 1.0 + 1e-9 && correlated <= 1.0 + 1e-9);
        }
    }
}
