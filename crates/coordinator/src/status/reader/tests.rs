use std::sync::atomic::{AtomicBool, Ordering};

use contract::Sighting;
use futures_util::FutureExt as _;
use model::verdict::Verdict;
use model::{Monitor, MonitorDefinition, Outcome};
use verdict::Place;

use super::*;
use crate::fleet::connections::Identity;
use crate::status::monitor_states::RecordContext;

/// An owner whose answers pass through JSON.
#[derive(Debug)]
struct Owner {
    states: Arc<MonitorStates>,
    is_down: AtomicBool,
}

impl RemoteDetails for Owner {
    fn details<'a>(&'a self, requests: &'a [DetailRequest]) -> BoxFuture<'a, Vec<DetailResult>> {
        let details = async move {
            if self.is_down.load(Ordering::Relaxed) {
                return requests.iter().map(|_| Err(Unavailable)).collect();
            }
            let json = serde_json::to_vec(&detail::answer(&self.states, requests).await).unwrap();
            let details: Vec<Option<MonitorDetail>> = serde_json::from_slice(&json).unwrap();
            details.into_iter().map(Ok).collect()
        };
        details.boxed()
    }

    fn stored_before(&self) -> Ms {
        0
    }

    fn last_evidence(&self) -> Option<Ms> {
        self.states.last_evidence()
    }
}

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

fn states() -> Arc<MonitorStates> {
    let clock = MonotonicClock::new(now(), telemetry::clock::wall());
    Arc::new(MonitorStates::new(clock))
}

fn monitor(name: &str) -> Monitor {
    Monitor {
        id: name.parse().unwrap(),
        generation: 1,
        spec: MonitorDefinition::new("https://mcp.example.com/mcp".parse().unwrap()),
    }
}

/// Reports a successful probe of `docs` that saw a certificate that expires at `expiry`.
fn report(states: &MonitorStates, agent: &str, seq: u64, expiry: i64) {
    report_with(states, agent, seq, Some(expiry));
}

/// Like [`report`]. The result omits the responder if `expiry` is `None`.
fn report_with(states: &MonitorStates, agent: &str, seq: u64, expiry: Option<i64>) {
    let identity = Identity {
        agent: agent.into(),
        region: agent.into(),
        provider: agent.into(),
        is_private: false,
    };
    let context = RecordContext {
        identity: &identity,
        boot_id: "boot",
        seq,
        received: now(),
        observed: now(),
        started_at: telemetry::clock::wall(),
        is_live: true,
        is_replayed: false,
    };
    let mut record = v1::ProbeOutcome {
        monitor_id: "docs".into(),
        generation: 1,
        started_at_us: seq,
        total_us: 20_000,
        ..Default::default()
    };
    if let Some(expiry) = expiry {
        record.answerer.get_or_insert_default().certificate_ends_at = expiry;
    }
    rpc::convert::outcome_into(&Outcome::Ok, &mut record);
    states.apply_outcome(&context, &record).unwrap();
    states.handle_timeout(now());
}

/// Returns the states of an owner whose monitor `docs` is up for three agents.
fn owner_states() -> Arc<MonitorStates> {
    let (states, agents) = (states(), ["a", "b", "c"]);
    states.set(&monitor("docs"), now());
    let witnesses = agents.iter().zip(0..).map(|(agent, index)| Witness {
        agent: (*agent).to_owned(),
        region: (*agent).to_owned(),
        provider: (*agent).to_owned(),
        place: Some(Place {
            latitude: 30_000 * index,
            longitude: -5,
        }),
        ..Witness::default()
    });
    states.assign("docs", witnesses.collect(), now());
    for agent in agents {
        states.apply_hello(agent, &[], now());
        report(&states, agent, 1, 5000);
    }
    states
}

