use std::collections::BTreeSet;
use std::time::Duration;

use contract::Surface;
use model::contract::{ChangeClass, PinnedBy};
use model::{Monitor, MonitorDefinition};
use serde_json::json;
use verdict::Witness;

use super::uploads::{MAX_REQUESTS_PER_HOUR, MAX_UPLOADS};
use super::*;
use crate::base::clock::MonotonicClock;
use crate::fleet::connections::Identity;

struct Fixture {
    states: MonitorStates,
    now: Instant,
    is_live: bool,
}

fn monitor(generation: u64, contract: ContractSpec) -> Monitor {
    let mut spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    spec.contract = contract;
    Monitor {
        id: "docs".parse().unwrap(),
        generation,
        spec,
    }
}

fn fixture() -> Fixture {
    #[expect(
        clippy::disallowed_methods,
        reason = "any instant will do as the origin"
    )]
    let now = Instant::now();
    let states = MonitorStates::new(MonotonicClock::new(
        now,
        "2026-01-01T00:00:00Z".parse().unwrap(),
    ));
    states.set(&monitor(1, ContractSpec::default()), now);
    let fixture = Fixture {
        states,
        now,
        is_live: true,
    };
    fixture.assign("docs", &["eu-1", "eu-2"]);
    fixture
}

fn surface(description: &str) -> Surface {
    let tool = json!({ "name": "a", "description": description, "inputSchema": {} });
    Surface::new(&[tool], None).unwrap()
}

fn digest(surface: &Surface) -> Vec<u8> {
    contract::digest_of(surface.fingerprint()).unwrap()
}

fn record(surface: &Surface) -> v1::SurfaceSeen {
    v1::SurfaceSeen {
        monitor_id: "docs".into(),
        generation: 1,
        fingerprint: digest(surface),
        tools: 1,
        is_sendable: true,
        credential: "authorization".into(),
        server_name: "docs\u{1b}[31m".into(),
        ..Default::default()
    }
}

impl Fixture {
    fn sees(&mut self, agent: &str, record: &v1::SurfaceSeen) -> Result<(), ConvertError> {
        self.now += Duration::from_secs(5);
        let identity = Identity {
            agent: agent.into(),
            region: "eu".into(),
            provider: "p".into(),
            is_private: false,
        };
        let context = RecordContext {
            identity: &identity,
            boot_id: "boot",
            seq: 1,
            received: self.now,
            observed: self.now,
            started_at: jiff::Timestamp::UNIX_EPOCH,
            is_live: self.is_live,
            is_replayed: false,
        };
        self.states.apply_surface_seen(&context, record)
    }

    fn assign(&self, monitor: &str, agents: &[&str]) {
        let witness = |agent: &&str| Witness {
            agent: (*agent).to_owned(),
            region: "eu".to_owned(),
            provider: "p".to_owned(),
            ..Witness::default()
        };
        let witnesses = agents.iter().map(witness).collect();
        self.states.assign(monitor, witnesses, self.now);
    }

    /// Returns the next tool list request for `docs`.
    fn next_request(&self) -> Option<(String, String)> {
        self.states.next_tool_list_request("docs", self.now)
    }

    fn standing(&self) -> Standing {
        self.states.contract("docs").unwrap()
    }

    /// Uploads a tool list in parts of `bytes` bytes. Returns it if it was accepted.
    fn upload(&self, agent: &str, surface: &Surface, bytes: usize) -> Option<ReceivedToolList> {
        for part in parts(surface, bytes).into_iter().rev() {
            self.states.apply_surface_part(agent, part).unwrap();
        }
        self.states.contract_queue.poll_tool_list()
    }

    fn hold(&self, surface: &Surface) {
        let fingerprint = surface.fingerprint();
        self.states.change_contract("docs", |standing| {
            let known = standing.entry(fingerprint).unwrap().clone();
            standing.handle_held(known, 9);
        });
    }
}

