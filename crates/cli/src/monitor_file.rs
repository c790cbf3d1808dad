//! Writes monitors and resources as a file that `parallax apply` reads back unchanged.

mod variables;

use std::collections::{BTreeMap, BTreeSet};

use api_types::monitors::Monitor;
use api_types::resources::Resource;
use model::file::Format;
use model::{
    HIDDEN, MonitorDefinition, MonitorId, UrlSecrets, hidden_url_fields, without_defaults,
};
use resource::{KEEP_MONITORS, Kind, Spec};
use serde::Serialize;
use serde_json::{Map, Value, json};

use variables::SECRET_PREFIX;
pub(crate) use variables::Variables;

/// Prefix of the variables that stand for the secrets of channels. Their default keeps the stored secret.
const CHANNEL_SECRET_PREFIX: &str = "CHANNEL_SECRET_";

/// The definitions of monitors and resources, with a placeholder for each secret.
#[derive(Default, Serialize)]
pub(crate) struct Definitions {
    monitors: BTreeMap<MonitorId, Definition>,
    /// The resources, by the plural of their kind and by name.
    #[serde(flatten)]
    resources: BTreeMap<&'static str, Map<String, Value>>,
    /// The variables that the placeholders name.
    #[serde(skip)]
    variables: BTreeSet<String>,
    /// The variables whose names fit more than one secret.
    #[serde(skip)]
    ambiguous: BTreeSet<String>,
    /// Whether URLs and tool arguments keep their credentials.
    #[serde(skip)]
    is_for_editing: bool,
}

/// The fields of one monitor, with the URL first.
#[derive(Serialize)]
struct Definition {
    url: Value,
    #[serde(flatten)]
    others: Map<String, Value>,
}

impl Definitions {
    /// Returns definitions that are edited and sent back, not stored. Their URLs and tool arguments
    /// are as the coordinator shows them, so that any part can be changed.
    pub(crate) fn for_editing() -> Self {
        Self {
            is_for_editing: true,
            ..Self::default()
        }
    }

    /// Adds a monitor. Returns its fields as they are written.
    pub(crate) fn add(&mut self, monitor: &Monitor) -> Result<Value, String> {
        let id = &monitor.id;
        let mut spec = monitor.definition().ok_or_else(|| {
            format!("monitor {id} has settings that this version does not know; upgrade parallax")
        })?;
        if !self.is_for_editing {
            UrlSecrets::of(id, &spec).hide_in_spec(&mut spec);
        }
        let mut fields = without_defaults(&spec);
        escape(&mut fields);
        for pointer in spec.secrets().into_keys() {
            let variable = self.variable(
                &format!("{SECRET_PREFIX}{id}"),
                pointer.rsplit('/').next().unwrap_or_default(),
            );
            if let Some(secret) = fields.pointer_mut(&pointer) {
                *secret = format!("${{{variable}}}").into();
            }
        }
        if !self.is_for_editing {
            self.replace_markers(id, &spec, &mut fields);
        }
        let mut others = fields.as_object().cloned().unwrap_or_default();
        let url = others.remove("url").unwrap_or_default();
        self.monitors.insert(id.clone(), Definition { url, others });
        Ok(fields)
    }

    /// Writes a placeholder for each hidden part of a URL, and for each hidden tool argument.
    fn replace_markers(&mut self, id: &MonitorId, spec: &MonitorDefinition, fields: &mut Value) {
        for pointer in hidden_url_fields(spec) {
            let Some(Value::String(url)) = fields.pointer_mut(pointer) else {
                continue;
            };
            let mut written = String::new();
            for piece in url.split_inclusive(HIDDEN) {
                let Some(before) = piece.strip_suffix(HIDDEN) else {
                    written += piece;
                    continue;
                };
                let mut field = pointer[1..].to_owned();
                if let Some(start) = before.strip_suffix('=') {
                    field.push('_');
                    field += start.rsplit(['?', '&', '/']).next().unwrap_or_default();
                }
                let variable = self.variable(&format!("{SECRET_PREFIX}{id}"), &field);
                written += &format!("{before}${{{variable}}}");
            }
            *url = written;
        }

        for secret in spec.call_secrets() {
            let owner = format!("{SECRET_PREFIX}{id}_{}", secret.tool);
            let name = secret.pointer.rsplit('/').next().unwrap_or_default();
            let variable = self.variable(&owner, name);
            if let Some(value) = fields.pointer_mut(&secret.pointer) {
                *value = format!("${{{variable}}}").into();
            }
        }
    }

