//! Slot numbers of the faster schedule that a deploy gate requests.
//!
//! While a gate runs, agents probe `stride` times as often as usual. One slot in `stride` stands in
//! for the regular schedule, and the others are *extra*: they stay out of history and SLOs. The
//! stride is written into the high bits of the slot number, which agents only increment. A result
//! therefore identifies itself, even if it is uploaded after the gate, a restart or a restore.

/// Number of bits for the slot itself. At one slot per second, they last for 34,000 years.
const SLOT_BITS: u32 = 40;
/// Maximum stride. It keeps marked slot numbers below 2^53, which JSON readers represent exactly.
const MAX_STRIDE: u64 = 4095;

/// Returns the number of `slot` in a schedule that is `stride` times as fast as the regular one.
#[must_use]
pub fn mark(slot: u64, stride: u64) -> u64 {
    (stride.clamp(1, MAX_STRIDE) << SLOT_BITS) | slot
}

/// Returns the number of slots in a regular interval, which is 1 outside a gate.
pub(crate) const fn stride(slot: u64) -> u64 {
    let stride = slot >> SLOT_BITS;
    if stride == 0 { 1 } else { stride }
}

/// Returns the interval of the regular schedule in seconds, given that `slot` began at `at_ms`.
/// Slots count intervals since the Unix epoch, so this also holds after the monitor has changed.
#[must_use]
pub fn regular_interval(slot: u64, at_ms: u64) -> u64 {
    let number = slot % (1 << SLOT_BITS);
    let interval_ms = at_ms.saturating_mul(stride(slot)) / number.max(1);
    (interval_ms.saturating_add(500) / 1000).clamp(1, 86_400)
}

/// Returns whether a slot exists only because of a gate.
#[must_use]
pub const fn is_extra(slot: u64) -> bool {
    !slot.is_multiple_of(stride(slot))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slot_per_stride_is_regular() {
        let first = mark(359_654_400, 12);
        let regular = (first..first + 120).filter(|slot| !is_extra(*slot));
        assert_eq!(regular.count(), 10);
        assert!(!(0..100).any(|n| is_extra(1_798_272_000 + n)));
        assert!(mark(1_798_272_000, u64::MAX) < 1 << 53);
    }
}
