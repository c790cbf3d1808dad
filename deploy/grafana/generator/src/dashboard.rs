//! Builds the Grafana JSON of a dashboard.

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use crate::expression::with_job;
use crate::links::dashboard_link;
use crate::panel::{datasource, panel};
use crate::source::{Source, Variable};

/// The schema version of Grafana 10.4, which later versions can read.
const SCHEMA: u32 = 39;

/// Builds the dashboard of `source`, with links to the others in `sources`.
pub(crate) fn dashboard(source: &Source, sources: &[Source]) -> Result<Value> {
    let panels = source.panels.iter().zip(1..);
    let panels = panels.map(|(it, id)| panel(id, it).with_context(|| it.title.clone()));
    let others = sources.iter().filter(|other| other.uid != source.uid);
    let mut variables = vec![json!({
        "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus",
        // Without this, Grafana selects the first data source by name.
        "current": { "text": "default", "value": "default" }, "hide": 0, "refresh": 1,
    })];
    let job = Variable {
        name: "job".to_owned(),
        many: true,
    };
    for each in std::iter::once(&job).chain(&source.variables) {
        variables.push(variable(each)?);
    }
    Ok(json!({
        "uid": source.uid,
        "title": source.title,
        "description": source.description,
        "tags": ["parallax"],
        "schemaVersion": SCHEMA,
        "version": 1,
        "editable": false,
        "graphTooltip": 1,
        "refresh": "30s",
        "time": { "from": "now-6h", "to": "now" },
        "links": others.map(|to| dashboard_link(source, to)).collect::<Value>(),
        "templating": { "list": variables },
        "annotations": { "list": [annotation(source), deploys(source)] },
        "panels": panels.collect::<Result<Vec<_>>>()?,
    }))
}

fn variable(variable: &Variable) -> Result<Value> {
    let values = match variable.name.as_str() {
        // Use a coordinator metric, to exclude the job that scrapes the agents.
        "job" => "label_values(parallax_coordinator_store_ok, job)",
        // The first value is the default, and a paused monitor would show nothing.
        "monitor" if !variable.many => {
            "label_values(parallax_monitor_state{job=~\"$job\"}, monitor)"
        }
        "monitor" => "label_values(parallax_monitor_info{job=~\"$job\"}, monitor)",
        "region" => "label_values(parallax_agent_info{job=~\"$job\"}, region)",
        "agent" => "label_values(parallax_agent_info{job=~\"$job\"}, agent)",
        other => bail!("unknown dashboard variable {other}"),
    };
    let mut definition = json!({
        "name": variable.name, "label": variable.name, "type": "query", "datasource": datasource(),
        "query": { "query": values, "refId": "values" }, "definition": values,
        "refresh": 2, "sort": 1, "hide": 0, "multi": variable.many, "includeAll": variable.many,
        "current": {},
    });
    if variable.many {
        // Other jobs export the `process_` metrics too, so "All" must list the coordinators' jobs.
        if variable.name != "job" {
            definition["allValue"] = json!(".*");
        }
        definition["current"] = json!({ "selected": true, "text": ["All"], "value": ["$__all"] });
    }
    Ok(definition)
}

/// Marks the periods in which a verdict was not `up` on the time series panels. A dashboard without
/// a `monitor` variable marks only outages.
fn annotation(source: &Source) -> Value {
    let selector = if source.has_variable("monitor") {
        "monitor=~\"$monitor\",state!=\"up\""
    } else {
        "state=\"outage\""
    };
    let expr = with_job(&format!("parallax_monitor_state{{{selector}}} == 1"));
    json!({
        "name": "Verdicts", "datasource": datasource(), "enable": true, "hide": false, "iconColor": "red",
        "expr": expr, "step": "30s", "titleFormat": "{{monitor}}: {{state}}", "textFormat": "", "tagKeys": "",
        "useValueForTime": false,
    })
}

/// Marks each deploy at its recorded time, which is the value of the series in milliseconds.
fn deploys(source: &Source) -> Value {
    let monitors = if source.has_variable("monitor") {
        "$monitor"
    } else {
        ".+"
    };
    let series = format!("parallax_deploy_timestamp_seconds{{monitor=~\"{monitors}\"}}");
    let expr = with_job(&format!(
        "max by (monitor, kind, version) ({series}) * 1000"
    ));
    json!({
        "name": "Deploys", "datasource": datasource(), "enable": true, "hide": false, "iconColor": "blue",
        "expr": expr, "step": "30s", "titleFormat": "{{monitor}}: {{kind}} {{version}}", "textFormat": "",
        "tagKeys": "", "useValueForTime": true,
    })
}
