//! Pages without their optional parts.

use std::collections::BTreeMap;

use api_types::history::History;
use api_types::incidents::Incident;
use api_types::monitors::Monitor;
use api_types::peers::PeerMatrix;
use api_types::status::Status;

use crate::overview::{Query, Selection};
use crate::{
    Frame, IncidentFilters, IncidentPage, IncidentsPage, MeshPage, MonitorPage, OverviewPage,
    Percentile, Period, ToolLists,
};

pub(super) fn incident<'a>(frame: Frame<'a>, incident: &'a Incident) -> IncidentPage<'a> {
    IncidentPage {
        frame,
        incident,
        deliveries: &[],
        status: None,
        trace: None,
        deploy: None,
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
        public_acknowledgement: None,
        surroundings: None,
    }
}

pub(super) fn incidents<'a>(frame: Frame<'a>, incidents: &'a [Incident]) -> IncidentsPage<'a> {
    IncidentsPage {
        frame,
        incidents,
        state: "",
        monitor: "",
        next: None,
        false_alarms: &[],
        closings: const { &BTreeMap::new() },
        filters: IncidentFilters::default(),
    }
}

pub(super) fn mesh<'a>(frame: Frame<'a>, peers: &'a PeerMatrix) -> MeshPage<'a> {
    MeshPage {
        frame,
        peers,
        agents: &[],
        independent: None,
        channels: None,
        dead_letters: &[],
        detail: None,
        version: None,
        unused_channels: &[],
    }
}

pub(super) fn overview<'a>(
    frame: Frame<'a>,
    query: &'a Query,
    selection: &'a Selection,
) -> OverviewPage<'a> {
    OverviewPage {
        frame,
        query,
        selection,
        rows: &[],
        incidents: &[],
        closings: const { &BTreeMap::new() },
        agents: 0,
        silent_agents: None,
        done: None,
        uncovered: None,
    }
}

pub(super) fn monitor<'a>(
    frame: Frame<'a>,
    monitor: &'a Monitor,
    status: &'a Status,
    history: &'a History,
) -> MonitorPage<'a> {
    MonitorPage {
        frame,
        monitor,
        status,
        history,
        period: Period::last("1h", frame.now).unwrap(),
        histograms: &[],
        transitions: &[],
        contract: None,
        tools: None,
        incidents: &[],
        deploys: &[],
        slos: &[],
        tab: None,
        percentile: Percentile::default(),
        regions: &[],
        region_phases: None,
        probes: None,
        recipients: None,
        reviews: &[],
        maintenance: &[],
        uptime: None,
        tool_lists: ToolLists::EMPTY,
        closings: const { &BTreeMap::new() },
        routes: None,
    }
}
