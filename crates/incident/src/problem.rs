//! The problems of a member, each with its assessment and its description.

use std::ops::RangeInclusive;

use api_types::member_facts::MemberFacts;
use assessment::{Assessment, Cause, Lockout};
use model::Reason;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::member::Onset;
use crate::{DEPLOY_WINDOW, Details, Ms};

/// An edit is recorded after it takes effect, so the first probe that it fails can be this much older.
const EDIT_LAG: Ms = 1000;

/// Returns the period in which an edit can have caused a problem that began at `since`.
#[must_use]
pub const fn edit_window(since: Ms) -> RangeInclusive<Ms> {
    since.saturating_sub(DEPLOY_WINDOW)..=since + EDIT_LAG
}

/// A problem, as one observation has reported it.
#[derive(Debug, Clone)]
pub(crate) struct Problem {
    pub(crate) verdict: Option<Verdict>,
    /// A restart keeps only the fields that [`Assessment::of_stored`] reads.
    pub(crate) assessment: Assessment,
    pub(crate) details: Details,
    pub(crate) facts: Option<MemberFacts>,
    /// The headline for several monitors.
    pub(crate) plural: Option<String>,
}

impl Problem {
    /// Reads a problem that has no assessment, because it was stored or a scan has reported it.
    pub(crate) fn read(
        verdict: Option<Verdict>,
        details: Details,
        facts: Option<MemberFacts>,
    ) -> Self {
        let (reason, scope) = (details.reason.as_deref(), details.scope.as_deref());
        let mut assessment = Assessment::of_stored(verdict, reason, scope, facts.as_ref());
        // A pending problem is stored without its facts.
        let has_no_agent = scope.is_none() && details.regions.is_empty();
        if reason == Some(Reason::AuthServerDown.as_str()) && has_no_agent {
            assessment.cause = Cause::Lockout(Lockout::IssuerDown);
        }

        Self {
            verdict,
            assessment,
            plural: None,
            details,
            facts,
        }
    }

    /// Keeps the edit and the deploy that preceded the episode which began at `since`. A later one is
    /// more likely an attempt to repair the episode than its cause.
    pub(crate) fn follow(&mut self, earlier: &Self, onset: Onset, since: Ms) {
        let Some(facts) = &mut self.facts else {
            return;
        };
        let known = earlier.facts.clone().unwrap_or_default();

        let mut edits = facts.edit.take().into_iter().chain(known.edit);
        facts.edit = edits.find(|edit| edit_window(since).contains(&edit.at.unix_ms()));
        if onset == Onset::Continues {
            facts.deploy = known.deploy;
            facts.follows_maintenance |= known.follows_maintenance;
        }
    }

    /// Returns the facts for a change. A detector may have given none.
    pub(crate) fn facts_mut(&mut self) -> &mut MemberFacts {
        let summary = &self.details.summary;
        self.facts
            .get_or_insert_with(|| MemberFacts::with_remark(summary))
    }
}

/// A member's present problem, and its most serious one.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "Row", into = "Row")]
pub(crate) struct Problems {
    pub(crate) present: Problem,
    pub(crate) worst: Problem,
}

impl Problems {
    pub(crate) fn new(verdict: Option<Verdict>, details: Details) -> Self {
        let worst = Problem::read(verdict, details, None);
        let present = worst.clone();
        Self { present, worst }
    }
}

impl PartialEq for Problems {
    fn eq(&self, other: &Self) -> bool {
        Row::from(self.clone()) == Row::from(other.clone())
    }
}

impl Eq for Problems {}

/// The stored form of [`Problems`].
#[derive(PartialEq, Serialize, Deserialize)]
struct Row {
    details: Details,
    worst: (Option<Verdict>, Details),
    #[serde(default)]
    facts: Both<MemberFacts>,
    #[serde(default)]
    plurals: Both<String>,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Both<T> {
    present: Option<T>,
    worst: Option<T>,
}

impl From<Row> for Problems {
    fn from(row: Row) -> Self {
        let mut worst = Problem::read(row.worst.0, row.worst.1, row.facts.worst);
        // The verdict of a lesser problem is not stored, but its facts are.
        let verdict = if row.details == worst.details {
            worst.verdict
        } else {
            worst.verdict.and(Some(Verdict::Degraded))
        };
        let mut present = Problem::read(verdict, row.details, row.facts.present);

        present.plural = row.plurals.present;
        worst.plural = row.plurals.worst;
        Self { present, worst }
    }
}

impl From<Problems> for Row {
    fn from(Problems { present, worst }: Problems) -> Self {
        Self {
            details: present.details,
            worst: (worst.verdict, worst.details),
            facts: Both {
                present: present.facts,
                worst: worst.facts,
            },
            plurals: Both {
                present: present.plural,
                worst: worst.plural,
            },
        }
    }
}
