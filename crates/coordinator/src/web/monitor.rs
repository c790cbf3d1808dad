//! The page of a monitor, and its forms.

use api_types::contract::{Contract, LockFile};
use api_types::deploys::DeployList;
use api_types::incidents::IncidentList;
use api_types::monitors::Monitor;
use api_types::probes::RegionalProbe;
use api_types::recipients::Recipients;
use api_types::slos::{SloStatus, SloStatusList};
use api_types::status::Status;
use api_types::transitions::TransitionList;
use axum::Extension;
use axum::extract::Path;
use model::MonitorDefinition;
use model::internal::Usage;
use model::monitor::HttpVersions;
use pages::{MonitorPage, Notice, ProbePage, Range};
use serde_json::{Map, Value, json};

use super::charts;
use super::client::{decode, encode};
use super::failure::Failure;
use super::visit::{Page, Visit, done};

/// How long a page waits for the agents' reports. The request itself times out after 30 s.
const PROBE_TIMEOUT: &str = "25s";

pub(super) async fn show(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    page(visit, &name).await
}

async fn page(visit: Visit, name: &str) -> Page {
    let range = match visit.query.get("range") {
        "" => Range::default(),
        text => Range::parse(text)
            .ok_or_else(|| Failure::bad_request("range: must be 1h, 24h or 30d"))?,
    };
    let (api, path) = (&visit.api, format!("/monitors/{}", encode(name)));
    let monitor: Monitor = api.get(&path).await?;
    let status: Status = api.get(&format!("{path}/status")).await?;
    let charts = charts::load(&visit, &monitor.id, range).await?;
    let transitions: TransitionList = api.get(&format!("{path}/transitions?limit=20")).await?;
    let contract: Option<Contract> = api.find(&format!("{path}/contract")).await?;
    let mut tools: Option<LockFile> = None;
    if let Some(pin) = contract.as_ref().and_then(|contract| contract.pin.as_ref()) {
        let surface = format!("{path}/contract/surfaces/{}", encode(&pin.fingerprint));
        tools = api.get(&surface).await.ok();
    }
    let (id, from) = (&monitor.id, charts.history.from.0);
    let incidents: IncidentList = api
        .get(&format!("/incidents?monitor={id}&from={from}"))
        .await?;
    let deploys: DeployList = api.get(&format!("/deploys?monitor={id}")).await?;
    let slos = slos(&visit, id.as_str()).await?;
    let recipients: Recipients = api.get(&format!("{path}/recipients")).await?;
    let url = visit.url(&format!("/ui{path}"), &["range"]);
    let frame = visit.frame(&url).await?;
    let page = MonitorPage {
        frame,
        monitor: &monitor,
        status: &status,
        range,
        history: &charts.history,
        histograms: &charts.histograms,
        transitions: &transitions.transitions,
        contract: contract.as_ref(),
        tools: tools.as_ref(),
        incidents: &incidents.incidents,
        deploys: &deploys.deploys,
        slos: &slos,
    };
    let html = page.render_with_recipients(&recipients);
    visit.respond(html.map_err(Failure::internal)?)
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

pub(super) async fn approve(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let comment = Some(visit.form.get("comment").trim()).filter(|text| !text.is_empty());
    let body = json!({ "fingerprint": visit.form.get("fingerprint"), "comment": comment });
    let Ok(incident) = visit.form.get("incident").parse::<u64>() else {
        return act(visit, &name, "contract/approve", body, "approved").await;
    };
    let path = format!("/monitors/{}/contract/approve", encode(&name));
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
        Ok(_) => done(&format!("/ui{path}"), notice),
        Err(failure) => page(visit.rejected(&failure), name).await,
    }
}

/// Probes a monitor's target on demand, and shows the reports with the fields that they lack.
///
/// An on-demand probe cannot use a monitor's secrets or choose the HTTP version, so it could fail
/// where the monitor succeeds. Such a monitor is probed by its own agents, without a report.
pub(super) async fn probe(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let path = format!("/monitors/{}", encode(&name));
    let monitor: Monitor = visit.api.get(&path).await?;
    let spec = monitor.spec.known().filter(|spec| {
        !spec.has_credential() && spec.headers.is_empty() && spec.http == HttpVersions::Any
    });
    let Some(definition) = spec.cloned().map(MonitorDefinition::from) else {
        return act(visit, &name, "probe", json!({}), "probing").await;
    };
    let (mut spec, mut omitted) = (definition.written(), Usage::OnDemand.omitted(&definition));
    spec.retain(|field, _| Usage::OnDemand.accepts(field));
    // The page cannot wait for this test.
    omitted.extend(spec.remove_entry("idle_stream").map(|(field, _)| field));
    let probe = match run_probe(&visit, spec).await {
        Ok(probe) => probe,
        Err(failure) => return page(visit.rejected(&failure), &name).await,
    };
    let mut frame = visit.frame("").await?;
    let notice = format!(
        "This probe did not apply: {}. Scheduled probes apply every field.",
        omitted.join(", ")
    );
    if !omitted.is_empty() {
        frame.notice = Some(Notice::Done(&notice));
    }
    visit.render(&ProbePage {
        frame,
        monitor: &name,
        probe: &probe,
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
                          with --local-agent, or enrol an agent with `parallax token create`.";
            Err(Failure::new(failure.status, detail))
        }
        Err(failure) => Err(failure),
    }
}
