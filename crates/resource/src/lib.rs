//! Channels, routes, SLOs and status pages as users configure them.
//!
//! Each kind of resource has a spec with defaults and validation. [`Spec`] holds any of them, so
//! that the API, files and the store need only one implementation. This crate does no IO.

mod channel;
mod checks;
mod file;
mod incident;
mod logo;
mod plan;
mod route;
mod set;
mod slo;
mod spec;
mod status_page;
mod stored;
mod time_zone;

pub use channel::email::options::{MailOptions, OAuthClient};
pub use channel::google_chat::GoogleChatSpec;
pub use channel::telegram::telegram_chat;
pub use channel::{
    AlertmanagerSpec, Channel, DiscordSpec, EmailSpec, NtfySpec, PagerDutySpec, Service, SlackSpec,
    TeamsSpec, TelegramSpec, WebhookSpec,
};
pub use file::{Definition, KEEP_MONITORS, parse_definitions, parse_for_apply};
pub use incident::{IncidentKind, IncidentSeverity};
pub use logo::Logo;
pub use model::monitor::{FieldError, Secret};
pub use plan::{Action, Batch, Context, Effect, Owner, Put, Reason, Rejection};
pub use route::{Escalation, Repeat, RouteEvent, RouteMatch, RouteSpec};
pub use set::{Resource, ResourceSet};
pub use slo::{SloSpec, SloWindow};
pub use spec::{Kind, Spec};
pub use status_page::{ComponentSpec, StatusPageSpec};
pub use stored::StoredSpec;
pub use time_zone::time_zone;

#[cfg(test)]
mod tests;
