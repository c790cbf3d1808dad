//! Builds the links between dashboards.

use serde_json::{Value, json};

use crate::source::{Kind, Source};

/// Keeps the viewer in the same Prometheus and mesh.
const MESH: &str = "${datasource:queryparam}&${job:queryparam}";

/// Returns a link for the top of a dashboard.
///
/// `includeVars` would also pass "All" to a variable with a single value, where it matches nothing.
pub(crate) fn dashboard_link(from: &Source, to: &Source) -> Value {
    let shared = to
        .variables
        .iter()
        .filter(|it| it.many && from.has_variable(&it.name));
    let mut query = vec![MESH.to_owned()];
    query.extend(shared.map(|it| format!("${{{}:queryparam}}", it.name)));
    json!({
        "title": to.title, "type": "link", "url": format!("/d/{}?{}", to.uid, query.join("&")),
        "includeVars": false, "keepTime": true, "targetBlank": false, "icon": "dashboard",
    })
}

/// Returns a link from a row or line to the dashboard of its label `to`.
pub(crate) fn data_link(to: &str, kind: Kind) -> Value {
    let value = match kind {
        Kind::Matrix => "${__data.fields[0]}".to_owned(),
        Kind::Table => "${__value.raw}".to_owned(),
        Kind::Stat | Kind::Timeline | Kind::Lines | Kind::Columns | Kind::Bars => {
            format!("${{__field.labels.{to}}}")
        }
    };
    let url = format!("/d/parallax-{to}?var-{to}={value}&{MESH}&${{__url_time_range}}");
    json!({ "title": format!("Open the {to}"), "url": url })
}
