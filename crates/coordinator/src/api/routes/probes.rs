//! The operations that probe a server on demand.

use api_types::MonitorTrial;
use api_types::probes::{MonitorProbe, ProbeRequest, RegionalProbe};

use super::*;
use crate::access::keys::Scope::Probe;
use crate::api::{probes, trials};
use crate::diagnostics::on_demand;

/// Time added to the longest on-demand probe to get the time limit of its request.
const PROBE_OVERHEAD: Duration = Duration::from_secs(10);

pub(super) fn operations() -> [Operation; 4] {
    [probe(), monitor_probe(), monitor_reports(), monitor_trial()]
}

fn probe() -> Operation {
    Operation::post("/api/v1/probes", Key(Probe, CheckedByHandler), probes::run)
        .named(
            "runProbe",
            "Probe a target once from selected regions and wait for the agents' reports.",
        )
        .timeout(on_demand::MAX_TIMEOUT + PROBE_OVERHEAD)
        .waits()
        // A probe changes nothing, and must be cancelled when its client disconnects.
        .unaudited()
        .request_body::<ProbeRequest>()
        .response::<RegionalProbe>(OK)
        .errors(&[
            StatusCode::TOO_MANY_REQUESTS,
            StatusCode::INTERNAL_SERVER_ERROR,
        ])
}

fn monitor_probe() -> Operation {
    Operation::post(
        "/api/v1/monitors/{id}/probe",
        Key(Probe, MonitorInPath),
        probes::probe_monitor,
    )
    .named(
        "probeMonitor",
        "Ask one of a monitor's agents in each region to probe it now. The results count \
         towards the verdict.",
    )
    .response_with(StatusCode::ACCEPTED, Body::Empty)
    .errors(&[StatusCode::CONFLICT, INVALID])
}

fn monitor_reports() -> Operation {
    Operation::post(
        "/api/v1/monitors/{id}/reports",
        Key(Probe, MonitorInPath),
        probes::report_on_monitor,
    )
    .named(
        "runMonitorProbe",
        "Probe a monitor once, with its credential, and wait for the agents' reports. The results \
         do not count towards the verdict.",
    )
    .query_param(
        "regions",
        "Comma-separated regions to probe from. Default: those of the monitor's agents",
        text(),
    )
    .query_param(
        "timeout",
        "How long to wait for the reports, 2s to 120s. Default: `total_timeout` plus 10s",
        text(),
    )
    .timeout(on_demand::MAX_TIMEOUT + PROBE_OVERHEAD)
    .waits()
    .response::<MonitorProbe>(OK)
    .errors(&[StatusCode::CONFLICT, INVALID])
}

fn monitor_trial() -> Operation {
    Operation::post(
        "/api/v1/monitors/{id}/trials",
        Key(Probe, MonitorInPath),
        trials::run,
    )
    .named(
        "tryMonitorEdit",
        "Probe a monitor once with its credential and the calls, headers, expectations and timeouts of \
         an edited spec, and return the start of each result. Nothing is saved. The key also needs the \
         scope write.",
    )
    .request_body::<model::MonitorDefinition>()
    .timeout(on_demand::MAX_TIMEOUT + PROBE_OVERHEAD)
    .waits()
    .response::<MonitorTrial>(OK)
    .errors(&[StatusCode::CONFLICT, INVALID])
}
