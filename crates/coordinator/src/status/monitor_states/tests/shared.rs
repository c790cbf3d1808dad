//! Evaluators receive the dependencies that agents share: edges, instances, versions and labels.

use std::collections::BTreeMap;

use model::verdict::Verdict;

use super::*;
use crate::fleet::failure_domains::FailureDomains;
use crate::identity::roster::Location;

const AGENTS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];

/// Returns a monitor with eight agents, each in its own region and at its own provider.
fn panel(domains: impl Fn(usize) -> FailureDomains, labels: impl Fn(usize) -> String) -> Fixture {
    let mut fixture = fixture();
    let witness = |(at, agent): (usize, &&str)| {
        let location = Location {
            agent: (*agent).to_owned(),
            region: format!("region-{at}"),
            provider: format!("provider-{at}"),
            latitude: None,
            longitude: None,
            private: false,
            labels: BTreeMap::from([("transit".to_owned(), labels(at))]),
        };
        domains(at).witness(&location)
    };
    let witnesses = AGENTS.iter().enumerate().map(witness).collect();
    fixture.states.assign("docs", witnesses, fixture.now);
    for agent in AGENTS {
        fixture.states.apply_hello(agent, &[], fixture.now);
    }
    fixture.started_us = 100;
    fixture
}

/// Makes every agent probe eight times, and returns the verdict and scope. `fails` and `answerer`
/// take the round and the agent's index.
fn probe(
    fixture: &mut Fixture,
    fails: impl Fn(usize, usize) -> bool,
    answerer: impl Fn(usize, usize) -> Option<v1::Answerer>,
) -> (Verdict, Option<String>) {
    for time in 0..8 {
        for (at, agent) in AGENTS.iter().enumerate() {
            fixture.now += Duration::from_secs(2);
            fixture.started_us += 1;
            let is_bad = time > 0 && fails(time, at);
            let mut record = fixture.record(if is_bad { &BROKEN } else { &Outcome::Ok });
            record.answerer = answerer(time, at);
            let identity = identity(agent);
            let context = fixture.context(&identity, true);
            fixture.states.apply_outcome(&context, &record).unwrap();
            if is_bad {
                let attestation = v1::Attestation {
                    monitor_id: "docs".into(),
                    of_seq: fixture.started_us,
                    ..Default::default()
                };
                fixture
                    .states
                    .apply_attestation(&context, &attestation)
                    .unwrap();
            }
        }
    }
    let standing = fixture.states.view("docs", fixture.now).unwrap().verdict;
    (standing.verdict, standing.scope)
}

const BROKEN: Outcome = Outcome::Failed(model::Failure {
    step: Step::Discover,
    phase: model::Phase::Wait,
    reason: Reason::Upstream5xx,
});

fn edge(pop: &str) -> Option<v1::Answerer> {
    Some(v1::Answerer {
        edge_provider: "cloudflare".into(),
        edge_pop: pop.into(),
        ..Default::default()
    })
}

/// Half of the agents run a version whose probes always fail. That is not an outage.
#[test]
fn faulty_agent_build_is_identified_by_its_version() {
    let version = |at: usize| FailureDomains {
        version: Some(
            if at.is_multiple_of(2) {
                "0.9.1"
            } else {
                "0.9.0"
            }
            .to_owned(),
        ),
        ..FailureDomains::default()
    };
    let mut fixture = panel(version, |at| format!("transit-{at}"));
    let result = probe(&mut fixture, |_, at| at.is_multiple_of(2), |_, _| None);
    assert_eq!(
        result,
        (Verdict::Regional, Some("version:0.9.1".to_owned()))
    );
}

/// A label in the roster names the transit network that several providers share.
#[test]
fn failing_transit_network_is_identified_by_its_label() {
    let transit = |at: usize| if at < 4 { "cogent" } else { "telia" }.to_owned();
    let mut fixture = panel(|_| FailureDomains::default(), transit);
    let result = probe(&mut fixture, |_, at| at < 4, |_, _| None);
    assert_eq!(
        result,
        (Verdict::Regional, Some("transit:cogent".to_owned()))
    );
}

/// A record names the edge only when it has changed.
#[test]
fn failing_edge_is_identified_by_its_point_of_presence() {
    let mut fixture = panel(|_| FailureDomains::default(), |at| format!("transit-{at}"));
    let is_broken = |at: usize| at.is_multiple_of(2);
    let answerer = |time: usize, at: usize| match time {
        0 => edge(if is_broken(at) { "FRA" } else { "AMS" }),
        // A probe that gets no response cannot name an edge.
        _ => is_broken(at).then(v1::Answerer::default),
    };
    let result = probe(&mut fixture, |_, at| is_broken(at), answerer);
    let scope = "edge:cloudflare FRA".to_owned();
    assert_eq!(result, (Verdict::Partial, Some(scope)));
}

/// One of three replicas fails every probe that reaches it.
#[test]
fn failing_replica_is_identified_by_its_name() {
    let mut fixture = panel(|_| FailureDomains::default(), |at| format!("transit-{at}"));
    let replica = |time: usize, at: usize| (time + at) % 3;
    let answerer = |time: usize, at: usize| {
        Some(v1::Answerer {
            instance: format!("pod-{}", replica(time, at)),
            ..Default::default()
        })
    };
    let result = probe(&mut fixture, |time, at| replica(time, at) == 0, answerer);
    assert_eq!(
        result,
        (Verdict::Partial, Some("instance:pod-0".to_owned()))
    );
}
