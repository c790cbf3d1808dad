//! Parses query strings by the parameters that their operation declares.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use api_types::DateOrTime;
use axum::extract::FromRequestParts;
use http::StatusCode;
use http::request::Parts;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::Value;

use super::policy::Matched;
use super::problem::Problem;
use crate::base::clock::unix_ms;

/// The number of items on a page if a list has a default for `limit`.
pub(super) const DEFAULT_LIMIT: usize = 100;

/// A query parameter.
#[derive(Debug, Clone)]
pub(super) struct Parameter {
    pub(super) name: &'static str,
    pub(super) summary: &'static str,
    pub(super) schema: Value,
}

/// A deviation from the strict default, in which an unknown or repeated parameter is an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum QueryRule {
    IgnoreUnknown,
    /// A parameter may be repeated. If it takes a single value, the last one applies.
    AllowRepeated,
    /// An empty value of this parameter counts as absent.
    IgnoreEmpty(&'static str),
    /// Errors have the problem type `query` instead of `invalid-query`, and call a parameter a
    /// field. Released operations keep that type, because clients match on it.
    ReportAsFields,
}

/// The query parameters of an operation, and the rules for reading them.
#[derive(Debug, Clone, Default)]
pub(super) struct QuerySpec {
    pub(super) parameters: Vec<Parameter>,
    pub(super) rules: Vec<QueryRule>,
}

impl QuerySpec {
    /// Checks the names in a query string. The methods of [`Query`] check the values.
    pub(super) fn parse(&self, text: Option<&str>) -> Result<Query, Problem> {
        let has = |rule| self.rules.contains(&rule);
        let limit = self
            .find("limit")
            .and_then(|it| it.schema["maximum"].as_u64());
        let mut query = Query {
            values: Vec::new(),
            max_limit: limit
                .and_then(|max| max.try_into().ok())
                .unwrap_or(usize::MAX),
            reports_fields: has(QueryRule::ReportAsFields),
        };
        for (name, value) in url::form_urlencoded::parse(text.unwrap_or_default().as_bytes()) {
            let Some(name) = self.find(&name).map(|parameter| parameter.name) else {
                if has(QueryRule::IgnoreUnknown) {
                    continue;
                }
                return Err(query.reject(self.describe_unknown(&excerpt(&name))));
            };
            if value.is_empty() && has(QueryRule::IgnoreEmpty(name)) {
                continue;
            }
            if !has(QueryRule::AllowRepeated) && query.get(name).is_some() {
                return Err(query.invalid(name, "must not be given more than once"));
            }
            query.values.push((name, value.into_owned()));
        }
        Ok(query)
    }

    fn find(&self, name: &str) -> Option<&Parameter> {
        self.parameters
            .iter()
            .find(|parameter| parameter.name == name)
    }

    fn describe_unknown(&self, name: &str) -> String {
        let known = Vec::from_iter(self.parameters.iter().map(|it| it.name)).join(", ");
        if self.rules.contains(&QueryRule::ReportAsFields) {
            return format!("unknown field `{name}` in the query string; use {known}");
        }
        format!("{name}: unknown parameter; use {known}")
    }
}

/// The declared parameters that a request has. A handler that must report another error first
/// extracts `Result<Query, Problem>`.
#[derive(Debug)]
pub(super) struct Query {
    values: Vec<(&'static str, String)>,
    /// The declared maximum of `limit`.
    max_limit: usize,
    reports_fields: bool,
}

impl<S: Send + Sync> FromRequestParts<S> for Query {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let operation = parts.extensions.get::<Arc<Matched>>();
        let operation = operation.ok_or_else(|| Problem::internal("the route has no operation"))?;
        operation.query.parse(parts.uri.query())
    }
}

