//! Plays a script on a coordinator and its simulated agents.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use coordinator::simulation::{InProcess, Member};
use fastrand::Rng;
use serde_json::{Value, json};
use store::MemoryStore;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::agent::{Agent, Command, Probe};
use super::script::{AGENTS, Edit, Interruption, Script, Span, Time, Visit, timestamp};
use super::surfaces::parse_time;

/// The name of the monitor, its SLO and its status page.
pub(super) const NAME: &str = "docs";
/// The page's domain and the monitor's URL. Nothing resolves them or connects to them.
const DOMAIN: &str = "status.example.com";
const URL: &str = "https://mcp.example.com/mcp";
const ALL: Range<usize> = 0..AGENTS;

#[derive(Debug, Clone)]
enum Action {
    StartCoordinator,
    StopCoordinator,
    StartAgents(Range<usize>),
    StopAgents(Range<usize>),
    Connect(usize),
    Disconnect(Range<usize>),
    Request(&'static str, String, Value),
    SetInterval(Time),
    CreateMonitor,
    /// Marks the incidents that began in this span as false alarms.
    MarkFalseAlarm(Span),
}

pub(super) struct Mesh {
    store: MemoryStore,
    directory: TempDir,
    coordinator: Option<InProcess>,
    agents: Vec<(mpsc::Sender<Command>, JoinHandle<Vec<Probe>>)>,
    interval: Time,
    has_page: bool,
}

impl Mesh {
    /// Plays the script. The mesh is still running at the end of the last visit.
    pub(super) async fn play(script: &Arc<Script>) -> Self {
        let agents = ALL.map(|number| {
            let (commands, receiver) = mpsc::channel(4);
            let agent = Agent::new(number, Arc::clone(script));
            (commands, tokio::spawn(agent.run(receiver)))
        });
        let mut mesh = Self {
            store: MemoryStore::new(script.seed),
            directory: tempfile::tempdir().unwrap(),
            coordinator: None,
            agents: agents.collect(),
            interval: script.visits[0].interval,
            has_page: false,
        };
        let mut rng = Rng::with_seed(script.seed);
        for (number, visit) in script.visits.iter().enumerate() {
            if number > 0 {
                mesh.apply(Action::StopAgents(ALL)).await;
                mesh.apply(Action::StopCoordinator).await;
            }
            wait_until(visit.span.start).await;
            mesh.apply(Action::StartCoordinator).await;
            if number == 0 {
                mesh.set_up(script).await;
            }
            for (at, action) in actions(visit, mesh.has_page, &mut rng) {
                wait_until(at).await;
                mesh.apply(action).await;
            }
            mesh.has_page &= !matches!(visit.edit, Some((_, Edit::DeletePage)));
            wait_until(visit.span.end).await;
        }
        if !mesh.has_page {
            mesh.create_page().await;
        }
        mesh
    }

    /// Stops the mesh, and returns the scheduled probes of all agents.
    pub(super) async fn finish(mut self) -> Vec<Probe> {
        let mut probes = Vec::new();
        for (commands, task) in std::mem::take(&mut self.agents) {
            drop(commands);
            probes.extend(task.await.unwrap());
        }
        self.apply(Action::StopCoordinator).await;
        probes
    }

    async fn set_up(&mut self, script: &Script) {
        for number in ALL {
            let member = Member {
                agent: agent_name(number),
                region: format!("region-{number}"),
                provider: format!("provider-{number}"),
            };
            self.coordinator().enrol(&member).await.unwrap();
        }
        self.apply(Action::CreateMonitor).await;
        let slo = json!({"monitors": [NAME], "objective": 99});
        self.call("PUT", &format!("slos/{NAME}"), slo).await;
        if script.has_page {
            self.create_page().await;
        }
    }

