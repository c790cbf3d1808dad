//! The pages of deploys and gates, and the form that overrides a gate.

use api_types::deploys::{Deploy, DeployDetail, DeployList};
use api_types::gates::{Gate, GateList};
use api_types::incidents::IncidentList;
use axum::Extension;
use axum::extract::Path;
use pages::{DeployPage, DeploysPage, GatePage};
use serde_json::json;

use super::client::{encode, with_query};
use super::failure::Failure;
use super::visit::{Page, Visit, done, offset};

/// How long before and after a deploy its incidents are looked for, in seconds.
const RELATED_WITHIN: i64 = 3 * 3600;

pub(super) async fn list(Extension(visit): Extension<Visit>) -> Page {
    let (monitor, after) = (visit.query.get("monitor").trim(), visit.query.get("after"));
    let deploys = [("monitor", monitor), ("after", after), ("limit", "50")];
    let list: DeployList = visit.api.get(&with_query("/deploys", &deploys)).await?;
    let latest = [("monitor", monitor), ("limit", "50")];
    let latest: GateList = visit.api.get(&with_query("/gates", &latest)).await?;
    let gates = gates_of(&visit, &list.deploys).await?;
    let url = visit.url("/ui/deploys", &["monitor", "after"]);
    let frame = visit.frame(&url).await?;
    visit.render(&DeploysPage {
        frame,
        list: &list,
        latest: &latest.gates,
        gates: &gates,
        monitor,
    })
}

/// Returns all gates of the deploys, newest first.
async fn gates_of(visit: &Visit, deploys: &[Deploy]) -> Result<Vec<Gate>, Failure> {
    let mut gates = Vec::new();
    if deploys.is_empty() {
        return Ok(gates);
    }
    let ids = Vec::from_iter(deploys.iter().map(|deploy| deploy.id.to_string())).join(",");
    let mut after = String::new();
    loop {
        let query = [("deploy", &*ids), ("after", &after), ("limit", "1000")];
        let page: GateList = visit.api.get(&with_query("/gates", &query)).await?;
        gates.extend(page.gates);
        match page.next_after {
            Some(id) => after = id.to_string(),
            None => return Ok(gates),
        }
    }
}

pub(super) async fn show(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    let detail: DeployDetail = visit.api.get(&format!("/deploys/{}", encode(&id))).await?;
    let deploy = &detail.deploy;
    let (from, to) = (
        offset(deploy.at.0, -RELATED_WITHIN),
        offset(deploy.at.0, RELATED_WITHIN),
    );
    let monitor = match deploy.monitors.as_slice() {
        [only] => only.as_str(),
        _ => "",
    };
    let related = [("monitor", monitor), ("from", &from), ("to", &to)];
    let gates = gates_of(&visit, std::slice::from_ref(deploy)).await?;
    // The list fails if the monitor has been deleted.
    let incidents = with_query("/incidents", &related);
    let incidents: Option<IncidentList> = visit.api.find(&incidents).await?;
    let url = format!("/ui/deploys/{}", deploy.id);
    let frame = visit.frame(&url).await?;
    let incidents = incidents.map(|list| list.incidents).unwrap_or_default();
    let marks = visit.state().features.incidents.false_alarms().await?;
    visit.render(&DeployPage {
        frame,
        detail: &detail,
        gates: &gates,
        incidents: &incidents,
        false_alarms: &marks.among(&incidents),
    })
}

pub(super) async fn show_gate(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    gate_page(visit, &id).await
}

async fn gate_page(visit: Visit, id: &str) -> Page {
    let gate: Gate = visit.api.get(&format!("/gates/{}", encode(id))).await?;
    let url = format!("/ui/gates/{}", gate.id);
    let frame = visit.frame(&url).await?;
    visit.render(&GatePage { frame, gate: &gate })
}

pub(super) async fn override_gate(
    Extension(visit): Extension<Visit>,
    Path(id): Path<String>,
) -> Page {
    let (form, path) = (&visit.form, format!("/gates/{}", encode(&id)));
    let body = json!({ "decision": form.get("decision"), "reason": form.get("reason").trim() });
    match visit.api.post(&format!("{path}/override"), &body).await {
        Ok(_) => done(&format!("/ui{path}"), "overridden"),
        Err(failure) => gate_page(visit.rejected(&failure), &id).await,
    }
}