fn parts(surface: &Surface, bytes: usize) -> Vec<v1::SurfacePart> {
    let packed = surface.pack();
    let pieces: Vec<&[u8]> = packed.chunks(bytes).collect();
    let part = |(n, data): (usize, &&[u8])| v1::SurfacePart {
        monitor_id: "docs".into(),
        fingerprint: digest(surface),
        part: u32::try_from(n).unwrap(),
        parts: u32::try_from(pieces.len()).unwrap(),
        data: data.to_vec(),
    };
    pieces.iter().enumerate().map(part).collect()
}

#[test]
fn first_tool_list_is_pinned_requested_in_turn_and_reassembled() {
    let mut fixture = fixture();
    let kind = surface("kind");
    fixture.sees("eu-1", &record(&kind)).unwrap();
    fixture.sees("eu-2", &record(&kind)).unwrap();
    let standing = fixture.standing();
    let pin = standing.pin().unwrap();
    assert_eq!(
        (&pin.fingerprint[..], pin.by),
        (kind.fingerprint(), PinnedBy::FirstSeen)
    );
    let server = standing.known()[0].seen.server.clone().unwrap();
    assert!(!server.name.contains('\u{1b}'), "{server:?}");
    assert_eq!(
        fixture.states.contract_queue.poll_changed().as_deref(),
        Some("docs")
    );

    let ask = Fixture::next_request;
    let of = |agent: &str| Some((kind.fingerprint().to_owned(), agent.to_owned()));
    assert_eq!(ask(&fixture), of("eu-1"));
    assert_eq!(ask(&fixture), None, "the last request was recent");
    fixture.now += Duration::from_secs(60);
    assert_eq!(ask(&fixture), of("eu-2"), "the first agent did not respond");

    let late = fixture.upload("eu-1", &kind, 10);
    assert!(late.is_none(), "another agent has been asked since");
    let complete = fixture.upload("eu-2", &kind, 10).unwrap();
    let from = (&complete.source.monitor[..], &complete.source.agent[..]);
    assert_eq!((from, complete.compressed), (("docs", "eu-2"), kind.pack()));
    let again = fixture.upload("eu-2", &kind, 10);
    assert!(again.is_none(), "the request has been answered");
    fixture.hold(&kind);
    fixture.now += Duration::from_secs(60);
    assert_eq!(ask(&fixture), None);
    assert!(
        fixture.upload("eu-2", &kind, 10).is_none(),
        "already stored"
    );
}

#[test]
fn accepts_only_the_requested_list_from_the_requested_agent() {
    let mut fixture = fixture();
    let (kind, mean) = (surface("kind"), surface("mean"));
    fixture.sees("eu-1", &record(&kind)).unwrap();
    fixture.sees("eu-2", &record(&mean)).unwrap();
    let partial = |fixture: &Fixture| fixture.states.contract_queue.uploads.lock().partial.len();
    assert!(fixture.upload("eu-1", &kind, 10).is_none(), "not requested");
    assert_eq!(
        fixture.next_request(),
        Some((kind.fingerprint().to_owned(), "eu-1".to_owned()))
    );
    for (agent, surface) in [("eu-2", &kind), ("eu-1", &mean), ("us-9", &kind)] {
        assert!(fixture.upload(agent, surface, 10).is_none(), "{agent}");
        assert_eq!(partial(&fixture), 0, "{agent}");
    }
    // An agent that keeps changing the number of parts still has only one upload in progress.
    for bytes in 10..20 {
        let first = parts(&kind, bytes).remove(0);
        fixture.states.apply_surface_part("eu-1", first).unwrap();
        assert_eq!(partial(&fixture), 1);
    }
    assert!(fixture.upload("eu-1", &kind, 10).is_some());
}

