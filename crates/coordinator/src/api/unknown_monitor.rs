//! Suggests a similar name when a request names a monitor that does not exist.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use axum::response::{IntoResponse as _, Response};

use super::problem::Problem;
use crate::status::reader::StatusReader;

/// Maximum edit distance between a requested name and a suggestion.
const MAX_EDITS: usize = 3;
/// A longer name is not similar to any valid one.
const MAX_NAME_BYTES: usize = 256;

/// A response extension that holds the name of the monitor that was not found.
#[derive(Debug, Clone)]
pub(super) struct UnknownMonitor(pub(super) String);

/// Adds a suggestion to an unknown-monitor error. Other responses are returned unchanged.
///
/// `visible` lists the monitors that the caller's key is restricted to. No other name is suggested
/// for such a key.
pub(super) async fn add_suggestion(
    mut response: Response,
    status: &StatusReader,
    visible: Option<BTreeSet<String>>,
) -> Response {
    let Some(UnknownMonitor(name)) = response.extensions_mut().remove() else {
        return response;
    };
    let status = status.clone();
    // Thousands of names can be similar, so the search must not block the runtime.
    let search = tokio::task::spawn_blocking(move || {
        let summaries = status.summaries();
        let suggestion = closest(&name, |from| match &visible {
            None => summaries.first_name_from(from),
            Some(visible) => {
                let mut rest = visible.range::<str, _>((Bound::Included(from), Bound::Unbounded));
                rest.find(|it| summaries.has(it))
                    .map(|it| it.as_str().into())
            }
        })?;
        Some(Problem::no_monitor(&name).did_you_mean(&suggestion))
    });
    match search.await {
        Ok(Some(problem)) => problem.into_response(),
        Ok(None) | Err(_) => response,
    }
}

/// Returns the candidate that is most similar to `name`, allowing one edit per three characters and
/// at most [`MAX_EDITS`]. An edit inserts, deletes or replaces a character, or swaps two adjacent
/// ones. Ties are resolved alphabetically.
///
/// `first_from` returns the first candidate that is not less than its argument. The search skips
/// all candidates that start with a prefix that needs too many edits.
fn closest(name: &str, first_from: impl Fn(&str) -> Option<Arc<str>>) -> Option<Arc<str>> {
    if name.len() > MAX_NAME_BYTES {
        return None;
    }
    let max_edits = (name.len() / 3).min(MAX_EDITS);
    let wanted: Vec<char> = name.chars().collect();
    (1..=max_edits).find_map(|limit| {
        let mut from = String::new();
        loop {
            let candidate = first_from(&from)?;
            let is_near = candidate.len().abs_diff(name.len()) <= max_edits;
            from = match edit_distance(&wanted, &candidate, limit) {
                Ok(edits) if is_near && (1..=limit).contains(&edits) => return Some(candidate),
                Ok(_) => format!("{candidate}\0"),
                Err(prefix) => format!("{prefix}{}", char::MAX),
            };
        }
    })
}

