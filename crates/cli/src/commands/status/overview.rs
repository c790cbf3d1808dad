//! The status of all monitors: a summary for a person, or fixed columns for a pipe.

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::Incident;
use api_types::status::Status;
use api_types::statuses::OnlyChecks;
use api_types::without_check_ids;
use model::phrase_of_code;
use model::verdict::Verdict;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::{findings, row, slow_regions, state_word, warnings};
use crate::api::Error;
use crate::commands::route::{is_uncovered, uncovered_warning};
use crate::table::{age, join, plural, prose, table, text};
use crate::{style, wrap};

/// In a longer list, healthy monitors share lines, so that the problems stay on the screen.
const MAX_ROWS: usize = 15;

/// How much attention a monitor needs, most first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    Outage,
    PartlyDown,
    Impaired,
    Unknown,
    Warning,
    Resting,
    Healthy,
}

pub(super) struct Entry {
    status: Status,
    only_checks: Option<OnlyChecks>,
    /// The open incidents that the verdict does not show.
    warnings: Vec<String>,
}

impl Entry {
    pub(super) fn parse(status: Map<String, Value>) -> Result<Self, Error> {
        let json = Value::Object(status);
        let invalid = |_| Error::UnexpectedResponse("valid status");
        Ok(Self {
            status: <Status as Deserialize>::deserialize(&json).map_err(invalid)?,
            only_checks: OnlyChecks::deserialize(&json["only_checks"]).ok(),
            warnings: Vec::new(),
        })
    }

    pub(super) fn add_warnings(&mut self, incidents: &[Incident]) {
        self.warnings = warnings::of(&self.status, incidents);
    }

    fn open_warnings(&self) -> String {
        Vec::from_iter(self.warnings.iter().map(|warning| format!(" ({warning})"))).concat()
    }

    fn urgency(&self) -> Urgency {
        let status = &self.status;
        match status.verdict.known() {
            _ if status.paused => Urgency::Resting,
            _ if status.is_ignored && self.warnings.is_empty() => Urgency::Resting,
            Some(Verdict::Outage) => Urgency::Outage,
            Some(Verdict::Partial | Verdict::Regional) => Urgency::PartlyDown,
            Some(Verdict::Degraded | Verdict::AuthWalled | Verdict::RateLimited) => {
                Urgency::Impaired
            }
            Some(Verdict::Unknown) | None => Urgency::Unknown,
            Some(Verdict::Maintenance) => Urgency::Resting,
            Some(Verdict::Up) if self.notes().is_empty() => Urgency::Healthy,
            Some(Verdict::Up) => Urgency::Warning,
        }
    }

    fn verdict(&self) -> String {
        state_word(&self.status)
    }

    /// Returns whether slow probes are the reason for the verdict, so that they lead the row.
    fn is_about_slowness(&self) -> bool {
        self.urgency() == Urgency::Impaired && self.status.reason.as_deref() == Some("latency")
    }

    /// Returns what deserves attention apart from the verdict.
    fn notes(&self) -> String {
        let suspicion = self.status.suspected_since.map(|_| " (failure suspected)");
        let slow = match slow_regions::brief(&self.status) {
            Some(brief) if !self.is_about_slowness() => format!(" ({brief})"),
            Some(_) | None => String::new(),
        };
        // The other notes would repeat the warnings.
        if !self.warnings.is_empty() {
            return self.open_warnings() + &slow + suspicion.unwrap_or_default();
        }

        let mut notes = slow + &findings::note(&self.status);
        notes.extend(self.status.is_ignored.then_some(" (ignored)"));
        notes.extend(suspicion);
        if let Some(rollout) = &self.status.rollout {
            notes += &format!(" (behind in {})", join(&rollout.behind, ", "));
        }
        let mut lists = self
            .status
            .contract_drift
            .iter()
            .flat_map(|drift| &drift.surfaces);
        if lists.any(|list| !list.pinned && !self.status.is_behind(list)) {
            notes += " (tools changed)";
        }
        notes
    }

    /// Returns the note about a monitor that calls no tool, or nothing.
    fn mark(&self) -> String {
        self.only_checks
            .map_or_else(String::new, |mark| format!(" ({})", mark.label()))
    }

