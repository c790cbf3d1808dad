//! Sends the members that do not fit into a webhook's body in further requests.
//!
//! The requests belong to one delivery. A delivery that replaces it therefore announces the members
//! that are still missing, and a retry resumes after the last accepted request.

use std::collections::BTreeSet;

use api_types::incidents::{Incident, IncidentMember};
use serde_json::{Value, json};

use super::{MAX_BODY_BYTES, body, shorten};
use crate::notification::{Change, Notification};
use crate::state::{ChannelState, hash};

/// The limits on list items and on bytes per string that leave most of a continuation to its members.
const MAX_ITEMS: usize = 20;
const MAX_STRING_BYTES: usize = 600;

/// One request of a delivery.
pub(crate) struct Part {
    pub(crate) id: String,
    pub(crate) body: String,
    /// The hashes of what the request announces.
    announces: Vec<u64>,
}

impl Part {
    /// Records that the receiver has accepted the request.
    pub(crate) fn confirm(self, state: &mut ChannelState) {
        state.announced.extend(self.announces);
    }
}

/// Returns the requests that a delivery still needs, and removes outdated hashes from `state`.
pub(crate) fn parts(notification: &Notification, state: &mut ChannelState) -> Vec<Part> {
    let id = notification.header_id();
    let mut main = Part {
        id: id.clone(),
        body: body(notification, state),
        announces: Vec::new(),
    };
    let message: Value = serde_json::from_str(&main.body).unwrap_or_default();
    let listed = message["data"]["members"].as_array().map_or(0, Vec::len);

    // Only the outbox sets a page. Other callers of `Sender::send` expect one request.
    let is_cut = |(_, incident): &(Change, &Incident)| {
        listed < incident.members.len() && state.pages.current != 0
    };
    let Some((change, incident)) = notification.event.incident().filter(is_cut) else {
        state.announced.clear();
        return vec![main];
    };

    // A member is announced for each of its failures, and again at the resolution.
    let is_resolution = change == Change::Resolved;
    let key = |member: &IncidentMember| hash(&json!([member.monitor, member.since, is_resolution]));
    let keys = Vec::from_iter(incident.members.iter().map(key));
    let main_key = hash(&json!(id));
    let current = BTreeSet::from_iter(keys.iter().chain([&main_key]));
    state.announced.retain(|key| current.contains(key));

    let omitted = keys.iter().copied().zip(&incident.members).skip(listed);
    let missing = omitted.filter(|(key, _)| !state.announced.contains(key));
    let envelope = envelope(message, incident);
    let room = MAX_BODY_BYTES.saturating_sub(envelope.to_string().len());
    let batches = batches(missing, room).into_iter();
    let mut parts = Vec::from_iter(batches.map(|batch| continuation(&id, envelope.clone(), batch)));

    if !state.announced.contains(&main_key) {
        main.announces = [&keys[..listed], &[main_key]].concat();
        // Receivers expect one resolution, and no update after it.
        let position = if is_resolution { parts.len() } else { 0 };
        parts.insert(position, main);
    }
    parts
}

/// Turns the main request's body into that of a continuation without members.
fn envelope(mut message: Value, incident: &Incident) -> Value {
    message["type"] = Change::Updated.event_name().into();

    let data = &mut message["data"];
    for list in ["members", "monitors", "timeline", "failures"] {
        data[list] = json!([]);
    }
    if let Some(fields) = data.as_object_mut() {
        fields.remove("resolution");
    }
    data["evidence"] = Value::Null;
    data["continued"] = true.into();
    data["truncated"]["monitors"] = incident.monitors.len().into();
    data["truncated"]["timeline"] = incident.timeline.len().into();
    shorten(data, MAX_ITEMS, MAX_STRING_BYTES);
    message
}

/// Divides members into batches that each add at most `room` bytes to a body.
fn batches<'a>(
    members: impl Iterator<Item = (u64, &'a IncidentMember)>,
    room: usize,
) -> Vec<Vec<(u64, Value)>> {
    // The name is repeated in `monitors`, and both lists need a comma.
    let size = |row: &Value| row.to_string().len() + row["monitor"].to_string().len() + 2;
    let mut batches = Vec::<Vec<_>>::new();
    let mut used = 0;
    for (key, member) in members {
        let mut row = json!(member);
        if size(&row) > room {
            row["labels"] = json!({});
            shorten(&mut row, MAX_ITEMS, MAX_STRING_BYTES);
        }

        used += size(&row);
        match batches.last_mut() {
            Some(batch) if used <= room => batch.push((key, row)),
            Some(_) | None => {
                used = size(&row);
                batches.push(vec![(key, row)]);
            }
        }
    }
    batches
}

fn continuation(id: &str, mut message: Value, batch: Vec<(u64, Value)>) -> Part {
    let (announces, members): (Vec<u64>, Vec<Value>) = batch.into_iter().unzip();
    message["data"]["monitors"] = members
        .iter()
        .map(|member| member["monitor"].clone())
        .collect();
    message["data"]["members"] = members.into();

    // Receivers discard a repeated ID, so the ID follows the content and not the position.
    Part {
        id: format!("{id}_{:x}", hash(&json!(announces))),
        body: message.to_string(),
        announces,
    }
}