    async fn create_page(&mut self) {
        let components = json!([{"name": "Docs", "monitors": [NAME]}]);
        let page =
            json!({"title": "Status", "domain": DOMAIN, "days": 120, "components": components});
        self.call("PUT", &format!("status-pages/{NAME}"), page)
            .await;
        self.has_page = true;
    }

    const fn coordinator(&self) -> &InProcess {
        self.coordinator.as_ref().unwrap()
    }

    async fn apply(&mut self, action: Action) {
        match action {
            Action::StartCoordinator => {
                let key_file = self.directory.path().join("key");
                let starting = Box::pin(InProcess::start(self.store.clone(), &key_file));
                self.coordinator = Some(starting.await.unwrap());
            }
            Action::StopCoordinator => {
                self.command(0..self.agents.len(), || Command::Disconnect)
                    .await;
                self.coordinator.take().unwrap().stop().await.unwrap();
            }
            Action::StartAgents(agents) => self.command(agents, || Command::Start).await,
            Action::StopAgents(agents) => self.command(agents, || Command::Stop).await,
            Action::Disconnect(agents) => self.command(agents, || Command::Disconnect).await,
            Action::Connect(agent) => {
                let pipe = self.coordinator().connect_agent(&agent_name(agent)).await;
                let (commands, _) = &self.agents[agent];
                commands
                    .send(Command::Connect(pipe.unwrap()))
                    .await
                    .unwrap();
            }
            Action::Request(method, path, body) => {
                self.call(method, &path, body).await;
            }
            Action::SetInterval(interval) => {
                self.interval = interval;
                let spec = json!({"url": URL, "interval": format!("{interval}s")});
                self.call("PUT", &format!("monitors/{NAME}"), spec).await;
            }
            Action::CreateMonitor => {
                let interval = format!("{}s", self.interval);
                let monitor = json!({"name": NAME, "url": URL, "interval": interval});
                self.call("POST", "monitors", monitor).await;
            }
            Action::MarkFalseAlarm(span) => {
                let [from, to] = [span.start, span.end].map(timestamp);
                let query = format!("incidents?kind=availability&from={from}&to={to}");
                let list = self.get(&query).await;
                // An incident of the previous visit can have been resolved only in this one.
                let is_new = |it: &&Value| parse_time(it["since"].as_str().unwrap()) >= span.start;
                for incident in list["incidents"].as_array().unwrap().iter().filter(is_new) {
                    let path = format!("incidents/{}/false-alarm", incident["id"]);
                    self.call("PUT", &path, json!({"reason": "A test"})).await;
                }
            }
        }
    }