    /// Adds an entry with which `apply` neither changes nor prunes a monitor.
    pub(crate) fn keep(&mut self, id: &MonitorId, reason: &str) {
        let section = self.resources.entry(KEEP_MONITORS).or_default();
        section.insert(id.to_string(), json!({ "reason": reason }));
    }

    /// Adds a channel, a route, an SLO or a status page. Returns its fields as they are written.
    pub(crate) fn add_resource(&mut self, kind: Kind, one: &Resource) -> Result<Value, String> {
        let (id, mut fields) = (&one.id, one.spec.clone());
        let spec = Spec::decode(kind, fields.clone()).map_err(|_| {
            format!("{kind}/{id} has settings that this version does not know; upgrade parallax")
        })?;
        escape(&mut fields);
        for (pointer, marker) in spec.secrets() {
            let variable = self.variable(&format!("{CHANNEL_SECRET_PREFIX}{id}"), &pointer[1..]);
            if let Some(secret) = fields.pointer_mut(&pointer) {
                *secret = format!("${{{variable}:-{}}}", marker.expose()).into();
            }
        }
        self.resources
            .entry(kind.plural())
            .or_default()
            .insert(id.clone(), fields.clone());
        Ok(fields)
    }

    /// Adds the series of repeating maintenance to which a period belongs.
    pub(crate) fn add_series(&mut self, period: &api_types::maintenance::MaintenancePeriod) {
        let mut fields = crate::maintenance_series::entry(period);
        escape(&mut fields);
        let section = self.resources.entry("maintenance").or_default();
        section.insert(format!("series-{}", section.len() + 1), fields);
    }

    /// Returns the variables that the placeholders name.
    pub(crate) const fn variables(&self) -> &BTreeSet<String> {
        &self.variables
    }

    /// Returns the variables whose names fit more than one secret.
    pub(crate) const fn ambiguous_variables(&self) -> &BTreeSet<String> {
        &self.ambiguous
    }

    /// Returns the text of the file.
    pub(crate) fn render(&self, format: Format) -> Result<String, String> {
        match format {
            Format::Json => Ok(crate::output::pretty(self)),
            Format::Yaml => serde_saphyr::to_string(self).map_err(|error| error.to_string()),
            Format::Toml => toml::to_string(self).map_err(|_| {
                "a monitor contains a value that TOML cannot represent, such as null; use YAML or \
                 JSON"
                    .to_owned()
            }),
        }
    }

    /// Returns a variable name for a secret that no other secret in the file has.
    fn variable(&mut self, owner: &str, field: &str) -> String {
        let name = format!("{owner}_{field}").to_ascii_uppercase();
        let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let mut unique = name.clone();
        for number in 2.. {
            if self.variables.insert(unique.clone()) {
                break;
            }
            self.ambiguous.insert(name.clone());
            unique = format!("{name}_{number}");
        }
        unique
    }
}

