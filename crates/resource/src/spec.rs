//! The operations that are the same for every kind of resource.

use std::collections::BTreeMap;

use model::monitor::{FieldError, Secret};
use model::{MonitorId, fields};
use serde::Serialize;
use serde_json::Value;

use crate::checks::{is_name, with_pointers};
use crate::{Channel, RouteSpec, SloSpec, StatusPageSpec};

model::closed_words! {
    /// A kind of resource. A kind can refer only to the kinds before it.
    pub enum Kind ("resource kind") {
        /// A notification channel.
        Channel = "channel",
        /// A notification route.
        Route = "route",
        /// A service level objective.
        Slo = "slo",
        /// A public status page.
        StatusPage = "status_page",
    }
}

impl Kind {
    /// Returns the top-level key in files, which is also the key of the API's lists.
    #[must_use]
    pub const fn plural(self) -> &'static str {
        match self {
            Self::Channel => "channels",
            Self::Route => "routes",
            Self::Slo => "slos",
            Self::StatusPage => "status_pages",
        }
    }

    /// Returns the API path of the list.
    #[must_use]
    pub const fn path(self) -> &'static str {
        match self {
            Self::Channel => "/api/v1/channels",
            Self::Route => "/api/v1/routes",
            Self::Slo => "/api/v1/slos",
            Self::StatusPage => "/api/v1/status-pages",
        }
    }

    /// Returns the name of the kind in sentences.
    #[must_use]
    pub const fn noun(self) -> &'static str {
        match self {
            Self::Channel => "channel",
            Self::Route => "route",
            Self::Slo => "SLO",
            Self::StatusPage => "status page",
        }
    }

    /// Returns the maximum number of resources of this kind.
    #[must_use]
    pub const fn limit(self) -> usize {
        match self {
            Self::Channel => 500,
            Self::Route | Self::Slo => 1000,
            Self::StatusPage => 100,
        }
    }

    /// Validates the name of a resource.
    ///
    /// # Errors
    /// Returns the rule for names if `name` violates it.
    pub fn check_name(self, name: &str) -> Result<(), FieldError> {
        if is_name(name) {
            return Ok(());
        }
        let detail = format!(
            "is not a valid {} name; use 1 to 63 characters from a-z, 0-9 and -, and do not start \
             or end with -",
            self.noun()
        );
        Err(FieldError::new("/name", detail))
    }
}

/// The spec of a resource of any kind. It serializes as the inner spec, with secrets hidden.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Spec {
    /// A notification channel.
    Channel(Channel),
    /// A notification route.
    Route(RouteSpec),
    /// A service level objective.
    Slo(SloSpec),
    /// A public status page.
    StatusPage(StatusPageSpec),
}

pub(crate) fn field_error(error: &fields::Error) -> FieldError {
    let missing = error.detail().strip_prefix("missing field `");
    match missing.and_then(|rest| rest.strip_suffix('`')) {
        Some(name) => FieldError::new(format!("{}/{name}", error.pointer()), "is required; add it"),
        None => FieldError::new(error.pointer(), error.detail()),
    }
}

impl Spec {
    /// Reads a spec without validating its values.
    ///
    /// # Errors
    /// Returns the first field that is unknown, missing or of the wrong type.
    pub fn decode(kind: Kind, value: Value) -> Result<Self, FieldError> {
        let Value::Object(map) = value else {
            return Err(FieldError::new("", "must be a map of fields"));
        };
        let spec = match kind {
            Kind::Channel => return Channel::decode(map).map(Self::Channel),
            Kind::Route => fields::read(map.into()).map(Self::Route),
            Kind::Slo => fields::read(map.into()).map(Self::Slo),
            Kind::StatusPage => fields::read(map.into()).map(Self::StatusPage),
        };
        spec.map_err(|error| field_error(&error))
    }

    /// Reads and validates a spec. References to other resources are not checked.
    ///
    /// # Errors
    /// Returns the invalid fields.
    pub fn read(kind: Kind, value: Value) -> Result<Self, Vec<FieldError>> {
        let spec = Self::decode(kind, value).map_err(|error| vec![error])?;
        let problems = spec.problems();
        if problems.is_empty() {
            Ok(spec)
        } else {
            Err(problems)
        }
    }

    /// Returns the kind of resource.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Channel(_) => Kind::Channel,
            Self::Route(_) => Kind::Route,
            Self::Slo(_) => Kind::Slo,
            Self::StatusPage(_) => Kind::StatusPage,
        }
    }

    /// Validates the field values and returns all errors.
    #[must_use]
    pub fn problems(&self) -> Vec<FieldError> {
        match self {
            Self::Channel(spec) => spec.problems(),
            Self::Route(spec) => spec.problems(),
            Self::Slo(spec) => spec.problems(),
            Self::StatusPage(spec) => spec.problems(),
        }
    }

    /// Returns every monitor that the spec names, with its JSON Pointer.
    #[must_use]
    pub fn monitor_references(&self) -> Vec<(String, &MonitorId)> {
        match self {
            Self::Channel(_) => Vec::new(),
            Self::Route(spec) => with_pointers("/match/monitors", &spec.matcher.monitors),
            Self::Slo(spec) => with_pointers("/monitors", &spec.monitors),
            Self::StatusPage(spec) => with_pointers("/components", &spec.components)
                .into_iter()
                .flat_map(|(at, part)| with_pointers(&format!("{at}/monitors"), &part.monitors))
                .collect(),
        }
    }

    /// Returns every secret that is set, by its JSON Pointer.
    #[must_use]
    pub fn secrets(&self) -> BTreeMap<String, Secret> {
        match self {
            Self::Channel(spec) => spec.secrets(),
            Self::Route(_) | Self::Slo(_) | Self::StatusPage(_) => BTreeMap::new(),
        }
    }

    /// Returns the spec as JSON with its secrets in plain text. Use it only to store the spec or
    /// to send it to the coordinator.
    #[must_use]
    pub fn to_json_with_secrets(&self) -> Value {
        let mut json = serde_json::to_value(self).unwrap_or_default();
        for (pointer, secret) in self.secrets() {
            if let Some(field) = json.pointer_mut(&pointer) {
                *field = secret.expose().into();
            }
        }
        json
    }
}
