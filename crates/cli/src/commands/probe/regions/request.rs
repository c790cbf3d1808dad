//! Converts the command line to an on-demand probe request, and rejects options that only work on
//! this host.

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::probes::ProbeRequest;
use model::monitor::{CallSpec, Secret};
use model::{Period, Report, UrlSecrets, Usage};
use probe::Template;
use serde_json::Value;

use super::super::args::{Args, UsageError};
use super::super::{Error, definition, dialer, headers, marked_calls};
use super::COORDINATOR_OVERHEAD;

/// Maximum duration of a probe from the mesh.
const MAX_DURATION: Duration = Duration::from_secs(110);
/// Maximum total size of the `--ca-file` certificates.
const MAX_CA_BYTES: usize = 16 << 10;

/// A request to the coordinator. It may contain credentials, so it does not implement `Debug`.
pub(in crate::commands::probe) struct Request {
    pub(super) body: ProbeRequest,
    /// The timeout that the coordinator is given.
    pub(super) time: Duration,
    /// What is hidden in the results.
    pub(super) secrets: UrlSecrets,
    pub(super) calls: Vec<CallSpec>,
    /// The same calls as the body has them.
    pub(super) written_calls: Vec<Value>,
}

impl Request {
    pub(super) async fn new(args: &Args) -> Result<Self, Error> {
        reject_local_options(args)?;
        let mut definition = definition(args, args.target()?)?;
        if definition.tool_rules().has_requirements() {
            let problem = "agents do not review tool lists; remove this option or --regions";
            return Err(UsageError::Mesh("--require-client and --max-tool-tokens", problem).into());
        }
        if definition.widgets {
            let problem = "agents check widgets only for monitors; remove this option or --regions";
            return Err(UsageError::Mesh("--widgets", problem).into());
        }
        definition.fit_default_timeout(MAX_DURATION);
        let template = Template::new(&definition, Usage::Local)?;
        // The `--idle-stream` time is not part of the probe's total timeout.
        let duration = template.plan.total_timeout + template.plan.idle.unwrap_or_default();
        if duration > MAX_DURATION {
            let problem = "a probe from the mesh can take at most 110s, including --idle-stream";
            return Err(UsageError::Mesh("--timeout", problem).into());
        }
        let time = duration + COORDINATOR_OVERHEAD;
        definition.regions.clone_from(&args.mesh.regions);
        definition.ca = certificates(args)?;
        definition.headers = credentials(args, &template).await?;
        let body = ProbeRequest {
            agents: Vec::new(),
            agents_per_region: args.mesh.agents_per_region,
            timeout: u64::try_from(time.as_millis()).ok().map(Period::millis),
            spec: definition.written(),
        };
        let secrets = UrlSecrets::of_probe(&definition);
        let written_calls = body.spec.get("calls").and_then(Value::as_array);
        Ok(Self {
            calls: definition.calls.clone(),
            written_calls: written_calls.cloned().unwrap_or_default(),
            body,
            time,
            secrets,
        })
    }

    pub(super) fn has_all_calls(&self) -> bool {
        let calls = self.body.spec.get("calls").and_then(Value::as_array);
        calls.map_or(0, Vec::len) == self.written_calls.len()
    }

    pub(super) fn use_all_calls(&mut self) {
        self.set_calls(self.written_calls.clone());
    }

    /// Keeps only the calls that `reports` show as safe to repeat.
    pub(super) fn use_marked_calls<'a>(&mut self, reports: impl Iterator<Item = &'a Report>) {
        let mut calls = self.written_calls.clone();
        marked_calls::retain(&mut calls, &marked_calls::repeatable(&self.calls, reports));
        self.set_calls(calls);
    }

    fn set_calls(&mut self, calls: Vec<Value>) {
        self.body.spec.insert("calls".to_owned(), calls.into());
    }
}

/// Returns the contents of the `--ca-file` files, if there are any.
fn certificates(args: &Args) -> Result<Option<String>, Error> {
    let mut pem = String::new();
    for path in &args.ca_file {
        let read = super::super::credential::read("--ca-file", path)?;
        pem.push_str(&read);
        pem.push('\n');
    }
    if pem.len() > MAX_CA_BYTES {
        let problem =
            "agents accept at most 16 KiB of CA certificates; pass only the one that is needed";
        return Err(UsageError::Mesh("--ca-file", problem).into());
    }
    Ok(Some(pem).filter(|pem| !pem.is_empty()))
}

/// Returns the user's headers, including the access token from `--token-set`. Agents receive no
/// other credentials.
async fn credentials(args: &Args, template: &Template) -> Result<BTreeMap<String, Secret>, Error> {
    let variable = |name: &str| std::env::var(name).ok();
    let mut all = headers::collect(&args.header, args.bearer_file.as_deref(), variable)?;
    // Called only to reject options that both set the `Authorization` header.
    args.credential.authorizer(&all)?;
    let dialer = template.dialer(&dialer(args)?);
    let (way, user_agent) = (template.network.way(), args.contact.user_agent());
    let token = args
        .credential
        .token(&dialer, &template.plan.url, None, way, user_agent)
        .await?;
    if let Some(token) = token {
        all.insert(http::header::AUTHORIZATION, headers::bearer_header(&token)?);
    }
    let mut values_by_name = BTreeMap::new();
    for (name, value) in &all {
        let text = str::from_utf8(value.as_bytes()).map_err(|_| {
            UsageError::Mesh(
                "--header",
                "the value is not valid UTF-8, so it cannot be sent to agents",
            )
        })?;
        let known = values_by_name.insert(name.to_string(), Secret::new(text));
        if known.is_some() {
            let problem = "each header can only be given once with --regions";
            return Err(UsageError::Mesh("--header", problem).into());
        }
    }
    Ok(values_by_name)
}

