//! Evaluates PromQL conditions with instant queries to the Prometheus HTTP API.
//!
//! Only a complete result of finite numbers can pass. See
//! <https://prometheus.io/docs/prometheus/latest/querying/api/#instant-queries>.

mod access;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api_types::gate_evidence::ConditionState;
use dial::{Dialer, EgressProxy, Origin};
use fetch::{CachedConnection, Fetch, fetch_over};
use http::{Method, StatusCode};
use model::Reason;
use model::monitor::PromqlSpec;
use serde::Deserialize;
use serde_json::Value;
use url::Url;

use access::Loaded;
pub use access::PrometheusAccess;

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response, which is enough for about a thousand series.
const MAX_RESPONSE_BYTES: usize = 256 << 10;
/// Thanos and VictoriaMetrics return partial results unless these parameters refuse them. Prometheus
/// ignores them, and Google's managed service rejects them.
const EXTENSIONS: [(&str, &str); 2] = [
    ("partial_response", "false"),
    ("deny_partial_response", "1"),
];
/// Maximum length of the server's error message, in characters.
const MAX_MESSAGE_CHARS: usize = 300;

/// A client for the server in `--prometheus-url`.
pub(crate) struct Prometheus {
    endpoint: Url,
    access: PrometheusAccess,
    dialer: Dialer,
    /// Whether a query has succeeded only without [`EXTENSIONS`].
    rejects_extensions: AtomicBool,
}

impl fmt::Debug for Prometheus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prometheus").finish_non_exhaustive()
    }
}

#[derive(Debug, Deserialize)]
struct QueryResponse {
    status: String,
    data: Option<Value>,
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
    pub(crate) fn new(base: &Url, access: PrometheusAccess, dialer: Dialer) -> Self {
        let mut endpoint = base.clone();
        let prefix = base.path().trim_end_matches('/');
        endpoint.set_path(&format!("{prefix}/api/v1/query"));
        Self {
            endpoint,
            access,
            dialer,
            rejects_extensions: AtomicBool::new(false),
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
        let access = self.access.clone();
        let access = tokio::task::spawn_blocking(move || access.load()).await;
        let access = access.map_err(|error| error.to_string())??;
        let mut url = self.endpoint.clone();
        url.query_pairs_mut()
            .extend_pairs([("query", query), ("timeout", "10s")]);
        if !self.rejects_extensions.load(Ordering::Relaxed) {
            let mut extended = url.clone();
            extended.query_pairs_mut().extend_pairs(EXTENSIONS);
            let (status, body) = self.send(&extended, &access, connection).await?;
            if ![StatusCode::BAD_REQUEST, StatusCode::UNPROCESSABLE_ENTITY].contains(&status) {
                return parse(status, &body, &access.secrets);
            }
        }
        // This is safe for any server, because a partial result is marked as such.
        let (status, body) = self.send(&url, &access, connection).await?;
        let samples = parse(status, &body, &access.secrets)?;
        self.rejects_extensions.store(true, Ordering::Relaxed);
        Ok(samples)
    }

    async fn send(
        &self,
        url: &Url,
        access: &Loaded,
        connection: &mut CachedConnection,
    ) -> Result<(StatusCode, bytes::Bytes), String> {
        let mut request = Fetch::new(Method::GET, url);
        (request.most_bytes, request.patience) = (MAX_RESPONSE_BYTES, QUERY_TIMEOUT);
        request.headers.extend(access.headers.clone());
        // The operator chose both the URL and the proxy, which resolves the name.
        let is_proxied = EgressProxy::for_url(&self.dialer, request.url).is_some();
        let origin = if is_proxied {
            Origin::Operator
        } else {
            Origin::Remote
        };
        let response = fetch_over(connection, &self.dialer, origin, request).await;
        let response = response.map_err(|error| {
            if error.reason == Some(Reason::DnsBlockedAddr) {
                return "the address of --prometheus-url is blocked; add it to --allow".to_owned();
            }
            format!("the query failed: {}", error.problem)
        })?;
        Ok((response.status, response.body))
    }
}

/// Returns the message of an error response, without `secrets`. Prometheus puts a string into
/// `error`, Google an object, and gateways such as Mimir's answer in plain text.
fn message(body: &[u8], secrets: &[String]) -> Option<String> {
    let mut text = match serde_json::from_slice::<Value>(body) {
        Ok(json) => {
            let mut places = ["/error", "/error/message", "/0/error/message", "/message"].iter();
            places
                .find_map(|place| json.pointer(place)?.as_str())?
                .to_owned()
        }
        Err(_) => String::from_utf8_lossy(body).trim().to_owned(),
    };
    for secret in secrets {
        text = text.replace(secret, "***");
    }
    let is_text = !text.is_empty() && !text.starts_with('<');
    is_text.then(|| model::text::line(&text, MAX_MESSAGE_CHARS))
}

/// Returns the samples of a complete, successful response.
fn parse(status: StatusCode, body: &[u8], secrets: &[String]) -> Result<Vec<Sample>, String> {
    // The body of such a response comes from a proxy, and could repeat a credential in any form.
    if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&status) {
        return Err(format!(
            "Prometheus returned {status}; check --prometheus-token-file, \
             --prometheus-username or --prometheus-header"
        ));
    }
    let response = match serde_json::from_slice::<QueryResponse>(body) {
        Ok(response) if status == StatusCode::OK && response.status == "success" => response,
        Err(_) if status.as_u16() < 400 || status == StatusCode::NOT_FOUND => {
            let fix = "check --prometheus-url";
            return Err(format!(
                "the response ({status}) is not from the query API; {fix}"
            ));
        }
        Ok(_) | Err(_) => {
            let message = message(body, secrets).unwrap_or_else(|| "no result".to_owned());
            return Err(format!("Prometheus returned {status}: {message}"));
        }
    };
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
        let is_outside = |rounded: f64| {
            below.is_some_and(|min| rounded < min) || above.is_some_and(|max| rounded > max)
        };
        let detail = format!(
            "{} is {bound}{}",
            rounded(value, is_outside),
            sample.series()
        );
        return (ConditionState::Failing, detail);
    }
    if let Some(sample) = samples.iter().find(|sample| !sample.number().is_finite()) {
        let detail = format!("the query returned no finite number{}", sample.series());
        return (ConditionState::NoData, detail);
    }
    let is_inside = |rounded: f64| {
        condition.min.is_none_or(|min| rounded >= min)
            && condition.max.is_none_or(|max| rounded <= max)
    };
    let values = || {
        samples
            .iter()
            .map(|sample| rounded(sample.number(), is_inside))
    };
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

