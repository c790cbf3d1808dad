//! The page of a monitor, and its forms.

use api_types::deploys::DeployList;
use api_types::history::History;
use api_types::incidents::IncidentList;
use api_types::maintenance::MaintenanceList;
use api_types::monitors::Monitor;
use api_types::probes::{MonitorProbe, RegionalProbe};
use api_types::recipients::Recipients;
use api_types::routes::Routes;
use api_types::slos::{SloStatus, SloStatusList};
use api_types::status::Status;
use api_types::transitions::TransitionList;
use api_types::{Lenient, ReviewedContract, Time};
use axum::Extension;
use axum::extract::Path;
use pages::{MonitorPage, Notice, Percentile, Period, Phases, ProbePage, Tab, Uptime};
use serde_json::{Map, Value, json};

use super::client::{decode, encode};
use super::failure::Failure;
use super::visit::{Page, Visit, done};
use super::{charts, phases, probes, tool_lists};
use crate::base::clock::unix_ms;
use crate::record::Audience;

/// How long a page waits for the agents' reports. The request itself times out after 30 s.
pub(super) const PROBE_TIMEOUT: &str = "25s";
/// The query parameters, which a refresh repeats.
const PARAMETERS: [&str; 10] = [
    "range",
    "incident",
    "from",
    "to",
    "probes",
    "until",
    "probe",
    "phase",
    "tab",
    "percentile",
];
/// The charts of a new monitor have at least this many steps.
const MIN_STEPS: u64 = 5;
const MONTH_MS: u64 = 30 * 86_400_000;
/// With less, a figure would not be that of a month.
const MIN_OBSERVED_PERCENT: f64 = 90.0;

pub(super) async fn show(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    page(visit, &name).await
}

async fn page(visit: Visit, name: &str) -> Page {
    render(visit.with_snoozes().await?, name).await
}

async fn render(visit: Visit, name: &str) -> Page {
    let (api, path) = (&visit.api, format!("/monitors/{}", encode(name)));
    let monitor: Monitor = api.get(&path).await?;
    let status: Status = api.get(&format!("{path}/status")).await?;
    let period = period(&visit).await?;
    let tab = Tab::select(|name| visit.query.get(name)).map_err(Failure::bad_request)?;
    let percentile =
        Percentile::parse(visit.query.get("percentile")).map_err(Failure::bad_request)?;
    let charts = charts::load(&visit, &monitor.id, period).await?;
    let transitions: TransitionList = api.get(&format!("{path}/transitions?limit=20")).await?;
    let probes = probes::load(&visit, &monitor.id, period, &charts.history).await?;
    let trimmed = since_creation(&charts.history, &transitions);
    let reviewed: Option<ReviewedContract> = api.find(&format!("{path}/contract")).await?;
    let (contract, reviews) = reviewed.map(|it| (it.contract, it.reviews)).unzip();
    let reviews = Vec::from_iter(reviews.iter().flatten().filter_map(Lenient::known));
    let tool_lists =
        tool_lists::load(&visit, contract.as_ref().filter(|_| tab == Tab::Tools)).await;
    let (id, from) = (&monitor.id, charts.history.from.0);
    let incidents: IncidentList = api
        .get(&format!("/incidents?monitor={id}&from={from}"))
        .await?;
    let deploys: DeployList = api.get(&format!("/deploys?monitor={id}")).await?;
    let slos = slos(&visit, id.as_str()).await?;
    let recipients: Recipients = api.get(&format!("{path}/recipients")).await?;
    let url = visit.url(&format!("/ui{path}"), &PARAMETERS);
    let frame = visit.frame(&url).await?;
    let maintenance: MaintenanceList = api.get(&format!("/maintenance?monitor={id}")).await?;
    let routes = routes(&visit, &path, tab).await;
    let features = &visit.state().features;
    let closings = features.incidents.closings(&incidents.incidents).await?;
    visit.render_results(
        id.as_str(),
        &MonitorPage {
            frame,
            monitor: &monitor,
            status: &status,
            history: trimmed.as_ref().unwrap_or(&charts.history),
            histograms: &charts.histograms,
            transitions: &transitions.transitions,
            contract: contract.as_ref(),
            tools: contract.as_ref().and_then(|own| tool_lists.pinned(own)),
            incidents: &incidents.incidents,
            deploys: &deploys.deploys,
            slos: &slos,
            closings: &closings,
            routes: routes.as_ref(),
            maintenance: &maintenance.periods,
            uptime: uptime(&visit, id, period).await,
            tool_lists: &tool_lists,
            percentile,
            reviews: &reviews,
            tab: Some(tab),
            period,
            regions: charts.regions(percentile),
            region_phases: Some(Phases {
                tools: &status.tool_latency,
                history: &charts.phases,
                chosen: phases::chosen(&visit)?,
            }),
            probes: probes.as_ref().map(probes::Loaded::view),
            recipients: Some(&recipients),
        },
    )
}

async fn uptime(visit: &Visit, monitor: &model::MonitorId, period: Period) -> Option<Uptime> {
    let now = unix_ms(telemetry::clock::wall());
    let periods = [
        unix_ms(period.from.0)..unix_ms(period.to.0),
        now.saturating_sub(MONTH_MS)..now,
    ];

    let record = &visit.state().features.record;
    let audience = Audience::of_key(visit.key.monitors.as_ref());
    let [own, month] = record.availability(monitor, periods, audience).await.ok()?;
    let has_month = month.observed_percent >= MIN_OBSERVED_PERCENT;

    Some(Uptime {
        percent: own.uptime_percent,
        observed_percent: own.observed_percent,
        month_percent: if has_month {
            month.uptime_percent
        } else {
            None
        },
    })
}