#[test]
fn ignores_unassigned_agents_and_earlier_agent_processes() {
    let mut fixture = fixture();
    fixture.sees("us-9", &record(&surface("mean"))).unwrap();
    fixture.is_live = false;
    fixture.sees("eu-1", &record(&surface("mean"))).unwrap();
    fixture.is_live = true;
    assert_eq!(fixture.standing().pin(), None);
    assert!(fixture.standing().known().is_empty());
    let kind = surface("kind");
    fixture.sees("eu-1", &record(&kind)).unwrap();
    let standing = fixture.standing();
    assert_eq!(standing.pin().unwrap().fingerprint, kind.fingerprint());
    // A monitor without assigned agents ignores all sightings.
    let mut other = monitor(1, ContractSpec::default());
    other.id = "other".parse().unwrap();
    fixture.states.set(&other, fixture.now);
    let mut seen = record(&kind);
    seen.monitor_id = "other".into();
    fixture.sees("eu-1", &seen).unwrap();
    assert!(fixture.states.contract("other").unwrap().pin().is_none());
}

#[test]
fn frequently_changing_monitor_does_not_starve_others() {
    let fixture = fixture();
    while fixture.states.contract_queue.poll_changed().is_some() {}
    let marks = |monitor| fixture.states.contract_queue.mark(monitor);
    ["a", "b", "c"].into_iter().for_each(marks);
    let mut polled = Vec::new();
    for _ in 0..5 {
        polled.extend(fixture.states.contract_queue.poll_changed());
        marks("a");
    }
    assert_eq!(polled, ["a", "b", "c", "a", "a"]);
}

#[test]
fn writes_are_rate_limited_if_only_sightings_change() {
    let mut fixture = fixture();
    let sees = |fixture: &mut Fixture, n: u32| {
        fixture
            .sees("eu-1", &record(&surface(&n.to_string())))
            .unwrap();
        let is_time = fixture.states.should_persist_contract("docs", fixture.now);
        if is_time {
            let revision = fixture.standing().revision();
            fixture
                .states
                .contract_persisted("docs", revision, fixture.now);
        }
        is_time
    };
    // Each sighting advances the clock by 5 s.
    let written = [0, 1, 2, 3, 4].map(|n| sees(&mut fixture, n));
    assert_eq!(written, [true, false, true, false, true]);
    assert!(!sees(&mut fixture, 5));
    while fixture.states.contract_queue.poll_changed().is_some() {}
    fixture.states.mark_incomplete_contracts();
    assert_eq!(
        fixture.states.contract_queue.poll_changed().as_deref(),
        Some("docs")
    );
    let now = fixture.now;
    fixture.states.change_contract("docs", |standing| {
        let fingerprint = surface("5").fingerprint().to_owned();
        standing.approve(&fingerprint, "ann", None, 1).unwrap();
    });
    assert!(
        fixture.states.should_persist_contract("docs", now),
        "an approval is stored at once"
    );
    assert!(
        fixture.states.should_persist_contract("docs", now),
        "it stays due until it is stored"
    );
}

#[test]
fn tool_list_requests_are_limited_per_hour() {
    let mut fixture = fixture();
    let mut asked = 0;
    for n in 0..60 {
        fixture
            .sees("eu-1", &record(&surface(&n.to_string())))
            .unwrap();
        fixture.now += Duration::from_secs(55);
        asked += usize::from(
            fixture
                .states
                .next_tool_list_request("docs", fixture.now)
                .is_some(),
        );
    }
    assert_eq!(asked, MAX_REQUESTS_PER_HOUR);
}

#[test]
fn lists_that_change_in_every_probe_are_sampled_from_each_agent_every_five_minutes() {
    let mut fixture = fixture();
    fixture
        .states
        .change_contract("docs", |standing| contract::set_sampled(standing, true));
    let mut requests = Vec::new();
    // Each report of an agent takes 5 s.
    for second in (0..3 * 3600).step_by(10) {
        let list = |agent: &str| surface(&format!("{agent} {second}"));
        for agent in ["eu-1", "eu-2"] {
            fixture.sees(agent, &record(&list(agent))).unwrap();
        }
        if let Some((_, agent)) = fixture.states.next_tool_list_request("docs", fixture.now) {
            fixture.hold(&list(&agent));
            fixture.states.tool_list_received("docs");
            requests.push((second, agent));
        }
    }

    assert!(requests.len() <= 4 * MAX_REQUESTS_PER_HOUR, "{requests:?}");
    for pair in requests[MAX_REQUESTS_PER_HOUR..].windows(2) {
        assert!(
            pair[1].0 - pair[0].0 <= 300 && pair[0].1 != pair[1].1,
            "{requests:?}"
        );
    }
}

