//! The stored form of a spec.
//!
//! Release 0.10.0 rejects a stored spec with a field that it does not expect there. Some fields are
//! therefore stored beside the spec. Store a new field there too, so that older replicas ignore it.

use model::monitor::FieldError;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{Kind, Spec};

/// The fields of a page's component that are stored beside the spec, by the component's position.
const COMPONENT_OPTIONS: &[&str] = &["description", "group"];

/// A spec as it is stored. It contains secrets, so it does not implement `Debug`.
#[derive(Serialize, Deserialize)]
pub struct StoredSpec {
    /// The fields that every release expects in a spec.
    pub spec: Value,
    #[serde(default)]
    options: Map<String, Value>,
}

impl StoredSpec {
    /// Splits a spec.
    #[must_use]
    pub fn new(spec: &Spec) -> Self {
        let mut fields = spec.to_json_with_secrets();
        let mut options = take(&mut fields, option_names(spec.kind()));

        let components = components(&mut fields).map(|part| take(part, COMPONENT_OPTIONS));
        let components = Vec::from_iter(components);
        if components.iter().any(|own| !own.is_empty()) {
            options.insert("components".to_owned(), components.into());
        }
        Self {
            spec: fields,
            options,
        }
    }

    /// Joins the parts without validating them. It skips the options of a later release.
    ///
    /// # Errors
    /// Returns the first field that cannot be decoded.
    pub fn decode(self, kind: Kind) -> Result<Spec, FieldError> {
        let (mut fields, mut options) = (self.spec, Value::Object(self.options));
        move_fields(&mut options, &mut fields, option_names(kind));
        for (own, part) in components(&mut options).zip(components(&mut fields)) {
            move_fields(own, part, COMPONENT_OPTIONS);
        }
        Spec::decode(kind, fields)
    }
}

const fn option_names(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Channel => &["ack_links", "time_zone"],
        Kind::Route => &["weekly_reminder"],
        Kind::Slo => &[],
        Kind::StatusPage => &["description", "link", "logo", "frame_ancestors"],
    }
}

fn components(fields: &mut Value) -> impl Iterator<Item = &mut Value> {
    let list = fields.get_mut("components").and_then(Value::as_array_mut);
    list.into_iter().flatten()
}

fn take(fields: &mut Value, names: &[&str]) -> Map<String, Value> {
    let remove = |name: &&str| fields.as_object_mut()?.remove_entry(*name);
    names.iter().filter_map(remove).collect()
}

fn move_fields(from: &mut Value, to: &mut Value, names: &[&str]) {
    if let Some(to) = to.as_object_mut() {
        to.extend(take(from, names));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_page_is_stored_as_release_0_10_stores_it() {
        let written = json!({
            "title": "Status", "link": "https://example.com",
            "components": [
                { "name": "API", "monitors": ["api"] },
                { "name": "Docs", "monitors": ["docs"], "group": "Web" },
            ],
        });
        let row = json!({
            "spec": {
                "title": "Status", "days": 90,
                "components": [{ "name": "API", "monitors": ["api"] }, { "name": "Docs", "monitors": ["docs"] }],
            },
            "options": { "link": "https://example.com", "components": [{}, { "group": "Web" }] },
        });
        let spec = Spec::read(Kind::StatusPage, written).unwrap();

        assert_eq!(json!(StoredSpec::new(&spec)), row);
        let stored: StoredSpec = from_value(row).unwrap();
        assert_eq!(stored.decode(Kind::StatusPage).unwrap(), spec);
    }

    #[test]
    fn an_option_of_a_later_release_is_skipped() {
        let options = json!({ "weekly_reminder": true, "monthly_reminder": true });
        let row = json!({ "spec": { "channels": ["ops"] }, "options": options });

        let spec = from_value::<StoredSpec>(row).unwrap().decode(Kind::Route);
        assert!(matches!(spec, Ok(Spec::Route(route)) if route.weekly_reminder));
    }
}
