//! The response fields that are added to the JSON of released types, which cannot grow.

use schemars::{Schema, SchemaGenerator};
use serde_json::{Value, json};

use crate::failures::FalseAlarm;
use crate::gate_detail::GateFindings;
use crate::phases::RegionPhases;

/// A field that a schema of the API has in addition to those of its Rust type.
#[derive(Debug, Clone, Copy)]
pub struct AddedField {
    /// The names of the schemas that have the field.
    pub schemas: &'static [&'static str],
    /// The field's name.
    pub name: &'static str,
    /// Returns the schema of its value.
    pub value: fn(&mut SchemaGenerator) -> Schema,
    /// Whether every response has it.
    pub is_required: bool,
    /// Its description in the OpenAPI document.
    pub description: &'static str,
}

impl AddedField {
    /// Where a fault is.
    pub const PLACE: Self = Self {
        schemas: &[
            "Transition",
            "Incident",
            "ChangedIncident",
            "IncidentMember",
        ],
        name: "place",
        value: SchemaGenerator::subschema_for::<String>,
        is_required: false,
        description: "The smallest place that has the affected agents and none that succeeds, such \
            as `region:eu`, `provider:aws` or `agent:us-1`. Several are joined with ` + `. Absent \
            unless only some agents are affected.",
    };
    /// The 90th percentile in a status.
    pub const P90: Self = Self {
        schemas: &["Latency"],
        name: "p90_ms",
        value: SchemaGenerator::subschema_for::<f64>,
        is_required: false,
        description: "90th percentile, in milliseconds.",
    };
    /// The 95th percentile in history.
    pub const P95: Self = Self {
        schemas: &["HistoryLatency"],
        name: "p95_ms",
        value: SchemaGenerator::subschema_for::<f64>,
        is_required: false,
        description: "95th percentile, in milliseconds.",
    };
    /// The phases of a region in a status.
    pub const PHASES: Self = Self {
        schemas: &["RegionStatus"],
        name: "phases",
        value: SchemaGenerator::subschema_for::<RegionPhases>,
        is_required: true,
        description: "Where the probes of `latency` spent their time.",
    };
    /// What a gate saw. [`GateDetail`](crate::GateDetail) writes it.
    pub const FINDINGS: Self = Self {
        schemas: &["Gate"],
        name: "findings",
        value: SchemaGenerator::subschema_for::<GateFindings>,
        is_required: false,
        description: "The versions that answered, the baseline's release and the latency. Absent \
            while nothing is known, and in webhooks and the responses of hooks.",
    };
    /// The mark of a false alarm in a list of incidents.
    pub const FALSE_ALARM: Self = Self {
        schemas: &["Incident"],
        name: "false_alarm",
        value: SchemaGenerator::subschema_for::<FalseAlarm>,
        is_required: false,
        description: "Present in a list if the incident is marked as a false alarm.",
    };
    /// All added fields.
    pub const ALL: [Self; 6] = [
        Self::FALSE_ALARM,
        Self::PLACE,
        Self::P90,
        Self::P95,
        Self::PHASES,
        Self::FINDINGS,
    ];

    /// Sets the field in `object`. Does nothing if there is no value, or if `object` is null.
    pub fn set(self, object: &mut Value, value: Option<impl Into<Value>>) {
        if let (Value::Object(fields), Some(value)) = (object, value) {
            fields.insert(self.name.to_owned(), value.into());
        }
    }

    /// Returns the field's JSON Schema.
    pub fn schema(self, generator: &mut SchemaGenerator) -> Value {
        let mut schema = (self.value)(generator);
        schema.insert("description".to_owned(), json!(self.description));
        schema.into()
    }
}

/// Sets `place` in the JSON of an incident, and in each member that has the incident's scope.
pub fn set_incident_place(incident: &mut Value, place: Option<&str>) {
    AddedField::PLACE.set(incident, place);

    let scope = incident["scope"].clone();
    let members = incident["members"].as_array_mut().into_iter().flatten();
    for member in members.filter(|member| member["scope"] == scope) {
        AddedField::PLACE.set(member, place);
    }
}
