//! Prometheus native histograms, which have sparse exponential buckets.
//!
//! The bucket bounds of schema `s` grow by the factor `γ = 2^(2^-s)`. An agent's window rounds each
//! value by at most 0.1%, so the relative error of a `PromQL` quantile is at most `γ · 1.001 − 1`:
//!
//! | Schema | Buckets per factor of 10 | Maximum error |
//! |---|---|---|
//! | 5 | 107 | 2.3 % |
//! | 4 | 54 | 4.6 % |
//! | 3 | 27 | 9.2 % |
//! | 2 | 14 | 19.1 % |

/// The buckets of a native histogram. [`Buckets`](crate::Buckets) has the sum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Native {
    schema: i32,
    zero_count: u64,
    /// The non-empty buckets as index and count, in ascending order.
    buckets: Vec<(i32, u64)>,
}

impl Native {
    /// The schema that is used unless it needs too many buckets.
    const FINEST_SCHEMA: i32 = 5;
    /// Maximum number of buckets. Multi-tenant metric stores reduce histograms to this many by
    /// default.
    pub(crate) const MOST_BUCKETS: usize = 160;
    /// The upper bound of the zero bucket in seconds. This is the lowest recorded latency, to which
    /// all lower ones are clamped.
    pub const ZERO_THRESHOLD: f64 = 1e-6;

    /// Returns the upper bounds of the finest schema's buckets in whole microseconds, each with its
    /// index (`None` for the zero bucket). If several bounds round down to the same microsecond,
    /// only the first is listed, because the other buckets are always empty.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the bounds range from a microsecond to a few minutes"
    )]
    pub(crate) fn finest_bounds_us() -> Vec<(u64, Option<i32>)> {
        // From 2^-20 s, which is less than a microsecond, to 2^9 s.
        let per_doubling = 1 << Self::FINEST_SCHEMA;
        let mut bounds = vec![(1, None)];
        for index in -20 * per_doubling..=9 * per_doubling {
            let end = f64::exp2(f64::from(index) / f64::from(per_doubling)) * 1e6;
            let end = end.floor() as u64;
            if bounds.last().is_some_and(|(last, _)| *last < end) {
                bounds.push((end, Some(index)));
            }
        }
        bounds
    }

    /// Builds a histogram from ascending bucket indices of the finest schema (`None` for the zero
    /// bucket) and their counts. Halves the resolution until at most [`Self::MOST_BUCKETS`] remain.
    pub(crate) fn from_counts(counts: impl Iterator<Item = (Option<i32>, u64)>) -> Self {
        let (mut zero_count, mut buckets) = (0, Vec::new());
        for (index, count) in counts {
            match index {
                Some(index) => push(&mut buckets, index, count),
                None => zero_count += count,
            }
        }
        let mut schema = Self::FINEST_SCHEMA;
        while buckets.len() > Self::MOST_BUCKETS {
            schema -= 1;
            buckets = halve_resolution(&buckets);
        }
        Self {
            schema,
            zero_count,
            buckets,
        }
    }

    /// Returns the schema `s`. Each bucket's bound is `γ = 2^(2^-s)` times the previous one.
    #[must_use]
    pub const fn schema(&self) -> i32 {
        self.schema
    }

    /// Returns the number of latencies in the zero bucket.
    #[must_use]
    pub const fn zero_count(&self) -> u64 {
        self.zero_count
    }

    /// Returns the indices and counts of the non-empty buckets in ascending order. Bucket `n` has
    /// the upper bound `γ^n` seconds.
    #[must_use]
    pub fn buckets(&self) -> &[(i32, u64)] {
        &self.buckets
    }

    /// Returns the runs of consecutive buckets as Prometheus encodes them: the offset from the end
    /// of the previous run, and the length.
    #[must_use]
    pub fn spans(&self) -> Vec<(i32, u32)> {
        let mut spans: Vec<(i32, u32)> = Vec::new();
        let mut next = 0;
        for (index, _) in &self.buckets {
            match spans.last_mut() {
                Some((_, length)) if *index == next => *length += 1,
                Some(_) | None => spans.push((index - next, 1)),
            }
            next = index + 1;
        }
        spans
    }

    /// Returns the bucket counts as Prometheus encodes them: each as the difference from the
    /// previous count.
    #[must_use]
    pub fn deltas(&self) -> Vec<i64> {
        let mut previous = 0;
        let counts = self.buckets.iter().map(|(_, count)| *count);
        let counts = counts.map(|count| i64::try_from(count).unwrap_or(i64::MAX));
        counts
            .map(|count| count - std::mem::replace(&mut previous, count))
            .collect()
    }
}

/// Adds `count` to the last bucket if it has this index, and otherwise appends a bucket.
fn push(buckets: &mut Vec<(i32, u64)>, index: i32, count: u64) {
    match buckets.last_mut() {
        Some((last, total)) if *last == index => *total += count,
        Some(_) | None => buckets.push((index, count)),
    }
}

/// Converts buckets to the next coarser schema: buckets 1 and 2 become 1, and 3 and 4 become 2.
fn halve_resolution(buckets: &[(i32, u64)]) -> Vec<(i32, u64)> {
    let mut coarser = Vec::new();
    for (index, count) in buckets {
        push(&mut coarser, (index + 1) >> 1, *count);
    }
    coarser
}

#[cfg(test)]
mod tests;