/// Returns the optimal string alignment distance. Fails with a prefix of `candidate` if every name
/// with that prefix is more than `limit` edits away.
fn edit_distance<'a>(wanted: &[char], candidate: &'a str, limit: usize) -> Result<usize, &'a str> {
    let mut last: Vec<usize> = (0..=wanted.len()).collect();
    let (mut before_last, mut row, mut previous) = (last.clone(), last.clone(), None);
    for (at, letter) in candidate.char_indices() {
        row[0] = last[0] + 1;
        for (index, other) in wanted.iter().enumerate() {
            let replaced = last[index] + usize::from(letter != *other);
            let mut edits = replaced.min(last[index + 1] + 1).min(row[index] + 1);
            if index > 0 && previous == Some(*other) && letter == wanted[index - 1] {
                edits = edits.min(before_last[index - 1] + 1);
            }
            row[index + 1] = edits;
        }
        if row.iter().all(|edits| *edits > limit) {
            return Err(&candidate[..at + letter.len_utf8()]);
        }
        (before_last, last, row, previous) = (last, row, before_last, Some(letter));
    }
    Ok(last[wanted.len()])
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use model::{Monitor, MonitorDefinition};

    use super::*;
    use crate::base::clock::MonotonicClock;
    use crate::status::monitor_states::MonitorStates;

    /// Returns the error that a key restricted to `visible` gets when `docs` and `billing` exist.
    async fn respond(problem: Problem, visible: Option<&[&str]>) -> api_types::Problem {
        let now = tokio::time::Instant::now().into_std();
        let clock = MonotonicClock::new(now, telemetry::clock::wall());
        let states = Arc::new(MonitorStates::new(clock));
        for name in ["billing", "docs"] {
            let monitor = Monitor {
                id: name.parse().unwrap(),
                generation: 1,
                spec: MonitorDefinition::new("https://mcp.example.com/mcp".parse().unwrap()),
            };
            states.set(&monitor, now);
        }
        let status = StatusReader::local(states);
        let visible = visible.map(|names| names.iter().map(|name| (*name).to_owned()).collect());
        let response = add_suggestion(problem.into_response(), &status, visible).await;
        assert_eq!(response.status(), StatusCode::NOT_FOUND);
        let body = axum::body::to_bytes(response.into_body(), 1000).await;
        serde_json::from_slice(&body.unwrap()).unwrap()
    }

    #[tokio::test]
    async fn suggests_a_similar_name() {
        let problem = respond(Problem::no_monitor("doc"), None).await;
        assert_eq!(problem.kind, "urn:parallax:problem:no-such-monitor");
        assert_eq!(
            problem.detail,
            r#"There is no monitor named "doc". Did you mean "docs"?"#
        );
        let problem = respond(Problem::no_monitor("search"), None).await;
        assert_eq!(problem.detail, r#"There is no monitor named "search"."#);
    }

    #[tokio::test]
    async fn suggests_only_monitors_that_the_key_may_see() {
        let problem = respond(Problem::no_monitor("doc"), Some(&["doc", "docx"])).await;
        assert_eq!(problem.detail, r#"There is no monitor named "doc"."#);
        let problem = respond(Problem::no_monitor("doc"), Some(&["doc", "docs"])).await;
        assert!(problem.detail.ends_with(r#"Did you mean "docs"?"#));
    }

    #[tokio::test]
    async fn leaves_other_errors_unchanged() {
        let problem = Problem::new(StatusCode::NOT_FOUND, "no-such-key", "doc");
        assert_eq!(respond(problem, None).await.detail, "doc");
    }

    #[test]
    fn picks_the_closest_name_within_the_edit_limit() {
        let names = ["billing-eu", "billing-us", "db", "docs"];
        for (name, expected) in [
            ("dcos", Some("docs")),
            ("biling-us", Some("billing-us")),
            ("billing-xx", Some("billing-eu")),
            ("docs", None),
            ("dog", None),
            ("dc", None),
        ] {
            let suggestion = closest(name, |from| {
                names.into_iter().find(|it| *it >= from).map(Arc::from)
            });
            assert_eq!(suggestion.as_deref(), expected, "{name}");
        }
    }

    #[test]
    fn agrees_with_a_full_comparison_but_visits_few_names() {
        let names: Vec<String> = (0..10_000).map(|n| format!("srv-{n:04}")).collect();
        for name in [
            "srv-98x6",
            "svr-9876",
            "srv-0042",
            "sv-9x876",
            "billing",
            "sérv-777",
        ] {
            let visited = std::cell::Cell::new(0);
            let found = closest(name, |from| {
                visited.set(visited.get() + 1);
                let index = names.partition_point(|it| it.as_str() < from);
                names.get(index).map(|it| it.as_str().into())
            });
            let all = names.iter().map(|it| (strsim::osa_distance(name, it), it));
            let near = all.filter(|(edits, _)| (1..=name.len() / 3).contains(edits));
            assert_eq!(
                found.as_deref(),
                near.min().map(|(_, it)| it.as_str()),
                "{name}"
            );
            assert!(visited.get() < 2000, "{name}: {visited:?}");
        }
    }
}
