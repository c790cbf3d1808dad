//! The page of one monitor.

mod breakdown;
mod charts;
mod comparison;
mod figures;
mod headline;
mod period;
mod phases;
mod probes;
mod tab;

use std::collections::BTreeMap;

use api_types::contract::{Contract, LockFile};
use api_types::deploys::Deploy;
use api_types::history::History;
use api_types::incidents::Incident;
use api_types::maintenance::MaintenancePeriod;
use api_types::monitors::Monitor;
use api_types::recipients::{Recipient, Recipients};
use api_types::routes::Routes;
use api_types::slos::SloStatus;
use api_types::status::Status;
use api_types::transitions::Transition;
use api_types::{REGION_PHASES, Time};
use askama::Template;
use model::{MonitorDefinition, ToolReview, Widget, WidgetState, describe_assertion};

use crate::charts::{Histogram, Percentile, RegionHistory};
use crate::deploys::Named as _;
use crate::format::{MISSING, Moment as _, Number as _, Text as _, encode};
use crate::paths::Paths;
use crate::state::{State, Stateful as _, Tone};
use crate::tool_lists::ToolLists;
use crate::{Frame, Notice};
pub(crate) use breakdown::{PHASES, phase_group};
pub use comparison::UsualProbe;
pub use figures::Uptime;
pub use period::Period;
pub use phases::{PhaseHistory, Phases};
pub use probes::{Probes, STRIP_INTERVALS, StoredProbe};
pub use tab::Tab;

/// `GET /ui/monitors/{name}`.
///
/// | Parameter | Selects |
/// |---|---|
/// | `tab=summary\|latency\|probes\|tools\|details` | The tab |
/// | `range=1h\|24h\|7d\|30d`, `incident=ID`, or `from` and `to` | The period |
/// | `phase=dns\|connect\|tls\|network\|server` | The phase that is charted for each region |
/// | `percentile=50\|95\|99` | The percentile that is charted for each region |
/// | `probes=failures` | Only the probes that were not OK |
/// | `until=KEY`, `probe=KEY` | Where the list starts. `probe` also expands that probe. |
///
/// | Form under `/ui/monitors/{name}` | Fields | Scope |
/// |---|---|---|
/// | `/pause`, `/resume`, `/traces` | | `write` |
/// | `/probe`, answered with a [`ProbePage`](crate::ProbePage) or this page | | `probe` |
/// | `/approve` | `fingerprint`, `comment`, `all` | `write` |
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "monitor.html")]
pub struct MonitorPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The monitor.
    pub monitor: &'a Monitor,
    /// Its status.
    pub status: &'a Status,
    /// Its history over the period. Only the total needs `phases`.
    pub history: &'a History,
    /// The probe durations of the history's points, oldest first.
    pub histograms: &'a [Histogram],
    /// Its latest transitions, oldest first. The last eight are shown.
    pub transitions: &'a [Transition],
    /// Its contract.
    pub contract: Option<&'a Contract>,
    /// The pinned tool list, if its content is stored.
    pub tools: Option<&'a LockFile>,
    /// Its incidents that overlap the period, newest first.
    pub incidents: &'a [Incident],
    /// Its latest deploys, newest first. Those within the period are marked, and five are listed.
    pub deploys: &'a [Deploy],
    /// The SLOs that include it.
    pub slos: &'a [SloStatus],
    /// The selected tab. Without one, the page has all parts.
    pub tab: Option<Tab>,
    /// The selected period.
    pub period: Period,
    /// The selected percentile.
    pub percentile: Percentile,
    /// That percentile of each region over the period.
    pub regions: &'a [RegionHistory],
    /// The time by phase of each region.
    pub region_phases: Option<Phases<'a>>,
    /// Single probes.
    pub probes: Option<Probes<'a>>,
    /// Who would be told of an outage.
    pub recipients: Option<&'a Recipients>,
    /// The reviews of the tool lists that agents see.
    pub reviews: &'a [&'a ToolReview],
    /// The monitor's active and future maintenance.
    pub maintenance: &'a [MaintenancePeriod],
    /// The share of time without an outage.
    pub uptime: Option<Uptime>,
    /// The tool lists of the page's contract.
    pub tool_lists: &'a ToolLists,
    /// When each recovering incident resolves, by its ID.
    pub closings: &'a BTreeMap<u64, Time>,
    /// The latest and the usual routes.
    pub routes: Option<&'a Routes>,
}

