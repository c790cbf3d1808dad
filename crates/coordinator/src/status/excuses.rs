//! Applies the verdict engine's excuses to an agent's record.
//!
//! That happens once, before the record is stored, so verdicts, SLOs, gates and history read the same
//! outcome. The record keeps the agent's facts.

use model::{Failure, Outcome, Reason};
use rpc::{convert, v1};
use verdict::{Canaries, ClockFacts, Durations, Excuse, HostFacts, Ms, PreviousRoute};

const INCONCLUSIVE: Outcome = Outcome::Inconclusive {
    reason: Reason::ProberInternal,
};

/// Returns what a record says about the agent's host. `began` is the start of its probe.
pub(crate) fn host_facts(record: &v1::ProbeOutcome, began: Ms) -> HostFacts {
    let (timing, detail) = (record.timing.as_ref(), record.detail.as_ref());
    let basic = HostFacts {
        is_over_tls: timing.is_some_and(|timing| timing.tls_us.is_some()),
        has_http_status: detail.is_some_and(|detail| detail.http_status != 0),
        canaries: Canaries::Unreported,
        ..HostFacts::default()
    };
    let Some(host) = &record.host else {
        return basic;
    };

    let durations = Durations {
        total: host.measured_us / 1000,
        stalls: host.stalled_us / 1000,
        lookups: host.lookup_us / 1000,
    };
    let previous_route = match host.previous_route() {
        v1::PreviousRoute::Unspecified => PreviousRoute::Never,
        v1::PreviousRoute::Intact => PreviousRoute::Intact,
        v1::PreviousRoute::Lost => PreviousRoute::Lost,
        v1::PreviousRoute::FamilyLost => PreviousRoute::FamilyLost,
    };
    let ended = began.saturating_add(durations.total);
    let canaries = match host.self_test_age_us {
        _ if host.has_failed_self_test => Canaries::Failed,
        Some(age_us) => Canaries::Passed(ended.saturating_sub(age_us / 1000)),
        None => Canaries::Absent,
    };
    HostFacts {
        durations: Some(durations),
        canary_lookup: host.canary_lookup_us.map(|us| us / 1000),
        unsent: (host.local_failure != 0).then_some(previous_route),
        is_unproven_copy: host.has_copies && !host.has_reached_since_start,
        has_wrong_clock: host.has_wrong_clock,
        canaries,
        ..basic
    }
}

/// Records whether the agent's clock explains a rejected certificate. Call this before [`judge`].
///
/// `started_at` converts a probe's `started_at_us` to the coordinator's time. `has_agreeing_agent`
/// returns [`ClockFacts::has_agreeing_agent`].
pub(crate) fn judge_clock(
    record: &mut v1::Record,
    started_at: impl FnOnce(&str, u64) -> jiff::Timestamp,
    has_agreeing_agent: impl FnOnce() -> bool,
) {
    let Some(v1::record::Kind::Outcome(probe)) = &mut record.kind else {
        return;
    };
    let Some(host) = &mut probe.host else {
        return;
    };

    host.has_wrong_clock = host.certificate_dates.is_some_and(|dates| {
        let facts = ClockFacts {
            validity: dates.not_before..=dates.not_after,
            coordinator_time: started_at(&record.other_boot_id, probe.started_at_us).as_second(),
            server_time: dates.server_time,
            has_agreeing_agent: has_agreeing_agent(),
        };
        facts.blame_agent()
    });
}

/// Makes a failure inconclusive if it has an excuse, and restores one that has none. `has_copies`
/// returns whether several processes use the agent's identity.
pub(crate) fn judge(record: &mut v1::Record, has_copies: impl FnOnce() -> bool) {
    let Some(v1::record::Kind::Outcome(probe)) = &mut record.kind else {
        return;
    };
    let Some(host) = &mut probe.host else {
        return;
    };
    host.has_copies = has_copies();
    // The text is stored only as the record's own, where `capture_response` applies to it.
    let raw_text = host
        .raw_failure
        .as_mut()
        .map(|raw| std::mem::take(&mut raw.text));

    let Some(failure) = raw_failure(probe) else {
        return;
    };
    let excuse = Excuse::of_probe(failure.reason, &host_facts(probe, 0));
    match (excuse, raw_text) {
        (None, Some(text)) => replace(probe, &Outcome::of_failure(failure), text),
        (Some(excuse), None) => {
            let (cause, reason) = (describe(excuse), failure.reason);
            let text = format!("inconclusive: prober_internal: {cause} ({reason})");
            replace(probe, &INCONCLUSIVE, text);
        }
        (None, None) | (Some(_), Some(_)) => {}
    }
}

