//! All resources of a coordinator at one moment.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{Channel, Kind, RouteSpec, SloSpec, Spec, StatusPageSpec};

/// A stored resource.
#[derive(Debug, Clone, PartialEq)]
pub struct Resource<T> {
    /// Name of the resource, which is unique within its kind.
    pub name: String,
    /// Version of the spec. It starts at 1 and increases whenever the spec changes.
    pub generation: u64,
    /// Creation time, in milliseconds since the Unix epoch. It distinguishes the resource from an
    /// earlier one with the same name.
    pub created_at_ms: u64,
    /// Whether a file in the coordinator's monitors directory defines the resource.
    pub is_in_file: bool,
    /// The `apply` source that owns the resource and may prune it, if any.
    pub source: Option<String>,
    /// The configuration, including its secrets.
    pub spec: T,
}

impl<T> Resource<T> {
    /// Creates the first generation of an unmanaged resource.
    #[must_use]
    pub fn new(name: impl Into<String>, spec: T, created_at_ms: u64) -> Self {
        Self {
            name: name.into(),
            generation: 1,
            created_at_ms,
            is_in_file: false,
            source: None,
            spec,
        }
    }

    /// Returns a copy of the resource with another spec.
    #[must_use]
    pub fn with_spec<U>(&self, spec: U) -> Resource<U> {
        Resource {
            name: self.name.clone(),
            generation: self.generation,
            created_at_ms: self.created_at_ms,
            is_in_file: self.is_in_file,
            source: self.source.clone(),
            spec,
        }
    }
}

/// The resources of each kind, by name.
///
/// Every channel that a route names exists. A monitor that a resource names may have been deleted.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ResourceSet {
    /// The notification channels.
    pub channels: BTreeMap<String, Arc<Resource<Channel>>>,
    /// The notification routes.
    pub routes: BTreeMap<String, Arc<Resource<RouteSpec>>>,
    /// The service level objectives.
    pub slos: BTreeMap<String, Arc<Resource<SloSpec>>>,
    /// The public status pages.
    pub status_pages: BTreeMap<String, Arc<Resource<StatusPageSpec>>>,
}

impl ResourceSet {
    /// Returns a copy of a resource of any kind.
    #[must_use]
    pub fn get(&self, kind: Kind, name: &str) -> Option<Resource<Spec>> {
        fn copy<T: Clone>(found: &Resource<T>, wrap: fn(T) -> Spec) -> Resource<Spec> {
            found.with_spec(wrap(found.spec.clone()))
        }
        Some(match kind {
            Kind::Channel => copy(self.channels.get(name)?, Spec::Channel),
            Kind::Route => copy(self.routes.get(name)?, Spec::Route),
            Kind::Slo => copy(self.slos.get(name)?, Spec::Slo),
            Kind::StatusPage => copy(self.status_pages.get(name)?, Spec::StatusPage),
        })
    }

    /// Returns the names of the resources of one kind, in order.
    #[must_use]
    pub fn names(&self, kind: Kind) -> Vec<&str> {
        match kind {
            Kind::Channel => self.channels.keys().map(String::as_str).collect(),
            Kind::Route => self.routes.keys().map(String::as_str).collect(),
            Kind::Slo => self.slos.keys().map(String::as_str).collect(),
            Kind::StatusPage => self.status_pages.keys().map(String::as_str).collect(),
        }
    }

    /// Adds a resource, or replaces the one with the same kind and name.
    pub fn insert(&mut self, resource: &Resource<Spec>) {
        fn put<T>(map: &mut BTreeMap<String, Arc<Resource<T>>>, resource: Resource<T>) {
            map.insert(resource.name.clone(), Arc::new(resource));
        }
        match resource.spec.clone() {
            Spec::Channel(spec) => put(&mut self.channels, resource.with_spec(spec)),
            Spec::Route(spec) => put(&mut self.routes, resource.with_spec(spec)),
            Spec::Slo(spec) => put(&mut self.slos, resource.with_spec(spec)),
            Spec::StatusPage(spec) => put(&mut self.status_pages, resource.with_spec(spec)),
        }
    }

    /// Removes a resource if it exists.
    pub fn remove(&mut self, kind: Kind, name: &str) {
        match kind {
            Kind::Channel => drop(self.channels.remove(name)),
            Kind::Route => drop(self.routes.remove(name)),
            Kind::Slo => drop(self.slos.remove(name)),
            Kind::StatusPage => drop(self.status_pages.remove(name)),
        }
    }
}
