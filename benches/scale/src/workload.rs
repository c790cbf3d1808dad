//! The monitors of a coordinator benchmark, which are identified by their numbers.

use std::sync::OnceLock;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::fixture;

/// A failure of some monitors for every agent.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Outage {
    /// One monitor in 100 refuses connections.
    Small,
    /// As many other monitors refuse connections too.
    Doubled,
    /// One in 10 returns an error page of the largest size that is stored.
    Large,
}

impl Outage {
    pub(crate) const fn affects(self, monitor: u32) -> bool {
        monitor.is_multiple_of(match self {
            Self::Small => 100,
            Self::Doubled => 50,
            Self::Large => 10,
        })
    }
}

pub(crate) struct Workload {
    pub(crate) monitors: u32,
    pub(crate) agents: u32,
    pub(crate) interval: Duration,
    pub(crate) groups_storms: bool,
    /// Whether each latency window is a record even if the coordinator accepts parts.
    pub(crate) separates_windows: bool,
    /// The tool list of each origin, which is built when it is first needed.
    tool_lists: Vec<OnceLock<ToolList>>,
}

/// A tool list in the form in which agents report it.
pub(crate) struct ToolList {
    pub(crate) fingerprint: Vec<u8>,
    pub(crate) tools: u32,
    pub(crate) compressed: Vec<u8>,
}

impl Workload {
    pub(crate) fn new(monitors: u32, agents: u32, origins: u32, interval: Duration) -> Self {
        Self {
            monitors,
            agents,
            interval,
            groups_storms: false,
            separates_windows: false,
            tool_lists: (0..origins).map(|_| OnceLock::new()).collect(),
        }
    }

    /// Returns the origin of a monitor. Consecutive monitors share one.
    fn origin(&self, monitor: u32) -> usize {
        monitor as usize * self.tool_lists.len() / self.monitors as usize
    }

    /// Returns the monitor's definition. Its host is in a reserved domain and is never contacted.
    pub(crate) fn spec(&self, monitor: u32) -> Value {
        json!({
            "url": format!("https://mcp.origin-{}.test/{monitor}/mcp", self.origin(monitor)),
            "interval": format!("{}s", self.interval.as_secs()),
            "max_agents": self.agents,
        })
    }

    pub(crate) fn tool_list(&self, monitor: u32) -> &ToolList {
        let origin = self.origin(monitor);
        self.tool_lists[origin].get_or_init(|| {
            let tools = fixture::tools(&format!("origin {origin}"));
            let surface = contract::Surface::new(&tools, None).expect("the fixture is valid");
            ToolList {
                fingerprint: contract::digest_of(surface.fingerprint()).unwrap_or_default(),
                tools: tools.len() as u32,
                compressed: surface.pack(),
            }
        })
    }

    /// Returns the monitors that fail in the outage test.
    pub(crate) fn failing(&self) -> impl Iterator<Item = u32> + use<> {
        (0..self.monitors).filter(|monitor| Outage::Small.affects(*monitor))
    }
}

pub(crate) fn monitor_name(monitor: u32) -> String {
    format!("monitor-{monitor:06}")
}

pub(crate) fn monitor_path(monitor: u32) -> String {
    format!("/api/v1/monitors/{}", monitor_name(monitor))
}

pub(crate) fn monitor_number(name: &str) -> anyhow::Result<u32> {
    let number = name.strip_prefix("monitor-").and_then(|n| n.parse().ok());
    number.with_context(|| format!("`{name}` is not a monitor of the benchmark"))
}
