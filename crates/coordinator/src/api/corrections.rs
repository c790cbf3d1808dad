//! Handlers that correct the past, and that erase the record of a deleted monitor.

mod request;

use std::collections::{BTreeMap, BTreeSet};

use api_types::{DeclaredCorrection, DeclaredCorrections, DeclaredState, NewCorrection, Time};
use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use model::MonitorId;
use model::monitor::FieldError;
use record::Correction;
use store::Store as _;
use verdict::Ms;

use super::Shared;
use super::keys::{Actor, Caller};
use super::maintenance::select;
use super::monitors::parse_id;
use super::problem::{Id, Json, Problem};
use super::query::Query;
use crate::access::audit::Target;
use crate::base::clock::unix_ms;
use crate::base::token_hash;
use crate::record::Audience;
use crate::record::annotations::StoredCorrection;
use crate::state::AppState;

const MAX_PER_MONITOR: usize = 200;
const MAX_CORRECTIONS: usize = 10_000;

/// The part of the past that a key may see and correct.
struct Visibility(Option<BTreeMap<String, Ms>>);

impl Visibility {
    /// Reads since when each of a restricted key's monitors among `names` has had its present server.
    async fn read(
        state: &AppState,
        caller: &Caller,
        names: BTreeSet<&String>,
    ) -> Result<Self, Problem> {
        if caller.monitors.is_none() {
            return Ok(Self(None));
        }

        let (record, now) = (&state.features.record, unix_ms(telemetry::clock::wall()));
        let mut starts = BTreeMap::new();
        for name in names {
            if caller.allows(name) {
                let timeline = record
                    .timeline(&parse_id(name)?, &(now..now), Audience::Restricted)
                    .await?;
                starts.insert(name.clone(), timeline.visible_from());
            }
        }
        Ok(Self(Some(starts)))
    }

    fn includes(&self, monitor: &str, at: Ms) -> bool {
        let starts = self.0.as_ref();
        starts.is_none_or(|starts| starts.get(monitor).is_some_and(|start| *start <= at))
    }

    /// Returns a monitor of `correction` that the key may not correct at its time.
    fn first_hidden<'a>(&self, correction: &'a StoredCorrection) -> Option<&'a String> {
        let mut monitors = correction.monitors.iter();
        monitors.find(|name| !self.includes(name, correction.period.start))
    }

    /// Returns a correction with only its visible monitors.
    fn show(&self, stored: &StoredCorrection) -> DeclaredCorrection {
        let monitors = stored.monitors.iter();
        let monitors = monitors.filter(|name| self.includes(name, stored.period.start));
        let kind = match stored.kind {
            Correction::Maintenance => DeclaredState::Maintenance,
            Correction::Outage => DeclaredState::Outage,
        };
        DeclaredCorrection {
            id: stored.id.clone(),
            kind: kind.into(),
            monitors: monitors.cloned().collect(),
            from: Time::from_unix_ms(stored.period.start),
            until: Time::from_unix_ms(stored.period.end),
            reason: stored.reason.clone(),
            author: stored.author.clone(),
            declared_at: Time::from_unix_ms(stored.at),
        }
    }
}

/// Describes a correction for the audit log, which outlasts its withdrawal.
fn audit_target(correction: &DeclaredCorrection) -> Extension<Target> {
    let target = format!(
        "{} {} {:.0}/{:.0} {}",
        correction.id,
        correction.kind,
        correction.from,
        correction.until,
        correction.monitors.join(" ")
    );
    Extension(Target(model::text::line(&target, 128)))
}

pub(super) async fn list(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    query: Query,
) -> Result<axum::Json<DeclaredCorrections>, Problem> {
    let monitor = query.get("monitor").map(parse_id).transpose()?;
    let mut all = state.features.record.corrections();
    if let Some(monitor) = &monitor {
        caller.require([monitor.as_str()])?;
        all.retain(|stored| stored.monitors.contains(monitor.as_str()));
    }

    let names = all.iter().flat_map(|stored| &stored.monitors).collect();
    let visibility = Visibility::read(&state, &caller, names).await?;
    let shown = all.iter().rev().map(|stored| visibility.show(stored));
    let corrections = shown.filter(|shown| !shown.monitors.is_empty()).collect();
    Ok(axum::Json(DeclaredCorrections { corrections }))
}

