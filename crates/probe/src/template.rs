//! The one conversion from a monitor's definition to the jobs that probe its target.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use auth::LoginCheck;
use dial::{Alpn, Dialer, Family, Identity, Origin, Roots};
use http::{HeaderMap, HeaderName};
use mcp::{ClientInfo, ErrorRule, Plan, Read, ToolCall};
use model::expect::HealthSpec;
use model::monitor::{AddressFamily, HttpVersions, Timeout};
use model::{Application, CheckId, MonitorDefinition, Severity, Usage};

use crate::browser::BrowserCheck;
use crate::client_check::ClientCheck;
use crate::login::LoginWatch;
use crate::{Contact, HAS_HTTP3, Job, Network, has_credential};

/// A field of a definition that this program cannot use. The message never contains a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct TemplateError {
    /// The name of the field.
    pub field: &'static str,
    /// What is wrong with its value.
    pub problem: String,
}

/// The parsed form of a definition, from which any number of jobs can be made.
#[derive(Debug, Clone)]
pub struct Template {
    usage: Usage,
    /// The steps, expectations and timeouts.
    pub plan: Plan,
    headers: HeaderMap,
    /// Connection overrides and optional network checks.
    pub network: Network,
    /// The health endpoint to fetch in addition to the MCP steps.
    pub health: Option<HealthSpec>,
    /// Whether each job needs a new ID in [`Plan::trace`].
    pub is_traced: bool,
    /// Whether the tools' widgets are checked, in a session of their own.
    pub checks_widgets: bool,
    /// The login check. It has a memory of its own, and uses no cache.
    pub login: Option<LoginCheck>,
    /// The check of a login that a monitor without a credential has by default.
    pub login_watch: Option<LoginWatch>,
    /// The check of the requests that real applications send.
    pub clients: Option<ClientCheck>,
    /// The check of what a browser needs from the accepted origins.
    pub browser: Option<BrowserCheck>,
    /// Whether a required application reads only the first page of tools in the legacy era.
    pub requires_first_page: bool,
    /// A hash of the settings that affect a handshake. `None` if addresses are not checked.
    pub address_check_settings: Option<u64>,
    alpn: Alpn,
    family: Family,
    roots: Option<Roots>,
    identity: Option<Identity>,
}

impl Template {
    /// Converts a definition. The caller must reject or report the fields that `usage` omits.
    ///
    /// # Errors
    /// Names the first field that cannot be parsed, or that this build does not support.
    pub fn new(definition: &MonitorDefinition, usage: Usage) -> Result<Self, TemplateError> {
        let required_clients = &definition.required_clients;
        let mut template = Self {
            usage,
            plan: plan(definition, usage),
            headers: HeaderMap::new(),
            network: Network {
                connect_to: definition.connect_to.clone(),
                sni: parsed("sni", definition.sni.as_deref())?,
                host: parsed("host_header", definition.host_header.as_deref())?,
                instance_header: parsed("instance", definition.instance.header.as_deref())?,
                alt_svc: definition.alt_svc,
                ..Network::default()
            },
            health: definition.health.clone(),
            is_traced: definition.trace_context,
            checks_widgets: definition.widgets,
            login: definition
                .always_checks_login()
                .then(|| login_check(definition)),
            // Only an agent's schedule can remember that a login has worked.
            login_watch: (usage == Usage::Schedule && definition.watches_login())
                .then(|| LoginWatch::new(login_check(definition))),
            // The exporter has no memory, so every scrape would open further sessions.
            clients: ClientCheck::of(definition).filter(|_| usage != Usage::Exporter),
            browser: BrowserCheck::of(definition).filter(|_| usage != Usage::Exporter),
            requires_first_page: required_clients.contains(&Application::OpenAi),
            address_check_settings: address_check_settings(definition),
            alpn: alpn(definition.http)?,
            family: match definition.family {
                AddressFamily::Any => Family::Any,
                AddressFamily::Ipv4 => Family::V4,
                AddressFamily::Ipv6 => Family::V6,
            },
            roots: parsed("ca", definition.ca.as_deref())?,
            identity: identity(definition)?,
        };
        template.set_headers(headers(definition)?);
        Ok(template)
    }