/// Escapes every `${` in the strings of `value`, so that it is not read as a placeholder.
pub(crate) fn escape(value: &mut Value) {
    match value {
        Value::String(text) => *text = text.replace("${", "$${"),
        Value::Array(list) => list.iter_mut().for_each(escape),
        Value::Object(map) => map.values_mut().for_each(escape),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use model::file::{self, Source};

    use super::*;

    fn monitor(id: &str, spec: &Value) -> Monitor {
        let monitor = json!({ "id": id, "generation": 1, "managed_by": "api", "spec": spec });
        serde_json::from_value(monitor).unwrap()
    }

    fn assert_round_trip(spec: &Value, formats: &[Format]) {
        let monitor = monitor("007", spec);
        let mut definitions = Definitions::default();
        definitions.add(&monitor).unwrap();
        for &format in formats {
            let text = &definitions.render(format).unwrap();
            let name = "export";
            let variables = Variables::keeping_secrets();
            let read = file::parse(Source { name, text, format }, &|name| variables.value(name));
            let mut read = read.unwrap_or_else(|problems| panic!("{problems}\n{text}"));
            let (id, mut spec) = read.monitors.pop().unwrap();
            Variables::mark_kept_secrets(&id, &mut spec).unwrap();
            assert_eq!(id, monitor.id, "{text}");
            assert_eq!(Some(&spec), monitor.spec.known(), "{text}");
        }
    }

    #[test]
    fn every_format_reads_back_to_the_same_monitor() {
        let texts = [
            "${HOME}",
            "$${A}",
            "${",
            "$$",
            "no",
            "null",
            "~",
            "1.10",
            "0x1F",
            "1e3",
            "2026-01-01",
            "a: b # c",
            " x ",
            "",
            "- a",
            "*a",
            "<<",
            "a\nb\n",
            "\n\n a \n\n",
            "\t\"'\\",
            "é\u{85}",
            &"word ".repeat(60),
            &"a  b ".repeat(60),
        ];
        let spec = json!({
            "url": "https://x/mcp?a=1", "interval": "90s", "http": "1.1", "paused": true,
            "labels": { "version": "1.10", "on": "yes" },
            "headers": { "x-api-key": "(hidden)", "x_api_key": "(hidden)" },
            "authorization":
                { "grant": "client_credentials", "client_id": "1", "client_secret": "(hidden)" },
            "contract": { "watch": false }, "expect": { "tools": ["t"] },
            "calls": [{ "name": "t", "idempotent": false,
                "arguments": { "texts": texts, "<<": { "1": 1.0, "true": [] }, "n": -3 } }],
        });
        assert_round_trip(&spec, Format::ALL);
    }

    #[test]
    fn urls_and_arguments_get_placeholders_that_keep_the_stored_secrets() {
        let spec = json!({
            "url": "https://x/k0123456789abcdef/mcp?api_key=s3cret&max_tokens=5",
            "calls": [{ "name": "t", "arguments": { "db": { "password": "s3cret" } } }],
        });
        let monitor = monitor("a", &spec);
        let mut definitions = Definitions::default();
        let fields = definitions.add(&monitor).unwrap();
        assert_eq!(
            fields["url"],
            "https://x/${MONITOR_SECRET_A_URL}/mcp?api_key=${MONITOR_SECRET_A_URL_API_KEY}&max_tokens=5"
        );
        let password = &fields["calls"][0]["arguments"]["db"]["password"];
        assert_eq!(password, "${MONITOR_SECRET_A_T_PASSWORD}");

        for &format in Format::ALL {
            let text = &definitions.render(format).unwrap();
            let name = "export";
            let variables = Variables::keeping_secrets();
            let read = file::parse(Source { name, text, format }, &|name| variables.value(name));
            let (id, mut read) = read.unwrap().monitors.pop().unwrap();
            let unset = Variables::mark_kept_secrets(&id, &mut read).unwrap();
            assert_eq!(unset.len(), 3);

            model::keep_url_secrets(&id, &mut read, monitor.spec.known()).unwrap();
            assert_eq!(Some(&read), monitor.spec.known());
        }
    }

    #[test]
    fn null_arguments_need_yaml_or_json() {
        let spec =
            json!({ "url": "https://x/", "calls": [{ "name": "t", "arguments": { "a": null } }] });
        assert_round_trip(&spec, &[Format::Yaml, Format::Json]);
        let mut definitions = Definitions::default();
        definitions.add(&monitor("a", &spec)).unwrap();
        let error = definitions.render(Format::Toml).unwrap_err();
        assert!(error.ends_with("use YAML or JSON"), "{error}");
    }

    #[test]
    fn each_secret_has_its_own_variable() {
        let mut definitions = Definitions::default();
        for (id, header) in [("a", "b-c"), ("a-b", "c")] {
            let spec = json!({ "url": "https://x/", "headers": { header: "(hidden)" } });
            definitions.add(&monitor(id, &spec)).unwrap();
        }
        let names = Vec::from_iter(definitions.variables());
        assert_eq!(names, ["MONITOR_SECRET_A_B_C", "MONITOR_SECRET_A_B_C_2"]);
        assert_eq!(
            Vec::from_iter(definitions.ambiguous_variables()),
            ["MONITOR_SECRET_A_B_C"]
        );
    }
}
