//! `parallax incident drill`: starts a drill and reports its deliveries.

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::incidents::{
    Incident, IncidentDelivery, IncidentKind, IncidentSeverity, NewIncident,
};
use clap::Args;
use serde_json::Value;
use tokio::time::Instant;

use super::{Client, PATH};
use crate::api::{Error, Options, Request};
use crate::exit;
use crate::table::{join, prose, text};

/// How long to wait for the drill to be routed to any channel.
const ROUTING_TIMEOUT: Duration = Duration::from_secs(4);
/// How long to wait for the first attempts. One request to a channel can take 15 s.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(super) struct Drill {
    /// Names of the monitors whose routes to test. Without any, only routes for all monitors match
    monitors: Vec<String>,
    /// Test the routes for this severity: warning or critical
    #[arg(long, default_value = "critical")]
    severity: IncidentSeverity,
    /// Test the routes for this kind: availability, contract, expiry, slo, mesh or manual
    #[arg(long, default_value = "availability")]
    kind: IncidentKind,
    #[command(flatten)]
    client: Client,
}

/// Runs the drill and returns the exit status.
pub(super) async fn run(args: Drill) -> Result<u8, Error> {
    let Client { output, api } = args.client;
    let request = Request::post(PATH).json(&NewIncident {
        monitors: args.monitors,
        kind: Some(args.kind),
        severity: Some(args.severity),
        drill: true,
        ..NewIncident::default()
    });
    let Incident { id, .. } = api.call(&request).await?;
    let started = Instant::now();
    let (response, deliveries) = loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let response = api.send(&Request::get(&format!("{PATH}/{id}"))).await?;
        let Incident { deliveries, .. } = response.parse()?;
        let is_untried = |d: &IncidentDelivery| d.state == "pending" && d.error.is_none();
        let timeout = if deliveries.is_empty() {
            ROUTING_TIMEOUT
        } else if deliveries.iter().any(is_untried) {
            DELIVERY_TIMEOUT
        } else {
            Duration::ZERO
        };
        if started.elapsed() >= timeout {
            break (response, deliveries);
        }
    };
    let has_channels = if deliveries.is_empty() {
        has_channels(&api).await
    } else {
        Some(true)
    };
    let (report, is_success) = report(id, &deliveries, has_channels);
    output.print(&response.parse::<Value>()?, &report)?;
    if output.is_json() && !is_success {
        crate::style::eprint(&report);
    }
    Ok(if is_success {
        exit::HEALTHY
    } else {
        exit::UNHEALTHY
    })
}

/// Returns whether any channel exists, or `None` if the key may not list them.
async fn has_channels(api: &Options) -> Option<bool> {
    let list: Value = api.call(&Request::get("/api/v1/channels")).await.ok()?;
    Some(!list.get("channels")?.as_array()?.is_empty())
}

/// Describes the deliveries, and returns whether every matching channel received the drill.
fn report(id: u64, deliveries: &[IncidentDelivery], has_channels: Option<bool>) -> (String, bool) {
    let mut channels: BTreeMap<&str, &IncidentDelivery> = BTreeMap::new();
    for delivery in deliveries {
        let known = channels.entry(&delivery.channel).or_insert(delivery);
        if known.delivered_at.is_none() {
            *known = delivery;
        }
    }
    let (delivered, failed): (Vec<&IncidentDelivery>, Vec<_>) = channels
        .into_values()
        .partition(|d| d.delivered_at.is_some());
    let result = match (delivered.is_empty(), failed.is_empty(), has_channels) {
        (false, ..) => format!("was delivered to {}", join(delivered.iter().map(|d| &d.channel), ", ")),
        (true, false, _) => "was not delivered".to_owned(),
        (true, true, Some(false)) => "was not delivered, because no channel exists. Add one under `channels` in a file for `parallax apply`".to_owned(),
        (true, true, Some(true)) => "was not delivered, because no route matches it. See `parallax route list`".to_owned(),
        (true, true, None) => "was not delivered, because no channel exists or no route matches it".to_owned(),
    };
    let mut report = format!("Incident {id} (DRILL) {result}. It resolves in 2 minutes.\n");
    for delivery in &failed {
        let error = prose(delivery.error.as_deref().unwrap_or("no response yet"));
        let retry = if delivery.state == "pending" {
            " (it will be retried)"
        } else {
            ""
        };
        report += &format!(
            "Delivery to {} failed: {error}{retry}\n",
            text(&delivery.channel)
        );
    }
    (report, !delivered.is_empty() && failed.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delivery(channel: &str, state: &str, error: Option<&str>) -> IncidentDelivery {
        IncidentDelivery {
            id: channel.to_owned(),
            channel: channel.to_owned(),
            event: "incident.opened".to_owned(),
            state: state.to_owned(),
            delivered_at: (state == "delivered").then(api_types::Time::default),
            error: error.map(str::to_owned),
        }
    }

    #[test]
    fn succeeds_only_if_every_matching_channel_received_the_drill() {
        let ops = delivery("ops", "delivered", None);
        let line = "Incident 1 (DRILL) was delivered to ops. It resolves in 2 minutes.\n";
        assert_eq!(
            report(1, std::slice::from_ref(&ops), Some(true)),
            (line.to_owned(), true)
        );
        let both = [ops, delivery("pager", "pending", Some("HTTP 503"))];
        let failure = "Delivery to pager failed: HTTP 503 (it will be retried)\n";
        assert_eq!(
            report(1, &both, Some(true)),
            (format!("{line}{failure}"), false)
        );
        for (has_channels, cause) in [(false, "no channel exists."), (true, "no route matches")] {
            let (text, is_success) = report(1, &[], Some(has_channels));
            assert!(text.contains(cause) && !is_success, "{text}");
        }
    }
}
