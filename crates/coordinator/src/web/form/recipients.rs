//! The servers for which a secret was typed. A form that is shown again sends it to no others.

use serde::{Deserialize, Serialize};
use url::Url;

use super::Form;

/// The fields that name a server, grouped by the role of that server.
const ADDRESSES: [&[&str]; 4] = [
    &["url", "urls"],
    &["issuer", "token_url"],
    &["login_issuer"],
    &["smtp_host"],
];

/// The origins in each group of [`ADDRESSES`].
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Recipients([Vec<String>; ADDRESSES.len()]);

impl Recipients {
    /// Returns whether a secret for these servers may go to `current`. A server that was missing can
    /// be added.
    pub(super) fn allow(&self, current: &Self) -> bool {
        let mut groups = self.0.iter().zip(&current.0);
        groups.all(|(earlier, current)| earlier.is_empty() || earlier == current)
    }
}

impl Form<'_> {
    /// Returns the servers that would now receive the secret in the field `name`.
    pub(super) fn recipients(&self, name: &str) -> Recipients {
        // The URL of a channel is itself a secret.
        if ADDRESSES.iter().any(|group| group.contains(&name)) {
            return Recipients::default();
        }
        let mut origins = ADDRESSES.map(|group| {
            let texts = group.iter().filter_map(|field| self.secret(field).ok()?);
            let mut origins = Vec::new();
            for text in texts {
                // Only `urls` is a list, but a comma cannot be part of an origin.
                origins.extend(text.split(',').filter_map(origin));
            }
            origins
        });
        // In the edit of a channel, an empty field stands for the stored URL.
        if origins[0].is_empty() && !self.get("generation").is_empty() {
            origins[0].push("stored".to_owned());
        }
        Recipients(origins)
    }
}

/// Returns the origin of a URL. Adding a missing `https://` does not change it.
fn origin(text: &str) -> Option<String> {
    let text = text.trim();
    let url = Url::parse(text).ok().filter(Url::has_host);
    let url = url.or_else(|| Url::parse(&format!("https://{text}")).ok())?;
    Some(url.origin().ascii_serialization())
}
