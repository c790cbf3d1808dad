//! The servers and agents. Each agent has its own DNS server, which resolves the `example.com`
//! names to that agent's delaying proxies on loopback. No packet leaves the machine.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde_json::json;
use support::process::Daemon;
use testbed::ca::{Ca, Flaw};
use testbed::dns::NameServer;
use testbed::proxy::{Fault, Path};
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};

use crate::company::{AGENTS, SERVERS, tools};
use crate::site::Site;

const PORT: u16 = 8443;
const CANARIES: [&str; 3] = ["canary-1", "canary-2", "canary-3"];

pub(crate) struct Network {
    pub(crate) slack: Receiver,
    pub(crate) pager: Receiver,
    pub(crate) servers: BTreeMap<&'static str, Server>,
    /// The proxies, by agent and server.
    pub(crate) paths: BTreeMap<(&'static str, &'static str), Path>,
    /// The DNS servers, in the order of [`AGENTS`].
    resolvers: Vec<NameServer>,
}

fn host(server: &str) -> String {
    format!("{server}.example.com")
}

pub(crate) fn url(server: &str) -> String {
    format!("https://{}:{PORT}/mcp", host(server))
}

impl Network {
    /// Starts the servers, proxies and receivers, and writes the CA's certificate for the agents.
    pub(crate) async fn start(site: &Site) -> Self {
        let ca = Ca::new().unwrap();
        std::fs::write(site.path("ca.pem"), ca.pem()).unwrap();
        let mut servers = BTreeMap::new();
        let monitored = SERVERS.map(|(name, _, delay_ms)| (name, delay_ms));
        for (name, delay_ms) in monitored.into_iter().chain(CANARIES.map(|name| (name, 0))) {
            let mut options = Options::new(Dialect::Modern);
            options.tls = Some(ca.server(&[&host(name)], Flaw::None).unwrap());
            let server = Server::start(options).await.unwrap();
            server.script(|script| {
                script.delay_ms = delay_ms;
                script.tools = Some(tools(name, false));
            });
            servers.insert(name, server);
        }
        // The port is fixed, so two runs on one machine need different addresses.
        let run = fastrand::u8(1..=250);
        let (mut paths, mut resolvers) = (BTreeMap::new(), Vec::new());
        for (subnet, agent) in (1..).zip(&AGENTS) {
            let mut records = Vec::new();
            for (number, (name, server)) in (1..).zip(&servers) {
                let ip = IpAddr::from([127, run, subnet, number]);
                let path = Path::open(SocketAddr::new(ip, PORT), server.address()).unwrap();
                path.set(Fault::Delay { ms: agent.delay_ms });
                paths.insert((agent.name, *name), path);
                records.push((host(name), [ip]));
            }
            let records: Vec<_> = records
                .iter()
                .map(|(name, ip)| (&name[..], &ip[..]))
                .collect();
            resolvers.push(NameServer::start(&records, 60).await.unwrap());
        }
        Self {
            slack: Receiver::start(Service::Slack).await.unwrap(),
            pager: Receiver::start(Service::PagerDuty).await.unwrap(),
            servers,
            paths,
            resolvers,
        }
    }

    /// Enrols and starts the agents.
    pub(crate) async fn start_agents(&self, site: &Site) -> Vec<Daemon> {
        let canaries = CANARIES
            .map(|name| format!("{}:{PORT}", host(name)))
            .join(",");
        let mut daemons = Vec::new();
        for (agent, resolver) in AGENTS.iter().zip(&self.resolvers) {
            let place =
                json!({ "agent": agent.name, "region": agent.region, "provider": agent.provider });
            let token = site.call("POST", "tokens", &place).await;
            let peers = testbed::free_address();
            let mut command = support::process::command("parallax-agent");
            command.env("PARALLAX_TOKEN", token["token"].as_str().unwrap());
            command.args(["--allow", "127.0.0.0/8", "--canaries", &canaries]);
            command.args(["--resolver", &resolver.address().to_string()]);
            command.args(["--peer-listen", &peers.to_string()]);
            command.arg("--extra-roots").arg(site.path("ca.pem"));
            command.arg("--state-dir").arg(site.path(agent.name));
            daemons.push(Daemon::run(
                command,
                &site.path(&format!("{}.log", agent.name)),
            ));
        }
        daemons
    }
}
