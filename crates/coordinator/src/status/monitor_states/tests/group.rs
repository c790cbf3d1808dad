//! Evaluators share information about other targets at the same hosting provider.

use model::verdict::Verdict;

use super::*;

/// Three targets under one domain fail. Each gets its own outage, and all share one group.
#[test]
fn targets_that_fail_together_are_one_group() {
    let mut fixture = fixture();
    let names = ["docs", "search", "mail"];
    let witness = |n: usize| Witness {
        agent: format!("agent-{n}"),
        region: format!("region-{n}"),
        provider: format!("provider-{n}"),
        ..Witness::default()
    };
    for name in names {
        let mut spec =
            MonitorDefinition::new(format!("https://{name}.example.com/").parse().unwrap());
        spec.accept_weak = true;
        let monitor = Monitor {
            id: name.parse().unwrap(),
            generation: 4,
            spec,
        };
        fixture.states.set(&monitor, fixture.now);
        let panel = (0..4).map(witness).collect();
        fixture.states.assign(name, panel, fixture.now);
    }
    for round in 0..4 {
        fixture.now += Duration::from_secs(5);
        for (agent, name) in (0..4).flat_map(|n| names.map(|name| (n, name))) {
            fixture.started_us += 1;
            let identity = Identity {
                region: format!("region-{agent}"),
                ..identity(&format!("agent-{agent}"))
            };
            fixture.states.record_activity(&identity.agent, fixture.now);
            let outcome = if round == 0 { Outcome::Ok } else { refused() };
            let mut record = fixture.record(&outcome);
            (record.monitor_id, record.generation) = (name.into(), 4);
            let context = fixture.context(&identity, true);
            fixture.states.apply_outcome(&context, &record).unwrap();
            let attestation = v1::Attestation {
                monitor_id: name.into(),
                of_seq: fixture.started_us,
                ..Default::default()
            };
            fixture
                .states
                .apply_attestation(&context, &attestation)
                .unwrap();
        }
    }
    let groups = names.map(|name| {
        let standing = fixture.states.view(name, fixture.now).unwrap().verdict;
        assert_eq!(standing.verdict, Verdict::Outage, "{name}: {standing:#?}");
        standing.evidence.group.expect("fails with others")
    });
    let [first, ..] = &groups;
    assert_eq!(first.hosting, "example.com");
    assert_eq!((first.failing, first.targets), (3, 3));
    assert!(groups.iter().all(|group| group == first));

    fixture.states.remove("mail");
    let standing = fixture.states.view("docs", fixture.now).unwrap().verdict;
    assert_eq!(standing.evidence.group.map(|group| group.targets), Some(2));
}
