//! A histogram whose bucket bounds grow by a constant factor. Prometheus calls it a native
//! histogram, and OpenTelemetry an exponential histogram.

use std::collections::BTreeMap;

use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model as exposed;

/// Counts that accumulate over time. Bucket `i` holds values above `2^((i-1)/2^scale)` and up to
/// `2^(i/2^scale)`. This is the bucket numbering of Prometheus, which calls the scale "schema".
#[derive(Debug, Clone, PartialEq)]
pub struct Exponential {
    scale: i32,
    counts: BTreeMap<i32, u64>,
    zero: u64,
    zero_threshold: f64,
    count: u64,
    sum: f64,
}

impl Default for Exponential {
    fn default() -> Self {
        Self {
            scale: Self::SCALE,
            counts: BTreeMap::new(),
            zero: 0,
            zero_threshold: 0.0,
            count: 0,
            sum: 0.0,
        }
    }
}

impl Exponential {
    /// The initial scale. Bounds grow by 2.2%, which is also the maximum error of a quantile.
    pub(crate) const SCALE: i32 = 5;
    /// The maximum number of buckets, which is Mimir's default limit. Beyond it, adjacent buckets
    /// are merged.
    pub const MOST: usize = 160;

    /// Adds `(value, count)` pairs and their sum. The sum is passed separately because the values
    /// may be rounded. Values that are not finite and positive are counted in the zero bucket.
    pub fn add(&mut self, values: impl Iterator<Item = (f64, u64)>, sum: f64) {
        self.sum += sum;
        for (value, count) in values {
            self.count = self.count.saturating_add(count);
            let is_in_a_bucket = value.is_finite() && value > 0.0;
            let into = if is_in_a_bucket {
                let index = index(value, self.scale);
                self.counts.entry(index).or_default()
            } else {
                &mut self.zero
            };
            *into = into.saturating_add(count);
            while self.counts.len() > Self::MOST {
                self.halve();
            }
        }
    }

    /// Merges adjacent pairs of buckets. This is exact, because every second bound is unchanged.
    fn halve(&mut self) {
        self.scale -= 1;
        let before = std::mem::take(&mut self.counts);
        for (index, count) in before {
            *self.counts.entry((index + 1) >> 1).or_default() += count;
        }
    }

    /// Converts a histogram from `/metrics`. Returns `None` if it is not a native histogram.
    #[must_use]
    pub fn read(histogram: &exposed::Histogram) -> Option<Self> {
        if !is_native(histogram) {
            return None;
        }
        let mut counts = BTreeMap::new();
        let mut deltas = histogram.positive_delta.iter();
        let (mut index, mut count) = (0_i32, 0_i64);
        for span in &histogram.positive_span {
            index = index.saturating_add(span.offset);
            for delta in deltas.by_ref().take(span.length as usize) {
                count = count.saturating_add(*delta);
                if let Ok(count @ 1..) = u64::try_from(count) {
                    counts.insert(index, count);
                }
                index = index.saturating_add(1);
            }
        }
        Some(Self {
            scale: histogram.schema,
            counts,
            zero: histogram.zero_count,
            zero_threshold: histogram.zero_threshold,
            count: histogram.sample_count,
            sum: histogram.sample_sum,
        })
    }

    /// Returns the number of values.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.count
    }

    /// Returns the sum of the values.
    #[must_use]
    pub const fn sum(&self) -> f64 {
        self.sum
    }

    /// Returns the scale. A higher scale means narrower buckets.
    #[must_use]
    pub const fn scale(&self) -> i32 {
        self.scale
    }

    /// Returns the count and the upper bound of the zero bucket.
    #[must_use]
    pub const fn zero(&self) -> (u64, f64) {
        (self.zero, self.zero_threshold)
    }

    /// Returns the index of the first non-empty bucket, and the counts from there to the last one.
    #[must_use]
    pub fn dense(&self) -> (i32, Vec<u64>) {
        let (Some((first, _)), Some((last, _))) =
            (self.counts.first_key_value(), self.counts.last_key_value())
        else {
            return (0, Vec::new());
        };
        let counts = (*first..=*last).map(|index| self.counts.get(&index).copied());
        (*first, counts.map(Option::unwrap_or_default).collect())
    }
}

/// Returns `true` if a histogram is native, by the rule in the Prometheus data model.
pub(crate) fn is_native(histogram: &exposed::Histogram) -> bool {
    !histogram.positive_span.is_empty()
        || !histogram.negative_span.is_empty()
        || histogram.zero_threshold > 0.0
        || histogram.zero_count > 0
}

/// Returns the smallest bucket index whose upper bound is at least `value`.
fn index(value: f64, scale: i32) -> i32 {
    let factor = f64::from(scale).exp2();
    let bound = |index: i32| (f64::from(index) / factor).exp2();
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the value is at most 32 times the binary logarithm of an f64"
    )]
    let mut index = (value.log2() * factor).ceil() as i32;
    // Rounding in the logarithm can make the index off by one near a bound.
    if bound(index - 1) >= value {
        index -= 1;
    } else if bound(index) < value {
        index += 1;
    }
    index
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn upper_bounds_are_inclusive() {
        // Prometheus, "Native histograms", schema 0: bucket 0 is (0.5, 1], bucket 1 is (1, 2].
        let cases = [(0.5, -1), (0.75, 0), (1.0, 0), (1.5, 1), (2.0, 1), (2.1, 2)];
        for (value, expected) in cases {
            assert_eq!(index(value, 0), expected, "{value}");
        }
        assert_eq!([index(2.0, 5), index(4.0, 5)], [32, 64]);
    }

    proptest! {
        /// The number of buckets stays within the limit, and every value is in the right bucket.
        #[test]
        fn buckets_hold_what_was_added(
            values in proptest::collection::vec(1e-6_f64..200.0, 1..600),
        ) {
            let mut histogram = Exponential::default();
            histogram.add(values.iter().map(|value| (*value, 2)), 0.0);
            prop_assert!(histogram.counts.len() <= Exponential::MOST);
            prop_assert_eq!(histogram.counts.values().sum::<u64>(), 2 * values.len() as u64);
            let factor = f64::from(histogram.scale).exp2();
            for (at, count) in &histogram.counts {
                let upper = (f64::from(*at) / factor).exp2();
                let lower = (f64::from(*at - 1) / factor).exp2();
                let inside = values.iter().filter(|value| **value > lower && **value <= upper);
                prop_assert_eq!(inside.count() as u64 * 2, *count);
            }
        }
    }
}
