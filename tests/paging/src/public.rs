//! Reads a status page as its visitors' programs do: Statuspage's `summary.json` and the Atom feed.

use serde_json::Value;

use crate::Ms;
use crate::destinations::{Monitors, named_monitors};

/// Statuspage's indicators and impacts, from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Impact {
    #[default]
    None,
    Minor,
    Major,
    Critical,
}

/// What the page says about one component.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Component {
    pub(crate) impact: Impact,
    /// Whether the page claims that the component works.
    pub(crate) is_operational: bool,
}

/// An incident in the feed.
#[derive(Debug, Clone)]
pub(crate) struct FeedEntry {
    pub(crate) id: String,
    pub(crate) title: String,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct PublicPage {
    pub(crate) headline: Impact,
    pub(crate) components: Vec<Component>,
    /// The impact and the components of each active incident.
    pub(crate) active: Vec<(Impact, Monitors)>,
    pub(crate) feed: Vec<FeedEntry>,
}

/// The time that a component's history shows in each state. The rest has no data.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Uptime {
    pub(crate) up: Ms,
    pub(crate) partial: Ms,
    pub(crate) down: Ms,
}

fn impact(value: &Value) -> Impact {
    match value.as_str() {
        Some("none" | "maintenance" | "operational" | "under_maintenance") => Impact::None,
        Some("minor" | "degraded_performance") => Impact::Minor,
        Some("major" | "partial_outage") => Impact::Major,
        Some("critical" | "major_outage") => Impact::Critical,
        _ => panic!("Statuspage has no state {value}"),
    }
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().expect("a list").iter()
}

/// Returns the text of the first element with this name.
fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}"))?.1.split_once('>')?;
    Some(rest.split_once('<')?.0.to_owned())
}

impl PublicPage {
    pub(crate) fn read(summary: &str, feed: &str) -> Self {
        let summary: Value = serde_json::from_str(summary).expect("the summary is JSON");
        let component = |it: &Value| Component {
            impact: impact(&it["status"]),
            is_operational: it["status"] == "operational" && it["no_data"] == false,
        };
        let incident = |it: &Value| {
            let names = items(&it["components"]).map(|it| named_monitors(&it["name"].to_string()));
            (impact(&it["impact"]), names.fold(0, |all, it| all | it))
        };
        let entry = |xml| FeedEntry {
            id: element(xml, "id").expect("an entry has an ID"),
            title: element(xml, "title").expect("an entry has a title"),
        };
        Self {
            headline: impact(&summary["status"]["indicator"]),
            components: items(&summary["components"]).map(component).collect(),
            active: items(&summary["incidents"]).map(incident).collect(),
            feed: feed.split("<entry>").skip(1).map(entry).collect(),
        }
    }
}
