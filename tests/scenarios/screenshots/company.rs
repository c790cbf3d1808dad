//! The fictional company in the screenshots: its servers, agents, past incidents and configuration.

use serde_json::{Value, json};

use crate::network::{self, Network};
use crate::site::Site;

pub(crate) const MINUTE: u64 = 60_000;
pub(crate) const HOUR: u64 = 60 * MINUTE;
pub(crate) const DAY: u64 = 24 * HOUR;

/// A monitored server: its name, its team, and its time per request in milliseconds.
pub(crate) const SERVERS: [(&str, &str, u64); 12] = [
    ("analytics", "data", 90),
    ("billing", "payments", 45),
    ("calendar", "workspace", 25),
    ("checkout", "payments", 35),
    ("crm", "sales", 70),
    ("docs", "platform", 20),
    ("files", "workspace", 30),
    ("inventory", "commerce", 40),
    ("search", "platform", 55),
    ("tickets", "support", 30),
    ("warehouse", "data", 120),
    ("wiki", "workspace", 15),
];

/// The server that becomes slow. It is probed often, so that its usual latency is known by then.
pub(crate) const SLOW_SERVER: &str = "crm";

/// The monitors that have an SLO of the same name, with its objective.
pub(crate) const SLOS: [(&str, f64); 3] = [("checkout", 99.9), ("docs", 99.9), ("search", 99.5)];

/// An agent's location, and its one-way delay to the servers in milliseconds.
pub(crate) struct Agent {
    pub(crate) name: &'static str,
    pub(crate) region: &'static str,
    pub(crate) provider: &'static str,
    pub(crate) delay_ms: u64,
}

const fn agent(
    name: &'static str,
    region: &'static str,
    provider: &'static str,
    delay_ms: u64,
) -> Agent {
    Agent {
        name,
        region,
        provider,
        delay_ms,
    }
}

pub(crate) const AGENTS: [Agent; 8] = [
    agent("frankfurt", "eu", "aws", 14),
    agent("helsinki", "eu", "hetzner", 18),
    agent("ashburn", "us", "hetzner", 3),
    agent("iowa", "us", "gcp", 6),
    agent("singapore", "ap", "gcp", 40),
    agent("tokyo", "ap", "azure", 32),
    agent("sao-paulo", "sa", "azure", 24),
    agent("santiago", "sa", "aws", 28),
];

/// A past incident. Each has a different monitor.
pub(crate) struct Episode {
    pub(crate) monitor: &'static str,
    /// How long ago it began, and how long it lasted, in milliseconds.
    pub(crate) age: u64,
    pub(crate) duration: u64,
    /// The only region that was affected. `None` is an outage.
    pub(crate) region: Option<&'static str>,
    /// The version that was deployed shortly before.
    pub(crate) deploy: Option<&'static str>,
    pub(crate) public_note: &'static str,
}

/// The past incidents, oldest first.
pub(crate) const EPISODES: [Episode; 4] = [
    Episode {
        monitor: "docs",
        age: 19 * DAY + 5 * HOUR,
        duration: 17 * MINUTE,
        region: None,
        deploy: Some("3.8.0"),
        public_note: "A release could not reach its search index. We are rolling it back.",
    },
    Episode {
        monitor: "warehouse",
        age: 12 * DAY + 9 * HOUR,
        duration: 74 * MINUTE,
        region: None,
        deploy: None,
        public_note: "The primary database ran out of connections. We are failing over.",
    },
    Episode {
        monitor: "files",
        age: 6 * DAY + 2 * HOUR,
        duration: 48 * MINUTE,
        region: Some("sa"),
        deploy: None,
        public_note: "Our CDN reports a routing problem in South America.",
    },
    Episode {
        monitor: "billing",
        age: 3 * DAY + 7 * HOUR,
        duration: 12 * MINUTE,
        region: None,
        deploy: Some("5.2.1"),
        public_note: "A configuration change broke invoice lookups. We are reverting it.",
    },
];

/// Deploys that caused no incident: the monitor, the version and how long ago.
pub(crate) const DEPLOYS: [(&str, &str, u64); 7] = [
    ("docs", "3.7.2", 26 * DAY),
    ("docs", "3.8.1", 18 * DAY + 3 * HOUR),
    ("checkout", "1.4.2", 9 * DAY),
    ("docs", "3.9.0", FASTER_DOCS_AGE),
    ("search", "2.11.0", 15 * HOUR),
    ("inventory", "7.0.3", 5 * HOUR),
    ("tickets", "4.6.0", 40 * MINUTE),
];

