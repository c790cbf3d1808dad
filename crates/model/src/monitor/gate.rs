//! The rules of a deploy gate. A monitor holds the defaults, and a gate request can override them.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FieldError, MonitorId};
use crate::period::{Period, PeriodError};

/// Maximum number of thresholds, and of PromQL conditions.
const MAX_RULES: usize = 8;
/// Maximum length of a PromQL query, in bytes.
const MAX_QUERY_BYTES: usize = 2048;
/// Maximum time until a gate decides. It bounds the extra load on the target.
const MAX_TIMEOUT: Duration = Duration::from_secs(2 * 3600);

/// The rules by which a deploy gate promotes or rolls back a version.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct GateSpec {
    /// Time at the start in which results are ignored, so that caches can fill. It can be `0s`.
    /// Default: 30 s.
    #[serde(
        skip_serializing_if = "Option::is_none",
        deserialize_with = "deserialize_warmup"
    )]
    pub warmup: Option<Period>,
    /// Minimum time to observe after the warm-up before promoting. Default: 5 min.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub observe: Option<Period>,
    /// Time after the warm-up at which an undecided gate becomes inconclusive, at most 2 h.
    /// Default: twice `for`, and at least 10 min.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Period>,
    /// Time between probes from each agent while the gate runs, 1 s to 1 min. The request caps can
    /// lengthen it. Default: 5 s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<Period>,
    /// The shares of failed probes that the gate tells apart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_rate: Option<ErrorRateSpec>,
    /// A probe is slow if it takes this many times as long as its agent's p95 in the baseline, and
    /// at least 20 ms longer. 1.05 to 100. Default: 1.3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p95_factor: Option<f64>,
    /// A probe is slow if it takes longer than this. It replaces `p95_factor`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_p95: Option<Period>,
    /// The monitor whose last 3 hours supply the normal latency, such as the stable pool of a
    /// canary. Default: the gated monitor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline: Option<MonitorId>,
    /// How long the gate keeps watching after a promotion, and can still roll back. Default: it
    /// stops at the promotion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub armed_for: Option<Period>,
    /// Fixed limits that roll back when they are exceeded for a time, at most 8.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub thresholds: Vec<ThresholdSpec>,
    /// An availability that a monitor must have had before the version is promoted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<HistoryCheckSpec>,
    /// Conditions on the coordinator's `--prometheus-url`, at most 8.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub promql: Vec<PromqlSpec>,
}

/// The shares of failed probes that a gate tells apart, as fractions of 1.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ErrorRateSpec {
    /// A version that fails at most this often is not rolled back. Default: 0.01.
    pub acceptable: f64,
    /// A version that fails at least this often is not promoted. At most 0.5. Default: 0.05.
    pub limit: f64,
}

impl Default for ErrorRateSpec {
    fn default() -> Self {
        Self {
            acceptable: 0.01,
            limit: 0.05,
        }
    }
}

/// A fixed limit over the probes of all agents. Set either `error_rate` or `p95`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ThresholdSpec {
    /// Highest allowed share of failed probes, as a fraction of 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_rate: Option<f64>,
    /// Highest allowed 95th percentile of the probe duration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p95: Option<Period>,
    /// Length of the sliding window over which the value is calculated.
    #[serde(rename = "for")]
    pub window: Period,
}

/// An availability that a monitor must have had in every region.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HistoryCheckSpec {
    /// The monitor whose history is checked, such as staging. Default: the gated monitor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitor: Option<MonitorId>,
    /// Minimum share of successful probes, in percent, such as 99.9.
    pub availability: f64,
    /// How far back the check looks, at most 24 h.
    #[serde(rename = "for")]
    pub window: Period,
}

/// A PromQL query whose samples must stay within bounds. Set `min`, `max` or both.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PromqlSpec {
    /// Name under which the gate reports the condition: 1 to 64 letters, digits, `-`, `_` or `.`.
    pub name: String,
    /// An instant query that returns a scalar or a vector, at most 2,048 bytes.
    pub query: String,
    /// Lowest allowed value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<f64>,
    /// Highest allowed value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<f64>,
    /// How long a bound must be exceeded before the gate rolls back. Default: at once.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub pending: Option<Period>,
}

/// Parses a warm-up. Zero becomes 1 ms, the shortest that every release can read.
pub fn parse_warmup(text: &str) -> Result<Period, PeriodError> {
    if input::duration::parse(text).is_ok_and(|duration| duration.is_zero()) {
        return Ok(Period::millis(1));
    }
    text.parse()
}

