//! The tables of each region's time by phase, and of each tool's latency.

use api_types::status::Status;
use api_types::{PhasePercentiles, REGION_PHASES, ToolLatency};

use crate::table::{optional, table, text};

/// Returns the tables that have measurements.
pub(super) fn render(status: &Status) -> String {
    regions(status) + &tools(&status.tool_latency)
}

fn tools(tools: &[ToolLatency]) -> String {
    if tools.is_empty() {
        return String::new();
    }
    let duration = |ms: f64| format!("{ms:.0$} ms", usize::from(ms < 10.0));

    let mut rows = vec![["TOOL", "NOW", "USUALLY"].map(str::to_owned)];
    for tool in tools {
        let mark = if tool.slow { " (slow)" } else { "" };
        rows.push([
            text(&tool.tool),
            duration(tool.current_ms) + mark,
            optional(tool.usual_ms.map(duration)),
        ]);
    }
    format!("\nlatency by tool:\n{}", table(&rows))
}

fn regions(status: &Status) -> String {
    if status.regions.iter().all(|region| region.phases.is_empty()) {
        return String::new();
    }
    let row = |region, [dns, connect, tls, network, server]: [String; 5]| {
        [region, dns, connect, tls, network, server]
    };
    let mut rows = vec![row(
        "REGION".to_owned(),
        REGION_PHASES.map(str::to_uppercase),
    )];
    for region in &status.regions {
        let cells = region.phases.all().map(|it| optional(it.map(cell)));
        rows.push(row(text(&region.region), cells));
    }
    format!("\ntime by phase, p50 / p95:\n{}", table(&rows))
}

fn cell(phase: PhasePercentiles) -> String {
    let decimals = usize::from(phase.p50_ms < 10.0);
    format!(
        "{:.decimals$} / {:.decimals$} ms",
        phase.p50_ms, phase.p95_ms
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn table_appears_once_a_region_has_phases() {
        let render =
            |region| super::render(&crate::sample::status_with(&json!({ "regions": [region] })));
        let mut region = json!({ "region": "eu", "state": "ok", "agents": [] });
        assert_eq!(render(region.clone()), "");
        let phase = |ms: f64| json!({ "p50_ms": ms, "p95_ms": 2.0 * ms, "p99_ms": 900 });
        region["phases"] = json!({ "connect": phase(0.4), "server": phase(52.2) });
        let shown = render(region);
        let lines = Vec::from_iter(shown.lines().skip(2));
        assert_eq!(lines[1].find("0.4 / 0.8 ms"), lines[0].find("CONNECT"));
        assert_eq!(lines[1].find("52 / 104 ms"), lines[0].find("SERVER"));
        assert_eq!(shown.matches(" ms").count(), 2, "{shown}");
    }
}
