//! Older agents stand in while no live agent can apply all settings of a monitor.

use model::verdict::Verdict;
use model::{Failure, MonitorDefinition, Outcome, Phase, Reason, Step};
use rpc::{convert, unknown_options, v1};
use serde_json::{Value, json};

use super::*;
use crate::fleet::connections::Identity;
use crate::scheduling::assignment::StoredPlacement;
use crate::status::monitor_states::RecordContext;

const OLDER: [&str; 2] = ["old-1", "old-2"];
const CURRENT: &str = "new";

/// A coordinator with the monitor `docs`, and scripted agents.
struct Scene {
    fixture: Fixture,
    live: BTreeSet<&'static str>,
    seq: u64,
}

fn now() -> std::time::Instant {
    tokio::time::Instant::now().into_std()
}

fn identity(agent: &str) -> Identity {
    Identity {
        agent: agent.into(),
        region: agent.into(),
        provider: agent.into(),
        is_private: false,
    }
}

fn all_added_fields() -> Vec<&'static str> {
    unknown_options(&v1::WatchHello::default())
}

fn failure(step: Step, reason: Reason) -> Outcome {
    Outcome::of_failure(Failure {
        step,
        phase: Phase::Connect,
        reason,
    })
}

fn needs_json_path() -> Value {
    let assertion = json!({ "json_path": "$.status", "equals": "ok" });
    json!({ "calls": [{ "name": "search", "expect": { "assert": [assertion] } }] })
}

impl Scene {
    /// Starts with the older agents and a monitor that has these fields.
    async fn start(mut fields: Value) -> Self {
        let mut scene = Self {
            fixture: Fixture::with_agents(&[], u32::MAX).await,
            live: BTreeSet::new(),
            seq: 0,
        };
        for agent in OLDER {
            scene.connect(agent, all_added_fields()).await;
        }

        fields["url"] = json!("https://a/mcp");
        fields["interval"] = json!("10s");
        let definition: MonitorDefinition = model::fields::read(fields).unwrap();
        scene.fixture.put("docs", definition).await;
        scene
    }

    async fn connect(&mut self, agent: &'static str, unsupported: Vec<&'static str>) {
        let Assigner { fleet, states, .. } = &self.fixture.assigner;
        fleet.stream_opened(&identity(agent), "", now());
        fleet.set_unsupported_fields(agent, unsupported);
        states.apply_hello(agent, &["a", "b", "c"].map(String::from), now());

        self.live.insert(agent);
        self.fixture.set_enrolled(agent, true).await;
    }

    fn assigned(&self) -> Vec<String> {
        let assignments = &self.fixture.assigner.assignments;
        let mut agents = assignments.watchers(&"docs".parse().unwrap()).unwrap();
        agents.sort();
        agents
    }

    /// Returns the probe that an older agent is sent.
    async fn older_probe(&self) -> Option<v1::ProbeSpec> {
        let (assigner, credentials) = (&self.fixture.assigner, &self.fixture.credentials);
        let mut stream = SentSchedule::new(assigner, credentials, OLDER[0], all_added_fields());
        snapshot(&mut stream).await.remove("docs")?.probe
    }

    /// Lets the live agents report `outcome` for 5 minutes, and returns the verdict.
    async fn run(&mut self, outcome: &Outcome) -> Verdict {
        for _ in 0..30 {
            tokio::time::advance(Duration::from_secs(10)).await;
            let assigner = &self.fixture.assigner;
            for agent in &self.live {
                assigner.fleet.record_activity(agent, None, now());
                assigner.states.record_activity(agent, now());
            }
            assigner.reassign(false).await.unwrap();

            for agent in self.assigned() {
                if self.live.contains(agent.as_str()) {
                    self.report(&agent, outcome).await;
                }
            }
            self.fixture.assigner.states.handle_timeout(now());
        }

        let view = self.fixture.assigner.states.view("docs", now());
        view.unwrap().verdict.verdict
    }

