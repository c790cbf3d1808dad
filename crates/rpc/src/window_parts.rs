//! Combines a monitor's latency windows into one record, because each record has a fixed cost in the
//! spool, on the wire and in the store.

use crate::v1;

/// Maximum number of parts in one window. A full part takes about 200 bytes, so the record stays
/// below [`crate::limits::MAX_RECORD_BYTES`].
pub const MAX_WINDOW_PARTS: usize = 32;

/// Turns windows into parts of an earlier window with the same monitor and sequence numbers. A
/// monitor's windows are combined only if they are adjacent.
///
/// The window of a probe's total never becomes a part, so a coordinator that ignores parts still
/// counts it.
#[must_use]
pub fn combine_windows(
    windows: impl IntoIterator<Item = v1::LatencyWindow>,
) -> Vec<v1::LatencyWindow> {
    let mut records: Vec<v1::LatencyWindow> = Vec::new();
    for window in windows {
        let enclosing = records
            .iter_mut()
            .rev()
            .take_while(|record| record.monitor_id == window.monitor_id)
            .find(|record| can_enclose(record, &window));
        match enclosing {
            Some(record) => record.parts.push(v1::WindowPart {
                step: window.step,
                phase: window.phase,
                warm: window.warm,
                sum_us: window.sum_us,
                sparse_us: window.sparse_us,
                hdr_v2: window.hdr_v2,
            }),
            None => records.push(window),
        }
    }
    records
}

fn can_enclose(record: &v1::LatencyWindow, window: &v1::LatencyWindow) -> bool {
    window.step() != v1::Step::Probe
        && record.first_seq == window.first_seq
        && record.end_seq == window.end_seq
        && record.parts.len() < MAX_WINDOW_PARTS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(monitor: &str, step: v1::Step, end_seq: u64) -> v1::LatencyWindow {
        v1::LatencyWindow {
            monitor_id: monitor.to_owned(),
            step: step.into(),
            end_seq,
            ..Default::default()
        }
    }

    #[test]
    fn combines_only_windows_of_one_monitor_and_range() {
        let records = combine_windows([
            window("a", v1::Step::Probe, 5),
            window("a", v1::Step::Discover, 4),
            window("a", v1::Step::ToolsList, 5),
            window("a", v1::Step::Ping, 4),
            window("b", v1::Step::Discover, 5),
            window("b", v1::Step::Probe, 5),
        ]);
        let steps = records.iter().map(|record| {
            let parts = record.parts.iter().map(v1::WindowPart::step);
            (record.monitor_id.as_str(), record.step(), parts.collect())
        });
        let expected = [
            ("a", v1::Step::Probe, vec![v1::Step::ToolsList]),
            ("a", v1::Step::Discover, vec![v1::Step::Ping]),
            ("b", v1::Step::Discover, vec![]),
            ("b", v1::Step::Probe, vec![]),
        ];
        assert_eq!(Vec::from_iter(steps), expected);
    }

    #[test]
    fn starts_another_record_at_the_limit() {
        let records = combine_windows(vec![window("a", v1::Step::Discover, 5); 40]);
        let parts = records.iter().map(|record| record.parts.len());
        assert_eq!(Vec::from_iter(parts), [32, 6]);
    }
}
