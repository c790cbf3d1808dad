//! The verdicts and regional states of many monitors.

use std::collections::BTreeMap;

use model::RegionState;
use model::verdict::Verdict;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::network_findings::NetworkFinding;
use crate::status::{RegionStatus, Status};
use crate::trouble::SlowRegion;
use crate::{Lenient, Time};

/// One page of statuses.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StatusList")]
#[non_exhaustive]
pub struct StatusList<Detail = Status> {
    /// The matching monitors, sorted by name.
    pub statuses: Vec<ListedStatus<Detail>>,
    /// The `cursor` of the next page. Absent on the last page. A page that has it may be short or
    /// empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
    /// Names the known regions, if no agent is in a region of the filter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

impl<Detail> StatusList<Detail> {
    /// Creates a page.
    #[must_use]
    pub const fn new(statuses: Vec<ListedStatus<Detail>>, next_cursor: Option<String>) -> Self {
        Self {
            statuses,
            next_cursor,
            hint: None,
        }
    }
}

/// A monitor's verdict and regional states. Only `slow_regions` and `detail` change with every probe.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ListedStatus")]
#[non_exhaustive]
pub struct ListedStatus<Detail = Status> {
    /// Name of the monitor.
    pub monitor: String,
    /// URL of the target.
    pub url: String,
    /// The monitor's labels.
    pub labels: BTreeMap<String, String>,
    /// The current verdict.
    pub verdict: Lenient<Verdict>,
    /// Whether the monitor is paused. Its verdict is then `unknown`.
    pub paused: bool,
    /// What is affected, such as `protocol`, `tool NAME` or `region:eu`.
    pub scope: Option<String>,
    /// The smallest place that has the affected agents and none that succeeds, such as `region:eu`,
    /// `provider:aws` or `agent:us-1`. Several are joined with ` + `. Absent unless only some agents are affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
    /// The most common failure reason, or why the verdict is `degraded` or `unknown`.
    pub reason: Option<String>,
    /// When the verdict began.
    pub since: Time,
    /// Since when a failure has been suspected but not confirmed. Null if none is suspected.
    pub suspected_since: Option<Time>,
    /// State of the target in each region.
    pub regions: Vec<ListedRegion>,
    /// Those of `regions` in which probes are slower than usual, by name. A region is listed before its
    /// state becomes `degraded`. Absent if there are none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub slow_regions: BTreeMap<String, SlowRegion>,
    /// The open network findings, with only the addresses at fault and the measurements from when
    /// their agents last changed. `detail` has the latest ones.
    #[serde(default)]
    pub network_findings: Vec<NetworkFinding>,
    /// Whether the cluster's replica that evaluates the monitor did not respond. The verdict is then
    /// the last one reported or `unknown`, and there are no regions, findings or `detail`.
    pub stale: bool,
    /// Present if the probes stop at the tool list or the login, and so miss a dead back end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_checks: Option<Lenient<OnlyChecks>>,
    /// The full status. Present only with `detail=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<Detail>,
}

impl<Detail> ListedStatus<Detail> {
    /// Creates a status that has only a verdict.
    #[must_use]
    pub fn new(monitor: String, url: String, verdict: Verdict, since: Time) -> Self {
        Self {
            monitor,
            url,
            labels: BTreeMap::new(),
            verdict: verdict.into(),
            paused: false,
            scope: None,
            place: None,
            reason: None,
            since,
            suspected_since: None,
            regions: Vec::new(),
            slow_regions: BTreeMap::new(),
            network_findings: Vec::new(),
            stale: false,
            only_checks: None,
            detail: None,
        }
    }
}

/// Where the probes of a monitor stop, if they never reach the server's back end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OnlyChecks {
    /// The monitor calls no tool, and reads no resource, prompt, widget or health endpoint.
    ToolList,
    /// The monitor has `login_check` and no credential.
    Login,
}

impl OnlyChecks {
    /// Returns the words that mark such a monitor.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::ToolList => "only lists tools",
            Self::Login => "only checks the login",
        }
    }
}

/// The state of a target as seen from one region.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ListedRegion {
    /// Name of the region.
    pub region: String,
    /// State of the target in this region.
    pub state: Lenient<RegionState>,
    /// Reason for the state, such as `tls_timeout`.
    pub reason: Option<String>,
    /// When the state began.
    pub since: Option<Time>,
}

impl From<&RegionStatus> for ListedRegion {
    fn from(status: &RegionStatus) -> Self {
        Self {
            region: status.region.clone(),
            state: status.state.clone(),
            reason: status.reason.clone(),
            since: status.since,
        }
    }
}