/// The age of the deploy before which `docs` was slower.
pub(crate) const FASTER_DOCS_AGE: u64 = 8 * DAY + 4 * HOUR;

/// Creates the monitors, channels, routes and the status page.
pub(crate) async fn configure(site: &Site, network: &Network) {
    for (name, team, _) in SERVERS {
        let mut spec = json!({
            "url": network::url(name), "max_agents": AGENTS.len(), "hosting": format!("{name}-cluster"),
            "labels": { "team": team }, "owner": format!("team-{team}"),
            "runbook": format!("https://wiki.example.com/runbooks/{name}"),
        });
        if name == SLOW_SERVER {
            spec["interval"] = json!("10s");
        }
        if name == "docs" {
            spec["calls"] = json!([{
                "name": "echo", "arguments": { "status": "ok" },
                "expect": { "assert": [{ "json_path": "$.status", "equals": "ok" }] },
            }]);
        }
        site.call("PUT", &format!("monitors/{name}"), &spec).await;
    }
    site.call("PUT", "channels/ops", &network.slack.channel())
        .await;
    site.call("PUT", "channels/on-call", &network.pager.channel())
        .await;
    let chat = json!({ "channels": ["ops"], "events": ["incident", "gate"] });
    site.call("PUT", "routes/chat", &chat).await;
    let pages = json!({ "channels": ["on-call"], "match": { "min_severity": "critical" } });
    site.call("PUT", "routes/pages", &pages).await;
    let page = json!({
        "title": "Example status", "days": 30,
        "regions": { "eu": "Europe", "us": "North America", "ap": "Asia Pacific", "sa": "South America" },
        "components": [
            { "name": "Payments", "monitors": ["checkout", "billing"] },
            { "name": "Search", "monitors": ["search"] },
            { "name": "Documentation", "monitors": ["docs"] },
            { "name": "Workspace", "monitors": ["calendar", "files", "wiki"] },
            { "name": "Reporting", "monitors": ["analytics", "warehouse"] },
        ],
    });
    site.call("PUT", "status-pages/main", &page).await;
}

/// Records a deploy at a time in milliseconds since the Unix epoch, and returns its ID.
pub(crate) async fn deploy(site: &Site, monitor: &str, version: &str, at_ms: u64) -> u64 {
    let deploy = json!({
        "monitors": [monitor], "version": version, "actor": "ci",
        "at": api_types::Time::from_unix_ms(at_ms),
        "revision": format!("{:012x}", fastrand::Rng::with_seed(at_ms).u64(..1 << 48)),
        "url": format!("https://ci.example.com/{monitor}/releases/{version}"),
    });
    site.call("POST", "deploys", &deploy).await["id"]
        .as_u64()
        .unwrap()
}

/// Returns a server's tools. `has_drifted` removes one, adds a required parameter to another, and
/// changes a description.
pub(crate) fn tools(server: &str, has_drifted: bool) -> Vec<Value> {
    let tool = |verb: &str, description: &str, required: &[&str]| {
        let property = |name: &&str| ((*name).to_owned(), json!({ "type": "string" }));
        let properties: serde_json::Map<_, _> = required.iter().map(property).collect();
        json!({
            "name": format!("{server}_{verb}"), "description": description,
            "inputSchema": { "type": "object", "properties": properties, "required": required },
        })
    };
    let create = ["title", "project"];
    let find = if has_drifted {
        "Finds open records that match a query, newest first."
    } else {
        "Finds records that match a query."
    };
    let mut tools = vec![
        tool("find", find, &["query"]),
        tool("get", "Returns one record by its ID.", &["id"]),
        tool(
            "create",
            "Creates a record.",
            &create[..=usize::from(has_drifted)],
        ),
    ];
    if server == "docs" {
        let mut echo = tool("echo", "Returns its arguments.", &["status"]);
        echo["name"] = json!("echo");
        tools.push(echo);
    }
    if !has_drifted {
        tools.push(tool("archive", "Archives a record.", &["id"]));
    }
    tools
}
