//! Evaluates PromQL conditions with instant queries to the Prometheus HTTP API.
//!
//! Only a complete result of finite numbers can pass. See
//! <https://prometheus.io/docs/prometheus/latest/querying/api/#instant-queries>.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use api_types::gate_evidence::ConditionState;
use dial::{Dialer, Origin};
use fetch::{CachedConnection, Fetch, fetch_over};
use http::{HeaderValue, Method, StatusCode, header};
use model::Reason;
use model::monitor::PromqlSpec;
use serde::Deserialize;
use url::Url;

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response, which is enough for about a thousand series.
const MAX_RESPONSE_BYTES: usize = 256 << 10;
/// Sent with each query. Thanos and VictoriaMetrics return partial results unless they are refused,
/// and Prometheus ignores those two parameters.
const PARAMETERS: [(&str, &str); 3] = [
    ("timeout", "10s"),
    ("partial_response", "false"),
    ("deny_partial_response", "1"),
];

/// A client for the server in `--prometheus-url`.
pub(crate) struct Prometheus {
    endpoint: Url,
    token_file: Option<PathBuf>,
    dialer: Dialer,
}

impl fmt::Debug for Prometheus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prometheus").finish_non_exhaustive()
    }
}

#[derive(Debug, Deserialize)]
struct QueryResponse {
    status: String,
    data: Option<serde_json::Value>,
    error: Option<String>,
    warnings: Option<Vec<String>>,
    /// Set by a VictoriaMetrics cluster.
    #[serde(default, rename = "isPartial")]
    is_partial: bool,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "resultType", content = "result", rename_all = "lowercase")]
enum QueryResult {
    Scalar((f64, String)),
    Vector(Vec<Sample>),
}

#[derive(Debug, Deserialize)]
struct Sample {
    #[serde(default)]
    metric: BTreeMap<String, String>,
    /// The time and the value. A native histogram has none.
    value: Option<(f64, String)>,
}

impl Sample {
    fn number(&self) -> f64 {
        let number = self.value.as_ref().and_then(|(_, text)| text.parse().ok());
        number.unwrap_or(f64::NAN)
    }

    /// Returns the labels as ` for {job="docs"}`, or nothing if there are none.
    fn series(&self) -> String {
        let labels = self.metric.iter().filter(|(name, _)| *name != "__name__");
        let labels: Vec<String> = labels
            .map(|(name, value)| format!("{name}={value:?}"))
            .collect();
        if labels.is_empty() {
            return String::new();
        }
        format!(" for {{{}}}", labels.join(", "))
    }
}

impl Prometheus {
    /// Creates a client. `base` may have a path prefix.
    pub(crate) fn new(base: &Url, token_file: Option<PathBuf>, dialer: Dialer) -> Self {
        let mut endpoint = base.clone();
        let prefix = base.path().trim_end_matches('/');
        endpoint.set_path(&format!("{prefix}/api/v1/query"));
        Self {
            endpoint,
            token_file,
            dialer,
        }
    }

    /// Runs a condition's query. Returns its state, and its value or error as a phrase.
    pub(super) async fn evaluate(
        &self,
        condition: &PromqlSpec,
        connection: &mut CachedConnection,
    ) -> (ConditionState, String) {
        match self.query(&condition.query, connection).await {
            Ok(samples) => compare(condition, &samples),
            Err(problem) => (ConditionState::NoData, problem),
        }
    }

    async fn query(
        &self,
        query: &str,
        connection: &mut CachedConnection,
    ) -> Result<Vec<Sample>, String> {
        let mut url = self.endpoint.clone();
        url.query_pairs_mut()
            .append_pair("query", query)
            .extend_pairs(PARAMETERS);
        let mut request = Fetch::new(Method::GET, &url);
        (request.most_bytes, request.patience) = (MAX_RESPONSE_BYTES, QUERY_TIMEOUT);
        if let Some(path) = self.token_file.clone() {
            let token = bearer(path).await?;
            request.headers.insert(header::AUTHORIZATION, token);
        }
        let response = fetch_over(connection, &self.dialer, Origin::Remote, request).await;
        let response = response.map_err(|error| {
            if error.problem.starts_with(Reason::DnsBlockedAddr.as_str()) {
                return "the address of --prometheus-url is blocked; add it to --allow".to_owned();
            }
            format!("the query failed: {}", error.problem)
        })?;
        parse(response.status, &response.body)
    }
}

/// Reads the token for each query, so that it can be rotated.
async fn bearer(path: PathBuf) -> Result<HeaderValue, String> {
    let token = tokio::task::spawn_blocking(|| input::file::secret(path)).await;
    let token = token.unwrap_or_else(|error| Err(error.into()));
    let token = token.map_err(|error| format!("cannot read --prometheus-token-file: {error}"))?;
    let mut value = HeaderValue::from_str(&format!("Bearer {token}")).map_err(
        |_| "--prometheus-token-file contains characters that are not allowed in an HTTP header",
    )?;
    value.set_sensitive(true);
    Ok(value)
}

