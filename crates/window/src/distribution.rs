//! Latency histograms with two significant digits, compact enough to be stored for years.

use crate::fold::nearest_rank;

/// Maximum relative error of a [`Distribution`]'s quantiles. A value is within 1/256 of its
/// bucket's midpoint, and values from windows are already rounded to three significant digits.
pub const QUANTILE_ERROR: f64 = 0.005;

/// Number of significant bits per value, as in an `HdrHistogram` with two significant digits.
const SIGNIFICANT_BITS: u32 = 8;
/// Values below this are stored exactly.
const EXACT_BELOW: u16 = 1 << SIGNIFICANT_BITS;
/// Number of buckets between a value and its double.
const BUCKETS_PER_DOUBLING: u16 = EXACT_BELOW / 2;

/// A sparse `HdrHistogram` of latencies with two significant digits, plus their exact sum and
/// maximum. The API calls its buckets *steps*. Merging is associative and commutative.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Distribution {
    /// Bucket indices in ascending order, with their counts. A chart of a month decodes a million
    /// of these, which is several times slower with a tree.
    counts: Vec<(u16, u64)>,
    count: u64,
    sum_us: u64,
    max_us: u64,
}

/// The buckets and counts do not form a valid [`Distribution`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the latency distribution is corrupt")]
pub struct MalformedDistribution;

impl Distribution {
    /// Rebuilds a distribution from [`Self::steps`], [`Self::sum_us`] and [`Self::max_us`].
    ///
    /// # Errors
    /// Fails if a bucket index is out of range or repeated, or if a count is zero.
    pub fn new(
        steps: impl IntoIterator<Item = (u16, u64)>,
        sum_us: u64,
        max_us: u64,
    ) -> Result<Self, MalformedDistribution> {
        let mut counts = Vec::from_iter(steps);
        counts.sort_unstable_by_key(|(step, _)| *step);
        let is_valid = |&(step, count): &(u16, u64)| step <= bucket_index(u64::MAX) && count > 0;
        if !counts.iter().all(is_valid) || !counts.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(MalformedDistribution);
        }
        let count = counts
            .iter()
            .map(|(_, count)| *count)
            .fold(0, u64::saturating_add);
        Ok(Self {
            counts,
            count,
            sum_us,
            max_us,
        })
    }

    /// Adds one latency in microseconds.
    pub fn add(&mut self, us: u64) {
        self.add_rounded(us, 1);
        self.sum_us = self.sum_us.saturating_add(us);
    }

    /// Adds pairs of a rounded latency and its count, together with the exact sum of the latencies.
    pub fn add_all(&mut self, values: impl IntoIterator<Item = (u64, u64)>, sum_us: u64) {
        for (us, count) in values {
            self.add_rounded(us, count);
        }
        self.sum_us = self.sum_us.saturating_add(sum_us);
    }

    fn add_rounded(&mut self, us: u64, count: u64) {
        if count > 0 {
            let total = self.bucket(bucket_index(us));
            *total = total.saturating_add(count);
            self.count = self.count.saturating_add(count);
            self.max_us = self.max_us.max(us);
        }
    }

    /// Returns the count of a bucket, which it creates if necessary.
    fn bucket(&mut self, step: u16) -> &mut u64 {
        let found = self.counts.binary_search_by_key(&step, |(step, _)| *step);
        let at = found.unwrap_or_else(|at| {
            self.counts.insert(at, (step, 0));
            at
        });
        &mut self.counts[at].1
    }

    /// Adds all latencies of `other`.
    pub fn merge(&mut self, other: &Self) {
        for (step, count) in &other.counts {
            let total = self.bucket(*step);
            *total = total.saturating_add(*count);
        }
        self.count = self.count.saturating_add(other.count);
        self.sum_us = self.sum_us.saturating_add(other.sum_us);
        self.max_us = self.max_us.max(other.max_us);
    }

    /// Returns the number of latencies.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.count
    }

    /// Returns the sum of the latencies in microseconds.
    #[must_use]
    pub const fn sum_us(&self) -> u64 {
        self.sum_us
    }

    /// Returns the highest latency in microseconds, or 0 if there are none.
    #[must_use]
    pub const fn max_us(&self) -> u64 {
        self.max_us
    }

    /// Returns the nearest-rank `q` quantile (0 to 1) in microseconds, accurate to
    /// [`QUANTILE_ERROR`]. Returns `None` if there are no latencies.
    #[must_use]
    pub fn quantile(&self, q: f64) -> Option<u64> {
        let step = nearest_rank(self.steps(), self.count, q)?;
        Some(bucket_midpoint(step).min(self.max_us))
    }

    /// Iterates over the indices and counts of the non-empty buckets in ascending order.
    pub fn steps(&self) -> impl Iterator<Item = (u16, u64)> {
        self.counts.iter().copied()
    }
}

