//! Tests of a difference between the protocol eras that agents have not decided.

use model::CheckId;
use model::verdict::Verdict;

use super::digest::{AGENTS, identity_of, replica};
use super::*;

#[test]
fn undecided_difference_neither_starts_nor_ends_a_fault() {
    let mut base = fixture();
    let states = replica("docs", None, &base);
    let mut seq = 0;
    let mut verdicts_after = |outcome: &Outcome, is_era_difference_undecided: bool| {
        for agent in AGENTS.repeat(12) {
            seq += 1;
            base.now += Duration::from_secs(12);
            for agent in AGENTS {
                states.apply_heartbeat(agent, &v1::Heartbeat::default(), base.now);
            }

            let mut record = v1::ProbeOutcome {
                monitor_id: "docs".into(),
                generation: 1,
                started_at_us: seq,
                total_us: 20_000,
                is_era_difference_undecided,
                ..Default::default()
            };
            convert::outcome_into(outcome, &mut record);

            let identity = identity_of(agent);
            let context = RecordContext {
                seq,
                ..base.context(&identity, true)
            };
            states.apply_outcome(&context, &record).unwrap();
            states.handle_timeout(base.now);
        }
        let changes = std::iter::from_fn(|| states.poll_transition());
        Vec::from_iter(changes.map(|(_, change)| change.verdict))
    };
    let broken = Outcome::Degraded {
        checks: vec![CheckId::EraAnswered],
    };

    assert_eq!(verdicts_after(&Outcome::Ok, true), [Verdict::Up]);
    assert_eq!(verdicts_after(&broken, false), [Verdict::Degraded]);
    // The agents have restarted.
    assert_eq!(verdicts_after(&Outcome::Ok, true), []);
    assert_eq!(verdicts_after(&Outcome::Ok, false), [Verdict::Up]);
}
