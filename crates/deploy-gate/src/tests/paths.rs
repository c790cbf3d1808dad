//! Network trouble that affects only one region or provider.

use super::*;

#[test]
fn a_slow_or_lossy_path_does_not_roll_back() {
    // The first agents of each fleet share the bad path.
    for (fleet, affected) in [
        ("eu-a us-b", 1),
        ("eu-a us-a", 1),
        ("eu-a eu-b us-c", 2),
        ("eu-a us-a ap-b", 2),
        ("eu-a eu-a us-a", 2),
        ("eu-a eu-a eu-b", 2),
    ] {
        let places = fleet.split(' ').filter_map(|it| it.split_once('-'));
        let agents = places.zip(0..).map(|((region, provider), n)| Agent {
            region: region.to_owned(),
            provider: provider.to_owned(),
            ..agent(n)
        });
        let agents: Vec<_> = agents.collect();
        for bad in [SLOW, ProbeResult::NetworkError] {
            let decision = |affected| {
                let mut gate = gate_with(json!({}), None, agents.iter().cloned());
                crate::tracking::set_fleet(&mut gate, &agents, false);
                run(&mut gate, 0..1000, |n, _| when(n < affected, bad));
                gate.decision()
            };
            assert_ne!(decision(affected), Decision::Rollback, "{fleet} {bad:?}");
            assert_eq!(decision(8), Decision::Rollback, "{fleet} {bad:?}");
        }
    }
}
