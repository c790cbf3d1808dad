//! Selects the calls that a wait may repeat in every probe.

use model::Report;
use model::monitor::CallSpec;

/// Returns, for each call, whether the server marks its tool as read-only or idempotent in one of the
/// `reports`, and the same holds for the calls that it needs.
pub(super) fn repeatable<'a>(
    calls: &[CallSpec],
    reports: impl Iterator<Item = &'a Report>,
) -> Vec<bool> {
    let marked = Vec::from_iter(reports.flat_map(|report| &report.idempotent_tools));
    let mut calls = calls.to_vec();
    for call in &mut calls {
        call.idempotent &= marked.contains(&&call.name);
    }
    model::flow::repeatable(&calls)
}

/// Removes the calls, in any form, for which `repeatable` is `false`.
pub(super) fn retain<T>(calls: &mut Vec<T>, repeatable: &[bool]) {
    let mut repeatable = repeatable.iter();
    calls.retain(|_| repeatable.next() == Some(&true));
}
