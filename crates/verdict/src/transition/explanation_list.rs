//! The facts behind a verdict, and their form in JSON, which is a list of strings.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::Share;
use super::address_split::AddressSplit;
use super::episode_times::EpisodeAges;

const CHALLENGE: &str = "challenge";
const EDITED: &str = "monitor:edited";
const EPISODE: &str = "episode";
const LASTING_LIMIT: &str = "limit:lasting";
const REACHED_BY: &str = "reached_by";
const SHARE: &str = "share";
const TOTAL: &str = "total";
const NOT_TOTAL: &str = "not_total";
const FAILS_AT: &str = "fails_at";
const WORKS_AT: &str = "works_at";

/// The facts behind a verdict, in the order in which they are stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<String>", into = "Vec<String>")]
pub struct Explanations {
    /// Whether a rate limit after an outage has lasted without a failure.
    pub is_lasting_limit: bool,
    /// For a refusal by a firewall, whether several independent agents, and all that count, get a browser
    /// challenge. Releases up to 0.10.0 do not record it.
    pub is_total_challenge: Option<bool>,
    /// The agents whose late results show that the monitor's latest outage was a fault of only some
    /// places. Only one transition after that outage has them.
    pub reached_by: Vec<String>,
    /// Whether the fault before the transition ended with an edit of the monitor.
    pub follows_edit: bool,
    /// The faults outside the target that would explain the failures, such as `region:eu or provider:a`.
    pub scope: Option<String>,
    /// The edges or instances of the target that explain an outage, such as `edge:FRA`.
    pub target_part: Option<String>,
    /// Sentences about a slowdown, a lossy path or a rollout.
    pub measurement: Option<String>,
    /// The place that remains if successes rule out a part of `scope`.
    pub place: Option<String>,
    /// The share of probes that fail.
    pub share: Option<Share>,
    /// The addresses that fail, and those that work.
    pub addresses: Option<AddressSplit>,
    /// When the probes began to fail, and when they succeeded again.
    pub ages: Option<EpisodeAges>,
}

impl Explanations {
    /// Removes the share and the times, which are not for users and soon out of date.
    pub const fn remove_private(&mut self) {
        self.share = None;
        self.ages = None;
    }
}

impl From<Vec<String>> for Explanations {
    /// Parses the entries. It skips those of a kind that only a later release knows.
    fn from(entries: Vec<String>) -> Self {
        let mut read = Self::default();
        let (mut failing, mut working) = (Vec::new(), Vec::new());

        for entry in &entries {
            let text = || Some(entry.clone());
            match kind_and_value(entry) {
                _ if entry == EDITED => read.follows_edit = true,
                _ if entry == LASTING_LIMIT => read.is_lasting_limit = true,
                Some((CHALLENGE, extent)) => read.is_total_challenge = Some(extent == TOTAL),
                Some((REACHED_BY, agent)) => read.reached_by.push(agent.to_owned()),
                Some((SHARE, code)) => read.share = Share::from_code(code),
                Some((EPISODE, code)) => read.ages = Some(EpisodeAges::from_code(code)),
                Some((FAILS_AT, address)) => failing.extend(address.parse::<IpAddr>().ok()),
                Some((WORKS_AT, address)) => working.extend(address.parse::<IpAddr>().ok()),
                Some(("edge" | "instance", _)) => read.target_part = text(),
                Some(("region" | "provider" | "transit" | "resolver" | "version" | "agent", _)) => {
                    if read.scope.is_none() {
                        read.scope = text();
                    } else {
                        read.place = text();
                    }
                }
                Some(_) => {}
                None => read.measurement = text(),
            }
        }

        if !failing.is_empty() {
            read.addresses = Some(AddressSplit { failing, working });
        }
        read
    }
}

impl From<Explanations> for Vec<String> {
    /// Lists the entries. A reader tells `place` from `scope` by its position.
    fn from(facts: Explanations) -> Self {
        let mut entries = Self::new();
        entries.extend(facts.is_lasting_limit.then(|| LASTING_LIMIT.to_owned()));
        if let Some(is_total) = facts.is_total_challenge {
            entries.push(entry(CHALLENGE, if is_total { TOTAL } else { NOT_TOTAL }));
        }
        entries.extend(
            facts
                .reached_by
                .iter()
                .map(|agent| entry(REACHED_BY, agent)),
        );
        entries.extend(facts.follows_edit.then(|| EDITED.to_owned()));

        let texts = [
            facts.scope,
            facts.target_part,
            facts.measurement,
            facts.place,
        ];
        entries.extend(texts.into_iter().flatten());

        entries.extend(facts.share.map(|share| entry(SHARE, share.code())));
        if let Some(AddressSplit { failing, working }) = facts.addresses {
            entries.extend(failing.iter().map(|address| entry(FAILS_AT, address)));
            entries.extend(working.iter().map(|address| entry(WORKS_AT, address)));
        }
        entries.extend(facts.ages.map(|ages| entry(EPISODE, ages.code())));
        entries
    }
}

fn entry(kind: &str, value: impl std::fmt::Display) -> String {
    format!("{kind}:{value}")
}

/// Splits an entry such as `region:eu`. Returns `None` for a sentence.
fn kind_and_value(entry: &str) -> Option<(&str, &str)> {
    let is_word = |kind: &str| kind.chars().all(|c| c.is_ascii_lowercase() || c == '_');
    entry.split_once(':').filter(|(kind, _)| is_word(kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(texts: &[&str]) -> Vec<String> {
        Vec::from_iter(texts.iter().map(ToString::to_string))
    }

    #[test]
    fn entries_of_release_0_8_keep_their_meaning_and_order() {
        let stored = entries(&[
            "reached_by:us-1",
            "reached_by:us-2",
            "monitor:edited",
            "region:eu or provider:a",
            "edge:FRA + edge:AMS",
            "From eu: the round trip is 90 ms",
            "agent:eu-1",
            "share:3:10:initialize:upstream_5xx:503",
            "fails_at:2001:db8::1",
            "works_at:192.0.2.2",
        ]);

        let read = Explanations::from(stored.clone());
        assert_eq!(read.reached_by, ["us-1", "us-2"]);
        assert!(read.follows_edit && !read.is_lasting_limit);
        assert_eq!(read.scope.as_deref(), Some("region:eu or provider:a"));
        assert_eq!(read.target_part.as_deref(), Some("edge:FRA + edge:AMS"));
        assert_eq!(read.measurement.as_ref(), stored.get(5));
        assert_eq!(read.place.as_deref(), Some("agent:eu-1"));
        assert_eq!(read.share.unwrap().http_status, Some(503));

        assert_eq!(Vec::from(read), stored);
    }

    #[test]
    fn an_entry_of_a_later_release_is_neither_a_place_nor_a_sentence() {
        let read = Explanations::from(entries(&["new_kind:value"]));
        assert_eq!(read, Explanations::default());
    }
}