/// Stores a correction. Its ID follows from its kind, monitors and period, so a repeated request
/// replaces the first one.
pub(super) async fn declare(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Extension(Actor(author)): Extension<Actor>,
    Json(request): Json<NewCorrection>,
) -> Result<Response, Problem> {
    let (record, now) = (&state.features.record, telemetry::clock::wall());
    let selected = select(&state, &caller, &request.monitors, &request.labels)?;
    let (period, reason) = request::validate(&request, now).map_err(Problem::fields)?;
    for id in &selected {
        if !state.monitors.status.summaries().has(id.as_str()) && !record.has_log(id).await? {
            return Err(Problem::no_monitor(id.as_str()));
        }
    }

    let monitors = BTreeSet::from_iter(selected.iter().map(MonitorId::to_string));
    let identity = format!("{} {period:?} {monitors:?}", request.kind);
    let correction = StoredCorrection {
        id: format!("{:.12}", token_hash::hash(&identity)),
        kind: match request.kind {
            DeclaredState::Maintenance => Correction::Maintenance,
            DeclaredState::Outage => Correction::Outage,
        },
        monitors,
        period,
        author,
        reason,
        at: unix_ms(now),
    };
    let names = correction.monitors.iter().collect();
    let visibility = Visibility::read(&state, &caller, names).await?;
    if let Some(name) = visibility.first_hidden(&correction) {
        let detail = format!(
            "the name `{name}` belonged to another server then; choose a later start, or use a key \
             that is not restricted to monitors"
        );
        return Err(Problem::fields(vec![FieldError::new("/from", detail)]));
    }

    check_count(&record.corrections(), &correction)?;
    record.add_correction(&correction).await?;
    let shown = visibility.show(&correction);
    Ok((StatusCode::CREATED, audit_target(&shown), axum::Json(shown)).into_response())
}

fn check_count(all: &[StoredCorrection], new: &StoredCorrection) -> Result<(), Problem> {
    let others = || all.iter().filter(|other| other.id != new.id);
    let is_full = |name: &&String| {
        let own = others().filter(|other| other.monitors.contains(*name));
        own.count() >= MAX_PER_MONITOR
    };
    let cause = if others().count() >= MAX_CORRECTIONS {
        format!("there are already {MAX_CORRECTIONS} corrections")
    } else if let Some(name) = new.monitors.iter().find(is_full) {
        format!("the monitor `{name}` already has {MAX_PER_MONITOR} corrections")
    } else {
        return Ok(());
    };
    let detail = format!("{cause}; withdraw one that `parallax correction list` shows");
    Err(Problem::new(
        StatusCode::CONFLICT,
        "too-many-corrections",
        detail,
    ))
}

pub(super) async fn withdraw(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
) -> Result<Response, Problem> {
    let unknown = || {
        let detail = "this correction was withdrawn or does not exist; `parallax correction list` shows the IDs";
        Problem::new(StatusCode::NOT_FOUND, "no-such-resource", detail)
    };
    let record = &state.features.record;
    let found = record
        .corrections()
        .into_iter()
        .find(|stored| stored.id == id);
    let correction = found.ok_or_else(unknown)?;

    let names = correction.monitors.iter().collect();
    let visibility = Visibility::read(&state, &caller, names).await?;
    let shown = visibility.show(&correction);
    if shown.monitors.is_empty() {
        return Err(unknown());
    }
    if visibility.first_hidden(&correction).is_some() {
        let detail = "this correction also covers monitors that the key may not change; withdraw \
                      it with a key that is not restricted to monitors";
        return Err(Problem::new(
            StatusCode::FORBIDDEN,
            "shared-correction",
            detail,
        ));
    }

    record.withdraw_correction(&correction).await?;
    Ok((StatusCode::NO_CONTENT, audit_target(&shown)).into_response())
}

pub(super) async fn erase_record(
    State(state): Shared,
    Id(name): Id,
) -> Result<StatusCode, Problem> {
    let id = parse_id(&name)?;
    if state.store.monitor(&id).await?.is_some() {
        let detail = format!(
            "the monitor `{id}` exists, and only the record of a deleted monitor can be erased; run \
             `parallax monitor delete {id}` first"
        );
        return Err(Problem::new(StatusCode::CONFLICT, "monitor-exists", detail));
    }
    if !state.features.record.erase(&id).await? {
        let detail =
            format!("`{id}` has no stored history; it was erased, or the name is misspelled");
        return Err(Problem::new(
            StatusCode::NOT_FOUND,
            "no-such-resource",
            detail,
        ));
    }
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_monitor_accepts_only_a_repeated_correction() {
        let correction = |id: usize, monitor: &str| StoredCorrection {
            id: id.to_string(),
            kind: Correction::Outage,
            monitors: BTreeSet::from([monitor.to_owned()]),
            period: 0..1,
            author: String::new(),
            reason: String::new(),
            at: 1,
        };
        let all = Vec::from_iter((0..200).map(|id| correction(id, "docs")));
        assert!(check_count(&all, &correction(200, "docs")).is_err());
        assert!(check_count(&all, &correction(199, "docs")).is_ok());
        assert!(check_count(&all, &correction(200, "shop")).is_ok());
    }
}
