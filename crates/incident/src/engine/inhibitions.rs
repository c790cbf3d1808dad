//! The rules by which another incident of a monitor stands for the warning about its verdict.
//!
//! Only a problem with a delay can be inhibited. It stays pending, and opens its own incident if no
//! rule applies after a further delay.

use api_types::incidents::IncidentSeverity;
use assessment::{Cause, Concern, Part, Symptom};
use model::Reason;
use model::verdict::Verdict;

use super::Engine;
use crate::topic::Topic;
use crate::update::Update;
use crate::{Condition, MINUTE, Ms, Observation, Subject};

/// How long timeouts on a lossy path must continue to get a warning of their own.
pub(super) const LOSSY_FAILURE_DELAY: Ms = 5 * MINUTE;
/// A verdict about a share of failures can outlast the finding that explains it by this long.
const SHARE_LAG: Ms = 10 * MINUTE;

/// The rules that keep a pending problem from opening an incident.
pub(super) const ALL: [Inhibition; 5] = [
    Inhibition {
        sources: &[Concern::Gap],
        test: gap_covers_missing_verdict,
    },
    Inhibition {
        sources: BY_LOSS.sources,
        test: |case| case.seen.verdict == Some(Verdict::Degraded) && loss_explains_timeouts(case),
    },
    Inhibition {
        sources: &[
            Concern::Network(Symptom::BadAddress),
            Concern::Network(Symptom::Ipv4Broken),
            Concern::Network(Symptom::Ipv6Broken),
        ],
        test: address_explains_partial_verdict,
    },
    Inhibition {
        sources: &[Concern::Contract],
        test: change_covers_degraded_tools,
    },
    BY_EXPIRY,
];

/// Delays a warning by [`LOSSY_FAILURE_DELAY`]. Only a `degraded` verdict stays inhibited after that.
pub(super) const BY_LOSS: Inhibition = Inhibition {
    sources: &[Concern::Network(Symptom::Loss), Concern::AgentNetwork],
    test: loss_explains_timeouts,
};

pub(super) const BY_EXPIRY: Inhibition = Inhibition {
    sources: &[Concern::Expiry],
    test: expiry_covers_certificate_check,
};

pub(super) struct Inhibition {
    /// The concerns of the same monitor whose incident is reported instead.
    sources: &'static [Concern],
    test: fn(&Case<'_>) -> bool,
}

impl Inhibition {
    pub(super) fn applies(&self, engine: &Engine, update: &Update, now: Ms) -> bool {
        let seen = &update.observation;
        let Topic::Monitor(monitor, Concern::Verdict) = Topic::of(&seen.subject) else {
            return false;
        };
        let Some(condition) = seen.condition() else {
            return false;
        };

        self.sources.iter().any(|concern| {
            let source = Topic::Monitor(monitor, *concern).subject();
            (self.test)(&Case {
                engine,
                source,
                update,
                seen,
                condition,
                now,
            })
        })
    }
}

/// A verdict's problem, and a subject that may stand for it.
struct Case<'a> {
    engine: &'a Engine,
    source: Subject,
    update: &'a Update,
    seen: &'a Observation,
    condition: &'a Condition,
    now: Ms,
}

impl Case<'_> {
    /// Returns whether the source's problem continues, or ended less than `lag` ago. Only new probes
    /// update a verdict.
    fn is_source_recent(&self, lag: Ms) -> bool {
        let source = self.engine.member(&self.source);
        source.is_some_and(|(_, member)| member.is_recent(lag, self.now))
    }
}

fn gap_covers_missing_verdict(case: &Case<'_>) -> bool {
    case.update.lacks_evidence() && case.engine.active_incident(&case.source).is_some()
}

/// Returns whether the verdict warns only of timeouts in regions that have a warning about loss.
fn loss_explains_timeouts(case: &Case<'_>) -> bool {
    let Some((id, loss)) = case.engine.member(&case.source) else {
        return false;
    };
    let Condition {
        severity,
        since,
        details,
        ..
    } = case.condition;

    // An acknowledgement or a snooze covers only the failures that its author could see.
    let responded_at = case.engine.header(id).and_then(|header| {
        let acknowledged_at = header.acknowledged.as_ref().map(|(at, _)| *at);
        acknowledged_at.or(header.resolved_at)
    });
    let assessment = &case.update.assessment;
    let is_lossy = |region| loss.details().regions.contains(region);

    *severity < IncidentSeverity::Critical
        && assessment.part == Part::Whole
        && assessment.error.is_some_and(Reason::is_timeout)
        && details.regions.iter().all(is_lossy)
        && responded_at.is_none_or(|at| *since <= at)
        && loss.until.is_none_or(|end| *since < end)
        && case.is_source_recent(SHARE_LAG)
}

fn address_explains_partial_verdict(case: &Case<'_>) -> bool {
    // A pending problem loses its facts in a restart.
    let blames_addresses =
        case.update.facts.is_none() || case.update.assessment.cause == Cause::Addresses;

    case.seen.verdict == Some(Verdict::Partial)
        && blames_addresses
        && case.is_source_recent(SHARE_LAG)
}

fn change_covers_degraded_tools(case: &Case<'_>) -> bool {
    let is_pending = case.engine.pending.contains_key(&case.source);
    case.condition.details.is_about_tools()
        && (is_pending || case.is_source_recent(case.condition.delay))
}

/// Applies only if the certificate's own incident reaches all of the verdict's channels.
fn expiry_covers_certificate_check(case: &Case<'_>) -> bool {
    let Some((_, expiry)) = case.engine.member(&case.source) else {
        return false;
    };
    let routes = &case.engine.warning_channels;
    let channels = |subject| routes.of(subject, expiry.monitor.as_ref());

    case.condition.details.is_certificate_check()
        && expiry.details().is_certificate_expiry()
        && case.is_source_recent(case.condition.delay)
        && channels(&case.seen.subject).is_subset(&channels(&case.source))
}