/// Returns the index of the bucket that contains a value.
fn bucket_index(us: u64) -> u16 {
    let shift = (u64::BITS - us.leading_zeros()).saturating_sub(SIGNIFICANT_BITS);
    // Both conversions fit: eight bits remain, and the shift is at most 56.
    let highest = u16::try_from(us >> shift).unwrap_or(EXACT_BELOW);
    let doublings = u16::try_from(shift).unwrap_or_default();
    doublings * BUCKETS_PER_DOUBLING + highest
}

/// Returns the midpoint of a bucket.
pub(crate) fn bucket_midpoint(step: u16) -> u64 {
    if step < EXACT_BELOW {
        return step.into();
    }
    let shift = step / BUCKETS_PER_DOUBLING - 1;
    let highest = u64::from(step - shift * BUCKETS_PER_DOUBLING);
    (highest << shift) + (1 << (shift - 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hdrhistogram::Histogram;
    use proptest::prelude::*;

    fn distribution_of(values: &[u64]) -> Distribution {
        let mut all = Distribution::default();
        values.iter().for_each(|us| all.add(*us));
        all
    }

    #[test]
    fn rejects_invalid_buckets() {
        let decode = |steps: Vec<(u16, u64)>| Distribution::new(steps, 1, 1);
        assert!(decode(vec![(1, 1), (300, 2)]).is_ok());
        for bad in [vec![(1, 0)], vec![(1, 1), (1, 1)], vec![(u16::MAX, 1)]] {
            assert_eq!(decode(bad), Err(MalformedDistribution));
        }
    }

    #[test]
    fn every_value_has_a_bucket() {
        assert_eq!(bucket_index(0), 0);
        assert_eq!(
            bucket_midpoint(bucket_index(u64::MAX)),
            u64::MAX - (1 << 55) + 1
        );
    }

    proptest! {
        /// The buckets equal those of an HdrHistogram with two significant digits.
        #[test]
        fn buckets_match_hdrhistogram(us in 1u64..1_000_000_000) {
            let reference = Histogram::<u64>::new_with_bounds(1, 1_000_000_000, 2).unwrap();
            prop_assert_eq!(bucket_midpoint(bucket_index(us)), reference.median_equivalent(us));
            prop_assert_eq!(
                bucket_index(us) == bucket_index(us + 1),
                reference.lowest_equivalent(us) == reference.lowest_equivalent(us + 1)
            );
        }

        /// For any values, the quantile is within `QUANTILE_ERROR` of the exact one.
        #[test]
        fn quantiles_are_within_the_documented_error(
            mut values in proptest::collection::vec(1u64..600_000_000, 1..200),
            q in 0.0f64..=1.0,
        ) {
            let found = distribution_of(&values).quantile(q).unwrap();
            values.sort_unstable();
            let rank = ((q * values.len() as f64).ceil() as usize).max(1);
            let exact = values[rank - 1];
            prop_assert!(found.abs_diff(exact) as f64 <= exact as f64 * QUANTILE_ERROR);
        }

        /// In any merge order, every value counts once and the sum is exact.
        #[test]
        fn merging_is_associative_and_commutative(
            parts in proptest::collection::vec(
                proptest::collection::vec(1u64..600_000_000, 0..20), 3..4),
        ) {
            let [a, b, c] = [0, 1, 2].map(|n| distribution_of(&parts[n]));
            let merged = |first: &Distribution, second: &Distribution| {
                let mut merged = first.clone();
                merged.merge(second);
                merged
            };
            let all = distribution_of(&parts.concat());
            prop_assert_eq!(&merged(&merged(&a, &b), &c), &all);
            prop_assert_eq!(&merged(&c, &merged(&b, &a)), &all);
            prop_assert_eq!(all.sum_us(), parts.concat().iter().sum::<u64>());
            prop_assert_eq!(all.count(), parts.concat().len() as u64);
            let decoded = Distribution::new(all.steps(), all.sum_us(), all.max_us());
            prop_assert_eq!(decoded, Ok(all));
        }
    }
}
