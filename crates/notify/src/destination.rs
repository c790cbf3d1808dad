//! Decides whether two settings of a channel reach the same alerts.

use resource::Channel;
use url::Url;

use crate::channels::descriptor;

/// Names of query parameters that authenticate a request and do not choose where it goes.
const CREDENTIALS: [&str; 8] = [
    "auth",
    "access_token",
    "code",
    "password",
    "secret",
    "sig",
    "signature",
    "token",
];

/// How a change of a channel's settings affects its open alerts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Move {
    /// Whether the new settings reach a place that lacks the alerts.
    pub(crate) is_new: bool,
    /// The settings for a place that has the alerts, and that the new settings do not reach.
    pub(crate) former: Option<Channel>,
}

impl Move {
    pub(crate) fn between(old: &Channel, new: &Channel) -> Self {
        let before = descriptor(old).places();
        let after = descriptor(new).places();
        let is_same_type = old.service() == new.service();
        let overlaps = is_same_type && before.iter().any(|place| after.contains(place));
        if !overlaps {
            return Self {
                is_new: true,
                former: Some(old.clone()),
            };
        }
        descriptor(old).partial_move(new)
    }

    /// Returns whether only credentials or details of the transport differ.
    pub(crate) const fn is_none(&self) -> bool {
        !self.is_new && self.former.is_none()
    }
}

/// Returns a URL without its credentials, followed by a space and its sorted parameters.
pub(crate) fn location(url: &str) -> String {
    let Ok(url) = Url::parse(url) else {
        return url.to_owned();
    };
    let is_credential = |name: &str| CREDENTIALS.contains(&name.to_lowercase().as_str());
    let pairs = url.query_pairs().filter(|(name, _)| !is_credential(name));
    let mut pairs: Vec<_> = pairs.collect();
    pairs.sort();
    let host = url.host_str().unwrap_or_default();
    let path = url.path().trim_end_matches('/');
    // A move from `http` to `https` on the default ports reaches the same receiver.
    format!("{host}:{:?}{path} {pairs:?}", url.port())
}
