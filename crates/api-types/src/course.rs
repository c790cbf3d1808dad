//! Describes what an incident's start and end leave out.

use model::long_duration;
use model::verdict::Verdict;

use crate::Time;
use crate::incidents::Incident;
use crate::member_facts::MemberFacts;

/// A lesser problem that preceded a worse one by less than this was only its first sign.
const MIN_LEAD_SECONDS: i64 = 60;

/// Returns labelled lines about `lead`, the member that an incident describes: a correction by late results,
/// a beginning recovery, a delay by maintenance, its episodes, and a lesser problem before them. `clock` formats a time.
pub fn course(
    incident: &Incident,
    lead: Option<(&String, &MemberFacts)>,
    clock: impl Fn(Time) -> String,
) -> Vec<(&'static str, String)> {
    let Some((monitor, facts)) = lead else {
        return Vec::new();
    };
    let member = incident
        .members
        .iter()
        .find(|member| member.monitor == *monitor);
    let until = member.and_then(|member| member.until);

    let mut lines = Vec::new();
    if !facts.reached_by.is_empty() {
        let agents = facts.reached_by.join(", ");
        let text = format!(
            "this was not an outage. Late results show that {agents} reached the server throughout"
        );
        lines.push(("Correction", text));
    }
    if facts.is_recovering && until.is_none() {
        let text = "the latest probes are normal; the alert ends when that has lasted";
        lines.push(("Recovering", text.to_owned()));
    }
    if facts.follows_maintenance && until.is_none() {
        let is_down = member.is_some_and(|member| member.verdict == Some(Verdict::Outage.into()));
        let state = if is_down { "down" } else { "failing" };
        lines.push(("Timing", format!("still {state} after maintenance")));
    }
    if let Some(episodes) = facts.episodes {
        let (count, since) = (episodes.count, clock(episodes.since));
        let total = long_duration(episodes.total_seconds.cast_signed());
        let text = match until {
            Some(until) => format!(
                "{count} between {since} and {}, {total} in all",
                clock(until)
            ),
            None => format!("{count} since {since}"),
        };
        lines.push(("Episodes", text));
    }
    if let Some(since) = facts.lesser_since
        && until.is_some()
        && incident.since.0.duration_since(since.0).as_secs() >= MIN_LEAD_SECONDS
    {
        lines.push((
            "Earlier",
            format!("a lesser problem since {}", clock(since)),
        ));
    }
    lines
}
