//! The complete input for one probe: its plan plus network and credential settings.

use std::sync::Arc;

use auth::{Authorizer, LoginCheck};
use dial::{Alpn, Origin, Proxy};
use http::HeaderMap;
use mcp::Plan;
use model::expect::HealthSpec;

use crate::network::Network;

use crate::browser::BrowserCheck;
use crate::client_check::ClientCheck;
use crate::contact::Contact;
use crate::login::LoginWatch;
use crate::periodic::PeriodicChecks;

/// A probe to run.
#[derive(Debug, Clone)]
pub struct Job {
    /// The steps, expectations and timeouts.
    pub plan: Plan,
    /// The user's headers, including credentials, which are added to every request to the target.
    pub headers: HeaderMap,
    /// Who supplied the target URL, which determines the addresses that may be contacted.
    pub origin: Origin,
    /// The proxy to connect through. Its latency is included in the timings. It is never used for
    /// targets of remote origin.
    pub proxy: Option<Proxy>,
    /// Connection overrides and optional network checks.
    pub network: Network,
    /// A health endpoint to fetch concurrently with the probe.
    pub health: Option<HealthSpec>,
    /// Which HTTP versions to offer.
    pub alpn: Alpn,
    /// Obtains the token for the probe. The time that this takes is not counted in the probe's.
    pub authorizer: Option<Arc<Authorizer>>,
    /// Whether the credential in `headers` is renewed automatically. If so, its expiry is not
    /// checked.
    pub is_renewed: bool,
    /// Whether to fetch and check the authorization metadata after a 401. This sends a few extra
    /// requests to the target and its authorization server.
    pub examines_walls: bool,
    /// The agent's wall-clock time, used for display and to check the expiry of certificates and
    /// credentials.
    pub wall: jiff::Timestamp,
    /// The operator's contact address for the `User-Agent`. A `User-Agent` in `headers` overrides
    /// it.
    pub contact: Contact,
    /// The login check.
    pub login: Option<LoginCheck>,
    /// The check of a login that a monitor without a credential has by default.
    pub login_watch: Option<LoginWatch>,
    /// The check of the requests that real applications send.
    pub clients: Option<ClientCheck>,
    /// The check of what a browser needs from the accepted origins.
    pub browser: Option<BrowserCheck>,
    /// The checks that a monitor runs only from time to time.
    pub periodic: PeriodicChecks,
    /// Whether a required application reads only the first page of tools in the legacy era.
    pub requires_first_page: bool,
    /// Whether to check the era that the probe did not use, unless the user chose one.
    pub checks_other_era: bool,
    /// Whether that check fails the probe if an advertised era gets a server error or no answer.
    pub requires_advertised_eras: bool,
}

impl Job {
    /// Creates a job that only runs `plan`, without a credential or any further request.
    #[must_use]
    pub fn new(plan: Plan, origin: Origin, wall: jiff::Timestamp) -> Self {
        Self {
            plan,
            headers: HeaderMap::new(),
            origin,
            proxy: None,
            network: Network::default(),
            health: None,
            alpn: Alpn::Any,
            authorizer: None,
            is_renewed: false,
            examines_walls: false,
            wall,
            contact: Contact::default(),
            login: None,
            login_watch: None,
            clients: None,
            browser: None,
            periodic: PeriodicChecks::default(),
            requires_first_page: false,
            checks_other_era: false,
            requires_advertised_eras: false,
        }
    }

    /// Returns the settings of the login check, whether the monitor asks for one or has it by default.
    pub fn login_check_mut(&mut self) -> Option<&mut LoginCheck> {
        let watched = self.login_watch.as_mut().map(|watch| &mut watch.check);
        self.login.as_mut().or(watched)
    }
}
