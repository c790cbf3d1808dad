//! The options that set the rules of a gate.

use api_types::gates::GateRequest;
use clap::Args;
use model::monitor::{ErrorRateSpec, GateSpec, HistoryCheckSpec, PromqlSpec, ThresholdSpec};
use model::{MonitorId, Period, parse_warmup};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// The default ratio between the unacceptable and the acceptable error rate.
const LIMIT_RATIO: f64 = 5.0;

/// The rules of a gate. Those that are not given come from the monitor's `gate` field.
#[derive(Debug, Clone, Default, PartialEq, Args)]
#[command(next_help_heading = "Gate rules")]
pub(crate) struct RuleArgs {
    /// Time at the start in which results are ignored [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = parse_warmup)]
    warmup: Option<Period>,
    /// Minimum time to observe after the warm-up before promoting [default: 5m]
    #[arg(long = "for", value_name = "TIME")]
    observe: Option<Period>,
    /// Time after the warm-up at which the gate is inconclusive [default: twice --for, at least 10m]
    #[arg(long, value_name = "TIME")]
    timeout: Option<Period>,
    /// Time between probes from each agent, within the request caps [default: 5s]
    #[arg(long, value_name = "TIME")]
    interval: Option<Period>,
    /// Share of failed probes that is not rolled back, such as 1% or 0.01 [default: a fifth of
    /// --error-limit, or 1%]
    #[arg(long, value_name = "SHARE", value_parser = share)]
    error_rate: Option<f64>,
    /// Share of failed probes that is not promoted [default: five times --error-rate, or 5%]
    #[arg(long, value_name = "SHARE", value_parser = share)]
    error_limit: Option<f64>,
    /// A probe is slow if it takes this many times its agent's p95 before the deploy [default: 1.3]
    #[arg(long, value_name = "FACTOR", value_parser = finite, conflicts_with = "max_p95")]
    p95_factor: Option<f64>,
    /// A probe is slow if it takes longer than this
    #[arg(long, value_name = "TIME")]
    max_p95: Option<Period>,
    /// Take the normal latency from this monitor, such as the stable pool of a canary
    #[arg(long, value_name = "MONITOR")]
    baseline: Option<MonitorId>,
    /// Promote only after the server has reported this version
    #[arg(long, value_name = "VERSION")]
    expect_version: Option<String>,
    /// Keep watching for this long after a promotion, and send a rollback event if the version fails
    #[arg(long, value_name = "TIME")]
    armed_for: Option<Period>,
    /// Roll back above a fixed limit: `error_rate=5%,for=2m` or `p95=500ms,for=5m`. Repeatable
    #[arg(long, value_name = "RULE", value_parser = rule::<ThresholdSpec>)]
    threshold: Vec<ThresholdSpec>,
    /// Require a past availability in every region: `monitor=staging,availability=99.9,for=24h`
    #[arg(long, value_name = "RULE", value_parser = rule::<HistoryCheckSpec>)]
    history: Option<HistoryCheckSpec>,
    /// Require a PromQL result within `min` and `max`: `name=memory,max=2e9,for=1m,query=QUERY`,
    /// with the query last. Repeatable
    #[arg(long, value_name = "RULE", value_parser = rule::<PromqlSpec>)]
    promql: Vec<PromqlSpec>,
}

impl RuleArgs {
    /// Returns a request for a gate with these rules.
    pub(crate) fn request(&self, monitor: MonitorId) -> GateRequest {
        let shares = |acceptable, limit| Some(ErrorRateSpec { acceptable, limit });
        let error_rate = match (self.error_rate, self.error_limit) {
            (Some(acceptable), Some(limit)) => shares(acceptable, limit),
            (Some(acceptable), None) => shares(acceptable, (acceptable * LIMIT_RATIO).min(0.5)),
            (None, Some(limit)) => shares(limit / LIMIT_RATIO, limit),
            (None, None) => None,
        };
        GateRequest {
            expect_version: self.expect_version.clone(),
            warmup: self.warmup,
            observe: self.observe,
            timeout: self.timeout,
            interval: self.interval,
            error_rate,
            p95_factor: self.p95_factor,
            max_p95: self.max_p95,
            baseline: self.baseline.clone(),
            armed_for: self.armed_for,
            thresholds: self.threshold.clone(),
            history: self.history.clone(),
            promql: self.promql.clone(),
            ..GateRequest::new(monitor, GateSpec::default())
        }
    }
}

/// Parses a number. JSON would turn `NaN` and infinity into null, which removes the rule.
fn finite(text: &str) -> Result<f64, String> {
    let number = text
        .trim()
        .parse()
        .ok()
        .filter(|number: &f64| number.is_finite());
    number.ok_or_else(|| "must be a number, such as 1.5".to_owned())
}

/// Parses `5%` or `0.05`.
fn share(text: &str) -> Result<f64, String> {
    let share = match text.trim().strip_suffix('%') {
        Some(percent) => finite(percent).map(|percent| percent / 100.0),
        None => finite(text),
    };
    let share = share.ok().filter(|share| (0.0..1.0).contains(share));
    share.ok_or_else(|| {
        "must be a percentage such as 5%, or a fraction below 1 such as 0.05".to_owned()
    })
}

/// Parses `NAME=VALUE` pairs that commas separate. The value of `query` is the rest of the text.
fn rule<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let (mut fields, mut rest) = (Map::new(), text);
    while !rest.trim().is_empty() {
        let usage = "must be NAME=VALUE pairs that commas separate; see --help for an example";
        let (name, after) = rest.split_once('=').ok_or(usage)?;
        let name = name.trim().replace('-', "_");
        let pair = after.split_once(',').filter(|_| name != "query");
        let (value, next) = pair.unwrap_or((after, ""));
        let value = match name.as_str() {
            "error_rate" => share(value).map(Value::from),
            "availability" => finite(value.trim().trim_end_matches('%')).map(Value::from),
            "min" | "max" => finite(value).map(Value::from),
            _ => Ok(value.trim().into()),
        };
        let value = value.map_err(|problem| format!("{name}: {problem}"))?;
        if fields.insert(name.clone(), value).is_some() {
            return Err(format!("{name}: must not be given more than once"));
        }
        rest = next;
    }
    model::fields::read(Value::Object(fields)).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_may_contain_commas_and_equals_signs() {
        let query = r#"max(memory{job="a",pod=~"b"})"#;
        let read: PromqlSpec = rule(&format!("name=memory, max=2e9,for=1m,query={query}")).unwrap();
        assert_eq!((&*read.query, read.max), (query, Some(2e9)));
    }

    #[test]
    fn errors_name_the_field() {
        for (text, start) in [
            ("error_rate=5,for=2m", "error_rate: must be a percentage"),
            ("p95=1s,p95=2s", "p95: must not be given"),
            ("5%", "must be NAME=VALUE"),
        ] {
            let error = rule::<ThresholdSpec>(text).unwrap_err();
            assert!(error.starts_with(start), "{error}");
        }
        let read: ThresholdSpec = rule("error-rate=5%,for=2m").unwrap();
        assert_eq!(read.error_rate, Some(0.05));
    }
}
