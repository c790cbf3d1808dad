//! Queues deliveries, and replaces unsent ones with newer states.

use std::sync::Arc;

use api_types::Time;
use api_types::deliveries::{Delivery, DeliveryState};
use api_types::incidents::IncidentState;
use serde::{Deserialize, Serialize};

use super::content::Content;
use super::storage::Key;
use super::{Ms, Outbox};
use crate::backlog::AT_ONCE;
use crate::state::Page;
use crate::{Change, ChannelState, Event, Notification};

/// Maximum number of pending deliveries per channel. Beyond it, the oldest become dead letters.
const MAX_PENDING: usize = 10_000;
/// Maximum length of a delivery's summary, in characters.
const MAX_SUMMARY: usize = 200;
const ID_PREFIX: &str = "msg_";

/// Returns the ID of the delivery with this sequence number.
pub(super) fn format_id(sequence: u64) -> String {
    format!("{ID_PREFIX}{sequence:x}")
}

pub(super) fn parse_id(id: &str) -> Option<u64> {
    u64::from_str_radix(id.strip_prefix(ID_PREFIX)?, 16).ok()
}

fn incident_stream(id: u64) -> String {
    format!("incident/{id}")
}

/// A delivery without its content.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) delivery: Delivery,
    pub(super) stream: String,
    /// When the delivery was queued or last retried on request. Attempts end a day later.
    pub(super) queued_at: Ms,
    /// Number of failed attempts since `queued_at`.
    pub(super) failures: u32,
    /// No other delivery with this key is queued for the channel.
    pub(super) once: Option<String>,
    /// The incidents that the delivery reports.
    pub(super) covers: Vec<u64>,
    /// Whether the delivery only repeats a state. It is then neither stored nor listed.
    #[serde(skip)]
    pub(super) is_resend: bool,
    /// The page that a message about an incident belongs to.
    #[serde(default)]
    pub(super) page: Page,
    /// The key of the queue, if the delivery is for a former destination of its channel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    former: Option<String>,
}

impl Record {
    /// Returns the key of the delivery's queue.
    pub(super) fn queue(&self) -> &str {
        self.former.as_ref().unwrap_or(&self.delivery.channel)
    }
}

/// The content of a delivery.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) notification: Arc<Notification>,
    /// Whether the service may have received the message.
    pub(super) may_have_arrived: bool,
    /// The recipients that the message has reached. For a message that is not about one incident,
    /// this is the whole state of the next attempt.
    pub(super) state: ChannelState,
}

/// A delivery that is about to be queued.
#[derive(Debug)]
pub(super) struct Draft {
    pub(super) notification: Notification,
    stream: String,
    pub(super) once: Option<String>,
    pub(super) covers: Vec<u64>,
    incident: Option<u64>,
    page: Page,
    is_resend: bool,
}

impl Draft {
    pub(super) fn new(stream: &str, event: Event, link: Option<String>, at: Ms) -> Self {
        let mut notification = Notification::new("", at, event);
        notification.link = link;
        Self {
            notification,
            stream: stream.to_owned(),
            once: None,
            covers: Vec::new(),
            incident: None,
            page: 0,
            is_resend: false,
        }
    }
}

const fn is_opening(change: Change) -> bool {
    matches!(change, Change::Opened | Change::Escalation)
}

/// Returns whether a message about `new` makes an unsent one about `old` unnecessary.
///
/// An update leaves an opening in place. The channel needs an opening, and a second one would have
/// another ID, so a receiver could not recognise it as a repeat.
fn replaces(new: Change, old: Change) -> bool {
    new == Change::Resolved || is_opening(new) || !(is_opening(old) || is_pair(new, old))
}

/// Returns whether these are an update and an acknowledgement, which gives a pager no facts.
const fn is_pair(one: Change, other: Change) -> bool {
    matches!(
        (one, other),
        (Change::Updated, Change::Acknowledged) | (Change::Acknowledged, Change::Updated)
    )
}

impl Outbox {
    /// Returns a sequence number that was never used. It is based on the time, so that a store that
    /// was restored from a backup does not repeat an ID.
    pub(super) fn next_sequence(&mut self, now: Ms) -> u64 {
        self.last_sequence = (self.last_sequence + 1).max(now * 1000);
        self.last_sequence
    }