/// Rejects options that agents do not support, instead of silently ignoring them.
fn reject_local_options(args: &Args) -> Result<(), UsageError> {
    let network = &args.network;
    let agent_setting = "agents use their own setting; remove this option or --regions";
    let unsupported = "agents do not support this option; remove it or --regions";
    let no_tool_list = "agents do not return the tool list; remove this option or --regions";
    let has_header = network.instance_header.is_some();
    let has_path = !network.instance_path.is_empty();
    let table = [
        (
            args.proxy != "none",
            "--proxy",
            "agents never probe through a proxy; remove this option or --regions",
        ),
        (!args.resolver.is_empty(), "--resolver", agent_setting),
        (is_explicit(&args.contact), "--contact", agent_setting),
        (
            args.call_read_only,
            "--call-read-only",
            "agents only call the tools that you name; list them with --call",
        ),
        (
            args.http1,
            "--http1",
            "agents always use the newest HTTP version that the server offers",
        ),
        (
            args.http3,
            "--http3",
            "on-demand probes do not support HTTP/3; remove this option, or create a monitor \
             with `http = \"3\"`",
        ),
        (
            network.alt_svc,
            "--alt-svc",
            "on-demand probes do not support HTTP/3; remove this option, or create a monitor \
             with `alt_svc`",
        ),
        (args.list_tools, "--list-tools", no_tool_list),
        (args.show_result, "--show-result", unsupported),
        (args.baseline.is_some(), "--baseline", no_tool_list),
        (
            args.write_baseline.is_some(),
            "--write-baseline",
            no_tool_list,
        ),
        (has_header, "--instance-header", unsupported),
        (has_path, "--instance-path", unsupported),
        (
            network.tls_resumption,
            "--tls-resumption",
            "agents do not test TLS resumption; remove this option or --regions",
        ),
        (network.all_addresses, "--all-addresses", unsupported),
        (
            args.credential.identity().is_some(),
            "--client-cert",
            "private keys are never sent to agents; remove this option or --regions",
        ),
        (
            args.credential.has_client(),
            "--client-id",
            "client credentials are never sent to agents; pass a token with --bearer-file \
             or --token-set",
        ),
    ];
    match table.into_iter().find(|(is_given, ..)| *is_given) {
        Some((_, option, problem)) => Err(UsageError::Mesh(option, problem)),
        None => Ok(()),
    }
}

/// Returns `true` if the contact was given on the command line. A value from the environment is a
/// default for the whole CI runner, and only applies to probes from this host.
fn is_explicit(contact: &probe::Contact) -> bool {
    let from_env = std::env::var("PARALLAX_CONTACT").ok();
    let from_env = from_env.and_then(|text| text.parse().ok());
    *contact != probe::Contact::default() && Some(contact) != from_env.as_ref()
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use serde_json::json;

    use super::{Request, reject_local_options};
    use crate::{Cli, Command};

    #[tokio::test]
    async fn sends_real_header_values_and_omits_unset_options() {
        let line = "parallax probe https://x.example/ --regions eu,us --call echo -H x-key:secret \
                    --timeout 20s -4";
        let Command::Probe(args) = Cli::parse_from(line.split(' ')).command else {
            panic!("expected the probe command");
        };
        let body = json!(Request::new(&args).await.unwrap().body);
        assert_eq!(body["regions"], json!(["eu", "us"]));
        assert_eq!(body["calls"][0]["name"], "echo");
        assert_eq!(body["headers"], json!({ "x-key": "secret" }));
        assert_eq!(body["family"], "ipv4");
        assert_eq!(body["total_timeout"], "20s");
        assert_eq!(body["timeout"], "30s");
        for field in [
            "ca",
            "sni",
            "host_header",
            "health",
            "idle_stream",
            "interval",
        ] {
            assert_eq!(body.get(field), None, "{field}");
        }
    }

    /// Unsupported options must be rejected, not ignored.
    #[test]
    fn rejects_instance_options() {
        for [option, value] in [
            ["--instance-header", "x-instance"],
            ["--instance-path", "server=$.name"],
        ] {
            let probe = ["parallax", "probe", "https://x/", "--regions", "eu"];
            let args = probe.into_iter().chain([option, value]);
            let Command::Probe(args) = Cli::try_parse_from(args).unwrap().command else {
                panic!("expected the probe command");
            };
            let message = reject_local_options(&args).unwrap_err().to_string();
            let expected =
                format!("{option}: agents do not support this option; remove it or --regions");
            assert_eq!(message, expected);
        }
    }
}
