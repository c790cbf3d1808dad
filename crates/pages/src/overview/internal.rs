//! The overview of a coordinator that is still being set up.

use askama::Template;

use super::OverviewPage;
use crate::Notice;
use crate::format::{Moment as _, Number as _, Text as _};
use crate::state::{Stateful as _, Tone};

/// The URL, the label and the purpose of each step.
const STEPS: [(&str, &str, &str); 4] = [
    (
        "/ui/agents/new",
        "Add an agent",
        "Agents probe your servers. A second one, at another provider, makes verdicts stronger.",
    ),
    (
        "/ui/add",
        "Add a monitor",
        "Give the server's URL and credential, and choose a tool to call.",
    ),
    (
        "/ui/channels/new",
        "Add a channel",
        "Without one, an outage sends no alert.",
    ),
    (
        "/ui/alerts",
        "Run a drill",
        "A harmless alert shows that a real one would arrive.",
    ),
];

/// The overview with a checklist.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "first_run.html")]
pub struct FirstRunPage<'a> {
    /// The overview.
    pub page: OverviewPage<'a>,
    /// Whether there is an agent, a monitor and a channel, and whether an alert has been delivered.
    pub done: [bool; 4],
}

impl<'a> std::ops::Deref for FirstRunPage<'a> {
    type Target = OverviewPage<'a>;

    fn deref(&self) -> &Self::Target {
        &self.page
    }
}