/// Reads an optional warm-up with [`parse_warmup`].
pub fn deserialize_warmup<'de, D: serde::Deserializer<'de>>(
    input: D,
) -> Result<Option<Period>, D::Error> {
    let text = Option::<String>::deserialize(input)?;
    text.as_deref()
        .map(parse_warmup)
        .transpose()
        .map_err(serde::de::Error::custom)
}

impl GateSpec {
    /// Returns these rules, with each field that is not set taken from `defaults`.
    #[must_use]
    pub fn or(self, defaults: &Self) -> Self {
        fn or_list<T: Clone>(own: Vec<T>, default: &[T]) -> Vec<T> {
            if own.is_empty() {
                default.to_vec()
            } else {
                own
            }
        }
        // The two latency rules exclude each other, so they are inherited together.
        let latency = match (self.p95_factor, self.max_p95) {
            (None, None) => (defaults.p95_factor, defaults.max_p95),
            own => own,
        };
        Self {
            warmup: self.warmup.or(defaults.warmup),
            observe: self.observe.or(defaults.observe),
            timeout: self.timeout.or(defaults.timeout),
            interval: self.interval.or(defaults.interval),
            error_rate: self.error_rate.or(defaults.error_rate),
            p95_factor: latency.0,
            max_p95: latency.1,
            baseline: self.baseline.or_else(|| defaults.baseline.clone()),
            armed_for: self.armed_for.or(defaults.armed_for),
            thresholds: or_list(self.thresholds, &defaults.thresholds),
            history: self.history.or_else(|| defaults.history.clone()),
            promql: or_list(self.promql, &defaults.promql),
        }
    }

    /// Returns `warmup`, or its default.
    #[must_use]
    pub fn effective_warmup(&self) -> Duration {
        self.warmup.unwrap_or(Period::seconds(30)).duration()
    }

    /// Returns `for`, or its default. The default does not exceed `timeout`.
    #[must_use]
    pub fn effective_observe(&self) -> Duration {
        let default = Period::seconds(300);
        let default = self.timeout.map_or(default, |limit| limit.min(default));
        self.observe.unwrap_or(default).duration()
    }

    /// Returns `timeout`, or its default.
    #[must_use]
    pub fn effective_timeout(&self) -> Duration {
        let default = (self.effective_observe() * 2).clamp(Duration::from_secs(600), MAX_TIMEOUT);
        self.timeout.map_or(default, Period::duration)
    }

    /// Returns `interval`, or its default.
    #[must_use]
    pub fn effective_interval(&self) -> Duration {
        self.interval.unwrap_or(Period::seconds(5)).duration()
    }

    /// Validates the rules. Each error's pointer starts with `prefix`.
    #[must_use]
    pub fn problems(&self, prefix: &str) -> Vec<FieldError> {
        let mut problems = Vec::new();
        let mut require = |holds: bool, field: &str, detail: &str| {
            if !holds {
                problems.push(FieldError::new(format!("{prefix}/{field}"), detail));
            }
        };
        let timeout = self.effective_timeout();
        require(timeout <= MAX_TIMEOUT, "timeout", "must be at most 2h");
        let detail = "must not be longer than `timeout`, which is at most 2h";
        require(self.effective_observe() <= timeout, "for", detail);
        let is_short = self.effective_warmup() <= Duration::from_secs(3600);
        require(is_short, "warmup", "must be at most 1h");
        let is_valid = (1000..=60_000).contains(&self.effective_interval().as_millis());
        require(is_valid, "interval", "must be between 1s and 1m");
        let ErrorRateSpec { acceptable, limit } = self.error_rate.unwrap_or_default();
        let detail = "must be a fraction from 0.0001 up to `limit`, such as 0.01 for 1%";
        let is_valid = (0.0001..limit).contains(&acceptable);
        require(is_valid, "error_rate/acceptable", detail);
        let detail = "must be a fraction above 0 and at most 0.5, such as 0.05 for 5%";
        require(limit > 0.0 && limit <= 0.5, "error_rate/limit", detail);
        let is_valid = self.p95_factor.is_none_or(|f| (1.05..=100.0).contains(&f));
        require(is_valid, "p95_factor", "must be between 1.05 and 100");
        let is_single = self.p95_factor.is_none() || self.max_p95.is_none();
        let detail = "cannot be combined with `p95_factor`; remove one of them";
        require(is_single, "max_p95", detail);
        let is_percent =
            |check: &HistoryCheckSpec| check.availability > 1.0 && check.availability <= 100.0;
        let detail = "must be a percentage above 1 and at most 100, such as 99.9";
        let is_valid = self.history.as_ref().is_none_or(is_percent);
        require(is_valid, "history/availability", detail);
        self.check_thresholds(&mut require);
        self.check_promql(&mut require);
        problems
    }

