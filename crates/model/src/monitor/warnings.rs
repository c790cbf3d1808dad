//! Finds values that are valid but probably do not do what the user meant.

use std::borrow::Cow;
use std::collections::BTreeMap;

use input::text::{describe_lookalike, is_invisible};

use super::policy::PAGE_ON_REFUSAL;
use super::{FieldError, MonitorDefinition};
use crate::placeholder::is_placeholder;
use crate::text::line;

/// The values of the `slo` label that `deploy/prometheus/budgets.rules.yml` matches.
const OBJECTIVES: [&str; 4] = ["99", "99.5", "99.95", "99.99"];
/// The objective that the rules use for every other value.
const DEFAULT_OBJECTIVE: &str = "99.9";

/// Returns whether `name` follows the convention for environment variables closely enough to be
/// shown in a message. A secret that merely starts with `$` almost never does.
pub(crate) fn is_variable_name(name: &str) -> bool {
    const WORDS: [&str; 7] = ["_", "TOKEN", "KEY", "SECRET", "PASSWORD", "HOST", "URL"];
    let is_allowed = |b: u8| b.is_ascii_uppercase() || b.is_ascii_digit() || b == b'_';
    name.len() <= 64
        && name.bytes().all(is_allowed)
        && !name.starts_with(|c: char| c.is_ascii_digit())
        && WORDS.iter().any(|word| name.contains(word))
}

/// If `word` is a variable in a syntax that Parallax does not expand, returns the name to suggest.
fn unexpanded(word: &str) -> Option<&str> {
    const FORMS: [(&str, &str); 6] = [
        ("$env:", ""),
        ("$(", ")"),
        ("$", ""),
        ("%", "%"),
        ("{env:", "}"),
        ("{{", "}}"),
    ];
    let inside = |(open, close): (&str, &str)| word.strip_prefix(open)?.strip_suffix(close);
    let name = FORMS.into_iter().find_map(inside)?;
    let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
    is_name.then_some(if is_variable_name(name) { name } else { "NAME" })
}

/// Returns whether a part of a URL was left as an example had it. `is_secret` is set for the value
/// of a parameter such as `api_key`. Elsewhere, ordinary words and numbers are no placeholders.
fn is_example(part: &str, is_secret: bool) -> bool {
    const ORDINARY: [&str; 7] = [
        "admin", "apikey", "example", "password", "secret", "token", "www",
    ];
    let encloses = |open, close| part.find(open).is_some_and(|at| part[at..].contains(close));
    let word = part.replace(['-', '_'], "");
    let is_word = ORDINARY.iter().any(|it| it.eq_ignore_ascii_case(&word));
    let is_ordinary =
        (is_word && part != part.to_uppercase()) || part.bytes().all(|b| b.is_ascii_digit());
    let is_json = part.contains(['"', ':']);
    encloses('<', '>')
        || (encloses('{', '}') && !is_json && !part.contains("{}"))
        || (is_placeholder(part) && (is_secret || !is_ordinary))
}

fn variable_warning(pointer: String, place: &str, name: &str) -> FieldError {
    let detail = format!(
        "{place} seems to contain a variable that was not expanded, so its name is sent instead \
         of its value; in a monitor file, write ${{{name}}}"
    );
    FieldError::new(pointer, detail)
}

impl MonitorDefinition {
    /// Returns warnings about valid values that are probably mistakes. Each detail names its field,
    /// and none includes a secret.
    #[must_use]
    pub fn warnings(&self) -> Vec<FieldError> {
        let mut warnings = Vec::new();
        self.variable_warnings(&mut warnings);
        self.url_warnings(&mut warnings);
        self.maintenance_warnings(&mut warnings);
        self.label_warnings(&mut warnings);
        self.invisible_warnings(&mut warnings);
        let mut names: BTreeMap<String, &str> = BTreeMap::new();
        for name in self.headers.keys() {
            if let Some(other) = names.insert(name.to_ascii_lowercase(), name) {
                let (name, other) = (line(name, 40), line(other, 40));
                let detail = format!(
                    "the headers `{other}` and `{name}` differ only in letter case, which HTTP \
                     ignores; remove one of them"
                );
                warnings.push(FieldError::new(format!("/headers/{name}"), detail));
            }
        }
        warnings
    }

