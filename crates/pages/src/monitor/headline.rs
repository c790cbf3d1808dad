//! The top of a monitor's page, which shows what broke and where.

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::{Incident, IncidentMember};
use api_types::recipients::Recipients;
use api_types::{FailingShare, FieldError, Lenient};
use model::verdict::Flag;
use model::{Outcome, Reason, Step, failure};

use super::{MonitorPage, Tab};
use crate::format::{Moment as _, Number as _, Text as _};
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

/// What an agent's latest probe shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Symptom {
    Failure(Reason),
    Check,
    Slow,
}

fn describe_share(share: &FailingShare) -> ShownError {
    let phrase = match share.reason.known() {
        Some(reason) => failure(*reason, share.http_status, share.step.known().copied()),
        None => share.reason.to_string(),
    };
    let (failures, probes) = (share.failures, share.probes);
    ShownError::new(&format!("{phrase} in {failures} of {probes} probes"), "")
}

impl MonitorPage<'_> {
    /// Returns the problem that explains the verdict, and the other problems that agents see now.
    pub(super) fn faults(&self) -> (Option<ShownError>, Vec<ShownError>) {
        let mut faults = self.errors();
        if !self.status.is_ignored {
            faults.extend(self.slowdown().map(|error| (Symptom::Slow, error)));
        }

        let is_faulty = self.status.tone() <= Tone::Degraded && !self.status.is_recovering;
        let lead = if is_faulty {
            self.take_cause(&mut faults)
        } else {
            None
        };
        (lead, faults.into_iter().map(|(_, error)| error).collect())
    }

    /// Returns what the verdict is about. The latest probes can also have unrelated problems.
    fn take_cause(&self, faults: &mut Vec<(Symptom, ShownError)>) -> Option<ShownError> {
        if let Some(share) = &self.status.failing_share {
            return Some(describe_share(share));
        }
        if self.status.scope.as_deref() == Some("contract") {
            return Some(ShownError::new("The tool list has changed", ""));
        }

        let symptom = match self.status.reason.as_deref()? {
            "latency" => Some(Symptom::Slow),
            "checks" => Some(Symptom::Check),
            code => code.parse().ok().map(Symptom::Failure),
        };
        let mut position = faults.iter().position(|(own, _)| Some(*own) == symptom);
        // The error of an outage can change while its verdict stays.
        if position.is_none() && self.status.tone() == Tone::Down {
            position = faults.iter().position(|(own, _)| *own != Symptom::Slow);
        }

        let cause = position.map(|position| faults.remove(position).1);
        cause.or_else(|| self.network_fault())
    }

    /// Returns the title of the network finding that the verdict is about.
    fn network_fault(&self) -> Option<ShownError> {
        let place = self.status.place.as_ref()?;
        let mut findings = self.status.network_findings.iter();
        let finding = findings.find(|finding| !finding.ignored && finding.place == *place)?;
        Some(ShownError::new(&finding.title(), ""))
    }

    /// Returns the figures of the slowest region.
    fn slowdown(&self) -> Option<ShownError> {
        let (region, slow) = self.status.slowest_region()?;
        let figures = format!("{}, usually {}", slow.current_ms.ms(), slow.usual_ms.ms());
        let places = match self.status.slow_regions.len() - 1 {
            0 => region.to_owned(),
            1 => format!("{region} and 1 more region"),
            others => format!("{region} and {others} more regions"),
        };
        Some(ShownError::new(
            &format!("Slow from {places}: {figures}"),
            "",
        ))
    }

    /// Adds the regions to an error that only some of them get.
    fn placed(&self, mut error: ShownError, regions: BTreeSet<&str>) -> ShownError {
        if regions.len() < self.status.regions.len() {
            // A phrase such as "HTTP 502 from the gateway" would otherwise have the word twice.
            let seen = if error.headline.contains(" from ") {
                ", seen"
            } else {
                ""
            };
            let places = Vec::from_iter(regions).join(", ");
            error.headline = format!("{}{seen} from {places}", error.headline);
        }
        error
    }

    /// Returns the errors that agents see now. The worst and most widespread come first.
    fn errors(&self) -> Vec<(Symptom, ShownError)> {
        let mut errors = BTreeMap::<(Tone, Symptom, ShownError), BTreeSet<&str>>::new();
        let mut opening_errors = BTreeMap::new();
        for region in &self.status.regions {
            for probe in &region.agents {
                let Some(detail) = &probe.detail else {
                    continue;
                };
                // A successful probe's note is not a fault. It is shown in the explanation of `up`.
                if probe.outcome.known() == Some(&Outcome::Ok) {
                    continue;
                }

                let failed = self
                    .status
                    .failed_probes
                    .get(&probe.agent)
                    .and_then(Lenient::known);
                let finding = self.status.failed_checks.get(&probe.agent);
                let words = finding.unwrap_or(detail);
                let mut error =
                    failed.map_or_else(|| ShownError::new("", words), ShownError::of_probe);
                // Agents start with different requests, which does not make their errors differ.
                if let Some(failed) = failed
                    && matches!(
                        failed.step,
                        Step::Discover | Step::Stream | Step::Initialize
                    )
                {
                    // Without a response, the words are the agent's own, with its times and addresses.
                    let is_response = failed.reason.class() != model::Class::Network;
                    let words = is_response.then(|| error.raw.clone());
                    let kind = (failed.reason, failed.http_status, words);
                    error = opening_errors.entry(kind).or_insert(error).clone();
                }
                let symptom =
                    failed.map_or(Symptom::Check, |failed| Symptom::Failure(failed.reason));
                let key = (probe.outcome.tone(), symptom, error);
                errors.entry(key).or_default().insert(&region.region);
            }
        }
        let mut errors = Vec::from_iter(errors);
        errors.sort_by_key(|((tone, ..), regions)| (*tone, std::cmp::Reverse(regions.len())));
        errors
            .into_iter()
            .take(MAX_ERRORS)
            .map(|((_, symptom, error), regions)| (symptom, self.placed(error, regions)))
            .collect()
    }

    pub(super) fn has_failing_call(&self) -> bool {
        let mut failed = self
            .status
            .failed_probes
            .values()
            .filter_map(Lenient::known);
        failed.any(|probe| probe.step == Step::ToolsCall)
    }

    /// Returns the verdict with its duration and place.
    pub(super) fn verdict_line(&self) -> String {
        let (state, age) = (
            crate::state::of_verdict(self.status),
            self.status.since.until(&self.frame.now),
        );
        let place = crate::paths::place(self.status).map(|place| format!(", from {place}"));
        let place = place.unwrap_or_default();

        if state.tone == Tone::Down {
            format!("{} confirmed {age} ago{place}", state.word)
        } else {
            format!("{} for {age}{place}", state.word)
        }
    }

    /// Returns the verdict's explanation without what the lines above it say: an error that agents still
    /// report, and a slow probe's duration, which the explanation takes from another agent.
    pub(super) fn why(&self) -> String {
        let brief = self.status.why_without_error.as_ref();
        let has_figures = !self.status.is_ignored && self.slowdown().is_some();
        let sentences = brief.unwrap_or(&self.status.why).split_inclusive(". ");
        let rest =
            sentences.filter(|sentence| !(has_figures && sentence.starts_with("A probe takes ")));
        rest.collect()
    }

    pub(super) fn open_problems(&self) -> Vec<(&Incident, &IncidentMember)> {
        open_problems(self.incidents, self.status).collect()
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

    /// Returns the recipients if an outage would page none of them.
    pub(super) fn untold(&self) -> Option<&Recipients> {
        let is_active = !self.status.paused && self.status.maintenance.is_none();
        let recipients = self.recipients?;
        (self.shows(Tab::Summary) && is_active && !recipients.would_page).then_some(recipients)
    }

    pub(super) fn notice_count(&self) -> usize {
        self.warnings().count() + usize::from(self.untold().is_some())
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
