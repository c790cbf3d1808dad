//! Checks that verdicts produce the right notifications through Prometheus and Alertmanager.

use std::time::Duration;

use super::step::{Step, Verdict};
use super::table::Row;
use crate::mesh::progress::{Waiting, line, seconds};
use crate::mesh::wait_for;
use crate::mesh::world::World;
use crate::world::notifications::Notification;

/// Maximum time from a verdict to its notification. It covers a scrape, a rule evaluation and a
/// slow machine.
const FIRING_TIMEOUT: Duration = Duration::from_secs(45);
/// Maximum time until an alert is resolved. An outage alert outlasts its incident by a minute.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(210);
/// The Alertmanager receiver for alerts that page.
const PAGER: &str = "pager";

/// An alert caused by a verdict.
#[derive(Debug, Clone)]
pub(crate) struct Alert {
    notification: Notification,
    /// Time from the verdict to the notification.
    after: Duration,
    is_resolved: bool,
}

/// Returns the name of the alert that fires immediately for a verdict, if there is one.
fn alert(verdict: &Verdict) -> Option<&'static str> {
    match verdict.verdict {
        "outage" => Some("ParallaxOutage"),
        "regional" => Some("ParallaxRegional"),
        "partial" => Some("ParallaxPartial"),
        _ => None,
    }
}

/// Returns the sequence number of the latest notification, or 0.
pub(crate) async fn last_seq(world: &World) -> anyhow::Result<u64> {
    let all = world.notifications().await?;
    Ok(all.last().map_or(0, |last| last.seq))
}

/// Waits for a notification after `since` for each verdict of a step, and checks its receiver.
pub(crate) async fn wait_until_firing(
    world: &World,
    step: &Step,
    since: u64,
    row: &mut Row,
) -> anyhow::Result<()> {
    for verdict in step.verdicts() {
        let Some(name) = alert(verdict) else { continue };
        let monitor = verdict.monitor;
        let is_match = |entry: &Notification| {
            entry.seq > since && entry.is_firing && entry.alert == name && entry.monitor == monitor
        };
        let waiting = Waiting::new();
        let notification = wait_for(FIRING_TIMEOUT, async || {
            Ok(world.notifications().await?.into_iter().find(is_match))
        });
        let Some(notification) = notification.await? else {
            let within = FIRING_TIMEOUT.as_secs();
            let problem = format!("{monitor}: no {name} notification arrived within {within} s");
            row.problems.push(problem);
            continue;
        };
        if (notification.receiver == PAGER) != verdict.pages {
            let receiver = &notification.receiver;
            let problem = format!("{monitor}: {name} went to the wrong receiver, {receiver}");
            row.problems.push(problem);
        }
        let after = waiting.elapsed();
        let took = seconds(after);
        line(&format!(
            "     alert     {name} sent to {} after {took}",
            notification.receiver
        ));
        row.alerts.push(Alert {
            notification,
            after,
            is_resolved: false,
        });
    }
    Ok(())
}

/// Waits until all alerts are resolved, and reports unexpected pages.
pub(crate) async fn wait_until_resolved(
    world: &World,
    since: u64,
    rows: &mut [Row],
) -> anyhow::Result<()> {
    line("\n · Waiting for the alerts to resolve, which takes two minutes after recovery");
    wait_for(RESOLVE_TIMEOUT, async || {
        let all = world.notifications().await?;
        for alert in rows.iter_mut().flat_map(|row| &mut row.alerts) {
            let is_resolution = |entry: &Notification| {
                let is_same_alert = entry.alert == alert.notification.alert
                    && entry.monitor == alert.notification.monitor;
                is_same_alert && entry.seq > alert.notification.seq && !entry.is_firing
            };
            alert.is_resolved |= all.iter().any(is_resolution);
        }
        let mut alerts = rows.iter().flat_map(|row| &row.alerts);
        Ok(alerts.all(|alert| alert.is_resolved).then_some(()))
    })
    .await?;
    let all = world.notifications().await?;
    let unexpected_pages = all.iter().filter(|entry| {
        let is_page = entry.seq > since && entry.is_firing && entry.receiver == PAGER;
        let mut alerts = rows.iter().flat_map(|row| &row.alerts);
        is_page
            && !alerts.any(|a| {
                a.notification.alert == entry.alert && a.notification.monitor == entry.monitor
            })
    });
    let unexpected_pages: Vec<String> = unexpected_pages
        .map(|entry| format!("{} {}: unexpected page", entry.alert, entry.monitor))
        .collect();
    for row in rows.iter_mut() {
        let unresolved = row.alerts.iter().filter(|alert| !alert.is_resolved);
        let unresolved =
            unresolved.map(|alert| format!("{} was not resolved", alert.notification.alert));
        row.problems.extend(unresolved.collect::<Vec<_>>());
    }
    if let Some(last) = rows.last_mut() {
        last.problems.extend(unexpected_pages);
    }
    Ok(())
}

/// Prints the table of notifications.
pub(crate) fn print(rows: &[Row]) {
    let text = |mark: &str, [step, monitor, name, receiver, after, state]: [&str; 6]| {
        let text =
            format!(" {mark} {step:<9} {monitor:<9} {name:<17} {receiver:<8} {after:>8}  {state}");
        line(text.trim_end());
    };
    line("");
    text(
        " ",
        ["step", "monitor", "alert", "receiver", "delay", "state"],
    );
    for row in rows {
        for Alert {
            notification,
            after,
            is_resolved,
        } in &row.alerts
        {
            let (mark, state) = if *is_resolved {
                ("✔", "resolved")
            } else {
                ("✘", "firing")
            };
            let after = seconds(*after);
            text(
                mark,
                [
                    row.step,
                    &notification.monitor,
                    &notification.alert,
                    &notification.receiver,
                    &after,
                    state,
                ],
            );
        }
    }
}
