//! The options of `add` and `edit` that set a monitor's fields.

use clap::Args;
use model::file::{self, DefinitionFile, Format, Problems, Source};
use model::{MonitorDefinition, MonitorId, clear_preset_span};
use serde_json::{Map, Value, json};

use super::Error;
use crate::monitor_file::Variables;

/// Fields whose keys may contain dots.
const MAPS: [&str; 4] = ["labels", "agent_labels", "headers", "severities"];

/// Values for a monitor's fields. `${VAR}` in any of them is expanded as in a file.
#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct Settings {
    /// Time between probes from each agent, such as 30s or 5m
    #[arg(long, value_name = "TIME")]
    interval: Option<String>,
    /// Probe only from these regions
    #[arg(
        long,
        visible_alias = "region",
        value_name = "REGION,…",
        value_delimiter = ','
    )]
    regions: Vec<String>,
    /// Set this label. Repeatable
    #[arg(long, short, value_name = "NAME=VALUE")]
    label: Vec<String>,
    /// Send this header with every request, and store its value as a secret. `${VAR}` is replaced
    /// with the environment variable. Repeatable
    #[arg(long, short = 'H', value_name = "NAME: VALUE")]
    header: Vec<String>,
    /// Team or person to contact, which every notification shows
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// URL of the runbook, which every notification links to
    #[arg(long, value_name = "URL")]
    runbook: Option<String>,
    /// Set any field, such as `max_agents=3` or `calls.0.name=search`. VALUE is parsed as JSON if
    /// possible, and is otherwise a string. Repeatable
    #[arg(long, value_name = "FIELD=VALUE")]
    set: Vec<String>,
}

impl Settings {
    /// Writes the values into a monitor's fields. No error quotes a value, which may be a secret.
    pub(crate) fn apply(&self, fields: &mut Value) -> Result<(), Error> {
        let texts = [
            ("interval", &self.interval),
            ("owner", &self.owner),
            ("runbook", &self.runbook),
        ];
        for (field, text) in texts {
            if let Some(text) = text {
                fields[field] = json!(text);
            }
        }
        if !self.regions.is_empty() {
            fields["regions"] = json!(self.regions);
        }
        for label in &self.label {
            let (name, value) = split(label, '=', "--label: expected NAME=VALUE")?;
            set(fields, &["labels", name], value.into())?;
        }
        for header in &self.header {
            let (name, value) = split(header, ':', "--header: expected NAME: VALUE")?;
            set(fields, &["headers", name], value.trim().into())?;
        }
        let is_preset = |setting: &String| setting.trim_start().starts_with("policy.preset");
        if self.set.iter().any(is_preset)
            && let Some(policy) = fields.get_mut("policy")
        {
            clear_preset_span(policy);
        }
        self.set
            .iter()
            .try_for_each(|setting| set_field(fields, setting))
    }
}

/// The lists that `--set` also accepts as names with commas between them.
const NAME_LISTS: [&str; 2] = ["ignore_warnings", "ignore_tools"];

/// Applies the value of one `--set`.
pub(crate) fn set_field(fields: &mut Value, setting: &str) -> Result<(), Error> {
    let (field, text) = split(setting, '=', "--set: expected FIELD=VALUE")?;
    let path = path(field);
    let is_text =
        path.iter().rev().nth(1).is_some_and(|it| MAPS.contains(it)) && path[0] != "calls";
    let json = serde_json::from_str(text).ok().filter(|_| !is_text);
    if json.is_none() && NAME_LISTS.contains(&field) {
        let names = text.trim_matches(['[', ']']).split(',').map(str::trim);
        return set(
            fields,
            &path,
            names.filter(|name| !name.is_empty()).collect(),
        );
    }
    set(fields, &path, json.unwrap_or_else(|| text.into()))
}

fn split<'a>(text: &'a str, separator: char, hint: &str) -> Result<(&'a str, &'a str), Error> {
    let parts = text.split_once(separator);
    let parts = parts.map(|(name, value)| (name.trim(), value));
    let parts = parts.filter(|(name, _)| !name.is_empty());
    parts.ok_or_else(|| Error::Usage(hint.to_owned()))
}

/// Splits a field name such as `calls.0.name` into its parts.
fn path(field: &str) -> Vec<&str> {
    match field.split_once('.') {
        Some((map, key)) if MAPS.contains(&map) => vec![map, key],
        Some(_) | None => field.split('.').collect(),
    }
}

/// Returns the key of an existing header whose name differs from the last part only in case.
fn same_header(fields: &Value, path: &[&str]) -> Option<String> {
    let ["headers", name] = path else {
        return None;
    };
    let mut known = fields["headers"].as_object()?.keys();
    known.find(|key| key.eq_ignore_ascii_case(name)).cloned()
}

