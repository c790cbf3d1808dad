//! Examples of the ways in which a monitor has recently failed, for its incident to keep.
//!
//! They are held only in memory. Responses are not part of the raw evidence, because every agent
//! uploads them, and the store would grow with the size of the fleet and the length of an outage.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::failures::{FailureParts, IncidentFailure};
use model::report::CallNumber;
use model::response::Captured;
use model::{Outcome, TraceId, text};
use rpc::{failure_key, failure_parts, response_of, v1};
use serde::{Deserialize, Serialize};
use verdict::{Ms, ProbeResult};

use super::monitor_states::RecordContext;

/// Maximum number of distinct failures of a monitor.
pub(crate) const MAX_FAILURES: usize = 3;
/// Maximum number of regions that a failure lists.
pub(crate) const MAX_REGIONS: usize = 16;
/// How long examples outlast the last failure. An incident takes them well within this time, and an
/// agent repeats the response of a lasting failure twice as often.
const LIFETIME: Ms = 10 * 60_000;

/// One way in which a monitor fails.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Example {
    /// Equal for probes that fail in the same way.
    pub(crate) key: u64,
    /// Whether the agent uploaded the response. Otherwise `failure` has what the evidence shows.
    pub(crate) has_response: bool,
    pub(crate) failure: IncidentFailure,
    /// When the probe of `failure` started.
    pub(crate) began: Ms,
    /// When each region last failed in this way.
    pub(crate) seen: BTreeMap<String, Ms>,
}

impl Example {
    /// Describes a failed probe. Returns `None` for any other.
    pub(super) fn of(
        context: &RecordContext<'_>,
        record: &v1::ProbeOutcome,
        seen: &ProbeResult,
    ) -> Option<Box<Self>> {
        let (Outcome::Failed(failed), began) = (&seen.outcome, seen.began) else {
            return None;
        };
        let at = Time(context.started_at);
        let mut failure = IncidentFailure::new(&record.monitor_id, at, failed.step, failed.reason);
        let status = record.detail.as_ref().map(|detail| detail.http_status);
        let status = status.and_then(|status| u16::try_from(status).ok());
        failure.http_status = status.filter(|status| *status > 0);
        failure.agent.clone_from(&context.identity.agent);
        failure.address = super::probe_facts::failed_address(record);
        failure.tool = Some(text::line(&record.failed_tool, 128)).filter(|it| !it.is_empty());
        if failure.tool.is_some() {
            failure.method = failed.step.method_for_item().map(str::to_owned);
        }
        let parts = shown_parts(record, 256).unwrap_or_default();
        failure.detail = parts.finding;
        let uploaded = response_of(record);
        let has_response = uploaded.is_some();
        let captured = uploaded.unwrap_or_else(|| Captured {
            rpc_code: failure_parts(record).and_then(|parts| parts.rpc_code),
            excerpt: model::response::excerpt(&parts.quote),
            ..Captured::default()
        });
        let edge_id = record
            .answerer
            .as_ref()
            .map(|it| text::line(&it.edge_id, 128));
        let request_id = captured.request_id().cloned();
        failure.request_id = request_id.or(edge_id.filter(|id| !id.is_empty()));
        failure.trace_id = TraceId::read(&record.trace_id).map(|trace| trace.to_string());
        (failure.rpc_code, failure.excerpt) = (captured.rpc_code, captured.excerpt);
        (failure.headers, failure.body) = (captured.headers, captured.body);
        failure.body_note = captured.body_note;
        Some(Box::new(Self {
            key: failure_key(record),
            has_response,
            failure,
            began,
            seen: BTreeMap::from([(context.identity.region.clone(), began)]),
        }))
    }

    pub(crate) fn last_seen(&self) -> Ms {
        self.seen.values().copied().max().unwrap_or_default()
    }
}

/// Returns what a failed probe found, escaped, with a finding of at most `max_chars`.
pub(crate) fn shown_parts(record: &v1::ProbeOutcome, max_chars: usize) -> Option<FailureParts> {
    let parts = failure_parts(record)?;
    let (number, count) = (parts.call_number, parts.call_count);
    Some(FailureParts {
        finding: text::line(&parts.finding, max_chars),
        quote: text::line(&parts.quote, 200),
        call: (count > 1).then_some(CallNumber { number, count }),
    })
}

/// The latest example of each of a monitor's most recent kinds of failure.
#[derive(Debug, Default)]
pub(crate) struct Examples {
    list: Vec<Example>,
    /// When the latest failure arrived.
    added_at: Ms,
}

impl Examples {
    pub(super) fn add(&mut self, mut new: Example, now: Ms) {
        self.added_at = now;
        if let Some(at) = self.list.iter().position(|known| known.key == new.key) {
            let mut old = self.list.swap_remove(at);
            let is_better = old.has_response && !new.has_response;
            if is_better && new.began < old.began + LIFETIME {
                std::mem::swap(&mut old, &mut new);
            }
            for (region, at) in old.seen {
                if new.seen.len() < MAX_REGIONS || new.seen.contains_key(&region) {
                    let latest = new.seen.entry(region).or_default();
                    *latest = at.max(*latest);
                }
            }
        }
        self.list.push(new);
        self.list
            .sort_by_key(|it| std::cmp::Reverse(it.last_seen()));
        self.list.truncate(MAX_FAILURES);
    }

    pub(super) const fn is_expired(&self, now: Ms) -> bool {
        now > self.added_at + LIFETIME
    }

    pub(super) fn to_vec(&self) -> Vec<Example> {
        self.list.clone()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use model::{Reason, Step};

    use super::*;

    /// Returns an example with a response, unless `body` is empty.
    pub(crate) fn example(key: u64, region: &str, began: Ms, body: &str) -> Example {
        let at = Time::from_unix_ms(began);
        let mut failure = IncidentFailure::new("docs", at, Step::Ping, Reason::Server5xx);
        body.clone_into(&mut failure.body);
        Example {
            key,
            has_response: !body.is_empty(),
            failure,
            began,
            seen: BTreeMap::from([(region.to_owned(), began)]),
        }
    }

    #[test]
    fn repeats_add_regions_and_do_not_displace_a_response() {
        let mut examples = Examples::default();
        examples.add(example(1, "eu", 10, "no slots"), 10);
        examples.add(example(2, "eu", 20, "other"), 20);
        examples.add(example(1, "us", 30, ""), 30);
        examples.add(example(3, "eu", 40, ""), 40);
        examples.add(example(4, "eu", 50, ""), 50);
        let list = examples.to_vec();
        assert!(list.iter().map(|it| it.key).eq([4, 3, 1]));
        assert_eq!(list[2].failure.body, "no slots");
        assert!(list[2].seen.keys().eq(["eu", "us"]));
    }
}
