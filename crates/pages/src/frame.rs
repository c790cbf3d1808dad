//! What all pages of a session have in common.

use api_types::{FieldError, Time};

/// The session and request for which a page is rendered. Its only form is `/ui/logout`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Frame<'a> {
    /// Time of the response.
    pub now: Time,
    /// Path and query with which the script reloads the page every 5 s. In the response to a form,
    /// this is the page's own URL and not the form's action. Empty disables refreshing. A 401 or a
    /// redirect to `/ui/login` shows that the session has ended, and any other failure marks the
    /// page as stale.
    pub refresh: &'a str,
    /// Name of the session's API key.
    pub user: &'a str,
    /// What the session may do. Controls for other actions are omitted.
    pub scopes: Scopes,
    /// Value of each form's `csrf` field.
    pub csrf: &'a str,
    /// Number of unresolved incidents, for the navigation.
    pub open_incidents: usize,
    /// The result of the user's last action.
    pub notice: Option<Notice<'a>>,
    /// The fields of a rejected form. The page shows them again, so that no typed text is lost.
    pub draft: &'a [(String, String)],
    /// What is wrong with those fields.
    pub errors: &'a [FieldError],
    /// The snoozes that are in effect, on a page that shows incidents or monitors.
    pub snoozes: &'a [Snooze],
}

/// An incident that a user has resolved while its problem continues.
#[derive(Debug, Clone)]
pub struct Snooze {
    /// The incident's ID.
    pub incident: u64,
    /// When the incident reopens.
    pub until: Time,
    /// The monitors whose problem continues.
    pub monitors: Vec<String>,
}

/// The actions that a session may perform.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Scopes {
    /// Add, pause and resume monitors, and approve tool lists.
    pub write: bool,
    /// Run a probe on demand.
    pub probe: bool,
    /// Acknowledge, annotate and resolve incidents, and override gates.
    pub respond: bool,
    /// Retry deliveries and test channels.
    pub admin: bool,
    /// Add and revoke agents.
    pub agents: bool,
    /// Whether the key is restricted to some monitors, so that it cannot see what all of them share.
    pub is_restricted: bool,
}

/// A message at the top of a page. It stays while the page refreshes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Notice<'a> {
    /// An action succeeded.
    Done(&'a str),
    /// An action failed.
    Failed(&'a str),
}

impl Frame<'_> {
    /// Returns the rejected value of a field, or `usual` if the rejected form has no such field.
    pub(crate) fn typed_or(&self, field: &str, usual: impl ToString) -> String {
        let found = self.draft.iter().find(|(name, _)| name == field);
        found.map_or_else(|| usual.to_string(), |(_, value)| value.clone())
    }

    /// Returns the rejected value of a field for a time.
    pub(crate) fn typed_time(&self, field: &str) -> Option<Time> {
        crate::Period::time(field, self.typed(field)).ok()
    }

    /// Returns when a snoozed incident reopens.
    pub(crate) fn snoozed_until(&self, incident: &u64) -> Option<Time> {
        let snooze = self
            .snoozes
            .iter()
            .find(|snooze| snooze.incident == *incident);
        snooze.map(|snooze| snooze.until)
    }

    /// Returns the snoozes of a monitor's problems.
    pub(crate) fn snoozes_of(&self, monitor: &str) -> Vec<&Snooze> {
        let has_monitor = |snooze: &&Snooze| snooze.monitors.iter().any(|name| name == monitor);
        self.snoozes.iter().filter(has_monitor).collect()
    }

    /// Returns what is wrong with a field.
    pub(crate) fn error(&self, field: &str) -> Option<&str> {
        let mut errors = self.errors.iter();
        let found = errors.find(|error| error.pointer.strip_prefix('/') == Some(field));
        found.map(|error| &*error.detail)
    }

    /// Returns the rejected value of a form field, or an empty string.
    pub(crate) fn typed(&self, field: &str) -> &str {
        let found = self.draft.iter().find(|(name, _)| name == field);
        found.map_or("", |(_, value)| value)
    }
}