/// Rounds to three significant digits, or to as many more as keep the value on its side of a bound.
fn rounded(value: f64, is_on_same_side: impl Fn(f64) -> bool) -> f64 {
    let mut candidates = (2..17).filter_map(|decimals| format!("{value:.decimals$e}").parse().ok());
    candidates
        .find(|rounded| is_on_same_side(*rounded))
        .unwrap_or(value)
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

    #[test]
    fn values_are_rounded_without_crossing_a_bound() {
        let condition = json!({ "name": "a", "query": "up", "max": 0.05 });
        let condition = serde_json::from_value(condition).unwrap();
        for (value, expected) in [
            ("0.7749999999999999", "0.775 is above"),
            ("0.050001234", "0.050001 is above"),
            ("+Inf", "inf is above"),
            ("0.0123456", "the value is 0.0123"),
        ] {
            let body = vector(&[value]).to_string();
            let samples = parse(200.try_into().unwrap(), body.as_bytes(), &[]).unwrap();
            let (_, detail) = compare(&condition, &samples);
            assert!(detail.starts_with(expected), "{detail}");
        }
    }

    fn state(status: u16, body: &Value) -> ConditionState {
        let condition = json!({ "name": "a", "query": "up", "max": 10 });
        let condition = serde_json::from_value(condition).unwrap();
        let samples = parse(status.try_into().unwrap(), body.to_string().as_bytes(), &[]);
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
    fn error_shows_the_message_of_the_server_without_secrets() {
        for (status, body, expected) in [
            (
                400,
                r#"{"status":"error","error":"parse error"}"#,
                ": parse error",
            ),
            (
                400,
                r#"{"error":{"code":400,"message":"Unknown name"}}"#,
                ": Unknown name",
            ),
            (
                429,
                "too many requests for s3cret\n",
                ": too many requests for ***",
            ),
            (
                502,
                "<html>Bad Gateway</html>",
                "502 Bad Gateway: no result",
            ),
            (404, "404 page not found", "check --prometheus-url"),
            (200, "<html>Log in</html>", "check --prometheus-url"),
        ] {
            let secrets = ["s3cret".to_owned()];
            let error = parse(status.try_into().unwrap(), body.as_bytes(), &secrets).unwrap_err();
            assert!(error.ends_with(expected), "{error}");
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
