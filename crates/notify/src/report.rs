//! Describes who would be told about a monitor's outage, and whether their channels work.

use std::collections::BTreeMap;

use api_types::deliveries::{ChannelHealth, ChannelState};
use api_types::recipients::{self as wire, Recipients};
use resource::{IncidentKind, IncidentSeverity, ResourceSet};

use crate::readiness::is_usable;
use crate::recipients::{Recipient, fallback_recipients, is_silenced, recipients};

/// Returns the recipients of a monitor's outages and warnings. The summary names no channel, so
/// any reader of the monitor may see it.
#[must_use]
pub fn report(
    resources: &ResourceSet,
    channels: &[ChannelHealth],
    monitor: &str,
    labels: &BTreeMap<String, String>,
    is_paused: bool,
) -> Recipients {
    let mut all = recipients(resources, IncidentKind::Availability, monitor, labels);
    let is_routed = !all.is_empty();
    let is_silenced = is_silenced(resources, IncidentKind::Availability, monitor, labels);
    if !is_routed && !is_silenced {
        all = fallback_recipients(resources);
    }
    all.sort_by(|a, b| (a.after, &a.channel).cmp(&(b.after, &b.channel)));
    let at = |severity| {
        let matching = all.iter().filter(move |it| it.min_severity <= severity);
        merge(resources, channels, matching)
    };
    let mut report = Recipients::default();
    monitor.clone_into(&mut report.monitor);
    report.outage = at(IncidentSeverity::Critical);
    report.warning = at(IncidentSeverity::Warning);
    report.would_page = !is_paused && report.outage.iter().any(|it| is_usable(&it.state));
    let consequence = consequence(resources, &report.outage);
    let consequence = if is_routed || report.outage.is_empty() && !is_silenced {
        consequence
    } else if is_silenced {
        "would reach nobody, because its route has no channels".to_owned()
    } else {
        format!("matches no route, so it would go to the fallback channels. It {consequence}")
    };
    report.summary = if is_paused {
        format!("{monitor} is paused, so it notifies nobody. Otherwise, an outage {consequence}.")
    } else {
        format!("An outage of {monitor} {consequence}.")
    };
    report
}

/// Lists each channel once, with the routes that notify it first. `sorted` is ordered by delay.
fn merge<'a>(
    resources: &ResourceSet,
    channels: &[ChannelHealth],
    sorted: impl Iterator<Item = &'a Recipient>,
) -> Vec<wire::Recipient> {
    let mut merged: Vec<wire::Recipient> = Vec::new();
    for found in sorted {
        let name = Some(&found.channel);
        if let Some(known) = merged.iter_mut().find(|it| it.channel.as_ref() == name) {
            if known.after == found.after {
                let routes = known.routes.get_or_insert_default();
                routes.extend(found.route.clone());
            }
            continue;
        }
        let health = channels.iter().find(|it| it.channel == found.channel);
        let state = health.map_or_else(|| ChannelState::Untested.into(), |it| it.state.clone());
        let channel = resources.channels.get(&found.channel);
        let mut recipient = wire::Recipient::new(state);
        recipient.channel = name.cloned();
        recipient.channel_type = channel.map(|channel| channel.spec.service().to_string());
        recipient.routes = Some(Vec::from_iter(found.route.clone()));
        recipient.after = found.after;
        recipient.last_success_at = health.and_then(|it| it.last_success_at);
        recipient.failing_since = health.and_then(|it| it.failing_since);
        recipient.error = health.and_then(|it| it.error.clone());
        merged.push(recipient);
    }
    merged
}

/// Returns the end of a sentence that starts with "An outage".
fn consequence(resources: &ResourceSet, outage: &[wire::Recipient]) -> String {
    let working: Vec<_> = outage.iter().filter(|it| is_usable(&it.state)).collect();
    let Some(first) = working.first() else {
        let cause = match outage.len() {
            0 if resources.channels.is_empty() => "no channel exists",
            0 => "no route sends it to a channel",
            1 => "its only channel is not working",
            _ => "none of its channels is working",
        };
        return format!("would reach nobody, because {cause}");
    };
    let count = |number: usize| match number {
        1 => "1 channel".to_owned(),
        number => format!("{number} channels"),
    };
    let at_once = working.iter().filter(|it| it.after.is_none()).count();
    let reached = match (first.after, working.len() - at_once) {
        (Some(after), later) => format!("nobody for {after}, and then {}", count(later)),
        (None, 0) => format!("{} at once", count(at_once)),
        (None, later) => format!("{} at once, and {later} more by escalation", count(at_once)),
    };
    match outage.len() - working.len() {
        0 => format!("would reach {reached}"),
        1 => format!("would reach {reached}. Another channel is not working"),
        broken => format!("would reach {reached}. {broken} other channels are not working"),
    }
}