    /// Returns the pending deliveries of a queue that are about one incident.
    pub(super) fn pending(&self, channel: &str, incident: u64) -> Vec<u64> {
        let queue = self.queues.get(channel);
        queue.map_or_else(Vec::new, |it| {
            it.backlog.waiting(&incident_stream(incident))
        })
    }

    /// Returns a queue's pending deliveries and dead letters about an incident.
    pub(super) fn unsent(&self, channel: &str, id: u64) -> Vec<u64> {
        [self.pending(channel, id), self.dead_letters(channel, id)].concat()
    }

    /// Returns the dead letters of a queue that are about one incident.
    pub(super) fn dead_letters(&self, channel: &str, incident: u64) -> Vec<u64> {
        let dead = self.queues.get(channel).into_iter().flat_map(|it| &it.dead);
        let is_own = |it: &&u64| {
            self.records
                .get(it)
                .is_some_and(|it| it.delivery.incident == Some(incident))
        };
        dead.filter(is_own).copied().collect()
    }

    /// Queues a message about an incident, in place of the unsent ones that it makes unnecessary.
    pub(super) fn queue_change(
        &mut self,
        channel: &str,
        (mut change, page): (Change, Page),
        content: Content,
        now: Ms,
    ) {
        let incident = &content.incident;

        let Some(queue) = self.queues.get(channel) else {
            return;
        };
        let mut idle = self.pending(channel, incident.id);
        let is_unsent = |sequence: &u64| !self.is_partly_sent(*sequence);
        if change == Change::Reminder && idle.iter().any(is_unsent) {
            return;
        }
        let dead = self.dead_letters(channel, incident.id);
        idle.retain(|sequence| !queue.in_flight.contains(sequence));
        for sequence in dead.iter().chain(&idle) {
            let Some((old, may_have_arrived)) = self.change_of(*sequence) else {
                continue;
            };
            let is_dead = dead.contains(sequence);
            let is_rejected = is_dead && !self.is_partly_sent(*sequence);
            let is_new = is_opening(old) && (is_rejected || !may_have_arrived);
            let is_same_page = self.records.get(sequence).is_some_and(|it| it.page == page);
            let is_acknowledged = is_same_page && incident.state == IncidentState::Acknowledged;
            if is_pair(change, old) && is_acknowledged && !is_dead {
                continue;
            }
            let is_owed = is_new || (is_acknowledged && old == Change::Acknowledged);
            if matches!(change, Change::Updated | Change::Reminder) && is_owed {
                change = old;
            }
            if is_dead || is_pair(change, old) || replaces(change, old) {
                self.finish(*sequence, DeliveryState::Superseded, now);
            }
        }
        let draft = self.incident_draft(change, page, content, now);
        self.enqueue(channel, draft, now);
    }

    /// Queues a repetition of an incident's state, unless a message waits to be sent anyway.
    pub(super) fn queue_resend(
        &mut self,
        channel: &str,
        (change, page): (Change, Page),
        content: Content,
        now: Ms,
    ) {
        if self.unsent(channel, content.incident.id).is_empty() {
            let mut draft = self.incident_draft(change, page, content, now);
            (draft.is_resend, draft.covers) = (true, Vec::new());
            self.enqueue(channel, draft, now);
        }
    }

    fn incident_draft(&self, change: Change, page: Page, content: Content, now: Ms) -> Draft {
        let Content { incident, context } = content;
        let id = incident.id;
        let at = incident.resolved_at.map_or(now, Time::unix_ms);
        let link = self.link(&format!("/incidents/{id}"));
        let incident = Box::new(incident);
        let event = Event::Incident { change, incident };
        let mut draft = Draft::new(&incident_stream(id), event, link, at);
        draft.notification.context = context;
        Draft {
            incident: Some(id),
            page,
            covers: vec![id],
            ..draft
        }
    }

    /// Returns what a message about an incident reports, and whether it may have arrived.
    fn change_of(&self, sequence: u64) -> Option<(Change, bool)> {
        let message = self.messages.get(&sequence)?;
        let Event::Incident { change, .. } = &message.notification.event else {
            return None;
        };
        Some((*change, message.may_have_arrived))
    }

