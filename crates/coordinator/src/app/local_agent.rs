//! Runs an agent inside the coordinator's process. It enrols and connects like any other agent.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::Context as _;
use model::monitor::is_id;
use tokio_util::sync::CancellationToken;

use super::config::{Config, Storage};
use crate::base::clock::unix_ms;
use crate::base::tasks::TaskGroup;
use crate::identity::roster::{self, Location, Member};
use crate::state::AppState;

/// The agent's state directory, within the data directory.
const STATE_DIR: &str = "local-agent";
/// The lifetime of the token that the agent redeems as soon as it starts.
const TOKEN_TTL_MS: u64 = 600_000;
/// The default of `parallax-agent --max-probes`.
const MAX_PROBES: usize = 256;

/// The validated settings of the agent that runs inside the coordinator.
#[derive(Debug, Clone)]
pub struct LocalAgent {
    location: Location,
    config: agent::Config,
}

impl LocalAgent {
    /// The default region and the default provider.
    pub const LOCATION: &str = "local";
    /// The default canaries, which are those of every agent.
    pub const CANARIES: [&str; 5] = agent::Config::CANARIES;

    /// Creates the settings. The agent shares the allow list, the extra CA certificates and the data
    /// directory of `coordinator`.
    ///
    /// # Errors
    /// Returns a message that names the invalid setting and the fix.
    pub fn new(
        coordinator: &Config,
        region: &str,
        provider: &str,
        canaries: Vec<String>,
    ) -> Result<Self, String> {
        let location = Location {
            agent: Location::LOCAL_AGENT.to_owned(),
            region: name("local-agent-region", region)?,
            provider: name("local-agent-provider", provider)?,
            latitude: None,
            longitude: None,
            private: false,
            labels: BTreeMap::from([(Location::LOCAL_LABEL.to_owned(), "true".to_owned())]),
        };
        let config = agent::Config {
            coordinators: Vec::new(),
            token: None,
            link_proxy: None,
            probe_proxy: None,
            name_servers: Vec::new(),
            allow: coordinator.allow.clone(),
            extra_roots: coordinator.extra_roots.clone(),
            max_probes: MAX_PROBES,
            state_dir: state_dir(&coordinator.storage),
            spool_bytes: agent::Config::SPOOL_BYTES,
            spool_age: agent::Config::SPOOL_AGE,
            canaries,
            peering: agent::Peering::default(),
            contact: Default::default(),
            http: None,
        };
        let config = config.check().map_err(|error| error.to_string())?;
        config.dialer().map_err(|error| error.to_string())?;
        Ok(Self { location, config })
    }

    /// Starts the agent in `tasks`. When `stop` is cancelled, the agent uploads its last results
    /// and then shuts the coordinator down.
    pub(super) async fn start(
        mut self,
        state: &AppState,
        grpc: SocketAddr,
        proxy: Option<agent::ProbeProxy>,
        stop: CancellationToken,
        tasks: &mut TaskGroup,
    ) -> anyhow::Result<()> {
        self.config.coordinators = endpoints(grpc);
        self.config.token = self.token(state, grpc).await.context("local-agent")?;
        let shutdown = state.shutdown.clone();
        tasks.spawn_fallible("local-agent", async move {
            let stop_agent = shutdown.child_token();
            let agent = agent::Agent::new(self.config).with_probe_proxy(proxy);
            let running = agent.embedded().run(stop_agent.clone());
            tokio::pin!(running);
            tokio::select! {
                result = &mut running => return result,
                () = stop.cancelled() => stop_agent.cancel(),
            }
            let result = running.await;
            shutdown.cancel();
            result
        });
        Ok(())
    }

    /// Returns an enrolment token, or `None` if the agent's stored identity is still valid. The
    /// token replaces the previous identity, so that restarts do not add agents.
    async fn token(
        &self,
        state: &AppState,
        grpc: SocketAddr,
    ) -> anyhow::Result<Option<agent::Token>> {
        if roster::delete_if_unreadable(&state.store, Location::LOCAL_AGENT).await? {
            tracing::warn!("the stored local agent cannot be read; enrolling it again");
        }
        let member = roster::find(&state.store, Location::LOCAL_AGENT).await?;
        let member = member.filter(|member| member.revoked_at_ms.is_none());
        anyhow::ensure!(
            member
                .as_ref()
                .is_none_or(|member| member.location.is_local()),
            "another agent is enrolled under the name `local`; start without --local-agent, run \
             `parallax agents revoke local`, and enrol that agent under another name"
        );
        let folder = self.config.state_dir.as_deref();
        let key = folder.and_then(agent::enrolled_key_sha256);
        if member
            .zip(key)
            .is_some_and(|(member, key)| self.can_resume(state, &member, &key))
        {
            return Ok(None);
        }
        if let (Some(folder), None) = (folder, key) {
            // An agent does not start with a corrupt identity, even if it has a new token.
            match std::fs::remove_dir_all(folder) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(error).with_context(|| folder.display().to_string());
                }
                Ok(()) | Err(_) => {}
            }
        }
        let expires_at_ms = unix_ms(telemetry::clock::wall()) + TOKEN_TTL_MS;
        let location = self.location.clone();
        let secret = roster::create_token(&state.store, location, expires_at_ms, true).await?;
        let pin = state.agents.ca.roots().current().pin();
        let endpoint = format!("localhost:{}", grpc.port());
        Ok(Some(
            roster::format_token(&secret, &endpoint, &pin).parse()?,
        ))
    }

    /// Returns whether the coordinator would accept the identity with `key`, at the configured
    /// location.
    fn can_resume(&self, state: &AppState, member: &Member, key: &[u8; 32]) -> bool {
        let roots = state.agents.ca.roots();
        let mut trusted = [Some(roots.current()), roots.next()].into_iter().flatten();
        member.location == self.location
            && member.key_sha256 == hex::encode(key)
            && member.locked_at_ms.is_none()
            && trusted.any(|root| hex::encode(root.pin()) == member.root)
    }
}

/// Validates a region or provider, and converts it to lower case.
fn name(setting: &str, value: &str) -> Result<String, String> {
    if is_id(value) {
        return Ok(value.to_ascii_lowercase());
    }
    Err(format!(
        "{setting}: `{}` is not a valid name; use 1 to 64 letters, digits, `-`, `_` or `.`",
        model::text::line(value, 64)
    ))
}

fn state_dir(storage: &Storage) -> Option<PathBuf> {
    match storage {
        Storage::Embedded { folder, .. } => Some(folder.join(STATE_DIR)),
        Storage::Memory(_) => None,
    }
}

/// Returns the addresses at which this host reaches the listener at `grpc`.
fn endpoints(grpc: SocketAddr) -> Vec<String> {
    let v4 = SocketAddr::from((Ipv4Addr::LOCALHOST, grpc.port())).to_string();
    let v6 = SocketAddr::from((Ipv6Addr::LOCALHOST, grpc.port())).to_string();
    match grpc {
        _ if !grpc.ip().is_unspecified() => vec![grpc.to_string()],
        SocketAddr::V4(_) => vec![v4],
        // A container can listen on `[::]` without having an IPv6 loopback address.
        SocketAddr::V6(_) => vec![v6, v4],
    }
}
