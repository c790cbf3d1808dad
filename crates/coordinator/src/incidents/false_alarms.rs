//! Marks ended incidents as false alarms.

use std::collections::BTreeMap;
use std::ops::Range;

use alerting::MAX_LEAD_IN;
use api_types::Time;
use api_types::failures::FalseAlarm;
use api_types::incidents::{Incident, MemberState, NewNote};
use incident::{Author, MINUTE, Ms};
use record::failing_periods;
use serde::{Deserialize, Serialize};
use store::{Store as _, StoreError, Transaction};

use super::Incidents;
use super::actions::{ActionError, clean};
use crate::base::table::{OnCorrupt, Table};
use crate::record::annotations::{FALSE_ALARMS, revise};

const MAX_REASON: usize = 500;
/// The marks of whole incidents by their number, and those of single members by [`member_key`].
const MARKS: Table<Mark> = Table::new(FALSE_ALARMS, OnCorrupt::Skip);

fn member_key(id: u64, monitor: &str) -> String {
    format!("{id}/{monitor}")
}

#[derive(Debug, Serialize, Deserialize)]
struct Mark {
    shown: FalseAlarm,
    /// The time that each monitor's public history omits.
    periods: BTreeMap<String, Range<Ms>>,
}

/// Stored marks, by their keys.
#[derive(Debug)]
pub(crate) struct Marks(BTreeMap<String, Mark>);

impl Marks {
    /// Returns the mark of an incident, if each of its members has one and has not failed since.
    pub(crate) fn of(&self, incident: &Incident) -> Option<&FalseAlarm> {
        let valid = |key: String, end: Option<Time>| {
            let shown = &self.0.get(&key)?.shown;
            (end? <= shown.at).then_some(shown)
        };
        valid(incident.id.to_string(), incident.resolved_at).or_else(|| {
            let marks = incident.members.iter().map(|member| {
                valid(
                    member_key(incident.id, &member.monitor),
                    member.until.or(incident.resolved_at),
                )
            });
            marks.collect::<Option<Vec<_>>>()?.pop()
        })
    }

    /// Returns the IDs of the false alarms among `incidents`.
    pub(crate) fn among(&self, incidents: &[Incident]) -> Vec<u64> {
        let marked = incidents
            .iter()
            .filter(|incident| self.of(incident).is_some());
        marked.map(|incident| incident.id).collect()
    }

    /// Adds the deletion of these marks to `transaction`.
    pub(super) fn delete(self, transaction: Transaction) -> Transaction {
        self.0.into_keys().fold(transaction, |transaction, key| {
            MARKS.delete(transaction, key)
        })
    }
}

/// Returns whether the problem of the members in `seen` is over. Other members may keep it open.
fn has_ended(seen: &Incident, is_whole: bool) -> bool {
    let mut ongoing = seen.members.iter().filter(|member| member.until.is_none());
    if seen.is_resolved() {
        seen.manual || ongoing.all(|member| member.state != MemberState::Failing)
    } else {
        !is_whole && ongoing.next().is_none()
    }
}

/// Returns the rows that mark the members in `seen`.
fn new_marks(seen: &Incident, is_whole: bool, shown: FalseAlarm) -> Vec<(String, Mark)> {
    let mut periods = failing_periods(seen);
    if is_whole {
        return vec![(seen.id.to_string(), Mark { shown, periods })];
    }

    let marks = seen.monitors.iter().map(|name| {
        let mark = Mark {
            shown: shown.clone(),
            periods: BTreeMap::from_iter(periods.remove_entry(name)),
        };
        (member_key(seen.id, name), mark)
    });
    marks.collect()
}

impl Incidents {
    pub(crate) async fn false_alarms(&self) -> Result<Marks, StoreError> {
        Ok(Marks(MARKS.scan(&self.sources.store, "").collect().await?))
    }

    /// Returns the marks of one incident and of its members.
    pub(super) async fn marks_of(&self, id: u64) -> Result<Marks, StoreError> {
        let store = &self.sources.store;
        let mut marks = Marks(MARKS.scan(store, &member_key(id, "")).collect().await?);
        let whole = MARKS.get(store, &id.to_string()).await?;
        marks.0.extend(whole.map(|mark| (id.to_string(), mark)));
        Ok(marks)
    }

    pub(crate) async fn false_alarm(
        &self,
        incident: &Incident,
    ) -> Result<Option<FalseAlarm>, StoreError> {
        Ok(self.marks_of(incident.id).await?.of(incident).cloned())
    }

    /// Marks the author's members, or removes their mark if `reason` is `None`. A private note records
    /// the change.
    pub(crate) async fn set_false_alarm(
        &self,
        id: u64,
        author: Author<'_>,
        reason: Option<&str>,
    ) -> Result<(), ActionError> {
        let reason = reason
            .map(|text| clean("/reason", text, MAX_REASON))
            .transpose()?;
        let whole = self.get(id).await?.ok_or(ActionError::Unknown(id))?;
        let is_whole = whole.monitors.iter().all(|name| author.covers(name));
        let is_visible = |name: &str| author.covers(name);
        let seen = self.get_visible(id, &is_visible).await?;
        let seen = seen.ok_or(ActionError::Unknown(id))?;
        if reason.is_some() && !has_ended(&seen, is_whole) {
            return Err(ActionError::NotEnded(id));
        }

        let mut known = self.marks_of(id).await?;
        if !is_whole {
            if known.0.contains_key(&id.to_string()) {
                return Err(ActionError::restricted(author));
            }
            known.0.retain(|key, _| {
                key.split_once('/')
                    .is_some_and(|(_, name)| author.covers(name))
            });
        }
        let text = match &reason {
            Some(reason) if known.of(&seen).is_some_and(|mark| mark.reason == *reason) => {
                return Ok(());
            }
            Some(reason) => format!("Marked as a false alarm: {reason}"),
            None if known.0.is_empty() => return Ok(()),
            None => "No longer marked as a false alarm".to_owned(),
        };

        let mut transaction = Transaction::new();
        for (monitor, period) in failing_periods(&seen) {
            let around = period.start.saturating_sub(MAX_LEAD_IN)..period.end + MINUTE;
            transaction = revise(transaction, &monitor, around)?;
        }
        if let Some(reason) = reason {
            let mut shown = FalseAlarm::default();
            shown.reason = reason;
            author.name.clone_into(&mut shown.actor);
            shown.at = Time::from_unix_ms(self.now()).max(seen.updated_at);
            for (key, mark) in new_marks(&seen, is_whole, shown) {
                known.0.remove(&key);
                transaction = MARKS.write(transaction, key, Some(&mark))?;
            }
        }
        let _ = self.sources.store.commit(known.delete(transaction)).await?;
        self.sources.record.reload_annotations().await?;

        let note = NewNote {
            text,
            public: false,
        };
        match self.note(id, author, note).await {
            // The audit log has the change even then.
            Ok(_) | Err(ActionError::TooManyNotes(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