/// Returns the routes for the tab that shows them. The rest of the page works without them.
async fn routes(visit: &Visit, path: &str, tab: Tab) -> Option<Routes> {
    if tab != Tab::Summary {
        return None;
    }
    visit.api.get(&format!("{path}/traces")).await.ok()
}

/// Returns the period that the query selects.
async fn period(visit: &Visit) -> Result<Period, Failure> {
    let now = telemetry::clock::wall().into();
    let [range, incident, from, to, ..] = PARAMETERS.map(|name| visit.query.get(name));
    match (range, incident, from, to) {
        (_, "", "", "") => {
            let period = Period::last(if range.is_empty() { "1h" } else { range }, now);
            period.ok_or_else(|| Failure::bad_request("range: must be 1h, 24h, 7d or 30d"))
        }
        ("", _, "", "") => {
            let incident = visit
                .api
                .get(&format!("/incidents/{}", encode(incident)))
                .await?;
            Ok(Period::around(&incident, now))
        }
        ("", "", _, _) => Period::between(from, to, now).map_err(Failure::parameter),
        _ => Err(Failure::bad_request(
            "range: give only one of range, incident, or from and to",
        )),
    }
}

/// Returns a history that starts with the monitor's first verdict, if that is within its range.
/// The results of a new monitor then fill the charts, instead of being a dot at their edge.
fn since_creation(history: &History, transitions: &TransitionList) -> Option<History> {
    let first = transitions.transitions.first().filter(|it| it.seq <= 1)?;
    let start = unix_ms(first.at.min(history.points.first()?.at).0);
    let step = history.step_seconds.max(1) * 1000;
    let latest = unix_ms(history.to.0).saturating_sub(MIN_STEPS * step);
    let from = Time::from_unix_ms(start.min(latest) / step * step);
    (from > history.from).then(|| History {
        from,
        ..history.clone()
    })
}

/// Returns the SLOs that include a monitor and that the key may read.
async fn slos(visit: &Visit, monitor: &str) -> Result<Vec<SloStatus>, Failure> {
    let mut slos = visit.state().features.slos.of_monitor(monitor);
    if visit.key.monitors.is_some() {
        let visible: SloStatusList = visit.api.get("/slo-statuses").await?;
        slos.retain(|slo| visible.slos.iter().any(|other| other.name == slo.name));
    }
    Ok(slos)
}

pub(super) async fn pause(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    act(visit, &name, "pause", json!({}), "paused").await
}

pub(super) async fn resume(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    act(visit, &name, "resume", json!({}), "resumed").await
}

pub(super) async fn trace(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    act(visit, &name, "traces", json!({}), "tracing").await
}

pub(super) async fn approve(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let comment = Some(visit.form.get("comment").trim()).filter(|text| !text.is_empty());
    let body = json!({ "fingerprint": visit.form.get("fingerprint"), "comment": comment });
    let Ok(incident) = visit.form.get("incident").parse::<u64>() else {
        let action = format!("contract/approve?all={}", visit.form.get("all") == "true");
        return act(visit, &name, &action, body, "approved").await;
    };
    let path = format!(
        "/monitors/{}/contract/approve?all=true&incident={incident}",
        encode(&name)
    );
    match visit.api.post(&path, &body).await {
        Ok(_) => done(&format!("/ui/incidents/{incident}"), "approved"),
        Err(failure) => {
            super::incidents::page(visit.rejected(&failure), &incident.to_string()).await
        }
    }
}

async fn act(visit: Visit, name: &str, action: &str, body: Value, notice: &str) -> Page {
    let path = format!("/monitors/{}", encode(name));
    match visit.api.post(&format!("{path}/{action}"), &body).await {
        Ok(_) => done(&visit.url(&format!("/ui{path}"), &["tab"]), notice),
        Err(failure) => page(visit.rejected(&failure), name).await,
    }
}

/// Probes a monitor on demand, and shows the reports.
pub(super) async fn probe(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let path = format!(
        "/monitors/{}/reports?timeout={PROBE_TIMEOUT}",
        encode(&name)
    );
    let result: MonitorProbe = match visit.api.post(&path, &json!({})).await {
        Ok(response) => decode(response).await?,
        Err(failure) => return page(visit.rejected(&failure), &name).await,
    };
    let (mut frame, notes) = (visit.frame("").await?, result.notes.join(" "));
    frame.notice = (!notes.is_empty()).then_some(Notice::Done(&notes));
    visit.render(&ProbePage {
        frame,
        monitor: &name,
        probe: &result.probe,
    })
}

/// Runs an on-demand probe from one agent in each region.
pub(super) async fn run_probe(
    visit: &Visit,
    mut spec: Map<String, Value>,
) -> Result<RegionalProbe, Failure> {
    spec.insert("timeout".to_owned(), PROBE_TIMEOUT.into());
    // A monitor without regions is probed from all of them, but an on-demand probe must say so.
    if spec
        .get("regions")
        .is_none_or(|regions| *regions == json!([]))
    {
        spec.insert("regions".to_owned(), json!(["all"]));
    }
    match visit.api.post("/probes", &Value::Object(spec)).await {
        Ok(response) => decode(response).await,
        Err(failure)
            if !failure.errors.is_empty() && visit.state().agents.fleet.connected() == 0 =>
        {
            let detail = "No agent is connected, so the probe cannot run. Restart the coordinator \
                          with the setting local-agent, or add an agent on the Mesh page.";
            Err(Failure::new(failure.status, detail))
        }
        Err(failure) => Err(failure),
    }
}
