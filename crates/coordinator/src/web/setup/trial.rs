//! The trial probe of a monitor's form, and the tools that it finds.

use api_types::probes::{MonitorProbe, RegionalProbe};
use model::internal::{Usage, login, read_only_tools};
use model::{Outcome, Reason, Report};
use serde_json::{Map, Value, json};

use crate::web::client::{decode, encode};
use crate::web::failure::Failure;
use crate::web::form::{Form, HIDDEN};
use crate::web::monitor::{PROBE_TIMEOUT, run_probe};

/// Probes `spec`, and adds the result to the form. `name` is that of a stored monitor.
pub(super) async fn run(
    form: &mut Form<'_>,
    name: Option<&str>,
    spec: Map<String, Value>,
) -> Result<(), Failure> {
    let probe = probe(form, name, spec).await?;
    let reports = || probe.results.iter().filter_map(|it| it.report.as_ref());
    let tools = reports().find_map(read_only_tools).unwrap_or_default();
    let (with_arguments, plain): (Vec<_>, Vec<_>) = tools
        .into_iter()
        .partition(|(_, needs_arguments)| *needs_arguments);
    for (name, _) in plain {
        form.values.add("offered", name);
    }
    form.values.add(
        "with_arguments",
        Vec::from_iter(with_arguments.into_iter().map(|it| it.0)).join(", "),
    );
    if reports().any(|it| it.outcome.reason() == Some(Reason::DnsBlockedAddr)) {
        let text = "Agents refuse private addresses and plain HTTP, so that a URL cannot reach into their networks. To watch this server, restart an agent with `--allow` and the server's IP address. For the local agent, give that option to the coordinator.";
        form.content.warnings.push(text.to_owned());
    }
    if form.get("credential").is_empty() && reports().any(login::is_advertised) {
        let text = "This server needs a login. Select \"Check the login\" to watch that users can log in, or add a credential to check its tools too.";
        form.content.warnings.push(text.to_owned());
    }
    let is_healthy = |it: &&Report| matches!(it.outcome, Outcome::Ok | Outcome::Degraded { .. });
    let (healthy, all) = (reports().filter(is_healthy).count(), probe.results.len());
    let text = format!(
        "The trial succeeded from {healthy} of {all} locations. The results are below the form."
    );
    form.content.progress = Some((healthy == all && all > 0, text));
    form.content.trial = Some(probe);
    Ok(())
}

async fn probe(
    form: &mut Form<'_>,
    name: Option<&str>,
    mut spec: Map<String, Value>,
) -> Result<RegionalProbe, Failure> {
    let mut headers = spec["headers"]
        .as_object()
        .into_iter()
        .flat_map(Map::values);
    let needs_stored = headers.any(|it| it == HIDDEN)
        || spec.contains_key("authorization")
        || spec.contains_key("client_cert");
    if let Some(name) = name.filter(|_| needs_stored) {
        let text =
            "This trial has the saved settings, because only those can use the stored credential.";
        form.content.warnings.push(text.to_owned());
        let path = format!("/monitors/{}/reports?timeout={PROBE_TIMEOUT}", encode(name));
        let result: MonitorProbe = decode(form.visit.api.post(&path, &json!({})).await?).await?;
        return Ok(result.probe);
    } else if needs_stored {
        let text = "This trial has no token, so expect the server to ask for one. Save the monitor, and then choose its tools under Edit.";
        form.content.warnings.push(text.to_owned());
    }
    spec.retain(|name, _| Usage::OnDemand.accepts(name));
    run_probe(form.visit, spec).await
}
