//! Generates the tables in `docs/reference/monitor.md` from the schema of a monitor.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value};

use super::document;
use crate::api::routes::operations;

/// Calls and the health endpoint share this object, so it has a table of its own.
const ASSERTION: &str = "Assertion";

struct Schemas(Value);

impl Schemas {
    /// Returns the name and the schema of a field's type, without the alternative `null`.
    fn resolve<'a>(&'a self, schema: &'a Value) -> (&'a str, &'a Value) {
        let inner = match schema["anyOf"].as_array().map(Vec::as_slice) {
            Some([inner, null]) if null["type"] == "null" => inner,
            Some(_) | None => schema,
        };
        match inner["$ref"]
            .as_str()
            .and_then(|path| path.rsplit_once('/'))
        {
            Some((_, name)) => (name, &self.0[name]),
            None => ("", inner),
        }
    }

    /// Returns the fields of an object, or of the objects in a list. A map by check or by step has none.
    fn fields<'a>(&'a self, schema: &'a Value) -> Option<&'a Map<String, Value>> {
        let (name, schema) = self.resolve(schema);
        if let Some(items) = schema.get("items") {
            return self.fields(items);
        }

        let fields = schema["properties"]
            .as_object()
            .filter(|_| name != ASSERTION)?;
        let is_described = |field: &Value| field.get("description").is_some();
        fields.values().any(is_described).then_some(fields)
    }

    fn kind(&self, field: &Value) -> String {
        let (name, schema) = self.resolve(field);
        if let Some(values) = schema["enum"].as_array() {
            let values = values.iter().filter_map(Value::as_str);
            return Vec::from_iter(values.map(|value| format!("`{value}`"))).join(", ");
        }

        let kind = schema["type"].as_str().or(schema["type"][0].as_str());
        match (name, kind) {
            (ASSERTION, _) => "[assertion](#assertions)".to_owned(),
            ("Period", _) => "duration".to_owned(),
            ("JsonPath", _) => "JSONPath".to_owned(),
            ("Secret", _) => "secret".to_owned(),
            (_, Some("array")) => format!("list: {}", self.kind(&schema["items"])),
            (_, Some("object")) if self.fields(field).is_none() => "map".to_owned(),
            (_, Some("string")) => "text".to_owned(),
            (_, Some(kind)) => kind.to_owned(),
            (_, None) => "any".to_owned(),
        }
    }

    fn row(&self, path: &str, field: &Value) -> String {
        let description = field["description"].as_str();
        let description = description.unwrap_or_else(|| panic!("{path} has no description"));
        let mut text = description.replace('\n', " ").replace('|', "\\|");

        let default = match &field["default"] {
            Value::String(text) => Some(text.clone()),
            value @ (Value::Bool(_) | Value::Number(_)) => Some(value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
        };
        if let Some(default) = default.filter(|_| !text.to_lowercase().contains("default")) {
            text += &format!(" Default: `{default}`.");
        }
        format!("| `{path}` | {} | {text} |\n", self.kind(field))
    }

    /// Returns a row for each field, with those of its nested objects.
    fn rows(&self, prefix: &str, fields: &Map<String, Value>) -> String {
        let mut rows = String::new();
        for (name, field) in fields {
            rows += &self.row(&format!("{prefix}{name}"), field);
            if let Some(nested) = self.fields(field) {
                let is_list = self.resolve(field).1.get("items").is_some();
                let separator = if is_list { "[]." } else { "." };
                rows += &self.rows(&format!("{prefix}{name}{separator}"), nested);
            }
        }
        rows
    }
}

/// Returns the rows of each table, by the name of its section.
fn tables(schemas: &Schemas) -> BTreeMap<String, String> {
    let properties = |name: &str| schemas.0[name]["properties"].as_object().unwrap();
    let mut tables = BTreeMap::from([(
        "assertion".to_owned(),
        schemas.rows("", properties(ASSERTION)),
    )]);

    let mut top = String::new();
    for (name, field) in
        properties(&<model::MonitorDefinition as schemars::JsonSchema>::schema_name())
    {
        let row = schemas.row(name, field);
        if let Some(nested) = schemas.fields(field) {
            top += &row.replacen(&format!("`{name}`"), &format!("[`{name}`](#{name})"), 1);
            tables.insert(name.clone(), schemas.rows("", nested));
        } else {
            top += &row;
        }
    }
    tables.insert("monitor".to_owned(), top);
    tables
}

#[test]
fn the_reference_lists_every_field_of_a_monitor() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/monitor.md");
    let schemas = Schemas(document(&operations(false))["components"]["schemas"].take());

    for (name, rows) in tables(&schemas) {
        let table = format!("| Field | Type | Meaning |\n|---|---|---|\n{rows}");
        let checked = settings::reference::hold(&page, &format!("{name} fields"), &table);
        assert_eq!(checked, Ok(()));
    }
}
