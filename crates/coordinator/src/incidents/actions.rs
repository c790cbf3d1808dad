//! Validates and applies the actions of users.

use std::collections::{BTreeMap, BTreeSet};

use alerting::Facts as _;
use api_types::incidents::{
    Incident, IncidentAction, IncidentKind, IncidentResolution, IncidentSeverity, NewIncident,
    NewNote,
};
use incident::{Author, Engine, Manual, Ms, Note, RevisionError, Subject};
use model::monitor::{FieldError, WarningKind};
use store::{StoreError, Transaction};

use super::facts::Lookup;
use super::{Incidents, rows};

/// Maximum length of a title, in characters.
const MAX_TITLE: usize = 200;
/// Maximum length of a note, in characters.
const MAX_NOTE: usize = 2000;
/// Maximum number of monitors in a manual incident.
const MAX_MONITORS: usize = 1000;
/// How often an action is tried if another writer changes the incidents at the same time.
const MAX_ATTEMPTS: usize = 3;

/// The reason why an action failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ActionError {
    #[error("{}", .0.iter().map(|e| format!("{}: {}", e.pointer, e.detail)).collect::<Vec<_>>().join("; "))]
    Fields(Vec<FieldError>),
    #[error("There is no monitor named \"{}\".", model::text::line(.0, 64))]
    UnknownMonitor(String),
    #[error("There is no incident {0}.")]
    Unknown(u64),
    #[error(
        "incident {0} has no public note with this number; `parallax incident show {0}` shows them"
    )]
    UnknownNote(u64),
    #[error("this change also affects monitors that the key does not cover")]
    Restricted(BTreeSet<String>),
    #[error("incident {0} is resolved, so it cannot be acknowledged; add a note instead")]
    Resolved(u64),
    #[error("incident {0} has not ended; correct its monitor, and mark it once it is resolved")]
    NotEnded(u64),
    #[error("the incident has reached its limit of {0} notes; repeat the request without a note")]
    TooManyNotes(usize),
    #[error("{0} manual incidents are open, which is the limit; resolve some first")]
    TooManyIncidents(usize),
    #[error("another coordinator is changing incidents in the same store; retry the request")]
    Contended,
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl ActionError {
    pub(super) fn restricted(author: Author<'_>) -> Self {
        Self::Restricted(author.monitors.cloned().unwrap_or_default())
    }

    fn of_engine(error: incident::ActionError, id: u64) -> Self {
        match error {
            incident::ActionError::Unknown => Self::Unknown(id),
            incident::ActionError::Resolved => Self::Resolved(id),
            incident::ActionError::TooManyNotes(max) => Self::TooManyNotes(max),
            incident::ActionError::TooManyIncidents(max) => Self::TooManyIncidents(max),
        }
    }
}

fn invalid(pointer: &str, detail: impl Into<String>) -> ActionError {
    ActionError::Fields(vec![FieldError::new(pointer, detail)])
}

/// Returns `text` trimmed and with its control characters escaped. Line breaks remain, and so do
/// the joiners that Persian and emoji need.
pub(super) fn clean(pointer: &str, text: &str, max: usize) -> Result<String, ActionError> {
    let text = text.trim();
    let length = text.chars().count();
    if length == 0 {
        return Err(invalid(pointer, "must not be empty"));
    }
    if length > max {
        let detail = format!("has {length} characters; shorten it to at most {max}");
        return Err(invalid(pointer, detail));
    }
    let kept = ['\n', '\u{200c}', '\u{200d}'];
    let parts = text.split_inclusive(kept).map(|part| {
        let body = part.trim_end_matches(kept);
        model::text::line(body, 2 * max) + &part[body.len()..]
    });
    Ok(parts.collect())
}

fn optional_note(text: Option<&str>, is_public: bool) -> Result<Option<Note>, ActionError> {
    match text {
        Some(text) => {
            let text = clean("/note", text, MAX_NOTE)?;
            Ok(Some(Note { text, is_public }))
        }
        None if is_public => Err(invalid("/public", "applies to a note; also set `note`")),
        None => Ok(None),
    }
}

fn title(request: &NewIncident) -> Result<String, ActionError> {
    let Some(title) = &request.title else {
        if !request.drill {
            return Err(invalid("/title", "is required, unless `drill` is true"));
        }
        return Ok(match request.monitors.as_slice() {
            [] => "test of alerting".to_owned(),
            [only] => format!("test of alerting for {only}"),
            [first, rest @ ..] => format!("test of alerting for {first} and {} more", rest.len()),
        });
    };
    let title = clean("/title", title, MAX_TITLE)?;
    if title.contains('\n') {
        return Err(invalid(
            "/title",
            "must be one line; put the rest in `note`",
        ));
    }
    Ok(title)
}

