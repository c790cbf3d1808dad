//! Channels, routes, SLOs and status pages.
//!
//! The body of a `PUT` is the spec from the `resource` crate. Serializing a channel redacts its
//! secrets, so a client sends [`resource::Spec::to_json_with_secrets`].

use std::collections::BTreeMap;

use model::MonitorId;
use model::monitor::FieldChange;
use resource::{Channel, Kind, RouteSpec, SloSpec, StatusPageSpec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::monitors::{ManagedBy, PutChange};
use crate::{FieldError, Lenient, Problem};

/// The path of the operation that applies several resources at once.
pub const APPLY_PATH: &str = "/api/v1/apply/resources";

/// A stored channel, route, SLO or status page.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Stored{S}")]
pub struct Resource<S = Value> {
    /// Name of the resource, which is also its ID.
    pub id: String,
    /// Version of the spec. It increases whenever the spec changes.
    pub generation: u64,
    /// Configuration of the resource, with secrets redacted.
    pub spec: S,
    /// Where the resource is defined.
    pub managed_by: Lenient<ManagedBy>,
    /// Name of the source that owns the resource and may prune it. Absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Facts that need attention, such as a monitor that was deleted. A list has only those of
    /// channels that no route uses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<FieldError>,
    /// What the request would have done. Present only in a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<Lenient<PutChange>>,
}

macro_rules! list {
    ($name:ident, $field:ident, $spec:ty) => {
        /// The resources of one kind that match the request.
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
        pub struct $name {
            /// The resources, sorted by name.
            pub $field: Vec<Resource<$spec>>,
            /// The `cursor` of the next page. Absent on the last page, and if the request had no
            /// `limit`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub next_cursor: Option<String>,
        }
    };
}

list!(StoredChannels, channels, Channel);
list!(StoredRoutes, routes, RouteSpec);
list!(StoredSlos, slos, SloSpec);
list!(StoredStatusPages, status_pages, StatusPageSpec);

/// Resources to create, replace and prune in one transaction. The body may have up to 4 MiB.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "ApplyResources")]
#[non_exhaustive]
pub struct ResourceBatch {
    /// The resources to create or replace, in any order.
    pub resources: Vec<ResourceItem>,
    /// Name of the source, such as a repository, that owns the resources which this request
    /// creates. 1 to 64 letters, digits, `-`, `_` or `.`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(crate::ID_PATTERN), length(min = 1, max = 64))]
    pub source: Option<String>,
    /// Whether `source` also becomes the owner of the resources that already exist. Default: false.
    pub adopt: bool,
    /// Whether to delete the resources that `source` owns and that are not in `resources`.
    /// Default: false.
    pub prune: bool,
    /// Whether to report the effect without changing anything. Default: false.
    pub dry_run: bool,
    /// Monitors that a dry run treats as existing, because the client will create them first.
    pub assume_monitors: Vec<MonitorId>,
    /// The labels of the monitors that the client will create or replace first. A dry run uses them
    /// for its warnings.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub assume_labels: BTreeMap<MonitorId, BTreeMap<String, String>>,
}

/// One resource of a batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResourceItem {
    /// Kind of the resource.
    #[schemars(with = "String")]
    pub kind: Kind,
    /// Name of the resource.
    pub name: String,
    /// The complete spec, as in the body of a `PUT`.
    pub spec: Map<String, Value>,
}

/// The effect of a batch of resources. If any resource fails, nothing changes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ResourceOutcome {
    /// The resources that were applied, channels before routes.
    pub resources: Vec<AppliedResource>,
    /// The resources that were deleted, each as `kind/name`.
    pub pruned: Vec<String>,
    /// The resources that prevented the batch.
    pub failures: Vec<ResourceFailure>,
    /// Facts that need attention and belong to none of `resources`, such as monitors that lost
    /// their route when it was pruned. An empty batch reports the monitors that no route covers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<FieldError>,
}

/// The effect of a batch on one resource.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AppliedResource {
    /// Kind of the resource: `channel`, `route`, `slo` or `status_page`.
    pub kind: String,
    /// Name of the resource.
    pub id: String,
    /// Whether the resource was created, changed or left unchanged.
    pub result: Lenient<PutChange>,
    /// The fields that changed. Empty for a new resource.
    pub changes: Vec<FieldChange>,
    /// Facts that need attention.
    pub warnings: Vec<FieldError>,
}

/// A resource that prevented a batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ResourceFailure {
    /// Kind of the resource: `channel`, `route`, `slo` or `status_page`.
    pub kind: String,
    /// Name of the resource.
    pub id: String,
    /// The error that a request for this resource alone would have returned.
    pub problem: Problem,
}
