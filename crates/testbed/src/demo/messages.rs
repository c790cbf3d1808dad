//! Checks the notifications that the coordinator itself sends, and prints their first lines.

use std::time::Duration;

use super::step::{Step, Verdict};
use super::table::Row;
use crate::mesh::api::Api;
use crate::mesh::progress::{Waiting, line, seconds};
use crate::mesh::wait_for;
use crate::mesh::world::World;
use crate::world::messages::Message;

/// Maximum time from a verdict to its message. An update can be held back for a minute.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(100);
/// Maximum time from a recovery to its message. An incident resolves after a minute. If the demo is
/// repeated within minutes, its faults are flaps, and their incidents resolve after 10 minutes.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(690);

/// Returns the sequence number of the latest message, or 0.
pub(super) async fn last_seq(world: &World) -> anyhow::Result<u64> {
    Ok(world.messages().await?.last().map_or(0, |last| last.seq))
}

/// Waits until the incidents of an earlier run have resolved. A fault would otherwise continue one
/// of them, which sends no new message.
pub(super) async fn wait_until_quiet(api: &Api, monitors: &[&str]) -> anyhow::Result<()> {
    let mut waiting = Waiting::new();
    let quiet = wait_for(RESOLVE_TIMEOUT, async || {
        let incidents = api.incidents().await?;
        let open = incidents.iter().find(|incident| {
            let mut names = incident.monitors.iter();
            let is_simulated = names.any(|name| monitors.contains(&name.as_str()));
            is_simulated && incident.kind == "availability" && incident.state != "resolved"
        });
        if let Some(incident) = open {
            waiting.update(&format!(
                "incident {} is not resolved yet (up to 10 minutes)",
                incident.id
            ));
        }
        Ok(open.is_none().then_some(()))
    })
    .await;
    waiting.clear();
    anyhow::ensure!(quiet?.is_some(), "an earlier incident did not resolve");
    Ok(())
}

/// Waits for a message after `since` for each verdict of a step.
pub(super) async fn wait_for_incidents(
    world: &World,
    step: &Step,
    since: u64,
    row: &mut Row,
) -> anyhow::Result<()> {
    for verdict in step.verdicts() {
        if !verdict.pages {
            line("     wait      a warning is sent after 30 s, in case it becomes an outage");
        }
        let is_match = |message: &Message| message.seq > since && reports(message, verdict);
        wait_for_message(world, is_match, row).await?;
    }
    Ok(())
}

/// Waits for a matching message and prints its first line.
pub(super) async fn wait_for_message(
    world: &World,
    is_match: impl Fn(&Message) -> bool,
    row: &mut Row,
) -> anyhow::Result<()> {
    let waiting = Waiting::new();
    let found = wait_for(MESSAGE_TIMEOUT, async || {
        Ok(world.messages().await?.into_iter().find(&is_match))
    });
    let Some(message) = found.await? else {
        let within = seconds(waiting.elapsed());
        let problem = format!("the channel did not receive the expected message within {within}");
        row.problems.push(problem);
        return Ok(());
    };
    line(&format!("     notified  {}", message.headline));
    row.messages.push(message);
    Ok(())
}

/// Returns whether `message` names the verdict's monitor and has the right severity.
fn reports(message: &Message, verdict: &Verdict) -> bool {
    let severity = if verdict.pages { "CRITICAL" } else { "WARNING" };
    let subject = format!(": {} ", verdict.monitor);
    message.headline.starts_with(severity) && message.headline.contains(&subject)
}

/// Returns a problem for each critical incident after `since` that `verdicts` do not explain.
pub(super) fn unexpected_pages(all: &[Message], since: u64, verdicts: &[Verdict]) -> Vec<String> {
    let unexpected = all.iter().filter(|message| {
        let state = message.headline.split(':').next();
        let is_page = matches!(state, Some("CRITICAL" | "CRITICAL (reopened)"));
        message.seq > since && is_page && !verdicts.iter().any(|it| reports(message, it))
    });
    let problem = |message: &Message| format!("unexpected page: {}", message.headline);
    unexpected.map(problem).collect()
}

/// Returns whether `message` is about an incident whose resolution has not been received.
fn is_unresolved(message: &Message, all: &[Message]) -> bool {
    let resolves = |later: &Message| {
        let is_resolution = ["RESOLVED", "CLOSED"]
            .iter()
            .any(|it| later.headline.starts_with(it));
        is_resolution && later.seq > message.seq && later.page == message.page
    };
    !message.page.starts_with("gates/") && !all.iter().any(resolves)
}

/// Waits until the channel has received a resolution for each incident in `rows`.
pub(super) async fn wait_until_resolved(world: &World, rows: &mut [Row]) -> anyhow::Result<()> {
    line("\n · Waiting for the incidents to resolve, which takes a minute after recovery");
    line("   If the demo has just run before, they count as flapping and take 10 minutes");
    let mut all = Vec::new();
    wait_for(RESOLVE_TIMEOUT, async || {
        all = world.messages().await?;
        let mut messages = rows.iter().flat_map(|row| &row.messages);
        Ok((!messages.any(|it| is_unresolved(it, &all))).then_some(()))
    })
    .await?;
    for row in rows {
        for message in row.messages.iter().filter(|it| is_unresolved(it, &all)) {
            let problem = format!("no resolution followed: {}", message.headline);
            row.problems.push(problem);
        }
    }
    Ok(())
}

/// Prints the first line of each step's message.
pub(super) fn print(rows: &[Row]) {
    line("\n   step      notification");
    for row in rows {
        if row.messages.is_empty() {
            line(&format!("   {:<9} none", row.step));
        }
        for message in &row.messages {
            line(&format!("   {:<9} {}", row.step, message.headline));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::step;
    use super::*;

    fn messages(headlines: &[&str]) -> Vec<Message> {
        let message = |(seq, headline): (u64, &&str)| Message {
            seq,
            headline: (*headline).to_owned(),
            page: "incidents/1".to_owned(),
        };
        (1..).zip(headlines).map(message).collect()
    }

    #[test]
    fn only_the_outage_of_the_step_may_page() {
        let all = messages(&[
            "CRITICAL: search is down",
            "CRITICAL: docs is down",
            "CRITICAL (reopened): tickets is down",
            "WARNING: search is unreachable",
        ]);
        let steps = step::all(false);
        let problems = |name: &str| {
            let step = steps.iter().find(|step| step.name == name).unwrap();
            unexpected_pages(&all, 1, step.verdicts())
        };
        assert_eq!(
            problems("server"),
            ["unexpected page: CRITICAL (reopened): tickets is down"]
        );
        assert_eq!(problems("region").len(), 2);
    }

    #[test]
    fn resolution_before_a_reopening_does_not_count() {
        let all = messages(&["WARNING: a", "RESOLVED: a", "CRITICAL (reopened): a"]);
        assert!(!is_unresolved(&all[0], &all));
        assert!(is_unresolved(&all[2], &all));
    }
}
