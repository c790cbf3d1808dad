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

use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, RateLimit, Resend};
use crate::destination::location;
use crate::message::Message;
use crate::notification::{Change, Event, Notification};
use crate::outcome::Outcome;
use crate::replies::ReplyRules;
use crate::state::{ChannelState, Labels};
use crate::transport::{Post, TIMEOUT, Transport};

const PATH: &str = "/api/v2/alerts";
/// An open alert ends by itself this long after it was last sent. Alertmanager reports that as a
/// resolution, so it must outlast a failure of the coordinator.
const LIFETIME_MS: u64 = 24 * 3600 * 1000;
/// The same for a test, which nothing else resolves.
const TEST_LIFETIME_MS: u64 = 240_000;
/// How long the other peers may take after one has accepted the alerts.
const PEER_GRACE: Duration = Duration::from_secs(2);
/// The number of earlier label sets whose end is resent.
const MAX_ENDED: usize = 8;
/// The label that distinguishes a later page from an alert with otherwise equal labels.
const PAGE_LABEL: &str = "parallax_page";

const RESEND: Resend = Resend {
    every: Duration::from_secs(60),
    after_resolution: Duration::from_secs(300),
};

impl Descriptor for AlertmanagerSpec {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            rate: RateLimit::UNDOCUMENTED,
            gets_digests: false,
            gets_reminders: false,
            gets_changes: false,
            resend: Some(RESEND),
        }
    }

    fn reply_rules(&self) -> ReplyRules {
        ReplyRules {
            retries_not_found: true,
            ..ReplyRules::default()
        }
    }

    fn places(&self) -> Vec<String> {
        // One common peer is enough: peers share their alerts, and a new one receives the next resend.
        self.urls.iter().map(|url| location(url.expose())).collect()
    }
}

pub(super) async fn send(spec: &AlertmanagerSpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    let alerts = body(job.notification, &job.message, state, job.transport.now_ms)?;
    let is_test = matches!(job.notification.event, Event::Test { .. });
    let mut failures = post_to_peers(spec, &job.transport, &alerts, is_test).await?;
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

/// Returns the request's body, and records in `state` which alerts it starts and ends.
pub(crate) fn body(
    notification: &Notification,
    message: &Message,
    state: &mut ChannelState,
    now_ms: u64,
) -> Sent<Value> {
    match &notification.event {
        Event::Incident { change, incident } => {
            let is_resolved = *change == Change::Resolved;
            if !is_resolved || state.labels.is_empty() {
                choose_labels(incident, state, now_ms);
            }
            let end_ms = if is_resolved {
                notification.at_ms.min(now_ms)
            } else {
                now_ms + LIFETIME_MS
            };
            Ok(alerts(message, incident.since, end_ms, state, now_ms))
        }
        Event::Test { channel } => {
            let labels = [
                ("alertname", "ParallaxTest"),
                ("severity", "info"),
                ("channel", channel),
            ];
            let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let start = Time::from_unix_ms(now_ms);
            Ok(json!([alert(
                message,
                &labels.into(),
                start,
                now_ms + TEST_LIFETIME_MS
            )]))
        }
        Event::Digest { .. } | Event::Deploy { .. } | Event::Gate { .. } => {
            Err(Outcome::dead_letter("Alertmanager receives only incidents"))
        }
    }
}

/// Starts a new alert if the message is a new page, or if the labels no longer fit the incident.
fn choose_labels(incident: &Incident, state: &mut ChannelState, now_ms: u64) {
    let page = state.pages.current;
    let is_new_page = std::mem::replace(&mut state.pages.labelled, page) != page;
    let fits = state.is_open && describes_a_member(&state.labels, incident);
    if !is_new_page && fits {
        return;
    }
    let mut labels = labels(incident, &incident.members);
    if fits {
        // Alertmanager may route by these labels, so the new alert must keep them.
        labels.extend(state.labels.clone());
    }
    // A page with the labels of an earlier alert would be merged into it, and notify nobody.
    if state.labels.contains_key(PAGE_LABEL) || (is_new_page && labels == state.labels) {
        labels.insert(PAGE_LABEL.into(), format!("{page:x}"));
    }
    let previous = std::mem::replace(&mut state.labels, labels);
    if !previous.is_empty() {
        state.ended.insert(0, (previous, now_ms));
        state.has_unsent_end = true;
    }
}

/// Returns the current alert, which ends at `end_ms`, and the ends of the recent earlier ones.
fn alerts(
    message: &Message,
    since: Time,
    end_ms: u64,
    state: &mut ChannelState,
    now_ms: u64,
) -> Value {
    state.ended.retain(|(labels, at_ms)| {
        let age = Duration::from_millis(now_ms.saturating_sub(*at_ms));
        *labels != state.labels && (state.has_unsent_end || age <= RESEND.after_resolution)
    });
    state.ended.truncate(MAX_ENDED);
    let ended = state.ended.iter().map(|(labels, at_ms)| (labels, *at_ms));
    let all = [(&state.labels, end_ms)].into_iter().chain(ended);
    all.map(|(labels, end_ms)| alert(message, labels, since, end_ms))
        .collect()
}

/// Returns `true` if an alert about one of the members alone would have all of the `sent` labels.
fn describes_a_member(sent: &Labels, incident: &Incident) -> bool {
    let alone = incident.members.chunks(1);
    // An incident about the mesh has no members.
    let mut candidates = alone.chain(incident.members.is_empty().then_some(&[][..]));
    !sent.is_empty()
        && candidates.any(|member| {
            let own = labels(incident, member);
            sent.iter()
                .all(|(name, value)| name == PAGE_LABEL || own.get(name) == Some(value))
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

fn alert(message: &Message, labels: &Labels, start: Time, end_ms: u64) -> Value {
    let end = Time::from_unix_ms(end_ms);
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
