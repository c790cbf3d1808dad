//! Helpers shared by the integration tests and scenarios.

#![allow(clippy::unwrap_used, reason = "a test fails if its setup fails")]

#[cfg(feature = "rocksdb")]
pub mod alerting;
pub mod browser;
pub mod cli;
#[cfg(feature = "rocksdb")]
pub mod cluster;
#[cfg(feature = "rocksdb")]
pub mod disk_delay;
pub mod flooding;
pub mod http_client;
pub mod issuer;
#[cfg(feature = "rocksdb")]
pub mod kill_cycles;
#[cfg(feature = "rocksdb")]
pub mod ledger;
pub mod member;
pub mod mesh;
pub mod openapi;
#[cfg(feature = "rocksdb")]
pub mod oracle;
pub mod picky;
pub mod process;
#[cfg(feature = "rocksdb")]
pub mod processes;
pub mod real;
pub mod receiver;
pub mod rig;
#[cfg(feature = "rocksdb")]
pub mod stored;
pub mod terminal;
pub mod tsdb;
pub mod wait;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use auth::Authorizer;
use dial::{AddressPolicy, Alpn, Dialer, DialerOptions, Origin, Proxy, TlsOptions};
use mcp::{ClientInfo, EraRecord, Plan, ToolCall};
use model::expect::HealthSpec;
use model::{Outcome, Reason, Report, Step, TargetUrl};
use probe::Network;
use tokio_util::sync::CancellationToken;

/// A builder for a single probe.
pub struct Probe {
    /// The MCP requests to make and their timeouts.
    pub plan: Plan,
    /// Additional request headers.
    pub headers: http::HeaderMap,
    /// Where the target URL came from, which determines how far it is trusted.
    pub origin: Origin,
    /// The proxy to connect through.
    pub proxy: Option<Proxy>,
    /// Network options for reaching the target.
    pub network: Network,
    /// DNS servers. Defaults to a closed loopback port.
    pub name_servers: Vec<SocketAddr>,
    /// Which HTTP versions to offer.
    pub alpn: Alpn,
    /// CA certificates to trust in addition to the system's.
    pub ca_file: Vec<PathBuf>,
    /// The address policy for target URLs that came from the network (`Origin::Remote`).
    pub policy: AddressPolicy,
    /// A health endpoint to check in addition to the MCP requests.
    pub health: Option<HealthSpec>,
    /// Obtains the probe's access token.
    pub authorizer: Option<Arc<Authorizer>>,
    /// Whether to check the OAuth metadata of a server that requires authentication.
    pub examines_walls: bool,
    /// Whether to check the legacy era of a modern server too, as `parallax probe` does.
    pub checks_both_eras: bool,
    /// Cancels the probe.
    pub cancel: CancellationToken,
}

impl Probe {
    /// Creates a probe of `url` with short timeouts. The URL is trusted as if it came from the
    /// command line, so loopback addresses and plain http are allowed.
    #[must_use]
    pub fn of(url: &str) -> Self {
        let url: TargetUrl = url.parse().unwrap();
        let mut plan = Plan::new(url, ClientInfo::parallax());
        plan.step_timeout = Duration::from_secs(5);
        plan.total_timeout = Duration::from_secs(20);
        Self {
            plan,
            headers: http::HeaderMap::new(),
            origin: Origin::Operator,
            proxy: None,
            network: Network::default(),
            // Tests use IP addresses or localhost, and no DNS query may leave the machine.
            name_servers: vec!["127.0.0.1:9".parse().unwrap()],
            health: None,
            alpn: Alpn::Any,
            ca_file: Vec::new(),
            policy: AddressPolicy::default(),
            authorizer: None,
            examines_walls: true,
            checks_both_eras: false,
            cancel: CancellationToken::new(),
        }
    }

    /// Sets the timeout of each step and tool call.
    #[must_use]
    pub fn with_step_timeout(mut self, step: Duration) -> Self {
        self.plan.step_timeout = step;
        self.plan.call_timeout = step;
        self
    }

    /// Adds a health endpoint check.
    #[must_use]
    pub fn with_health_check(mut self, health: HealthSpec) -> Self {
        self.health = Some(health);
        self
    }

    /// Adds a request header.
    #[must_use]
    pub fn header(mut self, name: &'static str, value: &str) -> Self {
        self.headers.insert(name, value.parse().unwrap());
        self
    }

    /// Adds a tool call.
    #[must_use]
    pub fn calling(mut self, tool: &str, arguments: &serde_json::Value) -> Self {
        let arguments = arguments.as_object().unwrap().clone();
        self.plan.calls.push(ToolCall::new(tool, arguments));
        self
    }

    /// Builds the dialer for this probe.
    #[must_use]
    pub fn dialer(&self) -> Dialer {
        Dialer::new(DialerOptions {
            name_servers: self.name_servers.clone(),
            tls: TlsOptions {
                extra_roots: self.ca_file.clone(),
                ..TlsOptions::default()
            },
            policy: self.policy.clone(),
            ..DialerOptions::default()
        })
        .unwrap()
    }

    /// Runs the probe and returns its report and the protocol era that it found.
    pub async fn run(self) -> (Report, Option<EraRecord>) {
        let dialer = self.dialer();
        self.run_with_dialer(&dialer).await
    }

    /// Runs the probe with an existing dialer. Building a dialer is slow because it loads all
    /// system CA certificates.
    pub async fn run_with_dialer(self, dialer: &Dialer) -> (Report, Option<EraRecord>) {
        let job = probe::Job {
            headers: self.headers,
            proxy: self.proxy,
            network: self.network,
            health: self.health,
            alpn: self.alpn,
            authorizer: self.authorizer,
            examines_walls: self.examines_walls,
            checks_other_era: self.checks_both_eras,
            ..probe::Job::new(self.plan, self.origin, telemetry::clock::wall())
        };
        let (report, era) = Box::pin(probe::run(dialer, job, &self.cancel)).await;
        assert_eq!(
            report.total_us,
            report.steps.iter().map(|step| step.total_us).sum::<u64>(),
            "steps sum to the total"
        );
        for step in &report.steps {
            assert_eq!(
                step.total_us,
                step.phases_us.values().sum::<u64>(),
                "phases sum to the step"
            );
        }
        (report, era)
    }

    /// Runs the probe and returns only its report.
    pub async fn report(self) -> Report {
        self.run().await.0
    }
}

/// Returns the step and reason of a failed probe. Panics for any other outcome.
#[must_use]
pub fn failure(report: &Report) -> (Step, Reason) {
    match report.outcome {
        Outcome::Failed(failure) => (failure.step, failure.reason),
        Outcome::Ok | Outcome::Degraded { .. } | Outcome::Inconclusive { .. } => {
            panic!("expected a failure: {report:#?}")
        }
    }
}

/// Waits up to 30 s for a condition, which is the longest that a probe on a 10 s interval can take
/// to be scheduled and finish.
///
/// # Panics
/// On timeout.
pub async fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    for _ in 0..3000 {
        if condition() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("timed out after 30 s waiting until {what}");
}
