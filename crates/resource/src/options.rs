//! The fields of a resource that its released spec type cannot hold.
//!
//! Users write them among the other fields. They are stored beside the spec, where an older release
//! ignores them.

pub(crate) mod page;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::fields;
use model::monitor::{FieldChange, FieldError};
use schemars::Schema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use self::page::ComponentOptions;
use crate::channel::Channel;
use crate::checks::Checks;
use crate::spec::field_error;
use crate::{Action, Effect, Kind, ResourceSet, Spec};

/// The options of a resource of any kind.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    /// Whether a channel's alerts have a link that acknowledges them without a login.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ack_links: bool,
    /// The zone of the times in a channel's messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// Whether a route also reminds of acknowledged incidents.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub weekly_reminder: bool,
    /// The origins that may embed a page.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub frame_ancestors: Vec<String>,
    /// The text below a page's title.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The URL of the website to which a page links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// A page's logo, as a `data:` URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logo: Option<String>,
    /// The options of a page's components, by position. Empty if none has any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub components: Vec<ComponentOptions>,
}

/// Removes the options from the fields of a resource, and returns them.
pub fn take_options(kind: Kind, fields: &mut Value) -> Map<String, Value> {
    match kind {
        Kind::Channel => take(fields, &["ack_links", "time_zone"]),
        Kind::StatusPage => page::take_options(fields),
        Kind::Route => take(fields, &["weekly_reminder"]),
        Kind::Slo => Map::new(),
    }
}

fn take(fields: &mut Value, names: &[&str]) -> Map<String, Value> {
    let taken = names
        .iter()
        .filter_map(|name| fields.as_object_mut()?.remove_entry(*name));
    taken.filter(|(_, value)| !value.is_null()).collect()
}

impl Options {
    /// Like [`Spec::read`], for fields that can include options.
    ///
    /// # Errors
    /// Returns the invalid fields.
    pub fn read(kind: Kind, mut value: Value) -> Result<(Spec, Self), Vec<FieldError>> {
        let options = fields::read(take_options(kind, &mut value).into());
        let options: Self = options.map_err(|error| vec![field_error(&error)])?;
        let spec = Spec::decode(kind, value).map_err(|error| vec![error])?;
        let mut checks = Checks(spec.problems());
        if options.ack_links
            && let Spec::Channel(channel) = &spec
        {
            channel.service().check_ack_links(&mut checks);
        }
        if let Some(Err(problem)) = options
            .time_zone
            .as_deref()
            .map(crate::time_zone::time_zone)
        {
            checks.add("/time_zone", &problem);
        }
        page::check(&options, &mut checks);
        if checks.0.is_empty() {
            Ok((spec, options))
        } else {
            Err(checks.0)
        }
    }

    /// Returns the fields of a spec together with these options.
    #[must_use]
    pub fn added_to(&self, mut spec: Value) -> Value {
        merge(&mut spec, json!(self));
        spec
    }
}

fn merge(target: &mut Value, source: Value) {
    match (target, source) {
        (Value::Object(target), Value::Object(source)) => {
            for (name, value) in source {
                merge(target.entry(name).or_insert(Value::Null), value);
            }
        }
        (Value::Array(target), Value::Array(source)) => {
            for (target, source) in target.iter_mut().zip(source) {
                merge(target, source);
            }
        }
        (target, source) => *target = source,
    }
}

/// The options of several resources.
#[derive(Debug, Clone, Default)]
pub struct OptionSet(BTreeMap<(Kind, String), Arc<Options>>);

impl OptionSet {
    /// Returns the options of a resource, or the defaults.
    #[must_use]
    pub fn get(&self, kind: Kind, name: &str) -> Arc<Options> {
        self.0
            .get(&(kind, name.to_owned()))
            .cloned()
            .unwrap_or_default()
    }

    /// Sets the options of a resource.
    pub fn insert(&mut self, kind: Kind, name: &str, options: Options) {
        self.0.insert((kind, name.to_owned()), Arc::new(options));
    }

    /// Completes the plan that led from `before` to `after`, in which the resources get the options
    /// in `given`. Returns the resulting options.
    #[must_use]
    pub fn plan(
        &self,
        given: &Self,
        before: &ResourceSet,
        after: &mut ResourceSet,
        effects: &mut [Effect],
    ) -> Self {
        let mut result = self.clone();
        for effect in effects {
            let (kind, name) = (effect.resource.spec.kind(), effect.resource.name.clone());
            if effect.action == Action::Deleted {
                result.0.remove(&(kind, name));
                continue;
            }
            let (old, new) = (self.get(kind, &name), given.get(kind, &name));
            if let Some(stored) = before.get(kind, &name).filter(|_| old != new) {
                (effect.action, effect.resource.generation) =
                    (Action::Changed, stored.generation + 1);
                effect
                    .changes
                    .extend(FieldChange::between(&json!(*old), &json!(*new)));
                page::hide_logo(&mut effect.changes);
                after.insert(&effect.resource);
            }
            result.0.insert((kind, name), new);
        }
        result
    }
}

/// Adds `time_zone` to the schema of every channel type.
pub(crate) fn describe_time_zone(schema: &mut Schema) {
    let description =
        "The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.";
    if let Some(properties) = schema.get_mut("properties") {
        properties["time_zone"] = json!({ "type": ["string", "null"], "description": description });
    }
}

/// Adds `weekly_reminder` to the schema of a route.
pub(crate) fn describe_weekly_reminder(schema: &mut Schema) {
    let description = "Whether an acknowledged incident gets a reminder after each week without a message. Default: false.";
    if let Some(properties) = schema.get_mut("properties") {
        properties["weekly_reminder"] = json!({ "type": "boolean", "description": description });
    }
}

/// Adds `ack_links` to the schema of a channel type.
pub(crate) fn describe_ack_links(schema: &mut Schema) {
    let description = "Whether alerts have a link that acknowledges them without a login. Anyone who can read the channel can use it. Default: false.";
    if let Some(properties) = schema.get_mut("properties") {
        properties["ack_links"] = json!({ "type": "boolean", "description": description });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_field_suggests_or_lists_the_options() {
        for (kind, fields, hint) in [
            (
                Kind::Channel,
                json!({ "type": "slack", "ack_link": true }),
                "did you mean `ack_links`?",
            ),
            (
                Kind::StatusPage,
                json!({ "descripton": "" }),
                "did you mean `description`?",
            ),
            (
                Kind::StatusPage,
                json!({ "colour": "" }),
                "description, link, logo, frame_ancestors",
            ),
            (
                Kind::StatusPage,
                json!({ "components": [{ "grop": "" }] }),
                "did you mean `group`?",
            ),
        ] {
            let errors = Options::read(kind, fields).unwrap_err();
            assert!(errors[0].detail.ends_with(hint), "{errors:?}");
        }
    }
}
