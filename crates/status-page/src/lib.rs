//! Renders public status pages, feeds and badges from data that is safe to publish.
//!
//! Everything is rendered from a [`Page`]. The renderers use no other Parallax crate, and a
//! `Page` has no field for a URL of a target, a monitor, an agent or a failure reason. Its only free
//! text is [`Text`], which operators write for publication.

mod badge;
mod feed;
mod fingerprint;
mod history;
mod html;
mod page;
mod projection;
mod statuspage;
mod text;
mod wording;

pub use askama::Error;
pub use badge::{badge, icon};
pub use feed::feed;
pub use fingerprint::fingerprint;
pub use history::{Day, observed, uptime};
pub use html::{SCRIPT, STYLESHEET, html};
pub use page::{
    Cancellation, Component, Incident, Maintenance, Page, Region, State, Update, UpdateKind,
};
pub use projection::*;
pub use statuspage::{status_json, summary_json};
pub use text::{Text, slugs};
pub use wording::ACKNOWLEDGED;

#[cfg(test)]
mod tests;
