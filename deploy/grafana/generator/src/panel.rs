//! Builds the Grafana JSON of a panel.

use anyhow::Result;
use serde_json::{Value, json};

use crate::expression;
use crate::field_config::field_config;
use crate::source::{Kind, Panel, Query};

/// Returns a reference to the data source that the viewer selected.
pub(crate) fn datasource() -> Value {
    json!({ "type": "prometheus", "uid": "${datasource}" })
}

/// Builds a panel. `id` must be unique within the dashboard.
pub(crate) fn panel(id: usize, source: &Panel) -> Result<Value> {
    let targets = ('A'..)
        .zip(&source.queries)
        .map(|(ref_id, query)| target(ref_id, query, source));
    let [x, y, w, h] = source.at;
    let mut panel = json!({
        "id": id,
        "type": plugin(source.kind),
        "title": source.title,
        "description": source.description,
        "datasource": datasource(),
        "gridPos": { "x": x, "y": y, "w": w, "h": h },
        "targets": targets.collect::<Result<Vec<_>>>()?,
        "fieldConfig": field_config(source),
        "options": options(source)?,
        "transformations": transformations(source)?,
    });
    if let Some(every) = &source.every {
        panel["interval"] = json!(every);
    }
    Ok(panel)
}

const fn plugin(kind: Kind) -> &'static str {
    match kind {
        Kind::Matrix | Kind::Table => "table",
        Kind::Stat => "stat",
        Kind::Timeline => "state-timeline",
        Kind::Lines | Kind::Columns => "timeseries",
        Kind::Bars => "barchart",
    }
}

fn target(ref_id: char, query: &Query, panel: &Panel) -> Result<Value> {
    let is_range = matches!(panel.kind, Kind::Timeline | Kind::Lines | Kind::Columns);
    Ok(json!({
        "refId": ref_id,
        "datasource": datasource(),
        "editorMode": "code",
        "expr": expression::of(query, panel)?,
        "instant": !is_range,
        "range": is_range,
        "format": if panel.kind.is_tabular() { "table" } else { "time_series" },
        "legendFormat": query.legend.as_deref().unwrap_or("__auto"),
    }))
}

/// Returns the name that `groupingToMatrix` gives to the column of row labels.
fn corner(panel: &Panel) -> Result<String> {
    let (rows, columns) = panel.axes()?;
    Ok(format!("{rows}\\{columns}"))
}

fn options(panel: &Panel) -> Result<Value> {
    let legend =
        json!({ "showLegend": true, "displayMode": "list", "placement": "bottom", "calcs": [] });
    let tooltip = json!({ "mode": "multi", "sort": "desc" });
    Ok(match panel.kind {
        Kind::Matrix | Kind::Table => json!({ "showHeader": true, "cellHeight": "sm" }),
        Kind::Stat => json!({
            "reduceOptions": { "calcs": ["lastNotNull"], "fields": "", "values": false },
            "colorMode": "background", "graphMode": "none",
            "textMode": if panel.named { "name" } else { "value" },
        }),
        Kind::Timeline => json!({
            "mergeValues": true, "showValue": "auto", "rowHeight": 0.9, "alignValue": "left",
            "legend": { "showLegend": false, "displayMode": "list", "placement": "bottom" },
            "tooltip": { "mode": "single", "sort": "none" },
        }),
        Kind::Lines | Kind::Columns => json!({ "legend": legend, "tooltip": tooltip }),
        Kind::Bars => json!({
            "orientation": "horizontal", "stacking": "normal", "xField": corner(panel)?, "showValue": "never",
            "legend": legend, "tooltip": tooltip,
        }),
    })
}

fn transformations(panel: &Panel) -> Result<Vec<Value>> {
    match panel.kind {
        Kind::Matrix | Kind::Bars => matrix_transformations(panel),
        Kind::Table => Ok(table_transformations(panel)),
        Kind::Stat | Kind::Timeline | Kind::Lines | Kind::Columns => Ok(Vec::new()),
    }
}

/// Grafana sorts by one field at a time. Its sort is stable, so the last of several has priority.
fn sort_by(field: &str, is_descending: bool) -> Value {
    let sort = json!([{ "field": field, "desc": is_descending }]);
    json!({ "id": "sortBy", "options": { "fields": {}, "sort": sort } })
}

fn organize(excluded: &Value, renamed: &Value, positions: &Value) -> Value {
    let options =
        json!({ "excludeByName": excluded, "renameByName": renamed, "indexByName": positions });
    json!({ "id": "organize", "options": options })
}

fn matrix_transformations(panel: &Panel) -> Result<Vec<Value>> {
    let (rows, columns) = panel.axes()?;
    let corner = corner(panel)?;
    let matrix = json!({
        "rowField": rows, "columnField": columns, "valueField": "Value", "emptyValue": "null",
    });
    let mut steps = vec![
        // The matrix has its columns in the order in which they first appear.
        sort_by(columns, false),
        json!({ "id": "groupingToMatrix", "options": matrix }),
        sort_by(&corner, false),
    ];

    if !panel.order.is_empty() {
        let mut positions = json!({ &corner: 0 });
        for (position, segment) in (1..).zip(&panel.order) {
            positions[segment] = json!(position);
        }
        steps.push(organize(&json!({}), &json!({}), &positions));
    }
    if let Some(summary) = &panel.summary {
        let worst = "Worst state";
        let maximum =
            json!({ "mode": "reduceRow", "reduce": { "reducer": "max" }, "alias": worst });
        let positions = json!({ corner: 0, summary: 1 });
        steps.extend([
            sort_by(summary, true),
            json!({ "id": "calculateField", "options": maximum }),
            sort_by(worst, true),
            organize(&json!({ worst: true }), &json!({}), &positions),
        ]);
    }
    Ok(steps)
}

fn table_transformations(panel: &Panel) -> Vec<Value> {
    let mut steps = vec![json!({ "id": "merge", "options": {} })];
    let mut excluded = json!({ "Time": true });
    let mut renamed = json!({});
    for (ref_id, query) in ('A'..).zip(&panel.queries) {
        let value = if panel.queries.len() == 1 {
            "Value".to_owned()
        } else {
            format!("Value #{ref_id}")
        };
        if query.sorts {
            steps.push(sort_by(&value, false));
        }
        if query.hidden {
            excluded[value] = json!(true);
        } else {
            renamed[value] = json!(query.legend);
        }
    }

    steps.push(organize(&excluded, &renamed, &json!({})));
    steps
}
