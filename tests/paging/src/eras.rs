//! What an agent's checks of the legacy era find. Every modelled server has both eras.

use model::{CheckId, Era, Outcome, Step};
use verdict::{EraCheck, EraFinding, EraReport, ProbeResult};

use crate::history::Target;

/// Returns what a successful probe reports about the eras, and degrades it for a fault. A scheduled
/// probe checks the legacy era. A confirmation only repeats a lasting fault.
pub(crate) fn check(
    seen: &mut ProbeResult,
    target: Target,
    rng: &mut fastrand::Rng,
) -> Option<EraReport> {
    if seen.outcome.reason().is_some() {
        return None;
    }
    let finding = if let Target::LegacyFailing(percent) = target {
        follow_up(percent, rng)
    } else if target == Target::LegacyBroken {
        EraFinding::Other
    } else {
        EraFinding::Works
    };

    let has_fault = finding != EraFinding::Works;
    if has_fault && seen.outcome == Outcome::Ok {
        let checks = vec![CheckId::EraAnswered];
        seen.outcome = Outcome::Degraded { checks };
    }
    let check = seen.confirms.is_none().then_some(EraCheck {
        era: Era::Legacy,
        began: seen.began,
        finding,
    });
    Some(EraReport {
        own: Era::Modern,
        faulty: has_fault.then_some(Era::Legacy),
        checks: Vec::from_iter(check),
    })
}

/// Opens up to four sessions, in which `percent` of the requests fail.
fn follow_up(percent: u8, rng: &mut fastrand::Rng) -> EraFinding {
    let steps = [Step::Initialize, Step::Initialized, Step::ToolsList];
    let mut attempt = || steps.into_iter().find(|_| rng.u8(..100) < percent);
    let Some(step) = attempt() else {
        return EraFinding::Works;
    };
    for _ in 0..3 {
        match attempt() {
            None => return EraFinding::Works,
            Some(other) if other != step => return EraFinding::Other,
            Some(_) => {}
        }
    }
    EraFinding::Fails(step)
}