#[test]
fn severe_change_degrades_outcomes_of_agents_that_see_it() {
    let mut fixture = fixture();
    let (kind, mean) = (surface("kind"), surface("mean"));
    fixture.sees("eu-1", &record(&kind)).unwrap();
    fixture.sees("eu-2", &record(&kind)).unwrap();
    fixture.sees("eu-2", &record(&mean)).unwrap();
    fixture.hold(&kind);
    fixture.hold(&mean);
    let effective = |fixture: &Fixture, agent: &str, outcome: &Outcome| {
        let state = fixture.states.lock();
        let contract = &state.monitors.get("docs").unwrap().contract;
        contract.degrade_on_drift(agent, outcome.clone())
    };
    assert_eq!(
        effective(&fixture, "eu-2", &Outcome::Ok),
        Outcome::Ok,
        "not compared yet"
    );
    fixture.states.change_contract("docs", |standing| {
        let class = Some(ChangeClass::SecurityRelevant);
        standing.judge(kind.fingerprint(), mean.fingerprint(), class);
    });
    let checks = vec![CheckId::ContractBaseline];
    assert_eq!(effective(&fixture, "eu-1", &Outcome::Ok), Outcome::Ok);
    assert_eq!(
        effective(&fixture, "eu-2", &Outcome::Ok),
        Outcome::Degraded { checks }
    );
    let inconclusive = Outcome::Inconclusive {
        reason: model::Reason::Cancelled,
    };
    assert_eq!(effective(&fixture, "eu-2", &inconclusive), inconclusive);
    let never = ContractSpec {
        degrade_on: BTreeSet::new(),
        ..ContractSpec::default()
    };
    fixture.states.set(&monitor(1, never), fixture.now);
    assert_eq!(effective(&fixture, "eu-2", &Outcome::Ok), Outcome::Ok);
    let summaries = tools_summaries(&fixture.states);
    assert_eq!(
        summaries[0].drift,
        Some(Some(ChangeClass::SecurityRelevant))
    );
    assert_eq!((summaries[0].tools["eu"], summaries[0].changes), (1, 1));
}

fn tools_summaries(states: &MonitorStates) -> Vec<ToolsSummary> {
    let summaries = states.scan(|_, entry, _| entry.contract.tools_summary());
    summaries.flatten().collect()
}

#[test]
fn ignores_sightings_if_unwatched_or_from_another_generation() {
    let mut fixture = fixture();
    let kind = surface("kind");
    let mut old = record(&kind);
    old.generation = 0;
    fixture.sees("eu-1", &old).unwrap();
    assert!(fixture.standing().pin().is_none());
    fixture.sees("eu-1", &record(&kind)).unwrap();
    assert!(fixture.standing().pin().is_some());
    let off = ContractSpec {
        watch: false,
        ..ContractSpec::default()
    };
    fixture.states.set(&monitor(2, off), fixture.now);
    assert!(fixture.states.contract("docs").is_none());
    let mut new = record(&kind);
    new.generation = 2;
    fixture.sees("eu-1", &new).unwrap();
    assert!(tools_summaries(&fixture.states).is_empty());
    fixture
        .states
        .set(&monitor(3, ContractSpec::default()), fixture.now);
    assert!(fixture.standing().sightings().is_empty());
}

#[test]
fn unassigning_an_agent_discards_its_sighting() {
    let mut fixture = fixture();
    fixture.sees("eu-1", &record(&surface("kind"))).unwrap();
    fixture.sees("eu-2", &record(&surface("mean"))).unwrap();
    assert!(fixture.standing().is_drifting());
    fixture.assign("docs", &["eu-1"]);
    assert!(!fixture.standing().is_drifting());
}

