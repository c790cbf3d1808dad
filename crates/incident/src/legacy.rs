//! Reads facts out of labels and sentences, for rows of earlier releases and for the released types.

use api_types::member_facts::MemberFacts;
use assessment::{Assessment, Cause, Lockout};
use model::Reason;
use model::verdict::Verdict;

use crate::Details;

/// Returns the sentence of an explanation that states the share of probes that fail.
pub(crate) fn share_in(why: &str) -> Option<&str> {
    why.split(". ")
        .find(|it| it.starts_with("About ") && it.contains("% of probes fail"))
}

/// Assesses a problem by its facts, or by its description if it has none.
pub(crate) fn assess(
    verdict: Option<Verdict>,
    details: &Details,
    facts: Option<&MemberFacts>,
) -> Assessment {
    let (reason, scope) = (details.reason.as_deref(), details.scope.as_deref());
    let mut assessment = Assessment::of_stored(verdict, reason, scope, facts);

    let has_no_agent = scope.is_none() && details.regions.is_empty();
    if reason == Some(Reason::AuthServerDown.as_str()) && has_no_agent {
        assessment.cause = Cause::Lockout(Lockout::IssuerDown);
    } else if facts.is_none() && is_setup_mistake(details) {
        assessment.cause = Cause::Unaccepted;
    }
    assessment
}

fn is_setup_mistake(details: &Details) -> bool {
    details.headline == "needs access for its probes"
        || details.headline == "has not accepted the monitor yet, so Parallax cannot see the server"
}

/// Returns the plural of a headline that starts with `is` or `has`, as [`Details`] requires, or with
/// another verb of a release up to 0.9.0.
pub(crate) fn conjugate(headline: &str) -> Option<String> {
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
        Some(format!("{plural}{}", headline.strip_prefix(singular)?))
    })?;
    Some(match plural.split_once(" its ") {
        Some((start, rest)) if POSSESSIONS.iter().any(|noun| rest.starts_with(noun)) => {
            format!("{start} their {rest}")
        }
        Some(_) | None => plural,
    })
}
