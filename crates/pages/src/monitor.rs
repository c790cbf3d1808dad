//! The page of one monitor.

mod breakdown;
mod headline;
mod period;
mod phases;
mod probes;
mod tab;

use std::collections::BTreeMap;

use api_types::Time;
use api_types::contract::{Contract, LockFile};
use api_types::deploys::Deploy;
use api_types::history::History;
use api_types::incidents::Incident;
use api_types::internal::{REGION_PHASES, StatusDetail, ended_at, observed_words};
use api_types::maintenance::MaintenancePeriod;
use api_types::monitors::Monitor;
use api_types::recipients::{Recipient, Recipients};
use api_types::routes::Routes;
use api_types::slos::SloStatus;
use api_types::status::Status;
use api_types::transitions::Transition;
use askama::Template;
use model::MonitorDefinition;
use model::internal::describe_assertion;
use model::internal::{ToolReview, Widget, WidgetState};

use crate::charts::{Chart, Histogram, RegionHistory, RoundTripHistory};
use crate::deploys::Named as _;
use crate::format::{MISSING, Moment as _, Number as _, Text as _, encode};
use crate::paths::Paths;
use crate::state::{State, Stateful as _, Tone};
use crate::{Frame, Notice};
pub(crate) use breakdown::{PHASES, phase_group};
pub use period::Period;
pub use phases::{PhaseHistory, Phases};
pub use probes::{Probes, STRIP_INTERVALS, StoredProbe};
pub use tab::Tab;

/// The period that a monitor's charts cover.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Range {
    /// `1h`
    #[default]
    Hour,
    /// `24h`
    Day,
    /// `30d`
    Month,
}

impl Range {
    const ALL: [Self; 3] = [Self::Hour, Self::Day, Self::Month];

    /// Parses the `range` parameter.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|range| range.as_str() == text)
    }

    /// Returns the value of the `range` parameter.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Hour => "1h",
            Self::Day => "24h",
            Self::Month => "30d",
        }
    }

    /// Returns the length of the period.
    #[must_use]
    pub const fn seconds(self) -> u64 {
        match self {
            Self::Hour => 3600,
            Self::Day => 86_400,
            Self::Month => 30 * 86_400,
        }
    }

    /// Returns the step that suits the charts. They also work with other steps.
    #[must_use]
    pub const fn step_seconds(self) -> u64 {
        match self {
            Self::Hour => 60,
            Self::Day => 900,
            Self::Month => 6 * 3600,
        }
    }
}

/// `GET /ui/monitors/{name}?range=1h|24h|30d`.
///
/// | Form under `/ui/monitors/{name}` | Fields | Scope |
/// |---|---|---|
/// | `/pause`, `/resume`, `/traces` | | `write` |
/// | `/probe`, answered with a [`ProbePage`](crate::ProbePage) or this page | | `probe` |
/// | `/approve` | `fingerprint`, `comment`, `all` | `write` |
#[derive(Debug, Clone, Copy, Template)]
#[template(ext = "html", source = "{{ crate::released::monitor(self)?|safe }}")]
pub struct MonitorPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The monitor.
    pub monitor: &'a Monitor,
    /// Its status.
    pub status: &'a Status,
    /// The selected range.
    pub range: Range,
    /// Its history over the range. Only the total needs `phases`.
    pub history: &'a History,
    /// The probe durations of the history's points, oldest first.
    pub histograms: &'a [Histogram],
    /// Its latest transitions, oldest first. The last eight are shown.
    pub transitions: &'a [Transition],
    /// Its contract.
    pub contract: Option<&'a Contract>,
    /// The pinned tool list, if its content is stored.
    pub tools: Option<&'a LockFile>,
    /// Its incidents that overlap the range, newest first.
    pub incidents: &'a [Incident],
    /// Its latest deploys, newest first. Those within the range are marked, and five are listed.
    pub deploys: &'a [Deploy],
    /// The SLOs that include it.
    pub slos: &'a [SloStatus],
}

/// A [`MonitorPage`] with the parts that were added after its release.
///
/// | Parameter | Selects |
/// |---|---|
/// | `tab=summary\|latency\|probes\|tools\|details` | The tab |
/// | `range=1h\|24h\|7d\|30d`, `incident=ID`, or `from` and `to` | The period |
/// | `phase=dns\|connect\|tls\|network\|server` | The phase that is charted for each region |
/// | `probes=failures` | Only the probes that were not OK |
/// | `until=KEY`, `probe=KEY` | Where the list starts. `probe` also expands that probe. |
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "monitor.html")]
pub struct MonitorView<'a> {
    /// The other parts. Its `range` is ignored.
    pub page: MonitorPage<'a>,
    /// The whole status, of which `page` has a part.
    pub detail: &'a StatusDetail,
    /// The selected tab. Without one, the page has all parts.
    pub tab: Option<Tab>,
    /// The selected period.
    pub period: Period,
    /// The history of each region over the period.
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
    /// The share of the period in which the monitor's state is known, in percent.
    pub observed_percent: Option<f64>,
    /// When each recovering incident resolves, by its ID.
    pub closings: &'a BTreeMap<u64, Time>,
    /// The latest and the usual routes.
    pub routes: Option<&'a Routes>,
}