    /// Returns the headers that every request carries, including credentials.
    #[must_use]
    pub const fn headers(&self) -> &HeaderMap {
        &self.headers
    }

    /// Sets headers that a definition cannot hold, such as an access token. They replace any others
    /// of the same name.
    pub fn set_headers(&mut self, headers: HeaderMap) {
        self.headers.extend(headers);
        self.plan.has_credential = has_credential(&self.headers);
    }

    /// Returns a job that runs `plan`, which is [`Self::plan`] or a variation of it.
    #[must_use]
    pub fn job(&self, plan: Plan, contact: &Contact, wall: jiff::Timestamp) -> Job {
        let origin = match self.usage {
            // The user typed the URL, so private addresses and plain HTTP are allowed.
            Usage::Local => Origin::Operator,
            // Private addresses are reachable only if the host's allow list permits them.
            Usage::Schedule | Usage::OnDemand | Usage::Exporter => Origin::Remote,
        };
        Job {
            headers: self.headers.clone(),
            network: self.network.clone(),
            health: self.health.clone(),
            alpn: self.alpn,
            // These checks help a person who reads the report. In repeated probes they would put
            // needless load on the target.
            examines_walls: matches!(self.usage, Usage::OnDemand | Usage::Local),
            contact: contact.clone(),
            login: self.login.clone(),
            login_watch: self.login_watch.clone(),
            clients: self.clients.clone(),
            browser: self.browser.clone(),
            requires_first_page: self.requires_first_page,
            ..Job::new(plan, origin, wall)
        }
    }

    /// Returns the dialer for this target. Most targets share the host's dialer. A target with its
    /// own CAs needs a copy of the root store, which costs a few hundred small allocations.
    #[must_use]
    pub fn dialer(&self, shared: &Dialer) -> Dialer {
        let dialer = self.anonymous_dialer(shared);
        match &self.identity {
            Some(identity) => dialer.presenting(identity.clone()),
            None => dialer,
        }
    }

    /// Like [`Self::dialer`], but without the definition's client certificate.
    #[must_use]
    pub fn anonymous_dialer(&self, shared: &Dialer) -> Dialer {
        let dialer = match self.family {
            Family::Any => shared.clone(),
            family @ (Family::V4 | Family::V6) => shared.clone().of(family),
        };
        let Some(roots) = &self.roots else {
            return dialer;
        };
        // The roots were validated when they were parsed. If adding them fails anyway, the probe
        // reports an untrusted certificate.
        dialer.clone().trusting(roots).unwrap_or(dialer)
    }
}

fn plan(spec: &MonitorDefinition, usage: Usage) -> Plan {
    let unrepeatable = spec.calls.iter().filter(|call| !call.idempotent);
    let idle = spec.idle_stream.map(|idle| idle.duration());
    Plan {
        era: spec.era,
        calls: spec.calls.iter().map(ToolCall::from).collect(),
        lists: spec.lists.clone(),
        subscribe: spec.subscribe,
        idle: idle.map(|idle| idle.min(Plan::MAX_IDLE)),
        profile: spec.profile,
        expect: spec.expect.clone(),
        instance: spec.instance.clone(),
        step_timeout: spec.step_timeout.duration(),
        call_timeout: spec.timeout(Timeout::Call).duration(),
        total_timeout: spec.timeout(Timeout::Total).duration(),
        keep_listing: spec.contract.watch && usage.accepts("contract"),
        severities: spec.severities.clone(),
        reads: Read::all(spec),
        error_rule: error_rule(spec, usage),
        unrepeatable_tools: unrepeatable.map(|call| call.name.clone()).collect(),
        sends_trace_header: spec.trace_header,
        ..Plan::new(spec.url.clone(), ClientInfo::parallax())
    }
}

