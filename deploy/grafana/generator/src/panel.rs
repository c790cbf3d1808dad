//! Builds the Grafana JSON of a panel.

use anyhow::{Context, Result};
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
        "expr": expression::of(query, panel.kind)?,
        "instant": !is_range,
        "range": is_range,
        "format": if panel.kind.is_tabular() { "table" } else { "time_series" },
        "legendFormat": query.legend.as_deref().unwrap_or("__auto"),
    }))
}

/// Returns the name that `groupingToMatrix` gives to the column of row labels.
fn corner(panel: &Panel) -> Result<String> {
    let rows = panel.rows.as_deref().context("`rows` is missing")?;
    let columns = panel.columns.as_deref().context("`columns` is missing")?;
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

fn transformations(panel: &Panel) -> Result<Value> {
    Ok(match panel.kind {
        Kind::Matrix | Kind::Bars => {
            let matrix = json!({
                "rowField": panel.rows, "columnField": panel.columns, "valueField": "Value", "emptyValue": "null",
            });
            let sort = json!({ "fields": {}, "sort": [{ "field": corner(panel)? }] });
            json!([{ "id": "groupingToMatrix", "options": matrix }, { "id": "sortBy", "options": sort }])
        }
        Kind::Table => {
            let is_one = panel.queries.len() == 1;
            let value = |ref_id: char| {
                if is_one {
                    "Value".to_owned()
                } else {
                    format!("Value #{ref_id}")
                }
            };
            let (mut excluded, mut renamed) = (json!({ "Time": true }), json!({}));
            for (ref_id, query) in ('A'..).zip(&panel.queries) {
                if query.hidden {
                    excluded[value(ref_id)] = json!(true);
                } else {
                    renamed[value(ref_id)] = json!(query.legend);
                }
            }
            let organize =
                json!({ "excludeByName": excluded, "renameByName": renamed, "indexByName": {} });
            json!([{ "id": "merge", "options": {} }, { "id": "organize", "options": organize }])
        }
        Kind::Stat | Kind::Timeline | Kind::Lines | Kind::Columns => json!([]),
    })
}