impl Incidents {
    /// Returns the kind of each warning in an incident that its monitor can ignore.
    pub(crate) async fn ignorable(
        &self,
        id: u64,
    ) -> Result<BTreeMap<String, WarningKind>, StoreError> {
        self.read(|engine| {
            let Some(record) = engine.record(id) else {
                return BTreeMap::new();
            };
            record
                .members
                .keys()
                .map(|name| Subject::new(record.header.kind, name))
                .filter(|subject| engine.active_incident(subject) == Some(id))
                .filter_map(|subject| {
                    Some((
                        subject.monitor()?.to_owned(),
                        engine.open_warning(&subject)?.kind()?,
                    ))
                })
                .collect()
        })
        .await
    }

    /// Opens a manual incident or a drill.
    pub(crate) async fn create(
        &self,
        actor: &str,
        request: NewIncident,
    ) -> Result<Incident, ActionError> {
        if request.monitors.len() > MAX_MONITORS {
            let detail = format!("must name at most {MAX_MONITORS} monitors");
            return Err(invalid("/monitors", detail));
        }
        let default_kind = if request.drill {
            IncidentKind::Availability
        } else {
            IncidentKind::Manual
        };
        let mut manual = Manual {
            title: title(&request)?,
            kind: request.kind.unwrap_or(default_kind),
            severity: request.severity.unwrap_or(IncidentSeverity::Critical),
            is_drill: request.drill,
            monitors: BTreeMap::new(),
            deploy: None,
            note: optional_note(request.note.as_deref(), request.public)?,
        };
        for name in request.monitors {
            let facts = Lookup::new(self);
            let Some(info) = facts.monitor_info(&name).await? else {
                return Err(ActionError::UnknownMonitor(name));
            };
            let deploy = facts.latest_deploy(&name, self.now()).await?;
            manual.deploy = manual.deploy.into_iter().chain(deploy).max_by_key(|d| d.at);
            manual.monitors.insert(name, info);
        }
        self.act(None, Author::unrestricted(actor), |engine, now| {
            let opened = engine.open_manual(manual.clone(), actor, now);
            opened.map_err(|error| ActionError::of_engine(error, 0))
        })
        .await
    }

    /// Acknowledges the author's members. Reminders and escalation stop once all members are covered.
    pub(crate) async fn acknowledge(
        &self,
        id: u64,
        author: Author<'_>,
        action: IncidentAction,
    ) -> Result<Incident, ActionError> {
        let author = self.with_announcements(id, author);
        let note = optional_note(action.note.as_deref(), action.public)?;
        self.change(id, author, |engine, now| {
            engine.acknowledge(id, note.clone(), author, now)
        })
        .await
    }

    /// Acknowledges an incident if `is_covered` holds for it at that moment.
    pub(crate) async fn acknowledge_if(
        &self,
        id: u64,
        author: Author<'_>,
        is_covered: impl Fn(&Incident) -> bool,
    ) -> Result<Incident, ActionError> {
        let author = self.with_announcements(id, author);
        self.change(id, author, |engine, now| {
            if engine
                .record(id)
                .is_some_and(|record| is_covered(&record.render(|_| true)))
            {
                engine.acknowledge(id, None, author, now)?;
            }
            Ok(())
        })
        .await
    }

    /// Adds a note for the author's members to an incident in any state.
    pub(crate) async fn note(
        &self,
        id: u64,
        author: Author<'_>,
        note: NewNote,
    ) -> Result<Incident, ActionError> {
        let note = Some(Note {
            text: clean("/text", &note.text, MAX_NOTE)?,
            is_public: note.public,
        });
        self.change(id, author, |engine, now| {
            engine.add_note(id, note.clone(), author, now)
        })
        .await
    }

    /// Corrects a public note, or withdraws it if `text` is `None`.
    pub(crate) async fn revise_note(
        &self,
        id: u64,
        number: usize,
        author: Author<'_>,
        text: Option<&str>,
    ) -> Result<Incident, ActionError> {
        let text = text.map(|it| clean("/text", it, MAX_NOTE)).transpose()?;
        self.act(Some(id), author, |engine, now| {
            match engine.revise_note(id, number, text.as_deref(), author, now) {
                Ok(()) => Ok(id),
                Err(RevisionError::Unknown) => Err(ActionError::UnknownNote(id)),
                Err(RevisionError::Shared) => Err(ActionError::restricted(author)),
            }
        })
        .await
    }

