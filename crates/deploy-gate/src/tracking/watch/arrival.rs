//! Follows what the server's version shows about the arrival of the gate's release.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::gate_evidence::Decision;
use serde::{Deserialize, Serialize};

use super::Watch;
use crate::excuse::Symptoms;
use crate::former_versions::without_prefix;
use crate::tracking::baseline::{AcceptedTools, Errors};
use crate::tracking::findings::is_version_of;
use crate::{Ms, text};

/// The parts of a baseline from which a change at its end was left out, with that change.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(in crate::tracking) struct WithStep {
    /// The versions that answered in it, without a leading `v`.
    pub(in crate::tracking) versions: BTreeSet<String>,
    pub(in crate::tracking) p95s: Option<BTreeMap<String, Duration>>,
    /// The errors that each agent got at its end.
    pub(in crate::tracking) errors: Errors,
    pub(in crate::tracking) tools: Option<AcceptedTools>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Arrival {
    /// The versions that the server took with earlier deploys. Empty once another one has answered.
    pub(super) outdated: Vec<String>,
    /// The outdated version that answered last.
    answered: Option<String>,
    pub(super) with_step: Option<WithStep>,
}

impl Watch {
    /// Records the version in a probe that is counted at `now`.
    pub(super) fn observe_arrival(&mut self, version: &str, now: Ms) {
        if self.core.decision() != Decision::Pending {
            return;
        }

        let arrival = &mut self.arrival;
        if arrival.outdated.iter().any(|it| is_version_of(version, it)) {
            arrival.answered = Some(text::version(version));
        } else {
            arrival.outdated.clear();
            if arrival.answered.take().is_some() {
                self.core.discard(Symptoms::ALL, now);
            }
        }

        // A new version shows that the release began after the step, which is then not its fault.
        let is_new = |it: &mut WithStep| {
            !it.versions.is_empty() && !it.versions.contains(without_prefix(version))
        };
        let Some(with_step) = self.arrival.with_step.take_if(is_new) else {
            return;
        };
        self.core.replace_usual_errors(with_step.errors);
        self.tools.accepted = with_step.tools.or(self.tools.accepted.take());
        if let Some(p95s) = with_step.p95s {
            self.core.replace_baseline(&p95s, now);
            self.baseline = Some(p95s);
            if let Some(origin) = &mut self.tally.baseline {
                origin.left_out_ms = None;
            }
        }
    }

    /// Prevents a promotion while only the version of an earlier deploy has answered.
    pub(super) fn await_arrival(&mut self) {
        if let Some(version) = &self.arrival.answered
            && self.gate.expect_version.is_none()
        {
            self.core.doubts.push(format!(
                "The server reported a new version after earlier deploys, but still reports {version}, \
                 so this release may not have arrived. If it keeps that version on purpose, run \
                 `parallax gate override {} promote --reason TEXT`.",
                self.gate.id
            ));
        }
    }
}