    async fn command(&self, agents: Range<usize>, command: fn() -> Command) {
        for (commands, _) in &self.agents[agents] {
            commands.send(command()).await.unwrap();
        }
        // The paused clock advances only after every task has handled its messages.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }

    /// Reads a path below `/api/v1/`.
    pub(super) async fn get(&self, path: &str) -> Value {
        self.call("GET", path, Value::Null).await
    }

    /// Returns the HTML of the status page.
    pub(super) async fn page(&self) -> String {
        self.send(&format!("GET / HTTP/1.0\r\nhost: {DOMAIN}"), "")
            .await
    }

    async fn call(&self, method: &str, path: &str, body: Value) -> Value {
        let key = std::fs::read_to_string(self.directory.path().join("key")).unwrap();
        let head = format!(
            "{method} /api/v1/{path} HTTP/1.0\r\nhost: localhost\r\n\
             content-type: application/json\r\nauthorization: Bearer {}",
            key.trim()
        );
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        serde_json::from_str(&self.send(&head, &body).await).unwrap_or_default()
    }

    /// Sends a request that must succeed, and returns the body of the response.
    async fn send(&self, head: &str, body: &str) -> String {
        let mut pipe = self.coordinator().connect_client().await.unwrap();
        let request = format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        pipe.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        pipe.read_to_string(&mut response).await.unwrap();
        let (status, body) = response.split_once("\r\n\r\n").unwrap();
        let request_line = head.lines().next().unwrap();
        assert!(status.starts_with("HTTP/1.0 2"), "{request_line}: {body}");
        body.to_owned()
    }
}

fn agent_name(number: usize) -> String {
    format!("agent-{number}")
}

async fn wait_until(at: Time) {
    let remaining = timestamp(at).duration_since(telemetry::clock::wall());
    tokio::time::sleep(remaining.try_into().unwrap_or_default()).await;
}

/// Returns what happens in a visit after the coordinator has started, in order.
fn actions(visit: &Visit, has_page: bool, rng: &mut Rng) -> Vec<(Time, Action)> {
    let start = visit.span.start;
    let mut actions = vec![(start, Action::StartAgents(ALL))];
    actions.extend(ALL.map(|agent| (start, Action::Connect(agent))));
    if let Some(span) = &visit.maintenance {
        let [from, until] = [span.start, span.end].map(|at| timestamp(at).to_string());
        let plan = json!({"monitors": [NAME], "from": from, "until": until});
        actions.push((
            start + 5,
            Action::Request("POST", "maintenance".to_owned(), plan),
        ));
    }
    if let Some((at, interval)) = visit.new_interval {
        actions.push((at, Action::SetInterval(interval)));
    }
    if let Some((span, interruption)) = &visit.interruption {
        actions.extend(interrupt(span, *interruption, rng));
    }
    let delete = |path| Action::Request("DELETE", format!("{path}/{NAME}"), Value::Null);
    match &visit.edit {
        Some((span, Edit::RecreateMonitor)) => {
            actions.push((span.start, delete("monitors")));
            actions.push((span.end, Action::CreateMonitor));
        }
        Some((span, Edit::DeletePage)) if has_page => {
            actions.push((span.start, delete("status-pages")));
        }
        Some((span, Edit::FalseAlarm)) => {
            actions.push((span.start, Action::MarkFalseAlarm(start..span.start)));
        }
        Some((_, Edit::DeletePage)) | None => {}
    }
    actions.sort_by_key(|(at, _)| *at);
    actions
}

fn interrupt(span: &Span, interruption: Interruption, rng: &mut Rng) -> Vec<(Time, Action)> {
    let (start, end) = (span.start, span.end);
    // A single agent is never the one with the regional faults.
    let last = |count: usize| AGENTS - count..AGENTS;
    let post = |verb| Action::Request("POST", format!("monitors/{NAME}/{verb}"), Value::Null);
    let (mut actions, reconnecting) = match interruption {
        Interruption::CoordinatorStop => (Vec::new(), ALL),
        Interruption::CoordinatorStopWithAgentRestart => {
            let middle = start.midpoint(end);
            let restart = [Action::StopAgents(ALL), Action::StartAgents(ALL)];
            (restart.map(|action| (middle, action)).to_vec(), ALL)
        }
        Interruption::FullStop | Interruption::AgentStop(AGENTS) => {
            let stop = (start, Action::StopAgents(ALL));
            (vec![stop, (end, Action::StartAgents(ALL))], ALL)
        }
        Interruption::AgentStop(count) => {
            let stop = (start, Action::StopAgents(last(count)));
            (
                vec![stop, (end, Action::StartAgents(last(count)))],
                last(count),
            )
        }
        Interruption::Disconnection(count) => {
            (vec![(start, Action::Disconnect(last(count)))], last(count))
        }
        Interruption::Pause => (vec![(start, post("pause")), (end, post("resume"))], 0..0),
    };
    if let Interruption::CoordinatorStop
    | Interruption::CoordinatorStopWithAgentRestart
    | Interruption::FullStop = interruption
    {
        actions.push((start, Action::StopCoordinator));
        actions.push((end, Action::StartCoordinator));
    }
    // Agents retry at different times, so their backlogs arrive one after another.
    actions.extend(reconnecting.map(|agent| (end + rng.i64(0..8), Action::Connect(agent))));
    actions
}
