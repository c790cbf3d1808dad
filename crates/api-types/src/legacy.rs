//! Reads facts out of sentences, where an earlier release or a released type has no field for them.
//! An incident from release 0.5.0 or earlier has no [`MemberFacts`].

use crate::incidents::Incident;
use crate::member_facts::{FactsByMonitor, FailingCount, MemberFacts};

/// Ends the `summary` of a member whose failure ended with an edit. Released clients read it, so this
/// text must not change.
pub const EDIT_NOTE: &str = ". The monitor was then edited";

impl MemberFacts {
    /// Returns the monitor whose summary an incident repeats, and its facts.
    #[must_use]
    pub fn of_lead<'a>(
        incident: &Incident,
        facts: &'a FactsByMonitor,
    ) -> Option<(&'a String, &'a Self)> {
        let shown = incident.evidence.as_ref().map(|evidence| &evidence.monitor);
        let leads = incident
            .members
            .iter()
            .filter(|it| it.reason == incident.reason && it.summary == incident.summary);
        let lead = leads.min_by_key(|member| Some(&member.monitor) != shown)?;
        facts.get_key_value(&lead.monitor)
    }
}

/// Returns whether a member's summary reports that its failure ended with an edit.
#[must_use]
pub fn has_edit_note(summary: &str) -> bool {
    summary.ends_with(EDIT_NOTE)
}

/// Returns the witnesses, the remark and the weakness that a summary and a verdict's explanation state.
#[must_use]
pub fn facts_in(summary: &str, why: &str) -> MemberFacts {
    let counted = count_in(summary);
    let uncounted = weakness_in(summary).map_or(summary, |(before, _)| before);
    MemberFacts {
        witnesses: counted.map(|(count, _)| count),
        remark: counted.map_or(uncounted, |(_, remark)| remark).to_owned(),
        weak_evidence: weakness_in(why).map(|(_, sentence)| sentence.to_owned()),
        ..MemberFacts::default()
    }
}

fn count_in(summary: &str) -> Option<(FailingCount, &str)> {
    let (_, rest) = summary.split_once(", seen by ")?;
    let (count, remark) = rest.split_once(". ").unwrap_or((rest, ""));
    let mut numbers = count.split(' ').filter_map(|word| word.parse().ok());
    Some((FailingCount::new(numbers.next()?, numbers.next()?), remark))
}

/// Returns the text before the sentence about weak evidence, and that sentence.
fn weakness_in(why: &str) -> Option<(&str, &str)> {
    let (before, rest) = why.split_at(why.find("This is weak evidence")?);
    Some((before, rest.split(". ").next()?))
}

/// Returns the cause in a sentence about weak evidence that release 0.8.0 or earlier stored.
#[must_use]
pub fn weakness_cause_in(sentence: &str) -> &str {
    sentence
        .split_once(", because ")
        .map_or(sentence, |(_, cause)| cause)
}