impl<'a> std::ops::Deref for MonitorView<'a> {
    type Target = MonitorPage<'a>;

    fn deref(&self) -> &Self::Target {
        &self.page
    }
}

impl MonitorView<'_> {
    fn observed(&self) -> Option<String> {
        self.observed_percent.map(observed_words)
    }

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
        let mut paths = Paths::of_status(self.status, &self.detail.network_findings);
        if let Some(routes) = self.routes {
            paths.add_routes(
                routes,
                self.status,
                &self.detail.network_findings,
                self.frame,
            );
        }
        paths.has_content().then_some(paths)
    }

    fn round_trips(&self) -> Vec<&RoundTripHistory> {
        let all = self
            .region_phases
            .map(|phases| &phases.history.round_trips[..]);
        RoundTripHistory::drawn(all.unwrap_or_default(), |agent| {
            self.status
                .witnesses
                .failing
                .iter()
                .any(|vote| vote.agent == *agent)
                || self
                    .detail
                    .network_findings
                    .iter()
                    .any(|finding| finding.agents.contains(agent))
        })
    }

    fn region_chart(&self) -> Option<Chart> {
        let chart = Chart::by_region(
            "Median latency by region over time",
            self.history,
            self.regions,
        );
        Some(self.with_events(chart.filter(|_| self.regions.len() > 1)?))
    }

    fn phase_chart(&self) -> Option<Chart> {
        let title = "Median time of the chosen phase by region over time";
        let regions = self.region_phases?.charted();
        Some(self.with_events(Chart::by_region(title, self.history, regions)?))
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
        let calls = self.spec().map(|spec| spec.calls.clone());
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
            .and_then(|it| it.options.display_name)
            .unwrap_or_else(|| self.status.monitor.clone())
    }

    fn latency_chart(&self) -> Option<Chart> {
        Some(self.with_events(Chart::percentiles(self.history, self.histograms)?))
    }

    /// Marks the deploys and incidents on a chart.
    fn with_events(&self, mut chart: Chart) -> Chart {
        for deploy in self.deploys {
            chart.add_marker(deploy.at, deploy.name().cut(10), &deploy.heading().cut(48));
        }
        for incident in self.incidents.iter().filter(|incident| !incident.drill) {
            let end = ended_at(incident).unwrap_or(self.history.to);
            let event = format!("Incident #{}", incident.id);
            chart.add_band(incident.since, end, incident.severity.tone(), &event);
        }
        chart
    }

    fn heatmap(&self) -> Option<Chart> {
        Chart::heatmap(self.history, self.histograms)
    }

    /// Returns p50, p95 and p99 over the whole range.
    fn percentiles(&self) -> [String; 3] {
        let all = Histogram::merged(self.histograms);
        [50, 95, 99].map(|percent| all.percentile(percent).ms())
    }

    fn probe_count(&self) -> u64 {
        let results = self.history.total.results.iter();
        results
            .filter(|count| count.outcome != "missed")
            .map(|count| count.count)
            .sum()
    }

    /// Returns the number of refused probes, if there are any. Not all of them lower the probe success.
    fn refused_count(&self) -> Option<u64> {
        let refused = self.history.total.results.iter().filter(|count| {
            let reason = count
                .reason
                .as_ref()
                .and_then(|code| code.parse::<model::Reason>().ok());
            count.outcome != "missed"
                && reason.is_some_and(|reason| reason.class() == model::Class::Refused)
        });
        Some(refused.map(|count| count.count).sum()).filter(|sum| *sum > 0)
    }

    /// Returns the SLO with the least budget left.
    fn tightest_slo(&self) -> Option<&SloStatus> {
        let left = |slo: &SloStatus| slo.figures.budget_remaining.unwrap_or(f64::INFINITY);
        self.slos.iter().min_by(|a, b| left(a).total_cmp(&left(b)))
    }

    /// Returns the earliest expiry of a server certificate, and the time that is left.
    fn certificate(&self) -> Option<(Time, State)> {
        let regions = self.status.regions.iter();
        let expiry = regions
            .filter_map(|region| region.certificate_ends_at)
            .min()?;
        let state = match expiry.0.as_second() - self.frame.now.0.as_second() {
            ..=0 => Tone::Down.named("Expired"),
            1..604_800 => Tone::Warn.named(self.frame.now.until(&expiry)),
            seconds => Tone::Up.named((seconds / 86_400).of("day")),
        };
        Some((expiry, state))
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
