//! Migrates the stored incidents, and the problems that wait to become one.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use store::{Collection, StoreError};

use super::{Writer, object, sentences};
use crate::base::table::{Entries, read_or_empty};

/// The header of each incident by `ID h`, its members by `ID m NAME` and its timeline by `ID t NUMBER`.
pub(super) const ROWS: Collection = Collection::named("incidents");
pub(super) const TRACKS: Collection = Collection::named("incident-tracks");
pub(super) const HEAD: Collection = Collection::named("incident-head");

/// The rows of one incident.
#[derive(Default)]
struct Incident {
    id: String,
    header: Value,
    members: Vec<(String, Value)>,
    timeline: BTreeMap<u64, Value>,
}

pub(super) async fn migrate(writer: &mut Writer<'_>) -> Result<(), StoreError> {
    let mut rows = Entries::new(writer.store, ROWS, "");
    let mut incident = Incident::default();
    while let Some((key, row)) = rows.next().await? {
        let (Some((id, part)), Some(row)) = (key.split_once(' '), object(&row)) else {
            continue;
        };
        if id != incident.id {
            incident.migrate(writer);
            writer.flush_if_full().await?;
            incident = Incident {
                id: id.to_owned(),
                ..Incident::default()
            };
        }
        match part.split_once(' ') {
            Some(("m", name)) => incident.members.push((name.to_owned(), row)),
            Some((_, number)) => incident
                .timeline
                .extend(number.parse::<u64>().ok().zip(Some(row))),
            None => incident.header = row,
        }
    }
    incident.migrate(writer);
    migrate_tracks(writer).await
}

impl Incident {
    fn migrate(&self, writer: &mut Writer<'_>) {
        let entries = self.timeline.iter().rev();
        let first_mentions: BTreeMap<&str, u64> = entries
            .filter_map(|(number, entry)| Some((entry["monitor"].as_str()?, *number)))
            .collect();

        for (name, stored) in &self.members {
            let mut member = stored.clone();
            self.add_facts(&mut member);
            // Up to 0.9.0.
            if member["plurals"].is_null() {
                let plural = |details: &Value| sentences::plural(&details["headline"]);
                member["plurals"] = json!({ "present": plural(&stored["details"]), "worst": plural(&stored["worst"][1]) });
            }
            // Up to 0.6.0.
            if member["joining"].is_null() {
                let first_mention = first_mentions.get(incident::member_name(name)).copied();
                member["joining"] = json!({ "entry": self.joining(stored, first_mention), "since": stored["since"] });
            }

            let key = format!("{} m {name}", self.id);
            // Up to 0.4.0, a mesh without agents had a subject that is also a valid name for a monitor.
            if name == "agents"
                && self.header["kind"] == "mesh"
                && member["monitor"].is_null()
                && self.header["is_final"] == false
            {
                writer.put(ROWS, &key, None);
                writer.put(ROWS, &format!("{} m all agents", self.id), Some(&member));
            } else if member != *stored {
                writer.put(ROWS, &key, Some(&member));
            }
        }
    }

    /// Adds the facts of the problems that a verdict has reported. Releases up to 0.5.0 have none.
    fn add_facts(&self, member: &mut Value) {
        let is_verdict = self.header["kind"] == "availability" && !member["worst"][0].is_null();
        if !is_verdict || !(member["facts"].is_null() || member["facts"].is_object()) {
            return;
        }

        for (problem, details) in [
            ("present", member["details"].clone()),
            ("worst", member["worst"][1].clone()),
        ] {
            let facts = &mut member["facts"][problem];
            if facts.is_null() {
                *facts = sentences::facts(&details["summary"], &self.header["evidence"]["why"]);
                if sentences::is_setup_mistake(&details["headline"]) {
                    facts["cause"] = "unaccepted".into();
                }
            }
            sentences::add_weakness_cause(facts);
        }
    }

    /// Returns the number of the last entry of the timeline that was written without a member.
    fn joining(&self, member: &Value, first_mention: Option<u64>) -> u64 {
        if !self.header["manual_title"].is_null() || member["monitor"].is_null() {
            return 0;
        }
        if let Some(number) = first_mention
            && matches!(
                self.timeline[&number]["event"].as_str(),
                Some("opened" | "joined")
            )
        {
            return number;
        }

        // A full timeline has dropped the entry. It followed the first gap, and the failure's start.
        let entries = self.timeline.iter().zip(1..);
        let earlier = entries.filter(|((number, entry), position)| {
            **number == *position || entry["at"].as_u64() < member["since"].as_u64()
        });
        let last = earlier
            .map(|((number, _), _)| *number)
            .max()
            .unwrap_or_default();
        last.min(first_mention.unwrap_or(u64::MAX))
    }
}

async fn migrate_tracks(writer: &mut Writer<'_>) -> Result<(), StoreError> {
    let mut rows = Entries::new(writer.store, TRACKS, "");
    while let Some((key, row)) = rows.next().await? {
        let mut track: Value = serde_json::from_slice(&row).unwrap_or_default();
        if let Some(condition) = track.pointer_mut("/1/Pending/observation/signal/Failing")
            && condition["plural"].is_null()
            && let Some(plural) = sentences::plural(&condition["details"]["headline"])
        {
            condition["plural"] = plural.into();
            writer.put(TRACKS, &key, Some(&track));
        }
        // Release 0.2.0 stored this when a user resolved an incident whose problem continued. The
        // monitor's stored verdict must be applied again.
        if track.pointer("/1/Dismissed").is_some() {
            writer.put(TRACKS, &key, None);
            let head = read_or_empty(writer.store, HEAD, "head").await?;
            if let Some(mut head) = head.as_deref().and_then(object) {
                head["is_synchronised"] = false.into();
                writer.put(HEAD, "head", Some(&head));
            }
        }
        writer.flush_if_full().await?;
    }
    Ok(())
}