    /// Says what fails and where. A monitor without a problem shows its URL.
    fn detail(&self) -> String {
        let status = &self.status;
        let regions = BTreeSet::from_iter(status.witnesses.failing.iter().map(|it| &it.region));
        if self.is_about_slowness()
            && let Some(brief) = slow_regions::brief(status)
        {
            return brief + &self.notes();
        }

        let detail = match (self.urgency(), status.reason.as_deref()) {
            (Urgency::Outage, Some(reason)) => text(phrase_of_code(reason)),
            (Urgency::PartlyDown, Some(reason)) if !regions.is_empty() => {
                format!(
                    "{} in {}",
                    text(phrase_of_code(reason)),
                    join(regions, ", ")
                )
            }
            (Urgency::Warning, _) => return self.notes().trim_start().to_owned(),
            (Urgency::Resting | Urgency::Healthy, _) => text(&status.url),
            _ => prose(&without_check_ids(&status.why)),
        };
        detail + &self.notes()
    }
}

pub(super) fn render(entries: Vec<Entry>) -> String {
    let statuses = entries.iter().map(|it| &it.status);
    let uncovered = statuses.filter(|it| it.warnings.iter().any(is_uncovered));
    let warning = uncovered_warning(&Vec::from_iter(uncovered.map(|it| it.monitor.clone())));
    match style::terminal_width() {
        Some(_) if entries.is_empty() => String::new(),
        Some(_) => wrap::paragraphs(&(for_terminal(entries) + &warning)),
        None => for_pipe(entries) + &warning,
    }
}

fn for_pipe(entries: Vec<Entry>) -> String {
    let mut rows = vec![["MONITOR", "VERDICT", "SCOPE", "SINCE", "URL", "WHY"].map(str::to_owned)];
    for entry in entries {
        let [monitor, verdict, scope, since, url, why] = row(&entry.status);
        let notes = findings::note(&entry.status) + &entry.open_warnings() + &entry.mark();
        let why = why + &prose(&slow_regions::note(&entry.status)) + &prose(&notes);
        rows.push([monitor, verdict, scope, since, url, why]);
    }
    table(&rows)
}

fn for_terminal(mut entries: Vec<Entry>) -> String {
    entries.sort_by_cached_key(|it| (it.urgency(), it.verdict()));
    let has_row = |it: &Entry| entries.len() <= MAX_ROWS || it.urgency() != Urgency::Healthy;
    let (listed, healthy) = entries.split_at(entries.partition_point(has_row));
    let mut sections = vec![summary(&entries)];
    if !listed.is_empty() {
        let mut rows = vec![["MONITOR", "VERDICT", "FOR", "DETAIL"].map(str::to_owned)];
        rows.extend(listed.iter().map(|it| {
            let age = age(it.status.since, it.status.as_of);
            [
                text(&it.status.monitor),
                it.verdict(),
                age,
                it.detail() + &it.mark(),
            ]
        }));
        sections.push(table(&rows));
    }
    let mut names_by_mark = BTreeMap::<_, Vec<_>>::new();
    for entry in healthy {
        names_by_mark
            .entry(entry.mark())
            .or_default()
            .push(&entry.status.monitor);
    }
    for (mark, names) in names_by_mark {
        sections.push(wrap::labelled(&format!("UP{mark}  "), &join(names, ", ")));
    }
    if let Some(worst) = entries.first().filter(|it| it.urgency() < Urgency::Resting) {
        sections.push(format!(
            "For details, run `parallax status {}`.\n",
            text(&worst.status.monitor)
        ));
    }
    sections.join("\n")
}

/// Counts the sorted entries by verdict.
fn summary(entries: &[Entry]) -> String {
    let name = |it: &Entry| {
        let note = if it.urgency() == Urgency::Warning {
            " with a warning"
        } else {
            ""
        };
        it.verdict().to_lowercase() + note
    };
    let groups = entries.chunk_by(|a, b| name(a) == name(b));
    let counts = groups.map(|group| format!("{} {}", group.len(), name(&group[0])));
    format!(
        "{}: {}\n",
        plural(entries.len() as u64, "monitor", "monitors"),
        join(counts, ", ")
    )
}
