//! Reads facts out of the sentences that releases before 0.10.0 stored.

use serde_json::{Value, json};

/// Returns the facts that a member's summary and its verdict's explanation state.
pub(super) fn facts(summary: &Value, why: &Value) -> Value {
    let summary = summary.as_str().unwrap_or_default();
    let unedited = summary.strip_suffix(". The monitor was then edited");
    let summary = unedited.unwrap_or(summary);

    let mut facts = json!({ "ended_by_edit": unedited.is_some() });
    if let Some((witnesses, remark)) = count_in(summary) {
        facts["witnesses"] = witnesses;
        facts["remark"] = remark.into();
    } else {
        facts["remark"] = weakness_in(summary)
            .map_or(summary, |(before, _)| before)
            .into();
    }
    if let Some((_, sentence)) = why.as_str().and_then(weakness_in) {
        facts["weak_evidence"] = sentence.into();
    }
    add_weakness_cause(&mut facts);
    facts
}

/// Returns the witnesses in a summary, and the text after them.
fn count_in(summary: &str) -> Option<(Value, &str)> {
    let (_, rest) = summary.split_once(", seen by ")?;
    let (count, remark) = rest.split_once(". ").unwrap_or((rest, ""));
    let mut numbers = count.split(' ').filter_map(|word| word.parse::<u32>().ok());
    let (failing, total) = (numbers.next()?, numbers.next()?);
    Some((json!({ "failing": failing, "total": total }), remark))
}

/// Returns the text before the sentence about weak evidence, and that sentence.
fn weakness_in(text: &str) -> Option<(&str, &str)> {
    let (before, rest) = text.split_at(text.find("This is weak evidence")?);
    Some((before, rest.split(". ").next()?))
}

/// Adds the cause that the sentence about weak evidence states. Releases up to 0.8.0 lack it.
pub(super) fn add_weakness_cause(facts: &mut Value) {
    let sentence = facts["weak_evidence"].as_str().unwrap_or_default();
    if let Some((_, cause)) = sentence.split_once(", because ")
        && facts["weak_evidence_cause"].is_null()
    {
        facts["weak_evidence_cause"] = json!(cause);
    }
}

/// Returns whether a headline reports a monitor that its server has never accepted.
pub(super) fn is_setup_mistake(headline: &Value) -> bool {
    headline == "needs access for its probes"
        || headline == "has not accepted the monitor yet, so Parallax cannot see the server"
}

/// Returns the plural of a headline, if it starts with one of the verbs that those releases used.
pub(super) fn plural(headline: &Value) -> Option<String> {
    const VERBS: [(&str, &str); 8] = [
        ("is ", "are "),
        ("has ", "have "),
        ("fails ", "fail "),
        ("needs ", "need "),
        ("cannot ", "cannot "),
        ("still runs ", "still run "),
        ("still serves ", "still serve "),
        ("no longer resolves ", "no longer resolve "),
    ];
    const POSSESSIONS: [&str; 5] = [
        "probes",
        "addresses",
        "users",
        "token endpoint",
        "tool list",
    ];

    let plural = VERBS.iter().find_map(|(singular, plural)| {
        Some(format!(
            "{plural}{}",
            headline.as_str()?.strip_prefix(singular)?
        ))
    })?;
    Some(match plural.split_once(" its ") {
        Some((start, rest)) if POSSESSIONS.iter().any(|noun| rest.starts_with(noun)) => {
            format!("{start} their {rest}")
        }
        Some(_) | None => plural,
    })
}

/// Returns whether an entry of a digest reports a recovery.
pub(super) fn has_recovered(entry: &Value) -> bool {
    let title = entry["title"].as_str().unwrap_or_default();
    entry["is_resolved"] == true && !title.ends_with(" (closed without a recovery)")
}

/// Returns why an open incident has ended for one channel, from the last text in its timeline.
pub(super) fn channel_ending(text: Option<&str>) -> &'static str {
    match text {
        Some("it is no longer critical") => "not_critical",
        Some("the channel was changed to another destination") => "channel_changed",
        Some("the channel was deleted") => "channel_deleted",
        Some(_) | None => "not_routed",
    }
}