impl MonitorPage<'_> {
    /// Returns whether the period has probes, but none of them is rolled up yet.
    fn awaits_history(&self) -> bool {
        let mut recent = self.probes.unwrap_or_default().recent.iter();
        let period = self.period.from..=self.period.to;
        self.history.points.is_empty() && recent.any(|probe| period.contains(&probe.record.at))
    }

    fn widget_state(widget: &Widget) -> State {
        match widget.state {
            WidgetState::Ok => Tone::Up.named("OK"),
            WidgetState::Unchecked => Tone::Unknown.named("Not checked"),
            WidgetState::Suspected => Tone::Degraded.named("Suspected"),
            WidgetState::Broken => Tone::Warn.named("Broken"),
        }
    }

    fn paths(&self) -> Option<Paths<'_>> {
        let mut paths = Paths::of_status(self.status, &self.status.network_findings);
        if let Some(routes) = self.routes {
            paths.add_routes(
                routes,
                self.status,
                &self.status.network_findings,
                self.frame,
            );
        }
        paths.add_addresses(&self.status.monitor, &self.status.addresses);
        paths.has_content().then_some(paths)
    }

    fn all_addresses_work(&self) -> bool {
        let mut addresses = self.status.addresses.iter();
        addresses.all(|address| address.state == "ok" && address.failing.is_empty())
    }
}

/// Returns each recipient with the event that it receives.
fn recipient_rows(recipients: &Recipients) -> Vec<(&'static str, &Recipient)> {
    let outage = recipients.outage.iter().map(|it| ("Outage", it));
    let warning = recipients.warning.iter().map(|it| ("Warning", it));
    outage.chain(warning).collect()
}

impl MonitorPage<'_> {
    fn path(&self) -> String {
        format!("/ui/monitors/{}", encode(&self.status.monitor))
    }

    fn deploy_command(&self) -> String {
        format!(
            "parallax deploy create {} --version 1.0.0",
            self.status.monitor
        )
    }

    fn spec(&self) -> Option<MonitorDefinition> {
        self.monitor.definition()
    }

    /// Returns the tool of each call, and its assertions in words.
    fn calls(&self) -> Vec<(String, String)> {
        let calls = self.spec().map(|spec| spec.calls);
        let described = calls.into_iter().flatten().map(|call| {
            let requirements = call.expect.assertions.iter().map(describe_assertion);
            (call.name, Vec::from_iter(requirements).join(", and "))
        });
        described.collect()
    }

    fn has_user_login(&self) -> bool {
        self.monitor.grant() == Some(model::monitor::Grant::TokenSet.into())
    }

    fn shown_name(&self) -> String {
        self.spec()
            .and_then(|it| it.display_name)
            .unwrap_or_else(|| self.status.monitor.clone())
    }

    /// Returns the distinct server names, versions and protocol revisions that agents see.
    fn servers(&self) -> Vec<String> {
        let probes = self.status.regions.iter().flat_map(|region| &region.agents);
        let servers = probes.filter_map(|probe| {
            let server = probe.server.as_ref()?;
            Some(format!(
                "{} {} (MCP {})",
                server.name, server.version, probe.protocol_version
            ))
        });
        let mut servers: Vec<_> = servers.collect();
        servers.sort();
        servers.dedup();
        servers
    }

    /// Returns the name and description of the first 200 pinned tools.
    fn tool_list(&self) -> impl Iterator<Item = (String, String)> {
        let tools = self.tools.into_iter().flat_map(|file| &file.tools);
        tools.take(200).map(|tool| {
            let text = |field: &str| tool[field].as_str().unwrap_or_default();
            (text("name").cut(128), text("description").cut(200))
        })
    }
}
