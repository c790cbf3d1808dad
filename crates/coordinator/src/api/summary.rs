//! The handler for the optional public summary, which lists verdicts but no URLs.

use api_types::Time;
use api_types::summary::{MonitorSummary, Summary};
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;

use super::Shared;
use super::problem::Problem;
use crate::status::summaries::Declaration;

pub(super) async fn summary(State(state): Shared) -> Result<Response, Problem> {
    if !state.options.public_summary {
        let detail = "the public summary is disabled; start the coordinator with --public-summary";
        return Err(Problem::new(StatusCode::NOT_FOUND, "not-public", detail));
    }
    // The list can have 100,000 entries, so it is built outside the runtime's workers.
    let status = state.monitors.status.clone();
    let response = tokio::task::spawn_blocking(move || {
        let monitors = status.summaries().rows().map(|row| MonitorSummary {
            monitor: public_name(&row.monitor),
            verdict: row.verdict().into(),
            paused: row.monitor.is_paused,
            since: Time::from_unix_ms(row.summary.since),
        });
        let summary = Summary {
            as_of: telemetry::clock::wall().into(),
            monitors: monitors.collect(),
        };
        axum::Json(summary).into_response()
    });
    let response = response.await;
    response.map_err(|error| Problem::internal(error.to_string()))
}

/// Returns the name to publish. A name that was derived from the URL contains the host, so only its
/// hash suffix is used.
fn public_name(monitor: &Declaration) -> String {
    let name = &*monitor.name;
    if !monitor.is_named_after_url {
        return name.to_owned();
    }
    let hash = name.rsplit('-').next().unwrap_or_default();
    format!("monitor-{hash}")
}

#[cfg(test)]
mod tests {
    use model::{Monitor, MonitorDefinition, MonitorId};

    use super::*;
    use crate::status::summaries::Summaries;

    #[test]
    fn public_name_hides_a_host_derived_from_the_url() {
        let url: model::TargetUrl = "https://mcp.example.com/mcp".parse().unwrap();
        let monitor = |id: MonitorId| {
            let (summaries, spec) = (Summaries::default(), MonitorDefinition::new(url.clone()));
            let monitor = Monitor {
                id,
                generation: 1,
                spec,
            };
            summaries.declare(&monitor, 0);
            summaries.get(monitor.id.as_str()).unwrap().monitor
        };
        let unnamed = public_name(&monitor(MonitorId::of_url(&url)));
        assert!(
            unnamed.starts_with("monitor-") && !unnamed.contains("example"),
            "{unnamed}"
        );
        assert_eq!(public_name(&monitor("docs".parse().unwrap())), "docs");
    }
}
