//! The stored failures of one monitor in one incident.

use api_types::failures::IncidentFailure;
use incident::Affected;
use model::response::shorten;
use serde::{Deserialize, Serialize};

use crate::status::failures::{Example, MAX_FAILURES, MAX_REGIONS};

/// Maximum size of a row as JSON. With the incident's other rows, an outage stays below 20 KB for
/// each monitor.
const MAX_ROW_BYTES: usize = 12_000;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Kept {
    pub(super) key: u64,
    has_response: bool,
    /// Whether the monitor has since failed in another way.
    #[serde(default)]
    pub(super) is_past: bool,
    pub(super) failure: IncidentFailure,
}

/// Returns the examples from the time of a monitor's problem, oldest first.
pub(super) fn during(affected: &Affected, mut examples: Vec<Example>) -> Vec<Kept> {
    examples.sort_by_key(|example| example.began);
    examples.retain(|it| affected.until.is_none_or(|until| it.began <= until));
    let follows = |new: &Example, old: &Example| {
        let last = old.seen.values().max();
        let mut shared = new.seen.iter().filter(|it| old.seen.contains_key(it.0));
        shared.any(|(_, at)| Some(at) > last)
    };
    let past = Vec::from_iter(
        examples
            .iter()
            .map(|old| examples.iter().any(|new| follows(new, old))),
    );
    let kept = examples
        .into_iter()
        .zip(past)
        .filter_map(|(mut example, is_past)| {
            example.seen.retain(|_, at| *at >= affected.since);
            example.failure.regions = example.seen.into_keys().collect();
            (!example.failure.regions.is_empty()).then_some(Kept {
                is_past,
                key: example.key,
                has_response: example.has_response,
                failure: example.failure,
            })
        });
    kept.collect()
}

/// Adds a failure to a row. The first example of each kind stays, because messages have quoted it.
/// A full row makes room for a present failure, and for the only one with `reason`.
pub(super) fn merge(row: &mut Vec<Kept>, mut new: Kept, reason: Option<&str>) {
    let explains = |it: &Kept| Some(it.failure.reason.to_string().as_str()) == reason;
    if let Some(known) = row.iter_mut().find(|known| known.key == new.key) {
        known.is_past = new.is_past;
        // A regional alert names the address, so it must be the present one.
        let has_moved = known.failure.http_status.is_none()
            && new.failure.address.is_some()
            && new.failure.address != known.failure.address;
        if has_moved || new.has_response && !known.has_response {
            std::mem::swap(known, &mut new);
        }
        let regions = &mut known.failure.regions;
        regions.extend(new.failure.regions);
        regions.sort_unstable();
        regions.dedup();
        regions.truncate(MAX_REGIONS);
    } else if row.len() < MAX_FAILURES {
        row.push(new);
    } else if explains(&new) && !row.iter().any(explains) {
        row[MAX_FAILURES - 1] = new;
    } else if !new.is_past
        && let Some(past) = row.iter_mut().rfind(|it| it.is_past)
    {
        *past = new;
    }
}

/// Shortens the longest bodies until a row fits its limit, and then drops its last failures.
pub(super) fn fit(row: &mut Vec<Kept>) {
    while serde_json::to_vec(row).is_ok_and(|json| json.len() > MAX_ROW_BYTES) {
        let failures = row.iter_mut().map(|it| &mut it.failure);
        match failures.max_by_key(|it| it.body.len()) {
            Some(longest) if !longest.body.is_empty() => {
                let max = longest.body.len().saturating_sub(512);
                shorten(&mut longest.body, &mut longest.body_note, max);
            }
            Some(_) | None => drop(row.pop()),
        }
    }
}

#[cfg(test)]
mod tests {
    use model::Reason;

    use super::*;
    use crate::status::failures::tests::example;

    fn kept(examples: Vec<Example>) -> Vec<Kept> {
        let affected = Affected {
            incident: 1,
            monitor: "docs".to_owned(),
            since: 100,
            observed_at: 100,
            until: Some(200),
            reason: None,
            is_lead: true,
        };
        during(&affected, examples)
    }

    #[test]
    fn keeps_the_first_response_of_three_failures_from_the_time_of_the_problem() {
        let mut refused = example(7, "eu", 170, "");
        refused.failure.reason = Reason::TcpRefused.into();
        let mut row = Vec::new();
        for new in kept(vec![
            example(9, "eu", 99, "before"),
            example(1, "eu", 100, ""),
            example(1, "us", 110, "first"),
            example(1, "ap", 120, "again"),
            example(2, "eu", 130, "second"),
            example(3, "eu", 140, "third"),
            example(4, "eu", 150, "fourth"),
            example(8, "eu", 201, "after"),
        ]) {
            merge(&mut row, new, Some("server_5xx"));
        }
        assert!(
            row.iter()
                .map(|it| &it.failure.body)
                .eq(["first", "second", "fourth"])
        );
        assert_eq!(row[0].failure.regions, ["ap", "eu", "us"]);
        merge(&mut row, kept(vec![refused]).remove(0), Some("tcp_refused"));
        assert!(row.iter().map(|it| it.key).eq([1, 2, 7]));
    }

    /// A row that does not change is not written, and causes no message.
    #[test]
    fn another_trace_of_the_same_failure_leaves_the_row_unchanged() {
        let traced = |began, id: &str| {
            let mut failed = example(1, "eu", began, "no slots");
            failed.failure.trace_id = Some(id.to_owned());
            kept(vec![failed]).remove(0)
        };
        let mut row = vec![traced(110, "first")];

        merge(&mut row, traced(120, "second"), None);

        assert_eq!(row, [traced(110, "first")]);
    }

    #[test]
    fn row_of_the_largest_bodies_fits_its_limit() {
        // A quote takes two bytes in JSON.
        let body = "\"".repeat(4096);
        let mut row = kept((0..3).map(|key| example(key, "eu", 100, &body)).collect());
        fit(&mut row);
        assert!(serde_json::to_vec(&row).unwrap().len() <= MAX_ROW_BYTES);
        let notes = row.iter().map(|it| it.failure.body_note.as_deref());
        assert!(notes.eq([Some("shortened"); 3]));
    }

    #[test]
    fn a_network_failure_follows_its_address() {
        let mut row = Vec::new();
        for host in [1, 2] {
            let mut failed = example(1, "eu", 150, "");
            failed.failure.address = Some([192, 0, 2, host].into());
            merge(&mut row, kept(vec![failed]).remove(0), None);
        }
        assert_eq!(row.len(), 1);
        assert_eq!(row[0].failure.address, Some([192, 0, 2, 2].into()));
    }
}
