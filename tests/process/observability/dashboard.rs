//! Builds the Grafana JSON of a dashboard.

use serde_json::{Value, json};

use super::expression::with_job;
use super::panel::{datasource, panel};
use super::source::{Source, Variable};

/// The schema version of Grafana 10.4, which later versions can read.
pub(crate) const SCHEMA: u32 = 39;

pub(crate) fn dashboard(source: &Source) -> Value {
    let panels = source.panels.iter().enumerate();
    let names = std::iter::once("job").chain(source.variables.iter().map(|one| one.name.as_str()));
    let names: Vec<&str> = names.collect();
    let mut variables = vec![json!({
        "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus",
        "current": {}, "hide": 0, "refresh": 1,
    })];
    let job = Variable {
        name: "job".to_owned(),
        many: true,
    };
    let all = std::iter::once(&job).chain(&source.variables);
    variables.extend(all.map(variable));
    json!({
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
        "links": [{
            "title": "Parallax", "type": "dashboards", "tags": ["parallax"], "asDropdown": false,
            "includeVars": true, "keepTime": true, "targetBlank": false, "icon": "external link",
        }],
        "templating": { "list": variables },
        "annotations": { "list": [annotation(&names), deploys(&names)] },
        "panels": panels.map(|(n, source)| panel(n + 1, source)).collect::<Vec<_>>(),
    })
}

fn variable(variable: &Variable) -> Value {
    let values = match variable.name.as_str() {
        // Use a coordinator metric, to exclude the job that scrapes the agents.
        "job" => "label_values(parallax_coordinator_store_ok, job)",
        "monitor" => "label_values(parallax_monitor_info{job=~\"$job\"}, monitor)",
        "region" => "label_values(parallax_agent_info{job=~\"$job\"}, region)",
        "agent" => "label_values(parallax_agent_info{job=~\"$job\"}, agent)",
        other => panic!("unknown dashboard variable {other}"),
    };
    let mut definition = json!({
        "name": variable.name, "label": variable.name, "type": "query", "datasource": datasource(),
        "query": { "query": values, "refId": "values" }, "definition": values,
        "refresh": 2, "sort": 1, "hide": 0, "multi": variable.many, "includeAll": variable.many,
        "current": {},
    });
    if variable.many {
        definition["allValue"] = json!(".*");
        definition["current"] = json!({ "selected": true, "text": ["All"], "value": ["$__all"] });
    }
    definition
}

/// Marks the periods in which a verdict was not `up` on the time series panels. A dashboard without
/// a `monitor` variable marks only outages.
fn annotation(variables: &[&str]) -> Value {
    let selector = if variables.contains(&"monitor") {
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
fn deploys(variables: &[&str]) -> Value {
    let monitors = if variables.contains(&"monitor") {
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