/// Returns an owner of `docs`, and the reader of a leader that has declared `names`.
fn cluster(names: &[&str]) -> (Arc<Owner>, StatusReader) {
    let owner = Arc::new(Owner {
        states: owner_states(),
        is_down: AtomicBool::new(false),
    });
    let summaries = Arc::<Summaries>::default();
    for name in names {
        summaries.declare(&monitor(name), 0);
    }
    let leader = StatusReader::remote(states(), summaries, owner.clone());
    (owner, leader)
}

#[tokio::test]
async fn summary_changes_with_the_certificate_but_not_with_every_result() {
    let states = owner_states();
    let changes = states.summaries().subscribe();
    let summary = changes.drain(9).remove(0).1;
    assert_eq!((summary.verdict, summary.is_probed), (Verdict::Up, true));
    assert_eq!(summary.certificate_expires_at, Some(5000));

    report(&states, "a", 2, 5000);
    assert_eq!(changes.drain(9), []);
    report(&states, "b", 2, 4000);
    assert_eq!(changes.drain(9)[0].1.certificate_expires_at, Some(4000));
    states.remove("docs");
    assert!(!states.summaries().has("docs"));
}

/// A short replay contains only results that omit their unchanged responder.
#[tokio::test]
async fn results_without_a_responder_do_not_show_that_there_is_no_certificate() {
    let (witnesses, states) = (owner_states().witnesses("docs").unwrap(), states());
    states.set(&monitor("docs"), now());
    states.assign("docs", witnesses, now());
    for agent in ["a", "b", "c"] {
        states.apply_hello(agent, &[], now());
        report_with(&states, agent, 1, None);
    }
    let changes = states.summaries().subscribe();
    let summary = changes.drain(9).remove(0).1;
    assert_eq!((summary.verdict, summary.is_probed), (Verdict::Up, false));
    report(&states, "a", 2, 5000);
    assert!(changes.drain(9)[0].1.is_probed);
}

#[tokio::test]
async fn remote_detail_equals_the_local_one() {
    let (owner, leader) = cluster(&["docs"]);
    // The sighting of an agent that is not assigned must not count on either side.
    owner.states.change_contract("docs", |contract| {
        for agent in ["a", "gone"] {
            let sighting = Sighting {
                fingerprint: None,
                unfit: Some("too_large".to_owned()),
                region: agent.to_owned(),
                credential: String::new(),
                generation: 1,
                at_ms: 1,
                since_ms: 1,
                judged: None,
                is_live: true,
            };
            contract.handle_sighting(agent, sighting, None, 1);
        }
    });
    let (id, twin) = (monitor("docs").id, monitor("inside").id);
    let local = StatusReader::local(owner.states.clone());
    let local = local.detail(&id, Some(&twin)).await.unwrap().unwrap();
    let remote = leader.detail(&id, Some(&twin)).await.unwrap().unwrap();
    assert_eq!(remote.verdict.verdict, Verdict::Up);
    assert_eq!(remote.verdict.evidence.ok, local.verdict.evidence.ok);
    assert_eq!(remote.witnesses, local.witnesses);
    assert_eq!(remote.twin, local.twin);
    assert_eq!(remote.regions[0].agents, local.regions[0].agents);
    assert!(remote.last_probes["a"].observed >= local.last_probes["a"].observed);
    let (remote, local) = (remote.contract.unwrap(), local.contract.unwrap());
    let agents = |contract: &contract::Standing| contract.groups()[0].agents.len();
    assert_eq!((agents(&remote), agents(&local)), (1, 1));
}

#[tokio::test]
async fn detail_from_another_release_can_lack_findings_or_have_unknown_symptoms() {
    let reader = StatusReader::local(owner_states());
    let mut sent = serde_json::json!(reader.detail(&monitor("docs").id, None).await.unwrap());
    let received = |sent: &serde_json::Value| -> MonitorDetail {
        serde_json::from_str(&sent.to_string()).unwrap()
    };
    assert_eq!(sent.get("network_findings"), None);
    assert_eq!(received(&sent).network_findings, []);
    sent["network_findings"] = serde_json::json!([{
        "symptom": "added_later", "since": "2026-01-01T00:00:00Z", "place": "everywhere",
        "agents": ["a"], "addresses": ["192.0.2.1"], "summary": "",
    }]);
    let forwarded = received(&serde_json::json!(received(&sent)));
    assert_eq!(forwarded.network_findings[0].symptom, "added_later");
}

