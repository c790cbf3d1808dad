//! The only reader and writer of [`Evidence::explanations`].
//!
//! The released evidence cannot gain fields, so that list of strings stores every fact that was added later.

use std::net::IpAddr;

use super::address_split::AddressSplit;
use super::episode_times::EpisodeAges;
use super::{Evidence, Share};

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

/// The entries of [`Evidence::explanations`], in the order in which they are stored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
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
    /// Parses the entries. It skips those of a kind that only a later release knows.
    #[must_use]
    pub fn read(evidence: &Evidence) -> Self {
        let mut read = Self::default();
        let (mut failing, mut working) = (Vec::new(), Vec::new());

        for entry in &evidence.explanations {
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

    /// Replaces the entries. Earlier releases find `place` and `measurement` by their positions.
    pub(crate) fn write(self, evidence: &mut Evidence) {
        let mut entries = Vec::new();
        entries.extend(self.is_lasting_limit.then(|| LASTING_LIMIT.to_owned()));
        if let Some(is_total) = self.is_total_challenge {
            entries.push(entry(CHALLENGE, if is_total { TOTAL } else { NOT_TOTAL }));
        }
        entries.extend(self.reached_by.iter().map(|agent| entry(REACHED_BY, agent)));
        entries.extend(self.follows_edit.then(|| EDITED.to_owned()));

        let texts = [self.scope, self.target_part, self.measurement, self.place];
        entries.extend(texts.into_iter().flatten());

        entries.extend(self.share.map(|share| entry(SHARE, share.code())));
        if let Some(AddressSplit { failing, working }) = self.addresses {
            entries.extend(failing.iter().map(|address| entry(FAILS_AT, address)));
            entries.extend(working.iter().map(|address| entry(WORKS_AT, address)));
        }
        evidence.explanations = entries;
        add_ages(evidence, self.ages);
    }
}

/// Removes the share and the times, which are not for users and soon out of date.
pub fn remove_private(evidence: &mut Evidence) {
    remove(evidence, SHARE);
    remove(evidence, EPISODE);
}

/// Removes the times of the episode and returns them. The store keeps them apart, because releases up
/// to 0.8.0 could take their entry for a place or a sentence.
pub fn take_ages(evidence: &mut Evidence) -> Option<EpisodeAges> {
    let ages = Explanations::read(evidence).ages;
    remove(evidence, EPISODE);
    ages
}

/// Reverses [`take_ages`].
pub fn add_ages(evidence: &mut Evidence, ages: Option<EpisodeAges>) {
    let added = ages.map(|ages| entry(EPISODE, ages.code()));
    evidence.explanations.extend(added);
}

fn remove(evidence: &mut Evidence, removed: &str) {
    let is_removed = |entry: &str| kind_and_value(entry).is_some_and(|(kind, _)| kind == removed);
    evidence.explanations.retain(|entry| !is_removed(entry));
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

    fn evidence(entries: &[&str]) -> Evidence {
        Evidence {
            explanations: Vec::from_iter(entries.iter().map(ToString::to_string)),
            ..Evidence::default()
        }
    }

    #[test]
    fn entries_of_release_0_8_keep_their_meaning_and_order() {
        let stored = evidence(&[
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

        let read = Explanations::read(&stored);
        assert_eq!(read.reached_by, ["us-1", "us-2"]);
        assert!(read.follows_edit && !read.is_lasting_limit);
        assert_eq!(read.scope.as_deref(), Some("region:eu or provider:a"));
        assert_eq!(read.target_part.as_deref(), Some("edge:FRA + edge:AMS"));
        assert_eq!(read.measurement.as_ref(), stored.explanations.get(5));
        assert_eq!(read.place.as_deref(), Some("agent:eu-1"));
        assert_eq!(read.share.unwrap().http_status, Some(503));

        let mut written = Evidence::default();
        read.write(&mut written);
        assert_eq!(written, stored);
    }

    #[test]
    fn an_entry_of_a_later_release_is_neither_a_place_nor_a_sentence() {
        let read = Explanations::read(&evidence(&["new_kind:value"]));
        assert_eq!(read, Explanations::default());
    }
}
