//! The message about one incident that people read. A line appears only if it informs.

use api_types::incidents::Incident;
use api_types::{Time, course, without_check_ids};
use assessment::Selection;
use model::verdict::Verdict;

use super::heading::{heading, recovering_since};
use super::incident::{
    contacts, deploy_words, describe_state, identify, list_members, remaining, restart_hint,
};
use super::problem::{Problem, QUOTE};
use super::{MAX_NAMES, Message, clock, elapsed, place};
use crate::context::Context;
use crate::display_names::display_title;
use crate::ending::replacement;
use crate::notification::Change;
use crate::text::list;

/// The most words in the headline and the facts. Links and a service's symbol take the rest of 80.
const MAX_WORDS: usize = 74;
/// The facts whose words are those of a server or a person. They do not count, and are not shortened.
const QUOTED: [&str; 6] = [
    QUOTE,
    "Probe saw",
    "Problem was",
    "Changes",
    "Note",
    "Drill",
];

pub(super) fn message(
    change: Change,
    incident: &Incident,
    context: &Context,
    now: Time,
) -> Message {
    let news = context.news.as_ref().filter(|_| change == Change::Updated);
    let focus = news.and_then(|news| news.focus(incident, context));
    let (shown, lead_context) = focus
        .as_ref()
        .map_or((incident, context), |(shown, own)| (shown, own));
    let selection = Selection::titled(shown);
    let lead = &selection.dated(&lead_context.facts);

    let problem = Problem::of(lead, lead_context);
    let is_current = change != Change::Resolved && recovering_since(change, incident).is_none();
    let cause = problem.cause().filter(|_| is_current);
    let subject = display_title(lead, |name| context.display_names.get(name).cloned());
    let mut message = heading(change, incident, context, &subject, cause.as_deref(), now);
    describe_state(&mut message, change, incident, context, now);

    // The reader of an acknowledgement already has the alert, but the error may have changed.
    // An incident that replaces this one explains the problem itself.
    let is_explained = !incident.drill
        && change != Change::Acknowledged
        && replacement(incident, context).is_none();
    if is_explained && is_current {
        problem.describe_briefly(&mut message);
        place::describe_briefly(&mut message, lead, lead_context, now);
    } else if is_current && !incident.drill {
        problem.describe_briefly(&mut message);
    } else if is_explained {
        problem.recall(&mut message);
        let remaining = remaining(incident).unwrap_or_default();
        message.fact("Remaining", &*without_check_ids(&remaining));
    }
    if let Some(news) = news {
        message.fact("New", &*list(&news.monitors, MAX_NAMES));
    }
    if incident.members.len() > 1 {
        list_members(&mut message, incident, context);
    }

    if is_explained {
        let facts = selection.lead_facts(&lead_context.facts);
        for (label, text) in course(lead, facts, |time| clock(time, context, now)) {
            message.fact(label, &*text);
        }
        message.fact("Hint", restart_hint(change, incident, context));
    }
    if is_explained && is_current {
        message.fact("Edit", problem.edit().as_deref());
        message.fact("Deploy", deploy(lead).as_deref());
        message.fact("Weak evidence", problem.weakness_cause(now));
        // Advice for a fault of only some places needs the evidence, which only one member has.
        let is_regional = lead
            .members
            .iter()
            .any(|member| member.verdict == Some(Verdict::Regional.into()));
        if lead.evidence.is_some() || !is_regional {
            message.fact("Next step", &*problem.specific_step());
        }
    }
    contacts(&mut message, incident, context);
    identify(&mut message, change, incident.id, None);

    if incident.members.len() <= 1 && !problem.is_about_results() {
        shorten(&mut message);
    }
    message
}

/// Describes the deploy that was near the start of the problem.
fn deploy(incident: &Incident) -> Option<String> {
    let deploy = incident.deploy.as_ref()?;
    let mut words = deploy_words(deploy, incident);
    if deploy.kind != "deploy" || deploy.version.as_ref().is_none_or(String::is_empty) {
        words.insert(0, &deploy.kind);
    }

    let distance = if deploy.at <= incident.since {
        elapsed(deploy.at, incident.since) + " earlier"
    } else {
        elapsed(incident.since, deploy.at) + " later"
    };
    Some(format!("{}, {distance}", words.join(" ")))
}

fn word_count(message: &Message) -> usize {
    let facts = message
        .facts
        .iter()
        .filter(|(label, _)| !QUOTED.contains(&label.as_str()));
    let texts = facts
        .flat_map(|(label, text)| [label, text])
        .chain([&message.headline]);
    texts.map(|text| text.split_whitespace().count()).sum()
}

/// Removes the least urgent words while the message is too long. The incident's page has them all.
fn shorten(message: &mut Message) {
    keep_first_sentences(message, "Trace");
    for label in ["Trace", "Address", "Episodes"] {
        remove(message, label);
    }
    for label in ["Problem", "Next step"] {
        keep_first_sentences(message, label);
    }
    remove(message, "Next step");
}

fn keep_first_sentences(message: &mut Message, label: &str) {
    while word_count(message) > MAX_WORDS
        && let Some((_, text)) = message.facts.iter_mut().find(|(own, _)| own == label)
        && let Some(end) = text.rfind(". ")
    {
        text.truncate(end + 1);
    }
}

fn remove(message: &mut Message, label: &str) {
    if word_count(message) > MAX_WORDS {
        message.facts.retain(|(own, _)| own != label);
    }
}