    /// Resolves an incident for the author's members. A problem that continues reopens it at the end
    /// of the snooze.
    pub(crate) async fn resolve(
        &self,
        id: u64,
        author: Author<'_>,
        action: IncidentResolution,
    ) -> Result<Incident, ActionError> {
        let author = self.with_announcements(id, author);
        let note = optional_note(action.note.as_deref(), action.public)?;
        let snooze = action
            .snooze
            .map(|snooze| Ms::try_from(snooze.duration().as_millis()).unwrap_or(Ms::MAX));

        // No probe ends a manual incident, so it ends only as a whole.
        let whole = self.get(id).await?.ok_or(ActionError::Unknown(id))?;
        if whole.manual && !whole.monitors.iter().all(|name| author.covers(name)) {
            return Err(ActionError::restricted(author));
        }

        let (damaged_logs, upkeep) = (&self.sources.damaged_logs, &self.sources.upkeep);
        let rhythm = upkeep.backup_rhythm.lock().clone();
        let resolve = |engine: &mut Engine, now| {
            // A refused note must leave the problem as it is.
            engine.add_note(id, note.clone(), author, now)?;
            let mut is_accepted = false;
            if author.monitors.is_none() {
                if alerting::accept_stopped_backups(engine, id, now) {
                    // Backups must become regular again before they can stop.
                    *upkeep.backup_rhythm.lock() = backup::Rhythm::default();
                    is_accepted = true;
                } else {
                    is_accepted = damaged_logs.accept(engine, id, now);
                }
            }
            let snooze = if is_accepted { None } else { snooze };
            engine.resolve(id, None, author, snooze, now)
        };
        let incident = self.change(id, author, resolve).await?;
        if !incident.manual {
            self.request_recheck(incident.monitors.clone());
        }

        if *upkeep.backup_rhythm.lock() != rhythm {
            let store = &self.sources.store;
            upkeep.store_rhythm(store, Transaction::new()).await?;
        }
        // The next scan repeats this after a failure.
        let _ = self.read(|engine| damaged_logs.refresh(engine)).await;
        Ok(incident)
    }

    /// Adds what the channels have received to the revision that the author has seen. An author
    /// without one responds to the incident as it is.
    fn with_announcements<'a>(&self, id: u64, author: Author<'a>) -> Author<'a> {
        let announced = self.sources.notifier.announced_revision(id);
        let with_announced = |seen: u64| seen.max(announced.unwrap_or(0));
        Author {
            seen_revision: author.seen_revision.map(with_announced),
            ..author
        }
    }

    /// Applies and commits a change of an existing incident.
    async fn change(
        &self,
        id: u64,
        author: Author<'_>,
        change: impl Fn(&mut Engine, Ms) -> Result<(), incident::ActionError>,
    ) -> Result<Incident, ActionError> {
        self.act(Some(id), author, |engine, now| {
            change(engine, now).map_err(|error| ActionError::of_engine(error, id))?;
            Ok(id)
        })
        .await
    }

    /// Applies and commits `action`, which returns the ID of the incident that it changed. Returns
    /// that incident as the author sees it.
    async fn act(
        &self,
        target: Option<u64>,
        author: Author<'_>,
        action: impl Fn(&mut Engine, Ms) -> Result<u64, ActionError>,
    ) -> Result<Incident, ActionError> {
        for _ in 0..MAX_ATTEMPTS {
            let mut edit = self.edit().await?;
            let engine = &mut edit.loaded.tracker.engine;
            if let Some(id) = target
                && engine.record(id).is_none()
                && let Some(record) = rows::read_record(&self.sources.store, id).await?
            {
                engine.restore(record);
            }

            let result = action(engine, self.now());
            let record = result.and_then(|id| engine.record(id).ok_or(ActionError::Unknown(id)));
            let mut result = record.map(|record| record.render(|name| author.covers(name)));
            if let Ok(incident) = &mut result {
                self.add_gitops_state(incident).await?;
            }

            if edit.commit(Transaction::new()).await?.is_committed() {
                return result;
            }
        }
        Err(ActionError::Contended)
    }
}