#[tokio::test]
async fn declared_monitor_is_unavailable_until_its_owner_answers() {
    let (owner, leader) = cluster(&["docs", "new"]);
    let exists = async |name| {
        let detail = leader.detail(&monitor(name).id, None).await;
        detail.map(|detail| detail.is_some())
    };
    assert_eq!(exists("docs").await, Ok(true));
    assert_eq!(exists("new").await, Err(Unavailable));
    assert_eq!(exists("other").await, Ok(false));
    owner.is_down.store(true, Ordering::Relaxed);
    assert_eq!(exists("docs").await, Err(Unavailable));
    assert_eq!(exists("other").await, Ok(false));
}

/// Several owners, of which the one that has a monitor answers for it.
#[derive(Debug)]
struct Owners(Vec<Arc<MonitorStates>>);

impl RemoteDetails for Owners {
    fn details<'a>(&'a self, requests: &'a [DetailRequest]) -> BoxFuture<'a, Vec<DetailResult>> {
        let detail = |request: &DetailRequest| {
            let mut owners = self.0.iter();
            let found = owners.find_map(|it| MonitorDetail::read(it, request, now()));
            found.map(Some).ok_or(Unavailable)
        };
        std::future::ready(Vec::from_iter(requests.iter().map(detail))).boxed()
    }

    fn stored_before(&self) -> Ms {
        0
    }

    fn last_evidence(&self) -> Option<Ms> {
        None
    }
}

#[tokio::test]
async fn detail_compares_with_a_twin_on_another_replica() {
    let (outside, summaries) = (states(), Arc::<Summaries>::default());
    outside.set(&monitor("public"), now());
    for name in ["public", "docs", "unserved"] {
        summaries.declare(&monitor(name), 0);
    }
    let owners = Arc::new(Owners(vec![outside, owner_states()]));
    let leader = StatusReader::remote(states(), summaries, owners);
    let table = [
        ("docs", Some(Verdict::Up)),
        ("unserved", Some(Verdict::Unknown)),
        ("missing", None),
    ];
    for (twin, verdict) in table {
        let (id, twin) = (monitor("public").id, monitor(twin).id);
        let detail = leader.detail(&id, Some(&twin)).await.unwrap().unwrap();
        assert_eq!(detail.twin.unwrap().0.verdict, verdict.map(Into::into));
    }
}

/// Owners of which the one that has the monitor `frozen` never replies.
#[derive(Debug)]
struct Frozen(Owners);

impl RemoteDetails for Frozen {
    fn details<'a>(&'a self, requests: &'a [DetailRequest]) -> BoxFuture<'a, Vec<DetailResult>> {
        if requests.iter().any(|it| it.monitor.as_str() == "frozen") {
            return std::future::pending().boxed();
        }
        self.0.details(requests)
    }

    fn stored_before(&self) -> Ms {
        0
    }

    fn last_evidence(&self) -> Option<Ms> {
        None
    }
}

#[tokio::test]
async fn frozen_replica_does_not_cost_the_replies_of_the_others() {
    let summaries = Arc::<Summaries>::default();
    let requests = ["frozen", "docs"].map(|name| {
        summaries.declare(&monitor(name), 0);
        DetailRequest {
            monitor: monitor(name).id,
            twin: None,
            with_failures: false,
            is_brief: false,
        }
    });
    assert_ne!(requests[0].monitor.shard(), requests[1].monitor.shard());
    let owners = Arc::new(Frozen(Owners(vec![owner_states()])));
    let leader = StatusReader::remote(states(), summaries, owners);
    let timeout = Duration::from_millis(10);
    let results = leader.details_within(&requests, timeout).await;
    assert!(
        matches!(results[..], [Err(Unavailable), Ok(Some(_))]),
        "{results:?}"
    );
}