    fn invisible_warnings(&self, warnings: &mut Vec<FieldError>) {
        for (name, value) in &self.headers {
            let found = value.expose().chars().find(|c| is_invisible(*c));
            if let Some(character) = found.and_then(describe_lookalike) {
                let name = line(name, 40);
                let detail = format!(
                    "the header `{name}` contains {character}, which is sent to the server; \
                     retype the value in plain text"
                );
                warnings.push(FieldError::new(format!("/headers/{name}"), detail));
            }
        }
    }

    fn variable_warnings(&self, warnings: &mut Vec<FieldError>) {
        for (name, value) in &self.headers {
            if let Some(variable) = value.expose().split([' ', '=', ';']).find_map(unexpanded) {
                let name = line(name, 40);
                let place = format!("the header `{name}`");
                warnings.push(variable_warning(
                    format!("/headers/{name}"),
                    &place,
                    variable,
                ));
            }
        }
        let secret = self
            .authorization
            .as_ref()
            .and_then(|a| a.client_secret.as_ref());
        if let Some(variable) = secret.and_then(|secret| unexpanded(secret.expose())) {
            let pointer = "/authorization/client_secret".to_owned();
            warnings.push(variable_warning(pointer, "`client_secret`", variable));
        }
    }

    fn url_warnings(&self, warnings: &mut Vec<FieldError>) {
        let url = self.url.as_url();
        // `%NAME%` can look like percent-encoding, and other forms are hidden by it.
        let raw = url.as_str().split(['/', '=', '&', '?']);
        let raw = raw.filter(|part| part.starts_with('%'));
        let segments = url.path().split('/');
        let decoded = segments.flat_map(|it| url::form_urlencoded::parse(it.as_bytes()));
        let mut parts: Vec<_> = raw.map(|part| (Cow::from(part), false)).collect();
        for (name, value) in decoded.chain(url.query_pairs()) {
            let is_secret = crate::header::is_credential(&name);
            parts.push(if value.is_empty() {
                (name, false)
            } else {
                (value, is_secret)
            });
        }
        let variable = parts.iter().find_map(|(part, is_secret)| {
            let word = part.rsplit(' ').next().unwrap_or_default();
            // Names such as `$metadata` and `$filter` are legitimate.
            let is_route = word.starts_with('$') && !word.contains(['(', ':']) && !is_secret;
            unexpanded(word).filter(|name| *name != "NAME" || !is_route)
        });
        let in_host = url.host_str().is_some_and(|host| host.contains('$'));
        let is_example = |(part, is_secret): &(Cow<'_, str>, bool)| is_example(part, *is_secret);
        if let Some(variable) = variable.or(in_host.then_some("NAME")) {
            warnings.push(variable_warning("/url".to_owned(), "the URL", variable));
        } else if parts.iter().any(is_example) {
            let detail = "the URL seems to contain a placeholder such as `<your-api-key>`, which \
                          is sent as it is; replace it with the real value";
            warnings.push(FieldError::new("/url", detail));
        }
    }

    fn maintenance_warnings(&self, warnings: &mut Vec<FieldError>) {
        for (n, window) in self.maintenance.iter().enumerate() {
            if let Some(corrected) = window.corrected_cron() {
                let detail = format!(
                    "`cron` has surplus text in a day, and is read as `{}`; write that instead",
                    line(&corrected, 80)
                );
                warnings.push(FieldError::new(format!("/maintenance/{n}/cron"), detail));
            }

            let fields = window.cron.iter().flat_map(|cron| cron.split_whitespace());
            let [_, _, day, _, weekday] = fields.collect::<Vec<_>>()[..] else {
                continue;
            };
            let is_any = |field: &str| matches!(field.split(',').next(), Some("*" | "?"));
            if !is_any(day) && !is_any(weekday) && !weekday.starts_with('+') {
                let (day, weekday) = (line(day, 40), line(weekday, 40));
                let detail = format!(
                    "`cron` sets both day fields, so maintenance starts on the days `{day}` of the \
                     month and also on every `{weekday}`; write `+{weekday}` to require both, or \
                     use `*` for the day of the month and `WED#1` for the first Wednesday"
                );
                warnings.push(FieldError::new(format!("/maintenance/{n}/cron"), detail));
            }
        }
    }

    fn label_warnings(&self, warnings: &mut Vec<FieldError>) {
        let mut exported: BTreeMap<String, &str> = BTreeMap::new();
        for (name, value) in &self.labels {
            let shown = line(name, 40);
            let mut warn = |detail: String| {
                warnings.push(FieldError::new(format!("/labels/{shown}"), detail));
            };
            let metric_name = metric_label_name(name);
            if let Some(other) = exported.insert(metric_name.clone(), name) {
                warn(format!(
                    "the labels `{}` and `{shown}` both get the name `{}` in metrics, so only the \
                     value of `{shown}` is exported; rename one of them",
                    line(other, 40),
                    line(&metric_name, 46),
                ));
            }
            let number = value.trim_end_matches(['%', ' ']);
            let is_default = number.trim_end_matches('0') == DEFAULT_OBJECTIVE;
            if name == "slo" && !is_default && !OBJECTIVES.contains(&value.as_str()) {
                warn(format!(
                    "the alert rules do not know the value `{}` of the label `slo`, so they use \
                     {DEFAULT_OBJECTIVE} %; write exactly 99, 99.5, 99.9, 99.95 or 99.99",
                    line(value, 40),
                ));
            } else if name != "slo" && name.eq_ignore_ascii_case("slo") {
                warn(format!(
                    "the alert rules ignore the label `{shown}`; rename it to `slo`"
                ));
            }
            let is = |word: &str| value.trim().eq_ignore_ascii_case(word);
            let is_choice = name.replace('-', "_").eq_ignore_ascii_case(PAGE_ON_REFUSAL);
            if is_choice && (name != PAGE_ON_REFUSAL || !is("true") && !is("false")) {
                warn(format!(
                    "the label `{shown}` has no effect; to page for every refusal, write exactly \
                     `{PAGE_ON_REFUSAL}: true`"
                ));
            }
        }
    }
}

/// Converts the name of a monitor's label to its name in Prometheus metrics.
#[must_use]
pub fn metric_label_name(name: &str) -> String {
    let legal = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    format!("label_{}", name.chars().map(legal).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn warnings(mut fields: Value) -> String {
        let url = fields.as_object_mut().unwrap().entry("url");
        url.or_insert("https://a/mcp".into());
        let spec: MonitorDefinition = serde_json::from_value(fields).unwrap();
        spec.warnings().into_iter().map(|w| w.detail).collect()
    }

    #[test]
    fn reports_likely_mistakes() {
        let table = [
            (
                json!({"headers": {"a": "Bearer $DOCS_TOKEN"}}),
                "write ${DOCS_TOKEN}",
            ),
            (json!({"headers": {"a": "%API_KEY%"}}), "write ${API_KEY}"),
            (
                json!({"headers": {"a": "Bearer $env:MY_KEY"}}),
                "write ${MY_KEY}",
            ),
            (
                json!({"headers": {"a": "Bearer\u{a0}s3cret"}}),
                "a no-break space",
            ),
            (json!({"headers": {"a": "$s3cret"}}), "write ${NAME}"),
            (
                json!({"headers": {"a": "1", "A": "2"}}),
                "differ only in letter case",
            ),
            (json!({"url": "https://$HOST/mcp"}), "the URL seems"),
            (json!({"url": "https://a/?k=$API_KEY"}), "write ${API_KEY}"),
            (
                json!({"labels": {"slo": "99.5%"}}),
                "99, 99.5, 99.9, 99.95 or 99.99",
            ),
            (json!({"labels": {"slo": "99.50"}}), "`99.50`"),
            (json!({"labels": {"SLO": "99"}}), "rename it to `slo`"),
            (json!({"labels": {"page_on_refusal": "1"}}), "no effect"),
            (json!({"labels": {"page-on-refusal": "true"}}), "no effect"),
            (
                json!({"labels": {"a-b": "1", "a.b": "2"}}),
                "the name `label_a_b`",
            ),
        ];
        for (fields, expected) in table {
            let found = warnings(fields);
            assert!(
                found.contains(expected) && !found.contains("s3cret"),
                "{found}"
            );
        }
    }

    #[test]
    fn accepts_intended_values() {
        let fields = json!({"url": "https://a/$metadata", "headers": {"a": "pa$SWORD $5"}});
        assert_eq!(warnings(fields), "");
        for slo in ["99", "99.5", "99.9", "99.90", "99.9%", "99.95", "99.99"] {
            assert_eq!(warnings(json!({"labels": {"slo": slo}})), "");
        }
    }

    #[test]
    fn a_placeholder_of_a_header_is_also_found_in_a_url() {
        let forms = "<your-api-key>|sk-<key>|<your key>|${token}|{{ token }}|{{API_KEY}}|{api_key}|\
                     YOUR_API_KEY|your-token-here|API_KEY|changeme|xxxx|****|$DB_KEY|%DB_KEY%|\
                     $env:key|$(key)|{env:key}";
        for form in forms.split('|') {
            for url in [
                "https://a/@/mcp",
                "https://a/?v=1&apiKey=@",
                "https://a/?p=@",
            ] {
                let found = warnings(json!({ "url": url.replace('@', form) }));
                assert!(found.starts_with("the URL seems"), "{form} in {url}");
            }
        }
        for value in ["token", "000", "$s3cret", "Bearer%20changeme"] {
            let found = warnings(json!({ "url": format!("https://a/?auth={value}") }));
            assert!(
                found.contains("the URL") && !found.contains("s3cret"),
                "{value}"
            );
        }
        for rest in [
            "admin/token/Example/www/111/mcp",
            "api-key/mcp/?role=admin&limit=111&$filter=x&apiKey=4f1c9a",
            r#"?config={"debug":true}&options={}&q=a%20b&flag"#,
        ] {
            assert_eq!(warnings(json!({ "url": format!("https://a/{rest}") })), "");
        }
    }

    #[test]
    fn warns_if_either_day_field_starts_maintenance() {
        for (days, is_either) in [
            ("1-7 * WED", true),
            ("L * 5", true),
            ("*/2  * MON-FRI", true),
            ("1-7 * +WED", false),
            ("* * WED#1", false),
            ("1 * ?", false),
        ] {
            let window = json!({ "cron": format!("0 0 {days}"), "for": "1h" });
            let found = warnings(json!({ "maintenance": [window] }));
            assert_eq!(found.contains("`WED#1`"), is_either, "{days}");
        }
    }

    #[test]
    fn a_day_with_surplus_text_is_corrected_with_a_warning() {
        for (days, corrected) in [("15W5 * *", true), ("15W * *", false), ("* * 5#L", false)] {
            let window = json!({ "cron": format!("0 0 {days}"), "for": "1h" });
            let found = warnings(json!({ "maintenance": [window] }));
            assert_eq!(
                found.contains("is read as `0 0 15W * *`"),
                corrected,
                "{days}"
            );
            assert_eq!(found.contains("surplus"), corrected, "{days}");
        }
    }

    #[test]
    fn objectives_are_those_of_the_alert_rules() {
        let rules = include_str!("../../../../deploy/prometheus/budgets.rules.yml");
        let values = rules.split("label_slo=\"").skip(1);
        let values: Vec<&str> = values.filter_map(|rest| rest.split('"').next()).collect();
        assert_eq!(values, OBJECTIVES);
    }
}