/// Returns the samples of a complete, successful response.
fn parse(status: StatusCode, body: &[u8]) -> Result<Vec<Sample>, String> {
    // The body of such a response comes from a proxy, and could repeat the token.
    if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&status) {
        return Err(format!(
            "Prometheus returned {status}; check --prometheus-token-file"
        ));
    }
    let response: QueryResponse = serde_json::from_slice(body).map_err(|_| {
        format!("the response ({status}) is not from the query API; check --prometheus-url")
    })?;
    if status != StatusCode::OK || response.status != "success" {
        let error = response.error.as_deref().unwrap_or("no result");
        return Err(format!("Prometheus returned {status}: {error}"));
    }
    // Some releases of Prometheus 2 list advice about the query among the warnings.
    let mut warnings = response.warnings.iter().flatten();
    if let Some(warning) = warnings.find(|text| !text.starts_with("PromQL info:")) {
        return Err(format!("the result may be incomplete: {warning}"));
    }
    if response.is_partial {
        return Err("the result is incomplete".to_owned());
    }
    match serde_json::from_value(response.data.unwrap_or_default()) {
        Ok(QueryResult::Vector(samples)) => Ok(samples),
        Ok(QueryResult::Scalar(value)) => Ok(vec![Sample {
            metric: BTreeMap::new(),
            value: Some(value),
        }]),
        Err(_) => Err("the query must return a scalar or an instant vector".to_owned()),
    }
}

/// Compares each sample with the bounds. A violation counts even if another sample is missing.
fn compare(condition: &PromqlSpec, samples: &[Sample]) -> (ConditionState, String) {
    for sample in samples {
        let value = sample.number();
        let below = condition.min.filter(|min| value < *min);
        let above = condition.max.filter(|max| value > *max);
        let bound = match (below, above) {
            (Some(min), _) => format!("below the minimum of {min}"),
            (_, Some(max)) => format!("above the maximum of {max}"),
            (None, None) => continue,
        };
        let detail = format!("{value} is {bound}{}", sample.series());
        return (ConditionState::Failing, detail);
    }
    if let Some(sample) = samples.iter().find(|sample| !sample.number().is_finite()) {
        let detail = format!("the query returned no finite number{}", sample.series());
        return (ConditionState::NoData, detail);
    }
    let values = || samples.iter().map(Sample::number);
    let detail = match (values().reduce(f64::min), values().reduce(f64::max)) {
        (Some(only), _) if samples.len() == 1 => format!("the value is {only}"),
        (Some(low), Some(high)) => format!("{} values from {low} to {high}", samples.len()),
        _ => {
            let detail = "the query returned no series".to_owned();
            return (ConditionState::NoData, detail);
        }
    };
    (ConditionState::Passing, detail)
}

#[cfg(test)]
mod tests {
    use ConditionState::{Failing, NoData, Passing};
    use serde_json::{Value, json};

    use super::*;

    fn vector(values: &[&str]) -> Value {
        let sample = |value| json!({ "metric": { "pod": "a" }, "value": [1.5, value] });
        let result: Vec<Value> = values.iter().map(sample).collect();
        json!({ "status": "success", "data": { "resultType": "vector", "result": result } })
    }

    fn state(status: u16, body: &Value) -> ConditionState {
        let condition = json!({ "name": "a", "query": "up", "max": 10 });
        let condition = serde_json::from_value(condition).unwrap();
        let samples = parse(status.try_into().unwrap(), body.to_string().as_bytes());
        samples.map_or(NoData, |samples| compare(&condition, &samples).0)
    }

    #[test]
    fn only_finite_samples_within_the_bounds_pass() {
        for (values, expected) in [
            (&["10", "-3e2"][..], Passing),
            (&["1", "10.01"], Failing),
            (&["NaN", "+Inf"], Failing),
            (&["1", "NaN"], NoData),
            (&["-Inf"], NoData),
            (&["many"], NoData),
            (&[], NoData),
        ] {
            assert_eq!(state(200, &vector(values)), expected, "{values:?}");
        }
    }

    #[test]
    fn partial_or_failed_response_is_no_data() {
        let histogram = json!({ "resultType": "vector", "result": [{ "histogram": [1, {}] }] });
        for (field, value, expected) in [
            ("warnings", json!(["remote_read: refused"]), NoData),
            ("warnings", json!(["PromQL info: not a counter"]), Passing),
            ("infos", json!(["PromQL info: not a counter"]), Passing),
            ("isPartial", json!(true), NoData),
            ("status", json!("error"), NoData),
            ("data", histogram, NoData),
            ("data", Value::Null, NoData),
        ] {
            let mut body = vector(&["1"]);
            body[field] = value;
            assert_eq!(state(200, &body), expected, "{body}");
        }
        for status in [206, 302, 401, 503] {
            assert_eq!(state(status, &vector(&["1"])), NoData, "{status}");
        }
    }
}
