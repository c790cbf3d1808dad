//! The top of a monitor's page, which shows what broke and where.

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::{Incident, IncidentMember};
use api_types::{FieldError, Lenient};
use model::verdict::{Flag, Verdict};
use model::{Outcome, Step};

use super::{MonitorView, Tab};
use crate::format::Text as _;
use crate::incidents::{Recovery, open_problems};
use crate::state::{Stateful as _, Tone};
use crate::wording::ShownError;

const MAX_ERRORS: usize = 3;

/// Splits an explanation after its third sentence, so that the evidence does not bury the answer.
pub(super) fn split_answer(why: &str) -> (&str, &str) {
    why.match_indices(". ")
        .nth(2)
        .map_or((why, ""), |(end, _)| (&why[..end], &why[end + 2..]))
}

impl MonitorView<'_> {
    /// Returns the problems that agents see now, each with its regions. The worst and most
    /// widespread come first.
    pub(super) fn errors(&self) -> Vec<(ShownError, String)> {
        let mut errors = BTreeMap::<(Tone, ShownError), BTreeSet<&str>>::new();
        let mut opening_errors = BTreeMap::new();
        let is_up = self.status.verdict.known() == Some(&Verdict::Up);
        for region in &self.status.regions {
            for probe in &region.agents {
                let Some(detail) = &probe.detail else {
                    continue;
                };
                // The explanation of the verdict `up` has the notes of successful probes.
                if is_up && probe.outcome.known() == Some(&Outcome::Ok) {
                    continue;
                }

                let failed = self
                    .detail
                    .failed_probes
                    .get(&probe.agent)
                    .and_then(Lenient::known);
                let finding = self.detail.failed_checks.get(&probe.agent);
                let mut error = failed.map_or_else(
                    || {
                        ShownError::new(
                            &finding.map_or_else(|| detail.clone(), |text| text.capitalized()),
                            "",
                            None,
                            None,
                        )
                    },
                    ShownError::of_probe,
                );
                // Agents start with different requests, which does not make their errors differ.
                if let Some(failed) = failed
                    && matches!(
                        failed.step,
                        Step::Discover | Step::Stream | Step::Initialize
                    )
                {
                    // Without a response, the words are the agent's own, with its times and addresses.
                    let is_response = failed.reason.class() != model::Class::Network;
                    let words = is_response.then(|| error.words.clone());
                    let kind = (failed.reason, failed.http_status, words);
                    error = opening_errors.entry(kind).or_insert(error).clone();
                }
                let key = (probe.outcome.tone(), error);
                errors.entry(key).or_default().insert(&region.region);
            }
        }
        let mut errors = Vec::from_iter(errors);
        errors.sort_by_key(|((tone, _), regions)| (*tone, std::cmp::Reverse(regions.len())));
        errors
            .into_iter()
            .take(MAX_ERRORS)
            .map(|((_, error), regions)| (error, Vec::from_iter(regions).join(", ")))
            .collect()
    }

    /// Returns the verdict's explanation without the error, if agents still report that error.
    pub(super) fn why(&self) -> &str {
        let brief = self.detail.why_without_error.as_ref();
        brief.unwrap_or(&self.status.why)
    }

    pub(super) fn open_problems(&self) -> Vec<(&Incident, &IncidentMember)> {
        open_problems(self.incidents, self.detail).collect()
    }

    pub(super) fn recovery(&self, incident: &Incident) -> Option<Recovery> {
        Recovery::of(
            incident,
            self.closings.get(&incident.id).copied(),
            self.frame.now,
        )
    }

    pub(super) fn flags(&self) -> impl Iterator<Item = String> {
        self.status
            .flags
            .iter()
            .filter_map(|flag| match flag.known() {
                // The verdict's explanation mentions these where they matter.
                Some(Flag::WeakQuorum | Flag::WeaklyAttested) => None,
                Some(Flag::ContractDrift) => Some("Tool list changed".to_owned()),
                Some(Flag::CredentialRefused) => Some("Credential rejected".to_owned()),
                Some(Flag::Flapping) | None => Some(flag.to_string().sentence()),
            })
    }

    /// Returns the warnings of the selected tab. Advice about the fleet is on the overview and under
    /// Details, unless the monitor's own policy asks for more than the fleet has.
    pub(super) fn warnings(&self) -> impl Iterator<Item = &FieldError> {
        let is_strict = self.spec().is_none_or(|it| it.policy.is_strict());
        self.status.warnings.iter().filter(move |warning| {
            let is_advice =
                !is_strict && matches!(&*warning.pointer, "/policy/quorum" | "/accept_weak");
            self.shows(Tab::Details) || (self.shows(Tab::Summary) && !is_advice)
        })
    }
}