/// Returns the failure as the probe saw it.
fn raw_failure(probe: &v1::ProbeOutcome) -> Option<Failure> {
    let Some(raw) = &probe.host.as_ref()?.raw_failure else {
        let Ok(Outcome::Failed(failure)) = convert::outcome_from(probe) else {
            return None;
        };
        return Some(failure);
    };
    Some(Failure {
        step: convert::step_from(raw.step).ok()?,
        phase: convert::phase_from(raw.phase).ok()?,
        reason: convert::reason_from(raw.reason).ok()?,
    })
}

fn replace(probe: &mut v1::ProbeOutcome, outcome: &Outcome, text: String) {
    convert::outcome_into(outcome, probe);
    let finding = probe.host.as_ref().map(|host| host.local_finding.clone());
    let parts = v1::FailureParts {
        finding: finding.unwrap_or_default(),
        ..Default::default()
    };
    let detail = probe.detail.get_or_insert_default();
    detail.text = text;
    detail.failure = matches!(outcome, Outcome::Failed(_)).then(|| Box::new(parts));
}

const fn describe(excuse: Excuse) -> &'static str {
    match excuse {
        Excuse::CutOff => "the agent cannot reach its canaries",
        Excuse::Lag | Excuse::Stall => "the agent's host stalled",
        Excuse::SlowResolver => "the agent's resolver is slow for its canaries too",
        Excuse::NoRoute | Excuse::LostRoute => "the agent's host has no route to the server",
        Excuse::Clock => "the agent's clock is wrong, so it rejects a valid certificate",
        Excuse::Copy => "a copy of the agent has never reached the server",
    }
}

#[cfg(test)]
mod tests {
    use model::{Phase, Step};

    use super::*;

    fn failure(reason: Reason) -> Outcome {
        Outcome::Failed(Failure {
            step: Step::Initialize,
            phase: Phase::Connect,
            reason,
        })
    }

    /// Returns the outcome and the text that are stored.
    fn judged(sent: &Outcome, host: v1::HostFacts, has_copies: bool) -> (Outcome, String) {
        let mut probe = v1::ProbeOutcome {
            host: Some(Box::new(host)),
            ..Default::default()
        };
        replace(&mut probe, sent, "as sent".to_owned());
        let mut record = v1::Record {
            kind: Some(v1::record::Kind::Outcome(probe)),
            ..Default::default()
        };

        judge(&mut record, || has_copies);
        let Some(v1::record::Kind::Outcome(probe)) = record.kind else {
            unreachable!()
        };
        (
            convert::outcome_from(&probe).unwrap(),
            probe.detail.unwrap().text,
        )
    }

    #[test]
    fn a_missing_route_counts_only_if_the_previous_one_is_intact() {
        let unsent = |previous: v1::PreviousRoute| v1::HostFacts {
            raw_failure: Some(v1::RawFailure {
                step: v1::Step::Initialize.into(),
                phase: v1::Phase::Connect.into(),
                reason: v1::Reason::TcpUnreachable.into(),
                text: "no A record".to_owned(),
            }),
            local_failure: v1::LocalFailure::NoRoute.into(),
            previous_route: previous.into(),
            ..Default::default()
        };

        assert_eq!(
            judged(&INCONCLUSIVE, unsent(v1::PreviousRoute::Intact), false),
            (failure(Reason::TcpUnreachable), "no A record".to_owned())
        );
        for previous in [
            v1::PreviousRoute::Unspecified,
            v1::PreviousRoute::Lost,
            v1::PreviousRoute::FamilyLost,
        ] {
            assert_eq!(
                judged(&INCONCLUSIVE, unsent(previous), false),
                (INCONCLUSIVE, "as sent".to_owned())
            );
        }
    }

    #[test]
    fn only_the_coordinator_decides_whether_a_process_is_a_copy() {
        let refused = failure(Reason::TcpRefused);
        for (has_copies, has_reached_since_start, expected) in [
            (true, false, &INCONCLUSIVE),
            (true, true, &refused),
            (false, false, &refused),
        ] {
            let host = v1::HostFacts {
                has_copies: true,
                has_reached_since_start,
                ..Default::default()
            };
            assert_eq!(&judged(&refused, host, has_copies).0, expected);
        }
    }
}