    fn check_thresholds(&self, require: &mut impl FnMut(bool, &str, &str)) {
        let detail = "has too many entries; the limit is 8";
        require(self.thresholds.len() <= MAX_RULES, "thresholds", detail);
        for (n, threshold) in self.thresholds.iter().enumerate() {
            let field = format!("thresholds/{n}");
            let is_single = threshold.error_rate.is_some() != threshold.p95.is_some();
            require(is_single, &field, "must have either `error_rate` or `p95`");
            let is_valid = threshold.error_rate.is_none_or(|r| (0.0..1.0).contains(&r));
            let detail = "must be a fraction below 1, such as 0.05 for 5%";
            require(is_valid, &format!("{field}/error_rate"), detail);
            let fits = threshold.window.duration() <= self.effective_timeout();
            let detail = "is longer than the gate's `timeout`; shorten it or raise `timeout`";
            require(fits, &format!("{field}/for"), detail);
        }
    }

    fn check_promql(&self, require: &mut impl FnMut(bool, &str, &str)) {
        let detail = "has too many entries; the limit is 8";
        require(self.promql.len() <= MAX_RULES, "promql", detail);
        for (n, condition) in self.promql.iter().enumerate() {
            let field = format!("promql/{n}");
            let detail = "must be 1 to 64 letters, digits, `-`, `_` or `.`";
            require(
                super::is_id(&condition.name),
                &format!("{field}/name"),
                detail,
            );
            let is_unique = self.promql[..n].iter().all(|c| c.name != condition.name);
            let detail = "is used by an earlier condition; choose another name";
            require(is_unique, &format!("{field}/name"), detail);
            let is_valid = (1..=MAX_QUERY_BYTES).contains(&condition.query.trim().len());
            let detail = "must be a PromQL query of at most 2,048 bytes";
            require(is_valid, &format!("{field}/query"), detail);
            let bounds = [condition.min, condition.max];
            let has_bound = bounds.iter().any(Option::is_some);
            let are_finite = bounds.iter().flatten().all(|bound| bound.is_finite());
            require(
                has_bound && are_finite,
                &field,
                "must have a number in `min` or `max`",
            );
            let is_ordered = bounds[0].zip(bounds[1]).is_none_or(|(min, max)| min <= max);
            require(is_ordered, &format!("{field}/min"), "must not exceed `max`");
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn spec(value: Value) -> GateSpec {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn invalid_rules_name_their_field() {
        let query = json!({"name": "memory", "query": "up", "max": 1});
        for (value, pointer) in [
            (json!({"for": "20m", "timeout": "10m"}), "/gate/for"),
            (json!({"timeout": "3h"}), "/gate/timeout"),
            (json!({"interval": "100ms"}), "/gate/interval"),
            (
                json!({"error_rate": {"limit": 5}}),
                "/gate/error_rate/limit",
            ),
            (
                json!({"error_rate": {"acceptable": 0.1}}),
                "/gate/error_rate/acceptable",
            ),
            (json!({"p95_factor": 2, "max_p95": "1s"}), "/gate/max_p95"),
            (
                json!({"history": {"availability": 0.999, "for": "24h"}}),
                "/gate/history/availability",
            ),
            (json!({"thresholds": [{"for": "2m"}]}), "/gate/thresholds/0"),
            (
                json!({"promql": [{"name": "a", "query": "up"}]}),
                "/gate/promql/0",
            ),
            (json!({"promql": [query, query]}), "/gate/promql/1/name"),
        ] {
            let problems = spec(value.clone()).problems("/gate");
            let pointers: Vec<&str> = problems.iter().map(|p| p.pointer.as_str()).collect();
            assert_eq!(pointers, [pointer], "{value}");
        }
        assert_eq!(GateSpec::default().problems(""), []);
    }

    #[test]
    fn only_the_warmup_can_be_zero() {
        assert_eq!(
            spec(json!({"warmup": "0s"})),
            spec(json!({"warmup": "1ms"}))
        );
        for value in [json!({"for": "0s"}), json!({"warmup": "-1s"})] {
            assert!(serde_json::from_value::<GateSpec>(value).is_err());
        }
    }

    #[test]
    fn request_replaces_the_latency_rule_of_the_monitor() {
        let defaults = spec(json!({"p95_factor": 2, "for": "20m"}));
        let merged = spec(json!({"max_p95": "500ms"})).or(&defaults);
        assert_eq!(merged, spec(json!({"max_p95": "500ms", "for": "20m"})));
        assert_eq!(merged.effective_timeout(), Duration::from_secs(2400));
    }
}