    /// Returns whether a message that was queued behind a failed one takes its place. If the failed
    /// one is not attempted again, any later message about the incident does.
    pub(super) fn is_replaced(&self, sequence: u64, is_final: bool) -> bool {
        let (Some(record), Some((old, _))) =
            (self.records.get(&sequence), self.change_of(sequence))
        else {
            return false;
        };
        let queue = self.queues.get(record.queue()).into_iter();
        let waiting = queue.flat_map(|queue| queue.backlog.waiting(&record.stream));
        let mut later = waiting
            .filter(|it| *it > sequence)
            .filter_map(|it| self.change_of(it));
        later.any(|(new, _)| is_final || replaces(new, old))
    }

    pub(super) fn is_partly_sent(&self, sequence: u64) -> bool {
        let message = self.messages.get(&sequence);
        message.is_some_and(|it| it.state.mailed.is_some())
    }

    /// Stops retrying a mail that some recipients have, if it keeps a later one from them.
    pub(super) fn unblock(&mut self, channel: &str, stream: &str, now: Ms) {
        let Some(queue) = self.queues.get(channel) else {
            return;
        };
        if let Some(first) = queue
            .backlog
            .blocking(stream)
            .filter(|it| self.is_partly_sent(*it))
        {
            let error = self
                .records
                .get(&first)
                .and_then(|it| it.delivery.detail.clone());
            self.give_up(first, &error.unwrap_or_default(), now);
        }
    }

    /// Gives a message its ID and appends it to its stream.
    pub(super) fn enqueue(&mut self, channel: &str, mut draft: Draft, now: Ms) {
        let sequence = self.next_sequence(now);
        let Some(queue) = self.queues.get(channel) else {
            return;
        };
        draft.notification.id = format_id(sequence);
        let delivery = Delivery {
            id: format_id(sequence),
            channel: queue.channel.name.clone(),
            event: draft.notification.event.name().to_owned(),
            incident: draft.incident,
            summary: model::text::line(
                &crate::message::Message::of(&draft.notification).headline,
                MAX_SUMMARY,
            ),
            state: DeliveryState::Pending.into(),
            created_at: Time::from_unix_ms(now),
            attempts: 0,
            next_attempt_at: Some(Time::from_unix_ms(now)),
            finished_at: None,
            detail: None,
        };
        if !draft.is_resend {
            self.dirty
                .extend([Key::Record(sequence), Key::Message(sequence)]);
        }
        let stream = draft.stream.clone();
        let record = Record {
            former: (delivery.channel != channel).then(|| channel.to_owned()),
            page: draft.page,
            delivery,
            stream: draft.stream,
            queued_at: now,
            failures: 0,
            once: draft.once,
            covers: draft.covers,
            is_resend: draft.is_resend,
        };
        self.insert_record(sequence, record);
        let message = Message {
            notification: Arc::new(draft.notification),
            may_have_arrived: false,
            state: ChannelState::default(),
        };
        self.messages.insert(sequence, message);
        let priority = self.priority(sequence);
        if let Some(queue) = self.queues.get_mut(channel) {
            queue.push(&stream, sequence, priority, AT_ONCE);
        }
        self.unblock(channel, &stream, now);
        self.limit_pending(channel, now);
    }

    fn limit_pending(&mut self, channel: &str, now: Ms) {
        let full = self
            .queues
            .get(channel)
            .filter(|it| it.pending.len() > MAX_PENDING);
        if let Some(&evicted) = full.and_then(|it| it.pending.difference(&it.in_flight).next()) {
            let reason = "too many deliveries were waiting for this channel";
            self.give_up(evicted, reason, now);
        }
    }

    pub(super) fn insert_record(&mut self, sequence: u64, record: Record) {
        self.by_incident
            .extend(record.covers.iter().map(|id| (*id, sequence)));
        let once = record.once.clone();
        self.sent_once
            .extend(once.map(|key| (record.delivery.channel.clone(), key)));
        self.records.insert(sequence, record);
    }
}