fn error_rule(definition: &MonitorDefinition, usage: Usage) -> ErrorRule {
    match (ErrorRule::of(definition), usage) {
        // The agent adds the calls that have worked.
        (ErrorRule::Unexcused, Usage::Schedule) => ErrorRule::UnexcusedIn(BTreeSet::new()),
        // A module has no memory, and no setting with which to opt out.
        (_, Usage::Exporter) => ErrorRule::Never,
        (rule, _) => rule,
    }
}

fn address_check_settings(definition: &MonitorDefinition) -> Option<u64> {
    if !definition.address_checks || definition.http == HttpVersions::Http3 {
        return None;
    }
    let mut settings = DefaultHasher::new();
    let rules = Vec::from_iter(definition.connect_to.iter().map(ToString::to_string));
    (rules, &definition.sni, definition.family.as_str()).hash(&mut settings);
    (
        &definition.ca,
        &definition.client_cert,
        definition.http.as_str(),
    )
        .hash(&mut settings);
    Some(settings.finish())
}

fn login_check(spec: &MonitorDefinition) -> LoginCheck {
    let (mut settings, request_timeout) = (DefaultHasher::new(), spec.step_timeout.duration());
    let rules = Vec::from_iter(spec.connect_to.iter().map(ToString::to_string));
    (rules, &spec.sni, &spec.host_header, spec.family.as_str()).hash(&mut settings);
    (&spec.ca, &spec.client_cert, request_timeout).hash(&mut settings);
    let has_cleanup = spec.calls.iter().any(|it| it.cleanup);
    let repeatable = spec
        .calls
        .first()
        .filter(|it| it.idempotent && !has_cleanup);
    LoginCheck {
        memory: Arc::default(),
        has_history: false,
        released_at: None,
        settings: settings.finish(),
        uses_cache: false,
        request_timeout,
        accepts_changes: spec.severities.get(&CheckId::AuthAs) == Some(&Severity::Note),
        tries_registration: true,
        repeatable_tool: repeatable.map(|it| it.name.clone()),
    }
}

fn headers(spec: &MonitorDefinition) -> Result<HeaderMap, TemplateError> {
    let mut headers = HeaderMap::new();
    for (name, value) in &spec.headers {
        let invalid = |part: &str| TemplateError {
            field: "headers",
            problem: format!("{} has an invalid {part}", model::text::line(name, 40)),
        };
        let parsed: HeaderName = name.parse().map_err(|_| invalid("name"))?;
        let mut value = model::header::value(value.expose()).map_err(|_| invalid("value"))?;
        value.set_sensitive(true);
        headers.append(parsed, value);
    }
    Ok(headers)
}

fn alpn(versions: HttpVersions) -> Result<Alpn, TemplateError> {
    match versions {
        HttpVersions::Any => Ok(Alpn::Any),
        HttpVersions::Http1 => Ok(Alpn::Http1),
        HttpVersions::Http3 if HAS_HTTP3 => Ok(Alpn::Http3),
        HttpVersions::Http3 => Err(TemplateError {
            field: "http",
            problem: "this program was built without HTTP/3".to_owned(),
        }),
    }
}

fn identity(spec: &MonitorDefinition) -> Result<Option<Identity>, TemplateError> {
    let (Some(certificates), Some(key)) = (&spec.client_cert, &spec.client_key) else {
        return Ok(None);
    };
    let identity = Identity::read(certificates.as_bytes(), key.expose().as_bytes());
    identity.map(Some).map_err(|error| TemplateError {
        field: match error {
            dial::IdentityError::Certificate(_) => "client_cert",
            dial::IdentityError::Key(_) => "client_key",
        },
        problem: error.to_string(),
    })
}

fn parsed<T>(field: &'static str, text: Option<&str>) -> Result<Option<T>, TemplateError>
where
    T: std::str::FromStr<Err: std::fmt::Display>,
{
    let value = text.map(str::parse::<T>).transpose();
    value.map_err(|error| TemplateError {
        field,
        problem: error.to_string(),
    })
}
