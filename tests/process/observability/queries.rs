//! Extracts every query from the dashboards as Grafana would send it: panels, annotations and
//! variable values.

use std::collections::BTreeMap;

use serde_json::Value;

use super::dashboards;

/// A query and its location in the dashboards.
#[derive(Debug)]
pub(crate) struct DashboardQuery {
    pub(crate) location: String,
    pub(crate) what: QueryKind,
}

#[derive(Debug)]
pub(crate) enum QueryKind {
    /// A PromQL expression and the Grafana name of its unit.
    Expr { expr: String, unit: String },
    /// The values of a label in the series that match a selector.
    Values { label: String, selector: String },
}

/// The monitor that is selected on single-monitor dashboards.
pub(crate) const MONITOR: &str = "billing";

/// Returns the queries of all dashboards.
pub(crate) fn all() -> Vec<DashboardQuery> {
    dashboards::all()
        .iter()
        .flat_map(dashboard_queries)
        .collect()
}

/// Returns the queries of one dashboard, with [`MONITOR`] selected and all other variables set to
/// "All".
fn dashboard_queries(dashboard: &Value) -> Vec<DashboardQuery> {
    let uid = dashboard["uid"].as_str().unwrap();
    let short = uid.strip_prefix("parallax-").unwrap();
    let variables = dashboard["templating"]["list"].as_array().unwrap();
    let substitute = |expr: &str, interval: &str| {
        let mut expr = expr
            .replace("$__rate_interval", interval)
            .replace("$__interval_ms", "300000")
            // A subquery's steps are multiples of its step, so a long step would miss new samples.
            .replace(":$__interval]", ":2s]")
            .replace("$__interval", "5m")
            .replace("$__range", "10m");
        for variable in variables {
            let name = variable["name"].as_str().unwrap();
            let is_one = name == "monitor" && variable["multi"] == false;
            let value = if is_one { MONITOR } else { ".*" };
            expr = expr.replace(&format!("${name}"), value);
        }
        // `$1` is a group of `label_replace`.
        let has_variable = expr.replace("$1", "").contains('$');
        assert!(!has_variable, "{uid}: unknown variable in {expr}");
        expr
    };
    let mut queries = Vec::new();
    let mut add = |location: &str, what| {
        let location = format!("{short}: {location}");
        queries.push(DashboardQuery { location, what });
    };
    for variable in variables.iter().filter(|one| one["type"] == "query") {
        let text = variable["definition"].as_str().unwrap();
        let inner = text
            .strip_prefix("label_values(")
            .and_then(|text| text.strip_suffix(')'));
        let (selector, label) = inner.unwrap().rsplit_once(", ").unwrap();
        let (label, selector) = (label.to_owned(), substitute(selector, ""));
        let location = format!("values of {}", variable["name"].as_str().unwrap());
        add(&location, QueryKind::Values { label, selector });
    }
    for annotation in dashboard["annotations"]["list"].as_array().unwrap() {
        let expr = substitute(annotation["expr"].as_str().unwrap(), "");
        let unit = "none".to_owned();
        add("annotations", QueryKind::Expr { expr, unit });
    }
    for panel in dashboard["panels"].as_array().unwrap() {
        // Use the value of `$__interval` if the panel has a minimum, or else four scrapes of 2 s.
        let interval = if panel["interval"].is_string() {
            "5m"
        } else {
            "8s"
        };
        for target in panel["targets"].as_array().unwrap() {
            let expr = substitute(target["expr"].as_str().unwrap(), interval);
            let unit = unit(panel, target["legendFormat"].as_str().unwrap());
            let title = panel["title"].as_str().unwrap();
            let location = match target["legendFormat"].as_str().unwrap() {
                "__auto" => title.to_owned(),
                legend => format!("{title} ({legend})"),
            };
            add(&location, QueryKind::Expr { expr, unit });
        }
    }
    queries
}

/// Returns the Grafana name of a query's unit. Table columns may override the panel's unit, and
/// columns that show only labels have none.
fn unit(panel: &Value, legend: &str) -> String {
    let config = &panel["fieldConfig"];
    let columns = config["overrides"].as_array().unwrap().iter();
    let units = columns.filter_map(|column| {
        let properties = column["properties"].as_array()?;
        let unit = properties.iter().find(|one| one["id"] == "unit")?;
        Some((
            column["matcher"]["options"].as_str()?,
            unit["value"].as_str()?,
        ))
    });
    let units: BTreeMap<&str, &str> = units.collect();
    let unit = match units.get(legend) {
        Some(unit) => unit,
        None if units.is_empty() => config["defaults"]["unit"].as_str().unwrap(),
        None => "none",
    };
    unit.to_owned()
}
