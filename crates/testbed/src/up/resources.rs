//! Configures notifications, an SLO and a public status page for the simulated servers.

use serde_json::{Value, json};

use crate::mesh::api::Api;
use crate::mesh::plan::Plan;
use crate::world::messages;

/// The name of the channel and of its route.
pub(super) const CHANNEL: &str = "demo";
/// The name of the SLO.
pub(super) const SLO: &str = "availability";
/// The name of the status page.
pub(super) const STATUS_PAGE: &str = "main";

/// Creates or updates the resources. The monitors must exist.
pub(super) async fn apply(api: &Api, plan: &Plan<'_>) -> anyhow::Result<()> {
    let monitors: Vec<&str> = plan.fleet.targets.iter().map(|it| it.name).collect();
    let receiver = format!("http://{}{}", plan.addresses.control, messages::PATH);
    let channel = json!({ "type": "slack", "url": receiver });
    api.put("channels", CHANNEL, &channel).await?;
    let route = json!({ "channels": [CHANNEL], "events": ["incident", "gate"] });
    api.put("routes", CHANNEL, &route).await?;
    let slo = json!({ "monitors": monitors, "objective": 99 });
    api.put("slos", SLO, &slo).await?;
    let component = |name: &&str| {
        let (first, rest) = name.split_at(1);
        json!({ "name": first.to_uppercase() + rest, "monitors": [name] })
    };
    let page = json!({
        "title": "Parallax demo",
        "components": monitors.iter().map(component).collect::<Vec<Value>>(),
        "regions": { "eu": "Europe", "us": "North America", "ap": "Asia", "sa": "South America" },
    });
    api.put("status-pages", STATUS_PAGE, &page).await
}
