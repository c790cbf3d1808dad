//! The handler that lists the changes of a monitor's verdict.

use api_types::Time;
use api_types::status::TraceComparison;
use api_types::transitions::{Evidence, EvidenceGroup, FailingVote, Transition, TransitionList};
use axum::Json;
use axum::extract::State;
use store::Store as _;

use super::monitors::parse_id;
use super::problem::{Id, Problem};
use super::query::{DEFAULT_LIMIT, Query};
use super::{Shared, convert};
use crate::control::transitions::Row;
use crate::diagnostics::traceroute;

/// Returns the last `limit` transitions of a monitor, oldest first.
pub(super) async fn list(
    State(state): Shared,
    Id(id): Id,
    query: Result<Query, Problem>,
) -> Result<Json<TransitionList>, Problem> {
    let monitor = parse_id(&id)?;
    let known = state.store.monitor(&monitor).await?;
    known.ok_or_else(|| Problem::no_monitor(&id))?;
    let limit = query?.limit()?.unwrap_or(DEFAULT_LIMIT);
    let stored = state.store.transitions(&monitor, limit).await?;
    let traces = traceroute::load(&state.store, &monitor).await?;

    let mut transitions = Vec::new();
    for (seq, bytes) in stored.into_iter().rev() {
        let Some(row) = Row::decode(&monitor, seq, &bytes) else {
            continue;
        };
        let trace = traces.iter().find(|trace| trace.belongs_to(&row.change));
        transitions.push(transition(seq, row, trace.cloned().map(Into::into)));
    }

    Ok(Json(TransitionList {
        monitor: id,
        as_of: telemetry::clock::wall().into(),
        transitions,
    }))
}

fn transition(seq: u64, row: Row, trace: Option<TraceComparison>) -> Transition {
    let change = row.change;
    Transition {
        seq,
        at: Time::from_unix_ms(change.at),
        since: Time::from_unix_ms(change.since),
        verdict: change.verdict.into(),
        previous: change.previous.into(),
        scope: change.scope,
        reason: change.reason,
        flags: change.flags.into_iter().map(Into::into).collect(),
        why: traceroute::annotate(change.why, trace.as_ref()),
        page: change.page,
        evidence: evidence(change.evidence),
        trace,
        place: change.place,
    }
}

fn evidence(mut evidence: verdict::Evidence) -> Evidence {
    evidence.explanations.remove_private();

    let failing = evidence.failing.into_iter().map(|vote| FailingVote {
        agent: vote.agent,
        region: vote.region,
        provider: vote.provider,
        step: vote.step.map(Into::into),
        reason: vote.reason.map(Into::into),
        began: vote.began,
        in_a_row: vote.in_a_row,
    });
    Evidence {
        rule: evidence.rule,
        decided_by: evidence.decided_by.map(Into::into),
        quorum: evidence.quorum,
        level: evidence.level,
        about: evidence.about,
        independent: evidence.independent,
        independent_eligible: evidence.independent_eligible,
        independent_failing: evidence.independent_failing,
        independent_ok: evidence.independent_ok,
        failing: failing.collect(),
        ok: evidence.ok,
        abstaining: convert::abstentions(evidence.abstaining),
        span_ms: evidence.span_ms,
        explanations: evidence.explanations.into(),
        ttl_ms: evidence.ttl_ms,
        rhythm_ms: evidence.rhythm_ms,
        group: evidence.group.map(|group| EvidenceGroup {
            hosting: group.hosting,
            failing: group.failing,
            targets: group.targets,
            since: group.since,
        }),
    }
}
