//! A client for the parts of the coordinator's API that set up and observe a mesh.

use std::net::SocketAddr;

use anyhow::Context as _;
use http::{Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::client::Client;
use crate::world::layout::{Agent, Target};

/// The verdict of a healthy monitor.
pub(crate) const UP: &str = "up";

/// A client for one coordinator.
#[derive(Debug, Clone)]
pub(crate) struct Api(Client);

/// The current status of a monitor.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(crate) struct Status {
    pub(crate) verdict: String,
    #[serde(default)]
    pub(crate) reason: Option<String>,
    #[serde(default)]
    pub(crate) why: Option<String>,
    #[serde(default)]
    pub(crate) scope: Option<String>,
    #[serde(default)]
    pub(crate) regions: Vec<Region>,
}

/// The status of a monitor in one region.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(crate) struct Region {
    pub(crate) region: String,
    pub(crate) state: String,
    #[serde(default)]
    pub(crate) reason: Option<String>,
    #[serde(default)]
    pub(crate) latency: Option<Latency>,
}

/// Latency quantiles of the successful probes of the last hour.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
pub(crate) struct Latency {
    pub(crate) p50_ms: f64,
    pub(crate) p95_ms: f64,
    pub(crate) p99_ms: f64,
    /// Number of probes.
    pub(crate) samples: u64,
}

/// A change of a monitor's verdict.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct Transition {
    pub(crate) seq: u64,
    pub(crate) verdict: String,
    pub(crate) previous: String,
    #[serde(default)]
    pub(crate) scope: Option<String>,
    pub(crate) page: bool,
}

/// The coordinator's view of an agent.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) connected: bool,
    #[serde(default)]
    pub(crate) state: Option<String>,
    #[serde(default)]
    pub(crate) fault: Option<String>,
}

/// The state of an incident.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct Incident {
    pub(crate) id: u64,
    pub(crate) kind: String,
    pub(crate) state: String,
    pub(crate) monitors: Vec<String>,
}

/// The state of a deploy gate.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct Gate {
    pub(crate) id: u64,
    pub(crate) decision: String,
    pub(crate) why: String,
}

#[derive(Debug, Deserialize)]
struct Incidents {
    incidents: Vec<Incident>,
}

#[derive(Debug, Deserialize)]
struct Deploy {
    id: u64,
}

#[derive(Debug, Deserialize)]
struct LoginLink {
    url: String,
}

#[derive(Debug, Deserialize)]
struct Transitions {
    transitions: Vec<Transition>,
}

#[derive(Debug, Deserialize)]
struct Members {
    agents: Vec<Member>,
}

#[derive(Debug, Deserialize)]
struct Registered {
    id: String,
}

#[derive(Debug, Deserialize)]
struct Token {
    token: String,
}

#[derive(Debug, Deserialize)]
struct Key {
    key: String,
}

impl Status {
    /// Formats the verdict and its scope.
    pub(crate) fn short(&self) -> String {
        format_verdict(&self.verdict, self.scope.as_deref())
    }
}

/// Formats a verdict and its scope, such as `regional (region:eu)`.
pub(crate) fn format_verdict(verdict: &str, scope: Option<&str>) -> String {
    scope.map_or_else(
        || verdict.to_owned(),
        |scope| format!("{verdict} ({scope})"),
    )
}

impl Api {
    pub(crate) const fn new(address: SocketAddr, key: Option<String>) -> Self {
        Self(Client::new(address, key))
    }

    /// Returns the address of the API.
    pub(crate) const fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Returns `true` if the coordinator is ready and accepts the API key.
    pub(crate) async fn is_ready(&self) -> bool {
        let ready = self.0.call(Method::GET, "/readyz", None).await;
        if !ready.is_ok_and(|response| response.status == StatusCode::OK) {
            return false;
        }
        let listed = self.0.call(Method::GET, "/api/v1/monitors", None).await;
        listed.is_ok_and(|response| response.status == StatusCode::OK)
    }

    /// Creates an enrolment token for an agent that reaches the coordinator at `endpoint`.
    pub(crate) async fn token(
        &self,
        agent: &Agent,
        endpoint: SocketAddr,
    ) -> anyhow::Result<String> {
        let body = json!({
            "agent": agent.name, "region": agent.region, "provider": agent.provider,
            "latitude": agent.latitude, "longitude": agent.longitude,
            "endpoint": endpoint.to_string(), "replace": true,
        });
        let token: Token = self
            .request(Method::POST, "/api/v1/tokens", Some(&body))
            .await?;
        Ok(token.token)
    }

