//! Builds a panel's `fieldConfig`, which gives each value its text and colour.

use serde_json::{Map, Value, json};

use crate::links::data_link;
use crate::source::{Colour, Kind, Panel, Query, Unit, Word};
use crate::states::{FAULTS, STATES, StateStyle};

/// The minimum width of a column in pixels. Grafana's default of 150 pushes columns out of sight.
const COLUMN_WIDTH: u16 = 90;

pub(crate) fn field_config(panel: &Panel) -> Value {
    json!({ "defaults": defaults(panel), "overrides": overrides(panel) })
}

fn defaults(panel: &Panel) -> Value {
    let colour = match panel.kind {
        // The palette starts with green, which would make failures look healthy.
        Kind::Columns if !panel.colours.is_empty() => {
            json!({ "mode": "shades", "fixedColor": panel.colours[0].1 })
        }
        Kind::Lines | Kind::Columns | Kind::Bars => json!({ "mode": "palette-classic" }),
        // With `thresholds`, a timeline draws the thresholds and ignores the value mappings.
        Kind::Timeline => json!({ "mode": "fixed", "fixedColor": Colour::Grey }),
        Kind::Matrix | Kind::Stat | Kind::Table => json!({ "mode": "thresholds" }),
    };
    let words = match panel.unit {
        Unit::State => STATES.iter().map(StateStyle::word).collect(),
        Unit::Fault => FAULTS.iter().map(StateStyle::word).collect(),
        Unit::Count | Unit::Seconds | Unit::Share | Unit::Bytes | Unit::Rate | Unit::Times => {
            panel.words.clone()
        }
    };
    let mut defaults = json!({
        "unit": unit(panel.unit),
        "color": colour,
        "thresholds": thresholds(&panel.colours),
        "mappings": mappings(&words),
        "custom": custom(panel),
    });
    if matches!(panel.kind, Kind::Lines | Kind::Columns | Kind::Bars) {
        // In a graph, a colour identifies a series and missing data is a gap.
        defaults["mappings"] = json!([]);
        defaults["min"] = json!(0);
        if panel.unit == Unit::Share {
            defaults["max"] = json!(1);
        }
    }
    if let (Some(to), true) = (&panel.opens, panel.kind != Kind::Table) {
        defaults["links"] = json!([data_link(to, panel.kind)]);
    }
    defaults
}

const fn unit(unit: Unit) -> &'static str {
    match unit {
        Unit::State | Unit::Fault => "none",
        Unit::Count | Unit::Times => "short",
        Unit::Seconds => "s",
        Unit::Share => "percentunit",
        Unit::Bytes => "bytes",
        Unit::Rate => "cps",
    }
}

fn thresholds(colours: &[(f64, Colour)]) -> Value {
    // The first colour also applies below its threshold.
    let base = colours.first().map_or(Colour::Blue, |(_, colour)| *colour);
    let mut steps = vec![json!({ "value": null, "color": base })];
    let higher = colours.iter().skip(1);
    steps.extend(higher.map(|(from, colour)| json!({ "value": from, "color": colour })));
    json!({ "mode": "absolute", "steps": steps })
}

fn mappings(words: &[Word]) -> Value {
    // Without this, a missing value takes the colour of the first threshold.
    let result = json!({ "color": Colour::Grey, "index": words.len(), "text": "No data" });
    let no_data =
        json!({ "type": "special", "options": { "match": "null+nan", "result": result } });
    if words.is_empty() {
        return json!([no_data]);
    }
    let options = words
        .iter()
        .enumerate()
        .map(|(index, (code, text, colour))| {
            (
                code.to_string(),
                json!({ "color": colour, "index": index, "text": text }),
            )
        });
    json!([{ "type": "value", "options": options.collect::<Map<_, _>>() }, no_data])
}

fn custom(panel: &Panel) -> Value {
    match panel.kind {
        Kind::Matrix => {
            json!({ "align": "center", "minWidth": COLUMN_WIDTH, "cellOptions": { "type": "color-background", "mode": "basic" } })
        }
        Kind::Table => {
            json!({ "align": "auto", "minWidth": COLUMN_WIDTH, "cellOptions": { "type": "auto" } })
        }
        Kind::Stat => json!({}),
        Kind::Timeline => json!({ "fillOpacity": 80, "lineWidth": 0 }),
        // Without points, a sample between two gaps is invisible.
        Kind::Lines => {
            json!({ "drawStyle": "line", "lineWidth": 2, "fillOpacity": 0, "showPoints": "auto", "spanNulls": false })
        }
        Kind::Columns => {
            json!({ "drawStyle": "bars", "lineWidth": 0, "fillOpacity": 80, "stacking": { "mode": "normal", "group": "A" } })
        }
        Kind::Bars => json!({ "fillOpacity": 80, "lineWidth": 0 }),
    }
}

fn overrides(panel: &Panel) -> Vec<Value> {
    let mut all = Vec::new();
    if panel.kind.is_tabular() {
        // Grafana would format the name "8" as a number: as "8 s", or as the state with that code.
        // Null removes the mappings, whereas a list is added to them.
        let mut properties = vec![("unit", json!("string")), ("mappings", Value::Null)];
        if panel.kind == Kind::Matrix {
            properties.push(("custom.cellOptions", json!({ "type": "auto" })));
            properties.push(("custom.align", json!("left")));
        }
        all.push(field_override("byType", "string", &properties));
    }
    for (column, width) in &panel.widths {
        let properties = [("custom.width", json!(width))];
        all.push(field_override("byName", column, &properties));
    }
    for (ref_id, query) in ('A'..).zip(&panel.queries) {
        if query.dashed {
            let properties = [(
                "custom.lineStyle",
                json!({ "fill": "dash", "dash": [6, 6] }),
            )];
            all.push(field_override(
                "byFrameRefID",
                &ref_id.to_string(),
                &properties,
            ));
        }
        let properties = query_properties(query, panel);
        if let (Some(name), false) = (&query.legend, properties.is_empty()) {
            all.push(field_override("byName", name, &properties));
        }
    }
    if let (Some(to), Kind::Table) = (&panel.opens, panel.kind) {
        let links = json!([data_link(to, panel.kind)]);
        all.push(field_override("byName", to, &[("links", links)]));
    }
    all
}

fn query_properties(query: &Query, panel: &Panel) -> Vec<(&'static str, Value)> {
    let mut properties = Vec::new();
    if !query.colours.is_empty() {
        properties.push(("thresholds", thresholds(&query.colours)));
    }
    if !query.words.is_empty() {
        properties.push(("mappings", mappings(&query.words)));
    }
    if panel.kind == Kind::Table {
        if !query.colours.is_empty() || !query.words.is_empty() {
            properties.push(("custom.cellOptions", json!({ "type": "color-text" })));
        }
        properties.push(("unit", json!(unit(query.unit.unwrap_or(panel.unit)))));
    }
    properties
}

fn field_override(matcher: &str, field: &str, properties: &[(&str, Value)]) -> Value {
    let properties = properties
        .iter()
        .map(|(id, value)| json!({ "id": id, "value": value }));
    json!({ "matcher": { "id": matcher, "options": field }, "properties": properties.collect::<Value>() })
}
