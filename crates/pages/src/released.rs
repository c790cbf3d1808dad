//! Converts each released page to its current type, which alone has a template.
//!
//! A released type cannot gain a field, so the parts that were added later are empty.

use std::collections::BTreeMap;

use api_types::status::Status;
use api_types::{FailedProbe, GateFindings, StatusDetail};
use askama::Template as _;
use model::read_summary;

use crate::{
    DeployPage, DeployView, GatePage, GateView, IncidentFilters, IncidentPage, IncidentView,
    IncidentsPage, IncidentsView, LoginPage, LoginView, MeshPage, MeshView, MonitorPage,
    MonitorView, OverviewPage, OverviewRow, OverviewView, Percentile, Period, SloPage, SloView,
    ToolLists,
};

/// Reads a released status as the response of an older coordinator, which lacks the same fields.
pub(crate) fn status(status: &Status) -> askama::Result<StatusDetail> {
    let decoded = serde_json::to_value(status).and_then(serde_json::from_value);
    let mut detail: StatusDetail = decoded.map_err(askama::Error::custom)?;

    for probe in status.regions.iter().flat_map(|region| &region.agents) {
        if let Some(failed) = probe.detail.as_deref().and_then(failed_probe) {
            detail
                .failed_probes
                .insert(probe.agent.clone(), failed.into());
        }
    }
    Ok(detail)
}

/// Reads the facts that a released status has only in a probe's summary.
pub(crate) fn failed_probe(summary: &str) -> Option<FailedProbe> {
    let (step, reason, http_status, finding) = read_summary(summary)?;
    Some(FailedProbe {
        step,
        reason,
        http_status,
        finding: finding.to_owned(),
    })
}

pub(crate) fn gate(page: &GatePage<'_>) -> askama::Result<String> {
    let view = GateView {
        frame: page.frame,
        gate: page.gate,
        findings: &GateFindings::default(),
    };
    view.render()
}

pub(crate) fn monitor(page: &MonitorPage<'_>) -> askama::Result<String> {
    let view = MonitorView {
        page: *page,
        detail: &status(page.status)?,
        maintenance: &[],
        uptime: None,
        tool_lists: ToolLists::EMPTY,
        percentile: Percentile::default(),
        routes: None,
        closings: &BTreeMap::new(),
        tab: None,
        period: Period::last(page.range.as_str(), page.frame.now).unwrap_or_default(),
        regions: &[],
        region_phases: None,
        probes: None,
        recipients: None,
        reviews: &[],
    };
    view.render()
}

pub(crate) fn overview(page: &OverviewPage<'_>) -> askama::Result<String> {
    let mut rows = Vec::new();
    for row in page.rows {
        rows.push(OverviewRow {
            status: status(&row.status)?,
            labels: row.labels.clone(),
            display_name: None,
            only_checks: None,
            days: row.days.clone(),
        });
    }

    let view = OverviewView {
        frame: page.frame,
        query: page.query,
        selection: page.selection,
        rows: &rows,
        incidents: page.incidents,
        closings: &BTreeMap::new(),
        agents: page.agents,
        silent_agents: None,
        done: None,
        uncovered: None,
    };
    view.render()
}

pub(crate) const fn incident<'a>(page: &IncidentPage<'a>) -> IncidentView<'a> {
    IncidentView {
        public_acknowledgement: None,
        page: *page,
        contract: None,
        tool_lists: ToolLists::EMPTY,
        failures: &[],
        gitops: &[],
        facts: const { &BTreeMap::new() },
        false_alarm: None,
        next_step: "",
        ignorable: const { &BTreeMap::new() },
        ended_logins: &[],
        hidden_deliveries: None,
        closes_at: None,
        surroundings: None,
    }
}

pub(crate) fn incidents<'a>(page: &IncidentsPage<'a>) -> IncidentsView<'a> {
    IncidentsView {
        page: *page,
        false_alarms: &[],
        closings: const { &BTreeMap::new() },
        filters: IncidentFilters::default(),
    }
}

pub(crate) const fn deploy<'a>(page: &DeployPage<'a>) -> DeployView<'a> {
    DeployView {
        page: *page,
        false_alarms: &[],
    }
}

pub(crate) const fn mesh<'a>(page: &MeshPage<'a>) -> MeshView<'a> {
    MeshView {
        unused_channels: &[],
        page: *page,
        detail: None,
        version: None,
    }
}

pub(crate) const fn slo<'a>(page: &SloPage<'a>) -> SloView<'a> {
    SloView {
        page: *page,
        login_only: &[],
    }
}

pub(crate) const fn login<'a>(page: &LoginPage<'a>) -> LoginView<'a> {
    LoginView {
        page: *page,
        sso_url: None,
    }
}
