//! The values that a probe sent besides its credentials, which an error must not repeat.

use std::collections::{BTreeMap, BTreeSet};

use http::HeaderMap;
use http::header::{ACCEPT, CONTENT_TYPE};
use model::argument_secrets::argument_secrets;
use serde_json::Value;

use super::{MIN_SECRET_LEN, is_sensitive_header, looks_random};

/// Maximum number and size of the keys. The search for their parts is costly.
const MAX_KEYS: usize = 16;
const MAX_KEY_BYTES: usize = 4 << 10;
/// Maximum number of lines of one value that are also redacted alone.
const MAX_LINES: usize = 32;
/// Maximum number and total size of the values. Each costs a search of every text, and a server can
/// supply them through captures.
const MAX_VALUES: usize = 1024;
const MAX_VALUES_BYTES: usize = 1 << 20;
/// Maximum size of a name that labels a value.
const MAX_NAME_BYTES: usize = 128;

/// Header values and the strings in tool arguments.
#[derive(Default)]
pub(crate) struct Sent {
    /// Redacted only as a whole, because an error may use some of their words independently.
    pub(crate) values: Vec<String>,
    /// The name of the argument that has each value.
    pub(crate) names: BTreeMap<String, String>,
    /// The parts that look random, which are redacted like credentials.
    pub(crate) keys: Vec<String>,
    /// The arguments that are credentials, which are redacted even from a degraded probe.
    pub(crate) credentials: Vec<String>,
    /// Whether there are too many values to search for. No text may then be shown.
    pub(crate) is_too_large: bool,
}

impl Sent {
    pub(crate) fn new(header_values: Vec<String>, arguments: &[Value]) -> Self {
        let mut values = BTreeSet::from_iter(header_values);
        let mut names = BTreeMap::new();
        let mut bytes = 0;
        let mut rest = Vec::from_iter(arguments.iter().map(|it| (None::<&String>, it)));
        while let Some((name, value)) = rest.pop() {
            match value {
                Value::Null | Value::Bool(_) | Value::Number(_) => {}
                Value::String(text) if text.len() < MIN_SECRET_LEN => {}
                Value::String(text) => {
                    if !values.contains(text) {
                        bytes += text.len();
                    }
                    if values.len() > MAX_VALUES || bytes > MAX_VALUES_BYTES {
                        return Self {
                            is_too_large: true,
                            ..Self::default()
                        };
                    }

                    // A quote has single spaces, and may keep only one line.
                    let spaced = |it: &str| Vec::from_iter(it.split_whitespace()).join(" ");
                    values.extend(
                        text.lines()
                            .take(MAX_LINES)
                            .map(spaced)
                            .chain([spaced(text), text.clone()]),
                    );
                    let name = name.filter(|name| name.len() <= MAX_NAME_BYTES);
                    names.extend(name.cloned().map(|name| (text.clone(), name)));
                }
                Value::Array(items) => rest.extend(items.iter().map(|it| (name, it))),
                // Nested keys can be data, so only the argument itself is named.
                Value::Object(members) => {
                    rest.extend(members.iter().map(|(key, it)| (name.or(Some(key)), it)))
                }
            }
        }
        values.retain(|value| value.len() >= MIN_SECRET_LEN);
        names.retain(|_, name: &mut String| !values.iter().any(|it| name.contains(it)));
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_+".contains(c);
        let parts = values.iter().flat_map(|value| value.split(is_separator));
        let keys = parts.filter(|part| looks_random(part) && part.len() <= MAX_KEY_BYTES);
        let keys = keys.collect::<BTreeSet<_>>().into_iter().take(MAX_KEYS);
        let credentials = arguments.iter().filter_map(Value::as_object);
        let credentials = credentials.flat_map(argument_secrets);
        let credentials =
            credentials.filter(|it| (MIN_SECRET_LEN..=MAX_KEY_BYTES).contains(&it.len()));
        Self {
            credentials: credentials.take(MAX_KEYS).map(str::to_owned).collect(),
            keys: keys.map(str::to_owned).collect(),
            names,
            values: values.into_iter().collect(),
            is_too_large: false,
        }
    }
}

/// Returns the values of the headers that are not secrets already. Media types are left out, because
/// errors about them must stay readable.
pub(crate) fn header_values(headers: &HeaderMap) -> Vec<String> {
    let others = headers.iter().filter(|(name, _)| {
        !is_sensitive_header(name.as_str()) && ![ACCEPT, CONTENT_TYPE].contains(name)
    });
    let values = others.map(|(_, value)| String::from_utf8_lossy(value.as_bytes()).into_owned());
    values.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::redact::Scrubber;

    #[test]
    fn redacts_what_was_sent_and_keeps_the_rest_of_an_error() {
        let mut headers = HeaderMap::new();
        headers.insert("x-tenant", "acme-corp".parse().unwrap());
        headers.insert(ACCEPT, "application/json".parse().unwrap());
        let arguments = json!({ "to": [{ "mail": "a&b@example.com" }], "mode": "fast",
            "sql": "select *\n  from payroll",
            "query": "open database connections", "login": "as Zq7Xw9pL2vB8Kd4Rn6Ty" });
        let sent = Sent::new(header_values(&headers), &[arguments]);
        let scrubber = Scrubber::new(&sent.keys).with_values(&sent);
        for (echo, expected) in [
            ("no a&b@example.com!", "no [redacted to]!"),
            ("near select * from payroll!", "near [redacted]!"),
            ("no tenant acme-corp.", "no tenant [redacted]."),
            ("bad a%26b%40example.com!", "bad [redacted]!"),
            (r"bad a\u0026b@example.com!", "bad [redacted]!"),
            ("no hits for open datab…", "no hits for [redacted]…"),
            (
                "token ***L2vB8Kd4Rn6Ty expired",
                "token ***[redacted] expired",
            ),
            (
                "too many database connections",
                "too many database connections",
            ),
            ("fast needs application/json", "fast needs application/json"),
        ] {
            let mut text = echo.to_owned();
            scrubber.scrub(&mut text);
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn a_servers_captured_values_are_kept_within_limits() {
        let captured = |count| {
            let ids = Vec::from_iter((0..count).map(|id| format!("id{id:04}")));
            Sent::new(Vec::new(), &[json!({ "k".repeat(1000): ids })])
        };
        for (count, expected) in [(100, "no [redacted] here"), (3500, "[redacted]")] {
            let sent = captured(count);
            let names: usize = sent.names.values().map(String::len).sum();
            assert!(names < 10_000 && sent.values.len() < 2000, "{count}");

            let mut text = "no id0099 here".to_owned();
            Scrubber::new(&sent.keys)
                .with_values(&sent)
                .scrub(&mut text);
            assert_eq!(text, expected);
        }
    }
}