#[test]
fn contract_that_is_restored_after_the_assignment_ignores_unassigned_agents() {
    let mut before = fixture();
    before.sees("eu-1", &record(&surface("kind"))).unwrap();
    before.sees("eu-2", &record(&surface("mean"))).unwrap();
    let stored = serde_json::to_vec(&before.standing()).unwrap();

    let after = fixture();
    after.assign("docs", &["eu-1"]);
    let stored = serde_json::from_slice(&stored).unwrap();
    after.states.restore_contract("docs", stored, after.now);
    assert_eq!(after.standing().pin(), before.standing().pin());
    assert!(!after.standing().is_drifting());
}

#[test]
fn invalid_records_are_rejected_with_the_field_name() {
    type Break<T> = fn(&mut T);
    let seen: [(Break<v1::SurfaceSeen>, &str); 3] = [
        (|r| r.monitor_id.clear(), "monitor_id"),
        (|r| r.fingerprint.truncate(31), "fingerprint"),
        (|r| r.unfit = "ugly".into(), "unfit"),
    ];
    let mut fixture = fixture();
    let kind = surface("kind");
    for (break_it, field) in seen {
        let mut record = record(&kind);
        break_it(&mut record);
        assert_eq!(fixture.sees("eu-1", &record).unwrap_err().field, field);
    }
    let part: [(Break<v1::SurfacePart>, &str); 7] = [
        (|p| p.monitor_id = "a b".into(), "monitor_id"),
        (|p| p.fingerprint.clear(), "fingerprint"),
        (|p| p.parts = 0, "parts"),
        (|p| p.parts = 100_000, "parts"),
        (|p| p.part = p.parts, "parts"),
        (|p| p.data.clear(), "data"),
        (|p| p.data = vec![0; 10_000], "data"),
    ];
    fixture.sees("eu-1", &record(&kind)).unwrap();
    for (break_it, field) in part {
        let mut part = parts(&kind, 10).remove(0);
        break_it(&mut part);
        assert_eq!(
            fixture
                .states
                .apply_surface_part("eu-1", part)
                .unwrap_err()
                .field,
            field
        );
    }
    assert!(fixture.states.contract_queue.poll_tool_list().is_none());
}

/// Creates monitors, and uploads the first `sent_parts` parts of the tool list of each.
fn upload_for_many(monitors: usize, sent_parts: usize) -> (Fixture, Vec<String>) {
    let mut fixture = fixture();
    let surface = surface("kind");
    let names: Vec<String> = (0..monitors).map(|n| format!("docs-{n}")).collect();
    for name in &names {
        let mut one = monitor(1, ContractSpec::default());
        one.id = name.parse().unwrap();
        fixture.states.set(&one, fixture.now);
        fixture.assign(name, &["eu-1"]);
        let mut seen = record(&surface);
        seen.monitor_id.clone_from(name);
        fixture.sees("eu-1", &seen).unwrap();
        assert!(
            fixture
                .states
                .next_tool_list_request(name, fixture.now)
                .is_some()
        );
        for mut part in parts(&surface, 10).into_iter().take(sent_parts) {
            part.monitor_id.clone_from(name);
            fixture.states.apply_surface_part("eu-1", part).unwrap();
        }
    }
    (fixture, names)
}

#[test]
fn a_burst_of_small_tool_lists_is_kept() {
    let (fixture, names) = upload_for_many(500, usize::MAX);
    let received = std::iter::from_fn(|| fixture.states.contract_queue.poll_tool_list());
    assert_eq!(Vec::from_iter(received.map(|it| it.source.monitor)), names);
}

#[test]
fn concurrent_uploads_are_limited() {
    let (fixture, names) = upload_for_many(2 * MAX_UPLOADS, 1);
    assert_eq!(
        fixture.states.contract_queue.uploads.lock().partial.len(),
        MAX_UPLOADS
    );
    for name in &names {
        fixture.states.remove(name);
    }
    let queue = &fixture.states.contract_queue;
    assert!(queue.uploads.lock().partial.is_empty() && queue.poll_changed().is_none());
}