/// Sets a field, and creates the maps and lists that lead to it.
pub(super) fn set(fields: &mut Value, path: &[&str], value: Value) -> Result<(), Error> {
    if let Some(known) = same_header(fields, path) {
        fields["headers"][known] = value;
        return Ok(());
    }
    let is_in_map = MAPS.contains(&path[0]);
    let mut at = fields;
    for name in path {
        let index = name.parse::<usize>().ok().filter(|_| !is_in_map);
        if at.is_null() {
            *at = index.map_or_else(|| Map::new().into(), |_| Value::Array(Vec::new()));
        }
        at = match (at, index) {
            (Value::Object(map), _) => map.entry(*name).or_insert(Value::Null),
            (Value::Array(list), Some(index)) if index <= list.len() => {
                list.resize(list.len().max(index + 1), Value::Null);
                &mut list[index]
            }
            _ => {
                let [field, name] = [&*path.join("."), name].map(crate::table::text);
                return Err(Error::Usage(format!(
                    "--set {field}: there is no field or list position `{name}`; list positions \
                     start at 0"
                )));
            }
        };
    }
    *at = value;
    Ok(())
}

/// Removes a field, so that it has its default. Returns whether it was set.
pub(crate) fn unset(fields: &mut Value, field: &str) -> bool {
    if field == "policy.preset"
        && let Some(policy) = fields.get_mut("policy")
    {
        clear_preset_span(policy);
    }
    let path = path(field);
    let header = same_header(fields, &path);
    let Some((name, parents)) = path.split_last() else {
        return false;
    };
    let parent = parents.iter().try_fold(fields, |at, name| {
        match name.parse::<usize>().ok().filter(|_| at.is_array()) {
            Some(index) => at.get_mut(index),
            None => at.get_mut(*name),
        }
    });
    match (parent, name.parse::<usize>()) {
        (Some(Value::Object(map)), _) => map.remove(header.as_deref().unwrap_or(name)).is_some(),
        (Some(Value::Array(list)), Ok(index)) if index < list.len() => {
            list.remove(index);
            true
        }
        _ => false,
    }
}

/// Parses the text of a file that must define exactly one monitor.
pub(super) fn parse_file(
    source: Source<'_>,
    variables: &Variables,
) -> Result<(MonitorId, MonitorDefinition), String> {
    let file = parse(source, variables);
    only_monitor(file.map_err(|problems| problems.to_string())?)
}

fn parse(source: Source<'_>, variables: &Variables) -> Result<DefinitionFile, Problems> {
    file::parse_definitions(&[source], &|name| variables.value(name), &[], &mut |_| {
        Ok(())
    })
}

fn only_monitor(file: DefinitionFile) -> Result<(MonitorId, MonitorDefinition), String> {
    let Ok([(id, mut spec)]) = <[_; 1]>::try_from(file.monitors) else {
        return Err("the file must define exactly one monitor".to_owned());
    };
    Variables::mark_kept_secrets(&id, &mut spec)?;
    Ok((id, spec))
}

/// Parses the fields of one monitor, including its `name` if it has one, as if they were in a file.
pub(crate) fn parse_fields(
    fields: &Value,
    variables: &Variables,
) -> Result<(MonitorId, MonitorDefinition), Error> {
    let source = Source {
        name: "command line",
        text: &json!({ "monitors": [fields] }).to_string(),
        format: Format::Json,
    };
    let file = parse(source, variables);
    let file = file.map_err(|problems| Error::Usage(without_location(&problems)))?;
    only_monitor(file).map_err(Error::Usage)
}

/// Formats each problem with its field alone, because the user wrote no file.
pub(crate) fn without_location(problems: &Problems) -> String {
    let lines = problems.list.iter().map(|problem| {
        let field = problem.pointer.trim_start_matches('/').replace('/', ".");
        if field.is_empty() || problem.detail.starts_with(&format!("{field}: ")) {
            problem.detail.clone()
        } else {
            format!("{field}: {}", problem.detail)
        }
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(settings: &[&str]) -> Result<Value, Error> {
        let mut fields = json!({ "headers": { "X-Key": "old" }, "calls": [{ "name": "a" }] });
        let settings = Settings {
            set: settings.iter().map(ToString::to_string).collect(),
            ..Settings::default()
        };
        settings.apply(&mut fields).map(|()| fields)
    }

    #[test]
    fn sets_and_unsets_nested_fields() {
        let settings = [
            "calls.1.name=b",
            "calls.0.arguments.n=1",
            "expect.tools.0=a",
            "labels.app.io/1=1.10",
            "headers.x-key=a=b",
        ];
        let mut fields = with(&settings).unwrap();
        let expected = json!({
            "calls": [{ "name": "a", "arguments": { "n": 1 } }, { "name": "b" }],
            "expect": { "tools": ["a"] },
            "labels": { "app.io/1": "1.10" },
            "headers": { "X-Key": "a=b" },
        });
        assert_eq!(fields, expected);
        for field in ["calls.0", "expect", "labels.app.io/1", "headers.x-key"] {
            assert!(unset(&mut fields, field), "{field}");
        }
        assert!(!unset(&mut fields, "calls.1.name"));
        let expected = json!({ "calls": [{ "name": "b" }], "labels": {}, "headers": {} });
        assert_eq!(fields, expected);
    }

    #[test]
    fn errors_do_not_quote_the_value() {
        for setting in ["s3cret", "=s3cret", "calls.5.name=s3cret", "calls.x=s3cret"] {
            let error = with(&[setting]).unwrap_err().to_string();
            assert!(error.starts_with("--set") && !error.contains("s3cret"));
        }
    }
}
