//! An HTTPS server with a host name, so that probes have every phase.

use std::net::IpAddr;

use support::process::Daemon;
use support::rig::{ALLOW, Rig};
use testbed::ca::{Ca, Flaw};
use testbed::dns::NameServer;
use testbed::server::{Dialect, Options, Server};

const NAME: &str = "mcp.parallax.test";

pub(crate) struct TlsSite {
    pub(crate) server: Server,
    roots: String,
}

impl TlsSite {
    pub(crate) async fn start(rig: &Rig) -> Self {
        let (ca, roots) = (Ca::new().unwrap(), rig.path("site.pem"));
        std::fs::write(&roots, ca.pem()).unwrap();
        let mut options = Options::new(Dialect::Modern);
        options.tls = Some(ca.server(&[NAME], Flaw::None).unwrap());
        let server = Server::start(options).await.unwrap();
        Self { server, roots }
    }

    pub(crate) fn url(&self) -> String {
        format!("https://{NAME}:{}/mcp", self.server.address().port())
    }

    /// Starts the agent of a region, for which the site's name resolves to `address`.
    pub(crate) async fn agent(
        &self,
        rig: &Rig,
        region: &str,
        address: IpAddr,
    ) -> (Daemon, NameServer) {
        let names = NameServer::start(&[(NAME, &[address])], 1).await.unwrap();
        let (resolver, peers) = (
            names.address().to_string(),
            testbed::free_address().to_string(),
        );
        let args = [
            ALLOW,
            ["--resolver", &resolver],
            ["--extra-roots", &self.roots],
            ["--peer-listen", &peers],
            ["--canaries", ""],
        ];
        let place = format!("{region}/{region}");
        (rig.agent(region, &place, args.as_flattened()).await, names)
    }
}