    /// Creates a read-only API key.
    pub(crate) async fn read_key(&self) -> anyhow::Result<String> {
        let body = json!({ "name": "up-read", "scope": "read" });
        let key: Key = self
            .request(Method::POST, "/api/v1/keys", Some(&body))
            .await?;
        Ok(key.key)
    }

    /// Registers a monitor for a simulated target, probed by `agents` agents.
    pub(crate) async fn register(
        &self,
        target: &Target,
        port: u16,
        agents: usize,
    ) -> anyhow::Result<()> {
        let url = target.url(port);
        self.watch(target.name, &url, target.hosting, target.call, agents)
            .await
    }

    /// Registers a monitor with a probe interval of 10 s.
    pub(crate) async fn watch(
        &self,
        name: &str,
        url: &str,
        hosting: &str,
        call: Option<&str>,
        agents: usize,
    ) -> anyhow::Result<()> {
        let calls = call.map(|name| json!({ "name": name, "arguments": {} }));
        let body = json!({
            "url": url, "hosting": hosting,
            "calls": calls.into_iter().collect::<Vec<Value>>(),
            "max_agents": agents, "interval": "10s", "step_timeout": "3s", "call_timeout": "3s", "total_timeout": "10s",
            // Simulated edges and replicas identify themselves in this header.
            "instance": { "header": "x-served-by" },
            "owner": format!("team-{name}"),
            "runbook": format!("https://wiki.example.com/runbooks/{name}"),
        });
        let path = format!("/api/v1/monitors/{name}");
        let _: Registered = self.request(Method::PUT, &path, Some(&body)).await?;
        Ok(())
    }

    /// Registers a monitor for `url` with default settings and returns its ID.
    pub(crate) async fn register_url(&self, url: &str) -> anyhow::Result<String> {
        let body = json!({ "url": url });
        let path = "/api/v1/monitors";
        let registered: Registered = self.request(Method::POST, path, Some(&body)).await?;
        Ok(registered.id)
    }

    pub(crate) async fn status(&self, monitor: &str) -> anyhow::Result<Status> {
        let path = format!("/api/v1/monitors/{monitor}/status");
        self.request(Method::GET, &path, None).await
    }

    /// Returns the transitions of a monitor, oldest first.
    pub(crate) async fn transitions(&self, monitor: &str) -> anyhow::Result<Vec<Transition>> {
        let path = format!("/api/v1/monitors/{monitor}/transitions");
        let response: Transitions = self.request(Method::GET, &path, None).await?;
        Ok(response.transitions)
    }

    pub(crate) async fn members(&self) -> anyhow::Result<Vec<Member>> {
        let response: Members = self.request(Method::GET, "/api/v1/agents", None).await?;
        Ok(response.agents)
    }

    /// Creates or replaces a resource. `kind` is its collection, such as `channels`.
    pub(crate) async fn put(&self, kind: &str, name: &str, spec: &Value) -> anyhow::Result<()> {
        let path = format!("/api/v1/{kind}/{name}");
        let _: Value = self.request(Method::PUT, &path, Some(spec)).await?;
        Ok(())
    }

    /// Creates a single-use link that logs in to the web UI with this client's key.
    pub(crate) async fn login_link(&self) -> anyhow::Result<String> {
        let path = "/api/v1/login-links";
        let link: LoginLink = self.request(Method::POST, path, Some(&json!({}))).await?;
        Ok(link.url)
    }

    /// Returns the latest incidents.
    pub(crate) async fn incidents(&self) -> anyhow::Result<Vec<Incident>> {
        let response: Incidents = self.request(Method::GET, "/api/v1/incidents", None).await?;
        Ok(response.incidents)
    }

    /// Records a deploy and returns its ID.
    pub(crate) async fn record_deploy(&self, deploy: &Value) -> anyhow::Result<u64> {
        let path = "/api/v1/deploys";
        let recorded: Deploy = self.request(Method::POST, path, Some(deploy)).await?;
        Ok(recorded.id)
    }

    pub(crate) async fn start_gate(&self, request: &Value) -> anyhow::Result<Gate> {
        self.request(Method::POST, "/api/v1/gates", Some(request))
            .await
    }

    pub(crate) async fn gate(&self, id: u64) -> anyhow::Result<Gate> {
        self.request(Method::GET, &format!("/api/v1/gates/{id}"), None)
            .await
    }

    async fn request<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<T> {
        let context = format!("{method} {path}");
        let body = self.0.call(method, path, body).await?.ok(&context)?;
        serde_json::from_value(body).with_context(|| format!("{context}: unexpected response"))
    }
}