    async fn report(&mut self, agent: &str, outcome: &Outcome) {
        self.seq += 1;
        let identity = identity(agent);
        let context = RecordContext {
            identity: &identity,
            boot_id: "boot",
            seq: self.seq,
            received: now(),
            observed: now(),
            started_at: jiff::Timestamp::UNIX_EPOCH,
            is_live: true,
            is_replayed: false,
        };
        let monitor = self.fixture.memory.monitor(&"docs".parse().unwrap()).await;
        let mut record = v1::ProbeOutcome {
            monitor_id: "docs".into(),
            generation: monitor.unwrap().unwrap().generation,
            started_at_us: self.seq,
            total_us: 20_000,
            ..Default::default()
        };
        convert::outcome_into(outcome, &mut record);
        if matches!(outcome, Outcome::Failed(failure) if failure.step == Step::ToolsCall) {
            record.failed_tool = "search".into();
        }
        if matches!(outcome, Outcome::Degraded { .. }) {
            record.unchecked_tools = vec!["search".into()];
        }

        let states = &self.fixture.assigner.states;
        states.apply_outcome(&context, &record).unwrap();
        if matches!(outcome, Outcome::Failed(_)) {
            let self_test = v1::Attestation {
                monitor_id: "docs".into(),
                of_seq: self.seq,
                canaries_asked: 0b111,
                canaries_ok: 0b111,
                ..Default::default()
            };
            states.apply_attestation(&context, &self_test).unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn stand_ins_report_and_end_a_refused_connection() {
    let mut scene = Scene::start(needs_json_path()).await;
    let refused = failure(Step::Discover, Reason::TcpRefused);

    assert_eq!(scene.run(&Outcome::Ok).await, Verdict::Up);
    assert_eq!(scene.run(&refused).await, Verdict::Outage);
    assert_eq!(scene.run(&Outcome::Ok).await, Verdict::Up);
}

#[tokio::test(start_paused = true)]
async fn stand_ins_end_no_outage_that_they_cannot_judge() {
    let reads = json!({ "read_resources": ["file:///a"] });
    let mut with_rule = needs_json_path();
    with_rule["policy"] = json!({ "rule": "k_of_n", "quorum": 1 });

    for (fields, step, reason) in [
        (needs_json_path(), Step::ToolsCall, Reason::ToolError),
        (with_rule, Step::ToolsCall, Reason::ToolError),
        (reads, Step::ResourcesList, Reason::TcpReset),
    ] {
        let mut scene = Scene::start(fields).await;
        scene.connect(CURRENT, Vec::new()).await;
        assert_eq!(scene.run(&failure(step, reason)).await, Verdict::Outage);

        scene.live.remove(CURRENT);
        assert_eq!(scene.run(&Outcome::Ok).await, Verdict::Outage);
        assert_eq!(scene.assigned(), OLDER);

        // The successes from before an upgrade prove nothing afterwards either.
        for agent in OLDER {
            scene.connect(agent, Vec::new()).await;
        }
        let states = &scene.fixture.assigner.states;
        states.handle_timeout(now());
        let verdict = states.view("docs", now()).unwrap().verdict.verdict;
        assert_eq!(verdict, Verdict::Outage);

        assert_eq!(scene.run(&Outcome::Ok).await, Verdict::Up);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wider_outage_does_not_let_stand_ins_end_a_tools_outage() {
    let mut scene = Scene::start(needs_json_path()).await;
    let broken_tool = failure(Step::ToolsCall, Reason::ToolError);
    let refused = failure(Step::Discover, Reason::TcpRefused);

    for outcome in [broken_tool, refused, Outcome::Ok] {
        assert_eq!(scene.run(&outcome).await, Verdict::Outage, "{outcome:?}");
    }

    scene.connect(CURRENT, Vec::new()).await;
    assert_eq!(scene.run(&Outcome::Ok).await, Verdict::Up);
}

#[tokio::test(start_paused = true)]
async fn an_unchecked_result_ends_every_outage_except_that_of_a_wrong_result() {
    let unchecked = Outcome::Degraded {
        checks: vec![model::CheckId::CallExpected],
    };
    for (reason, ends) in [
        (Reason::ToolError, true),
        (Reason::ToolOutputInvalid, false),
    ] {
        let mut scene = Scene::start(needs_json_path()).await;
        scene.connect(CURRENT, Vec::new()).await;
        assert_eq!(scene.run(&unchecked).await, Verdict::Degraded);

        let broken = failure(Step::ToolsCall, reason);
        assert_eq!(scene.run(&broken).await, Verdict::Outage);
        let verdict = scene.run(&unchecked).await;
        assert_eq!(
            matches!(verdict, Verdict::Degraded | Verdict::Up),
            ends,
            "{verdict}"
        );

        let refused = failure(Step::Discover, Reason::TcpRefused);
        assert_eq!(scene.run(&refused).await, Verdict::Outage);
        assert_eq!(scene.run(&Outcome::Ok).await, Verdict::Up);
    }
}

#[tokio::test(start_paused = true)]
async fn stand_ins_probe_only_while_no_capable_agent_is_live() {
    let mut scene = Scene::start(needs_json_path()).await;
    assert_eq!(scene.assigned(), OLDER);

    scene.connect(CURRENT, Vec::new()).await;
    assert_eq!(scene.assigned(), [CURRENT]);
    assert_eq!(scene.older_probe().await, None);

    scene.live.remove(CURRENT);
    assert_eq!(scene.run(&Outcome::Ok).await, Verdict::Up);
    assert_eq!(scene.assigned(), OLDER);

    scene.connect(CURRENT, Vec::new()).await;
    assert_eq!(scene.assigned(), [CURRENT]);

    scene.fixture.set_enrolled(CURRENT, false).await;
    assert_eq!(scene.assigned(), OLDER);
}

#[tokio::test(start_paused = true)]
async fn stand_ins_continue_after_a_restart_and_on_another_replica() {
    let mut scene = Scene::start(needs_json_path()).await;
    scene.connect(CURRENT, Vec::new()).await;
    scene.live.remove(CURRENT);
    scene.run(&Outcome::Ok).await;

    scene.fixture = Fixture::start(scene.fixture.memory.clone(), u32::MAX).await;
    assert_eq!(scene.assigned(), OLDER);
    assert!(scene.older_probe().await.is_some());

    let store = &scene.fixture.assigner.store;
    let roster = crate::identity::roster::members(store).await.unwrap();
    let placement = StoredPlacement::load(store, roster, &Fleet::default()).await;
    let ids = ["docs".parse().unwrap()];
    let updates = placement.unwrap().read(store, &ids).await.unwrap();
    let agents = &json!(updates[0][2])["Agents"];
    assert_eq!(agents["witnesses"].as_array().unwrap().len(), 2);
    assert_eq!(agents["unjudged_steps"], json!(["tools_call"]));

    scene.connect(CURRENT, Vec::new()).await;
    assert_eq!(scene.assigned(), [CURRENT]);
}

#[tokio::test(start_paused = true)]
async fn a_stand_in_gets_only_the_conditions_that_it_knows() {
    let assertions = json!([
        { "json_path": "$.status", "equals": "ok" },
        { "path": "$.a", "not_contains": "error" },
        { "path": "$.b", "not_contains": "error", "equals": null },
    ]);
    let scene = Scene::start(json!({
        "calls": [{ "name": "search", "expect": { "assert": assertions } }],
        "health": { "url": "https://a/health", "assert": assertions },
        "fail_on_error_result": true,
    }))
    .await;

    let probe = scene.older_probe().await.unwrap();
    assert_eq!(probe.options_json, "");
    for sent in [&probe.calls[0].expect_json, &probe.health_json] {
        let sent: Value = serde_json::from_str(sent).unwrap();
        assert_eq!(sent["assert"], json!([{ "path": "$.b", "equals": null }]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_stand_in_makes_no_call_that_an_omitted_check_could_have_prevented() {
    let guard = json!({ "assert": [{ "json_path": "$.env", "equals": "test" }] });
    let read = json!({ "name": "read", "idempotent": true, "expect": guard });
    let write = json!({ "name": "write", "idempotent": false });
    let clean_up = json!({ "name": "delete", "cleanup": true });

    for (calls, expected) in [
        (json!([read, write]), &["read"][..]),
        (json!([write, read, clean_up]), &["write", "read", "delete"]),
    ] {
        let scene = Scene::start(json!({ "calls": calls })).await;
        let probe = scene.older_probe().await.unwrap();
        let names = Vec::from_iter(probe.calls.iter().map(|call| call.name.as_str()));
        assert_eq!(names, expected);
    }
}

/// An older agent would report the expected 401 as a refusal.
#[tokio::test(start_paused = true)]
async fn no_agent_stands_in_for_a_login_check_without_a_credential() {
    let scene = Scene::start(json!({ "login_check": true })).await;

    assert!(scene.assigned().is_empty());
    assert_eq!(scene.older_probe().await, None);
}
