//! Generates the JSON Schemas of request and response bodies.
//!
//! Object schemas forbid additional properties, so validating a response reveals any undocumented
//! field.

use std::collections::BTreeSet;

use schemars::Schema;
use schemars::generate::{SchemaGenerator, SchemaSettings};
use schemars::transform::transform_subschemas;
use serde_json::{Map, Value, json};

use crate::api::operation::Type;

const COMPONENTS: &str = "/components/schemas";

/// Collects the schemas that a document refers to.
pub(super) struct Schemas {
    responses: SchemaGenerator,
    /// A field that is optional in a request can be required in a response, so one type can have
    /// two schemas. Request schemas are therefore inlined and get their own names.
    requests: SchemaGenerator,
    request_schemas: Map<String, Value>,
}

impl Schemas {
    pub(super) fn new() -> Self {
        let settings = |inline: bool| {
            SchemaSettings::draft2020_12().with(|settings| {
                settings.definitions_path = COMPONENTS.into();
                settings.meta_schema = None;
                settings.inline_subschemas = inline;
            })
        };
        Self {
            responses: settings(false).for_serialize().into_generator(),
            requests: settings(true).for_deserialize().into_generator(),
            request_schemas: Map::new(),
        }
    }

    /// Registers the schema of a response body and returns a reference to it.
    pub(super) fn response(&mut self, body: Type) -> Value {
        (body.schema)(&mut self.responses).into()
    }

    /// Registers the schema of a request body and returns a reference to it.
    pub(super) fn request(&mut self, body: Type) -> Value {
        let name = format!("{}Request", (body.name)());
        let reference = json!({ "$ref": format!("#{COMPONENTS}/{name}") });
        let mut schema = (body.schema)(&mut self.requests);
        close(&mut schema);
        self.request_schemas.insert(name, schema.into());
        reference
    }

    pub(super) fn into_components(mut self) -> Map<String, Value> {
        let mut components = self.responses.take_definitions(true);

        // A stored spec can lack these fields, but a response has the values that apply.
        let name = <model::MonitorDefinition as schemars::JsonSchema>::schema_name();
        let spec = components.get_mut(&*name);
        if let Some(required) = spec.and_then(|spec| spec["required"].as_array_mut()) {
            required.extend(["call_timeout", "total_timeout"].map(Value::from));
        }

        let extended = extended(&components);
        for (name, schema) in &mut components {
            if let Ok(schema) = <&mut Schema>::try_from(schema)
                && !extended.contains(name)
            {
                close(schema);
            }
        }
        components.extend(self.request_schemas);
        let schemas = components.values_mut().flat_map(<&mut Schema>::try_from);
        schemas.for_each(super::portable::rewrite);
        components
    }
}

/// Returns the components that another schema extends with its own properties. They must allow
/// additional properties, and the extending schema forbids unknown ones instead.
fn extended(components: &Map<String, Value>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut pending: Vec<&Value> = components.values().collect();
    while let Some(value) = pending.pop() {
        if let (Some(Value::String(name)), Some(_)) = (value.get("$ref"), value.get("properties")) {
            let name = name.rsplit('/').next().unwrap_or_default();
            found.insert(name.to_owned());
        }
        match value {
            Value::Object(fields) => pending.extend(fields.values()),
            Value::Array(items) => pending.extend(items),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    found
}

/// Forbids undeclared properties in a schema and all of its subschemas.
fn close(schema: &mut Schema) {
    transform_subschemas(&mut close, schema);
    if schema.get("properties").is_none() {
        return;
    }
    let extends = schema.get("$ref").is_some();
    let Some(fields) = schema.as_object_mut() else {
        return;
    };
    let rule = if extends {
        "unevaluatedProperties"
    } else {
        "additionalProperties"
    };
    fields.entry(rule).or_insert(Value::Bool(false));
}