impl Query {
    /// Returns every value of a parameter, in the order of the query string.
    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let values = self.values.iter().filter(move |(known, _)| *known == name);
        values.map(|(_, value)| value.as_str())
    }

    /// Returns the last value of a parameter.
    pub(super) fn get(&self, name: &'static str) -> Option<&str> {
        self.all(name).last()
    }

    /// Like [`Self::get`], as an owned string.
    pub(super) fn text(&self, name: &'static str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }

    /// Parses every value of a parameter and returns the last. An error of `parse` becomes the
    /// problem's detail, after the parameter's name.
    pub(super) fn value<T, E: Display>(
        &self,
        name: &'static str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, Problem> {
        let last = self
            .all(name)
            .try_fold(None, |_, text| parse(text).map(Some));
        last.map_err(|error| self.invalid(name, error))
    }

    /// Parses a parameter whose values are repeated or separated by commas.
    pub(super) fn list<T, E: Display>(
        &self,
        name: &'static str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Vec<T>, Problem> {
        let values = self.all(name).flat_map(|text| text.split(','));
        let values: Result<_, E> = values.map(|text| parse(text.trim())).collect();
        values.map_err(|error| self.invalid(name, error))
    }

    /// Returns a boolean parameter, which is `false` if it is absent.
    pub(super) fn flag(&self, name: &'static str) -> Result<bool, Problem> {
        let fault = "is not valid; use true or false";
        let flag = self.value(name, |it| it.parse().map_err(|_| quoted(it, fault)))?;
        Ok(flag.unwrap_or_default())
    }

    pub(super) fn time(&self, name: &'static str) -> Result<Option<Timestamp>, Problem> {
        let fault = "is not an RFC 3339 timestamp, such as 2026-12-24T22:00:00Z";
        self.value(name, |it| it.parse().map_err(|_| quoted(it, fault)))
    }

    /// Returns `from` and `to`. Each is a timestamp, or a date in `zone`.
    pub(super) fn period(
        &self,
        zone: &TimeZone,
    ) -> Result<(Option<Timestamp>, Option<Timestamp>), Problem> {
        let fault = "is not an RFC 3339 timestamp, such as 2026-12-24T22:00:00Z, or a date";
        let parse = |text: &str| text.parse::<DateOrTime>().map_err(|_| quoted(text, fault));
        let from = self.value("from", parse)?;
        let to = self.value("to", parse)?;
        Ok((
            from.map(|from| from.start(zone)),
            to.map(|to| to.end(from, zone)),
        ))
    }

    /// Like [`Self::period`], in milliseconds since the Unix epoch. The ends must be in order.
    pub(super) fn period_ms(&self, zone: &TimeZone) -> Result<(Option<u64>, Option<u64>), Problem> {
        let (from, to) = self.period(zone)?;
        let (from, to) = (from.map(unix_ms), to.map(unix_ms));
        if from.zip(to).is_some_and(|(from, to)| from > to) {
            return Err(self.invalid("from", "must not be later than `to`"));
        }
        Ok((from, to))
    }

    /// Returns `limit`, which must be between 1 and its declared maximum.
    pub(super) fn limit(&self) -> Result<Option<usize>, Problem> {
        let max = self.max_limit;
        self.value("limit", |text| {
            let limit = text.parse().ok().filter(|limit| (1..=max).contains(limit));
            limit.ok_or_else(|| format!("must be between 1 and {max}, as in ?limit=100"))
        })
    }

    /// Returns `wait`, which is zero if it is absent.
    pub(super) fn wait(&self) -> Result<Duration, Problem> {
        let fault = "must be a duration, as in ?wait=25s";
        let wait = self.value("wait", |text| {
            input::duration::parse(text).map_err(|_| fault)
        })?;
        Ok(wait.unwrap_or_default())
    }

    /// Returns `after` for a list whose items have numbers.
    pub(super) fn after_number(&self) -> Result<Option<u64>, Problem> {
        let fault = "must be the `next_after` of the previous page";
        self.value("after", |it| it.parse().map_err(|_| fault))
    }

    fn invalid(&self, name: &str, fault: impl Display) -> Problem {
        let problem = self.reject(format!("{name}: {fault}"));
        problem.at_parameter(name, fault.to_string())
    }

    fn reject(&self, detail: String) -> Problem {
        if self.reports_fields {
            return Problem::new(StatusCode::BAD_REQUEST, "query", detail);
        }
        invalid_query(detail)
    }
}

/// Rejects the value of one parameter.
pub(super) fn invalid_parameter(name: &str, fault: impl Display) -> Problem {
    invalid_query(format!("{name}: {fault}")).at_parameter(name, fault.to_string())
}

pub(super) fn invalid_query(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, "invalid-query", detail)
}

/// Returns a message that quotes an invalid value and then describes its `fault`.
pub(super) fn quoted(value: &str, fault: impl Display) -> String {
    format!("`{}` {fault}", excerpt(value))
}

/// Shortens and escapes a client's text for an error message.
fn excerpt(text: &str) -> String {
    model::text::line(text, 40)
}
