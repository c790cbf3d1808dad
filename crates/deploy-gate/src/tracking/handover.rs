//! Follows the versions that answer while a release with faults is being replaced.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::excuse::{Excuse, Symptoms};
use crate::former_versions::without_prefix;
use crate::{Ms, text};

/// What was wrong with the probes of a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Fault {
    Errors,
    Slowness,
    Widgets,
}

/// The release that a deploy replaces, if it is not the accepted one.
///
/// One probe's requests can reach both releases, so it excuses a time and not single probes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Predecessor {
    /// The versions that it reports. Like the next two fields, they have no leading `v`.
    versions: BTreeSet<String>,
    /// Those that its markers name. The new release may still report any of the others.
    named: BTreeSet<String>,
    /// The versions that answered before the deploy, and belong to neither release.
    bystanders: BTreeSet<String>,
    faults: BTreeSet<Fault>,
    /// Its latest answer: the start of the probe, and the version.
    answer: Option<(Ms, String)>,
    /// Whether the new release has answered with a version of its own.
    has_successor: bool,
    /// Whether the release has counted as gone since its latest answer.
    is_gone: bool,
}

impl Predecessor {
    pub(super) const fn new(
        versions: BTreeSet<String>,
        named: BTreeSet<String>,
        bystanders: BTreeSet<String>,
    ) -> Self {
        Self {
            versions,
            named,
            bystanders,
            faults: BTreeSet::new(),
            answer: None,
            has_successor: false,
            is_gone: false,
        }
    }

    pub(super) fn with_faults(self, faults: BTreeSet<Fault>) -> Self {
        Self { faults, ..self }
    }

    pub(super) fn has_faults(&self) -> bool {
        !self.faults.is_empty()
    }

    /// Records the version in a probe. Returns `true` if both releases may have answered the probes
    /// so far, which then say nothing about the new one.
    pub(super) fn handle_answer(&mut self, version: &str, started: Ms) -> bool {
        let plain = without_prefix(version);
        if self.versions.contains(plain) {
            if self
                .answer
                .as_ref()
                .is_none_or(|(latest, _)| *latest < started)
            {
                self.answer = Some((started, version.to_owned()));
                self.is_gone = false;
            }
            return self.has_successor;
        }

        let is_first = !self.has_successor && !self.bystanders.contains(plain);
        self.has_successor |= is_first;
        is_first && self.answer.is_some()
    }

    /// Returns `true` once when the new release has taken over, and this one has not answered after `since`.
    pub(super) fn poll_gone(&mut self, since: Ms) -> bool {
        let is_quiet = self
            .answer
            .as_ref()
            .is_some_and(|(started, _)| *started < since);
        let has_just_gone = is_quiet && self.has_successor && !self.is_gone;
        self.is_gone |= has_just_gone;
        has_just_gone
    }

    /// Returns whether `version` is visibly that of this release, and not of the new one.
    pub(super) fn owns(&self, version: &str) -> bool {
        let versions = if self.has_successor {
            &self.versions
        } else {
            &self.named
        };
        versions.contains(without_prefix(version))
    }

    pub(super) fn has(&self, fault: Fault) -> bool {
        self.faults.contains(&fault)
    }

    pub(super) fn symptoms(&self) -> Symptoms {
        Symptoms {
            failed: self.has(Fault::Errors),
            slow: self.has(Fault::Slowness),
        }
    }

    /// Returns the excuse if the release has visibly answered a probe that started after `since`.
    pub(super) fn excuse(&self, since: Ms) -> Option<Excuse> {
        let (started, version) = self.answer.as_ref()?;
        (*started >= since && self.owns(version)).then(|| Excuse {
            symptoms: self.symptoms(),
            // A fix may keep the version. Its good probes then show that the fault is gone.
            prevents_promotion: self.has_successor,
            sentence: format!(
                "Version {}, which this deploy replaces, still answers. Its faults do not count \
                 against this release, so the gate waits until it is gone.",
                text::version(version)
            ),
        })
    }
}
