//! The overview of a coordinator that is still being set up.

use askama::Template;

use super::OverviewPage;
use crate::Notice;
use crate::format::{Moment as _, Number as _, Text as _};
use crate::state::{Stateful as _, Tone};

/// The key in the labels of a [`Row`](super::Row) that holds the display name, because a row cannot gain
/// a field. It is not a valid name for a label.
pub const DISPLAY_NAME: &str = "";
/// Like [`DISPLAY_NAME`], for the mark of a monitor that only lists tools or checks the login.
pub const ONLY_CHECKS: &str = " ";

/// The URL, the label and the purpose of each step.
const STEPS: [(&str, &str, &str); 5] = [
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
        "/ui/keys/invite",
        "Get a personal login",
        "Invite yourself and your colleagues, and stay logged in for 30 days.",
    ),
    (
        "/ui/alerts",
        "Run a drill",
        "A harmless alert shows that a real one would arrive.",
    ),
];

/// The overview with what remains to be set up.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "first_run.html")]
pub struct FirstRunPage<'a> {
    /// The overview.
    pub page: OverviewPage<'a>,
    /// Whether there is an agent, a monitor, a channel, a personal login and a delivered alert.
    /// `None` hides the checklist.
    pub done: Option<[bool; 5]>,
    /// The warning about monitors that no route covers.
    pub uncovered: Option<&'a str>,
}

impl<'a> std::ops::Deref for FirstRunPage<'a> {
    type Target = OverviewPage<'a>;

    fn deref(&self) -> &Self::Target {
        &self.page
    }
}
