//! The fields for a call's arguments: one for each parameter in the tool's schema, and a JSON object
//! for the rest.

use std::collections::BTreeMap;

use api_types::Lenient;
use api_types::contract::{Contract, LockFile};
use model::text::line;
use model::{MonitorId, ToolChoice};
use pages::{Field, Input};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::web::client::encode;
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};
use crate::web::visit::Visit;

/// Maximum number of a call's parameters that get their own field.
const MAX_FIELDS: usize = 8;
const MAX_NAME_BYTES: usize = 48;
const MAX_CHOICES: usize = 50;

/// What a form needs of a tool's definition.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Tool {
    pub(super) name: String,
    input_schema: Option<Lenient<Schema>>,
    annotations: Option<Lenient<Annotations>>,
    /// Its position among the suggested tools.
    #[serde(skip)]
    pub(super) rank: Option<usize>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Annotations {
    read_only_hint: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Schema {
    properties: BTreeMap<String, Lenient<Property>>,
    required: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Property {
    r#type: Value,
    any_of: Vec<Self>,
    r#enum: Vec<Value>,
    description: String,
}

impl Property {
    /// Returns the only type other than null, if there is one.
    fn kind(&self) -> Option<&str> {
        let types = self.any_of.iter().chain([self]).map(|it| &it.r#type);
        let types = types.flat_map(|it| {
            it.as_array()
                .map_or(std::slice::from_ref(it), Vec::as_slice)
        });
        let mut names = types.filter_map(Value::as_str).filter(|it| *it != "null");
        names.next().filter(|_| names.next().is_none())
    }
}

impl Tool {
    fn read_all(definitions: &[Value]) -> Vec<Self> {
        let suggested = ToolChoice::suggest(definitions);
        let tools = definitions.iter().filter_map(|definition| {
            let mut tool = Self::deserialize(definition).ok()?;
            tool.rank = suggested.iter().position(|choice| choice.name == tool.name);
            Some(tool)
        });
        tools.collect()
    }

    pub(super) fn is_read_only(&self) -> bool {
        self.annotations
            .as_ref()
            .and_then(Lenient::known)
            .is_some_and(|it| it.read_only_hint)
    }
}

/// Returns the tools that the form's latest trial has listed.
pub(super) fn trial_tools(form: &mut Form<'_>) -> Option<Vec<Tool>> {
    let run = form.get(super::trial::RUN).to_owned();
    let runner = &form.visit.state().diagnostics.on_demand_runner;
    let tools = runner.on_demand.tools.of_run(&run)?;
    form.content
        .hidden
        .push((super::trial::RUN.to_owned(), run));
    Some(Tool::read_all(&tools))
}

/// Returns the tools that a monitor's agents see, or else the pinned ones.
pub(super) async fn tools(visit: &Visit, monitor: &MonitorId) -> Option<Vec<Tool>> {
    let path = format!("/monitors/{monitor}/contract");
    let contract: Contract = visit.api.get(&path).await.ok()?;
    let pin = contract.pin?;
    let fingerprint = contract
        .seen
        .last()
        .and_then(|it| it.tool_list.fingerprint.as_ref())
        .unwrap_or(&pin.fingerprint);
    let list: LockFile = visit
        .api
        .get(&format!("{path}/surfaces/{}", encode(fingerprint)))
        .await
        .ok()?;
    Some(Tool::read_all(&list.tools))
}

/// What a field holds. The form sends this back, because the tool or its schema can change meanwhile.
#[derive(Serialize, Deserialize)]
enum Parameter {
    Text(String),
    Json(String),
}

impl Parameter {
    const fn name(&self) -> &String {
        match self {
            Self::Text(name) | Self::Json(name) => name,
        }
    }

    /// Returns the text for a value, unless the field would not return it unchanged.
    fn show(&self, value: &Value) -> Option<String> {
        match self {
            Self::Text(_) => value
                .as_str()
                .filter(|it| !it.is_empty() && !it.contains(char::is_control))
                .map(str::to_owned),
            Self::Json(_) => Some(value.to_string()),
        }
    }
}

impl Schema {
    /// Returns the parameters that get a field, with the required ones first.
    fn parameters(&self, arguments: &Map<String, Value>) -> Vec<Parameter> {
        let all = self
            .properties
            .iter()
            .filter(|(name, _)| !name.trim().is_empty() && name.len() <= MAX_NAME_BYTES);
        let mut all = Vec::from_iter(all.map(
            |(name, it)| match it.known().and_then(Property::kind) {
                Some("string") => Parameter::Text(name.clone()),
                Some(_) | None => Parameter::Json(name.clone()),
            },
        ));
        all.retain(|it| {
            arguments
                .get(it.name())
                .is_none_or(|value| it.show(value).is_some())
        });
        let required = std::collections::BTreeSet::from_iter(&self.required);
        all.sort_by_key(|it| !required.contains(it.name()));
        all.truncate(MAX_FIELDS);
        all
    }

    fn field(&self, name: &'static str, parameter: &Parameter, value: &str) -> Field {
        let unknown = Property::default();
        let property = self
            .properties
            .get(parameter.name())
            .and_then(Lenient::known)
            .unwrap_or(&unknown);
        let need = if self.required.contains(parameter.name()) {
            "Required"
        } else {
            "Optional"
        };
        let mut choices =
            Vec::from_iter(property.r#enum.iter().filter_map(|it| parameter.show(it)));
        let kind = match property.kind() {
            Some("string") => "text",
            Some("boolean") => {
                choices = vec![true.to_string(), false.to_string()];
                "boolean"
            }
            Some(kind @ ("integer" | "number")) => kind,
            Some("array") => "JSON array",
            Some(_) | None => "JSON value",
        };
        let is_listed = value.is_empty() || choices.iter().any(|it| it == value);
        let input = if is_listed && (1..=MAX_CHOICES).contains(&choices.len()) {
            Input::Select(options(
                [("", "Not set")]
                    .into_iter()
                    .chain(choices.iter().map(|it| (&**it, &**it))),
            ))
        } else {
            Input::Text
        };
        let hint = format!("{need} {kind}. {}", line(&property.description, 160));
        field(name, &line(parameter.name(), MAX_NAME_BYTES), input, &hint)
    }
}

/// The names of the fields for the arguments of one call.
pub(super) struct Arguments {
    pub(super) json: String,
    parameters: String,
    values: [String; MAX_FIELDS],
}

impl Arguments {
    pub(super) fn new(json: String) -> Self {
        Self {
            parameters: format!("{json}-parameters"),
            values: std::array::from_fn(|n| format!("{json}-{n}")),
            json,
        }
    }

    fn sent_parameters(&self, form: &Form<'_>) -> Vec<Parameter> {
        serde_json::from_str(form.get(&self.parameters)).unwrap_or_default()
    }

    pub(super) fn read(&self, form: &Form<'_>) -> Result<Map<String, Value>, Failure> {
        let invalid = |name: &str, fix: &str| Failure::field(&format!("/{name}"), fix);
        let mut arguments = match form.get(&self.json) {
            "" => Map::new(),
            text => serde_json::from_str(text).map_err(|_| {
                invalid(
                    &self.json,
                    r#"Write a JSON object, such as {"query": "status"}."#,
                )
            })?,
        };
        for (name, parameter) in self.values.iter().zip(self.sent_parameters(form)) {
            let value = match (form.values.get(name), &parameter) {
                ("", _) => continue,
                (text, Parameter::Text(_)) => text.into(),
                (text, Parameter::Json(_)) => serde_json::from_str(text).map_err(|_| {
                    invalid(
                        name,
                        r#"Write a JSON value, such as 5, true, "text" or ["a", "b"]."#,
                    )
                })?,
            };
            if arguments.insert(parameter.name().clone(), value).is_some() {
                return Err(invalid(
                    name,
                    "The other arguments also have this one. Remove one of the two.",
                ));
            }
        }
        Ok(arguments)
    }

    /// Returns the fields for `tool`, and moves the values into them. Invalid values stay where they were typed.
    pub(super) fn declare(
        &'static self,
        form: &mut Form<'_>,
        tool: Option<&Tool>,
        label: &str,
    ) -> Vec<Field> {
        let unknown = Schema::default();
        let schema = tool
            .and_then(|it| it.input_schema.as_ref()?.known())
            .unwrap_or(&unknown);
        let mut parameters = self.sent_parameters(form);
        if let Ok(mut rest) = self.read(form) {
            parameters = schema.parameters(&rest);
            form.values
                .0
                .retain(|(name, _)| *name != self.json && !self.values.contains(name));
            for (name, parameter) in self.values.iter().zip(&parameters) {
                let value = rest
                    .remove(parameter.name())
                    .and_then(|it| parameter.show(&it));
                form.values.add(name, value.unwrap_or_default());
            }
            if !rest.is_empty() {
                form.values.add(&self.json, json!(rest).to_string());
            }
        }
        let is_covered = |name: &String| parameters.iter().any(|it| it.name() == name);
        let needs_json = tool.is_none_or(|tool| tool.input_schema.is_none())
            || !form.get(&self.json).is_empty()
            || !schema
                .properties
                .keys()
                .chain(&schema.required)
                .all(is_covered);
        if !needs_json {
            // Its presence marks the arguments as edited. The script removes it with the parameters.
            form.content.hidden.push((self.json.clone(), String::new()));
        }
        if parameters.is_empty() && needs_json {
            return vec![field(
                &self.json,
                label,
                Input::Text,
                r#"A JSON object, such as {"query": "status"}, or empty."#,
            )];
        }
        form.content
            .hidden
            .push((self.parameters.clone(), json!(parameters).to_string()));
        let own = self
            .values
            .iter()
            .zip(&parameters)
            .map(|(name, it)| schema.field(name, it, form.values.get(name)));
        let others = field(
            &self.json,
            "Other arguments",
            Input::Text,
            "A JSON object, or empty.",
        );
        own.chain(needs_json.then_some(others)).collect()
    }
}
