//! Prometheus Alertmanager, through its API v2.
//!
//! An alert's labels are its identity. When an incident's labels change, the request therefore also
//! ends the alert with the previous labels. Alertmanager reports that as a resolution, so the labels
//! stay the same when monitors join the incident.

use std::time::Duration;

use api_types::Time;
use api_types::incidents::{Incident, IncidentMember};
use resource::AlertmanagerSpec;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::{Job, Sent};
use crate::capabilities::ALERTMANAGER_RESEND;
use crate::notification::{Change, Event};
use crate::outcome::Outcome;
use crate::state::{ChannelState, Labels};
use crate::transport::{Post, TIMEOUT, Transport};

const PATH: &str = "/api/v2/alerts";
/// An alert ends by itself after this long, which allows for three missed resends.
const LIFETIME_MS: u64 = 240_000;
/// How long the other peers may take after one has accepted the alerts.
const PEER_GRACE: Duration = Duration::from_secs(2);
/// The number of earlier label sets whose end is resent.
const MAX_ENDED: usize = 8;

pub(super) async fn send(spec: &AlertmanagerSpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    let now_ms = job.transport.now_ms;
    let (alerts, is_test) = match &job.notification.event {
        Event::Incident { change, incident } => (alerts(job, *change, incident, state), false),
        Event::Test { channel } => {
            let labels = [
                ("alertname", "ParallaxTest"),
                ("severity", "info"),
                ("channel", channel),
            ];
            let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let start = Time::from_unix_ms(now_ms);
            (
                vec![alert(job, &labels.into(), start, now_ms + LIFETIME_MS)],
                true,
            )
        }
        Event::Digest { .. } | Event::Deploy { .. } | Event::Gate { .. } => {
            return Err(Outcome::dead_letter("Alertmanager receives only incidents"));
        }
    };
    let mut failures = post_to_peers(spec, &job.transport, &alerts.into(), is_test).await?;
    // As in Prometheus, one peer is enough. The next resend reaches the others.
    if failures.len() < spec.urls.len() && !is_test {
        for error in failures.iter().filter_map(Outcome::error) {
            tracing::warn!(%error, "an Alertmanager peer did not receive an alert");
        }
        return Ok(());
    }
    failures.sort_by_key(|failure| {
        (
            !failure.is_retry(),
            matches!(failure, Outcome::Disable { .. }),
        )
    });
    failures.into_iter().next().map_or(Ok(()), Err)
}

fn alerts(
    job: &Job<'_>,
    change: Change,
    incident: &Incident,
    state: &mut ChannelState,
) -> Vec<Value> {
    let now_ms = job.transport.now_ms;
    let is_resolved = change == Change::Resolved;
    let keeps_labels =
        is_resolved || (state.is_open && describes_a_member(&state.labels, incident));
    if !keeps_labels || state.labels.is_empty() {
        let previous = std::mem::replace(&mut state.labels, labels(incident, &incident.members));
        if !previous.is_empty() {
            state.ended.insert(0, (previous, now_ms));
        }
    }
    state.ended.retain(|(labels, at_ms)| {
        let age = Duration::from_millis(now_ms.saturating_sub(*at_ms));
        *labels != state.labels && age <= ALERTMANAGER_RESEND.after_resolution
    });
    state.ended.truncate(MAX_ENDED);
    let end_ms = if is_resolved {
        job.notification.at_ms.min(now_ms)
    } else {
        now_ms + LIFETIME_MS
    };
    let ended = state.ended.iter().map(|(labels, at_ms)| (labels, *at_ms));
    let all = [(&state.labels, end_ms)].into_iter().chain(ended);
    all.map(|(labels, end_ms)| alert(job, labels, incident.since, end_ms))
        .collect()
}

/// Returns `true` if an alert about one of the members alone would have all of the `sent` labels.
fn describes_a_member(sent: &Labels, incident: &Incident) -> bool {
    incident.members.chunks(1).any(|member| {
        let own = labels(incident, member);
        sent.iter()
            .all(|(name, value)| own.get(name) == Some(value))
    })
}

/// Returns the incident's own labels, and the monitor labels that all `members` share.
fn labels(incident: &Incident, members: &[IncidentMember]) -> Labels {
    let mut labels = Labels::new();
    if let [first, others @ ..] = members {
        for (name, value) in &first.labels {
            let is_shared = others.iter().all(|it| it.labels.get(name) == Some(value));
            let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            if is_shared && !value.is_empty() && name.starts_with(|c: char| !c.is_ascii_digit()) {
                labels.insert(name, value.clone());
            }
        }
        if others.is_empty() {
            labels.insert("monitor".into(), first.monitor.clone());
        }
    }
    labels.insert("alertname".into(), "ParallaxIncident".into());
    labels.insert("incident".into(), incident.id.to_string());
    labels.insert("kind".into(), incident.kind.to_string());
    labels.insert("severity".into(), incident.severity.to_string());
    if incident.drill {
        labels.insert("drill".into(), "true".into());
    }
    labels
}

fn alert(job: &Job<'_>, labels: &Labels, start: Time, end_ms: u64) -> Value {
    let (message, end) = (&job.message, Time::from_unix_ms(end_ms));
    let mut alert = json!({
        "labels": labels,
        "annotations": {
            "summary": inert_markup(&message.headline),
            "description": inert_markup(&message.plain_facts(8_000).join("\n")),
        },
        // Alertmanager rejects an alert that ends before it starts.
        "startsAt": start.min(end),
        "endsAt": end,
    });
    if let Some(url) = message.url("Runbook") {
        alert["annotations"]["runbook_url"] = url.into();
    }
    if let Some(url) = message.url("Details") {
        alert["generatorURL"] = url.into();
    }
    alert
}

/// Replaces angle brackets, because Alertmanager's templates pass annotations to Slack unescaped.
fn inert_markup(text: &str) -> String {
    text.replace('<', "‹").replace('>', "›")
}

/// Posts to all peers at once, and returns the failures.
async fn post_to_peers(
    spec: &AlertmanagerSpec,
    transport: &Transport,
    alerts: &Value,
    waits_for_all: bool,
) -> Sent<Vec<Outcome>> {
    let mut requests = JoinSet::new();
    for (index, url) in spec.urls.iter().enumerate() {
        let (mut post, transport) = (Post::json(url.expose(), alerts)?, transport.clone());
        let prefix = post.url.path().trim_end_matches('/').trim_end_matches(PATH);
        post.url.set_path(&format!("{prefix}{PATH}"));
        requests
            .spawn(async move { (index, transport.send(post).await.and_then(|it| it.check())) });
    }
    let mut results = vec![Err(Outcome::retry("no response in time")); spec.urls.len()];
    let mut deadline = Instant::now() + TIMEOUT + PEER_GRACE;
    while let Ok(Some(Ok((index, result)))) = timeout_at(deadline, requests.join_next()).await {
        if result.is_ok() && !waits_for_all {
            deadline = deadline.min(Instant::now() + PEER_GRACE);
        }
        results[index] = result;
    }
    let failures = results
        .into_iter()
        .enumerate()
        .filter_map(|(index, result)| {
            let mut failure = result.err()?;
            if let Outcome::Retry { error, .. }
            | Outcome::DeadLetter { error }
            | Outcome::Disable { error } = &mut failure
            {
                *error = format!("urls[{index}]: {error}");
            }
            Some(failure)
        });
    Ok(failures.collect())
}
