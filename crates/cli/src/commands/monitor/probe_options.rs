//! The options of `parallax probe` that `add` and `edit` also take.

use std::path::{Path, PathBuf};

use clap::Args;
use model::Period;
use serde_json::{Value, json};

use super::Error;
use super::settings::set;
use crate::commands::auth::flow::ClientOptions;
use crate::commands::probe::{Assertions, OptionArgs, call_fields, parse_answer, parse_calls};
use crate::monitor_file;

#[derive(Debug, Default, PartialEq, Args)]
pub(super) struct ProbeOptions {
    // This precedes `call`, because clap removes each field's matches when it reads them.
    #[command(flatten)]
    assertions: Assertions,
    /// Call this tool in every probe: `NAME` or `NAME={"json":"arguments"}`. Repeatable. Replaces the
    /// monitor's calls
    #[arg(long, value_name = "TOOL")]
    call: Vec<String>,
    /// Argument for a single --call. Repeatable
    #[arg(long, value_name = "NAME=VALUE", requires = "call")]
    arg: Vec<String>,
    /// Response to send if a called tool asks for input: KEY={"action":"accept","content":{}}.
    /// Repeatable
    #[arg(long, value_name = "KEY=JSON", value_parser = parse_answer, hide_short_help = true)]
    answer: Vec<(String, Value)>,
    /// Require this tool in the list. Repeatable
    #[arg(long, value_name = "NAME", help_heading = "Expectations")]
    expect_tool: Vec<String>,
    /// Protocol era (generation of MCP) to use: auto, modern or legacy
    #[arg(long, value_name = "ERA", help_heading = "Expectations")]
    era: Option<String>,
    /// File containing a bearer token, which is stored as a secret
    #[arg(long, value_name = "FILE", conflicts_with = "client_id")]
    bearer_file: Option<PathBuf>,
    #[command(flatten)]
    options: OptionArgs,
    /// ID of an OAuth client, for which the coordinator obtains tokens
    #[arg(long, value_name = "ID", help_heading = "OAuth")]
    client_id: Option<String>,
    /// File containing the client's secret
    #[arg(long, value_name = "FILE", help_heading = "OAuth")]
    client_secret_file: Option<PathBuf>,
    /// The authorization server that may receive the secret
    #[arg(long, value_name = "URL", help_heading = "OAuth")]
    issuer: Option<String>,
    /// Its token endpoint, instead of --issuer
    #[arg(long, value_name = "URL", help_heading = "OAuth")]
    token_url: Option<String>,
    /// Scope to request
    #[arg(long, value_name = "SCOPE", help_heading = "OAuth")]
    scope: Option<String>,
    /// Environment variable containing the client's secret
    #[arg(long, value_name = "VAR", help_heading = "OAuth")]
    #[arg(conflicts_with = "client_secret_file")]
    client_secret_env: Option<String>,
    /// PEM file with the client's private key, instead of a secret
    #[arg(long, value_name = "FILE", help_heading = "OAuth")]
    private_key_file: Option<PathBuf>,
    /// Timeout for the whole probe
    #[arg(long, value_name = "TIME", help_heading = "Timeouts")]
    timeout: Option<Period>,
    /// Timeout for each step
    #[arg(long, value_name = "TIME", help_heading = "Timeouts")]
    step_timeout: Option<Period>,
    /// Timeout for each tool call
    #[arg(long, value_name = "TIME", help_heading = "Timeouts")]
    call_timeout: Option<Period>,
    /// PEM file with CA certificates to trust for this server
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    ca_file: Option<PathBuf>,
    /// PEM file with a client certificate for mutual TLS
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    client_cert: Option<PathBuf>,
    /// PEM file with the private key for --client-cert
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    client_key: Option<PathBuf>,
    /// Rejected, because a server could change what a monitor calls. Name each tool with --call
    #[arg(long, hide = true)]
    call_read_only: bool,
}

fn secret(option: &str, path: Option<&Path>) -> Result<Option<String>, Error> {
    let read = |path: &Path| {
        input::file::secret(path)
            .map_err(|it| Error::Usage(format!("{option} {}: {it}", path.display())))
    };
    path.map(read).transpose()
}

fn pem(option: &str, path: Option<&Path>) -> Result<Value, Error> {
    let read = |path: &Path| {
        input::file::pem(path)
            .map_err(|it| Error::Usage(format!("{option} {}: {it}", path.display())))
    };
    Ok(path
        .map(read)
        .transpose()?
        .map_or(Value::Null, |it| String::from_utf8_lossy(&it).into()))
}

impl ProbeOptions {
    /// Writes the values into a monitor's fields. As in a probe, they are used literally.
    pub(super) fn apply(&self, fields: &mut Value) -> Result<(), Error> {
        let calls =
            parse_calls(&self.call, &self.arg).map_err(|it| Error::Usage(it.to_string()))?;
        let calls = calls.iter().map(call_fields);
        let bearer = secret("--bearer-file", self.bearer_file.as_deref())?;
        let bearer = bearer.map(|it| format!("Bearer {}", it.trim_start_matches("Bearer ")));
        let client_secret = self.client_secret()?;
        if self.call_read_only {
            return Err(Error::Usage(
                "--call-read-only: a monitor calls only tools that you name with --call".to_owned(),
            ));
        }
        self.options.apply(fields);
        let values = [
            ("total_timeout", json!(self.timeout)),
            ("step_timeout", json!(self.step_timeout)),
            ("call_timeout", json!(self.call_timeout)),
            ("ca", pem("--ca-file", self.ca_file.as_deref())?),
            (
                "client_cert",
                pem("--client-cert", self.client_cert.as_deref())?,
            ),
            (
                "client_key",
                pem("--client-key", self.client_key.as_deref())?,
            ),
            (
                "authorization.private_key",
                pem("--private-key-file", self.private_key_file.as_deref())?,
            ),
            ("calls", calls.collect()),
            ("expect.tools", json!(self.expect_tool)),
            ("era", json!(self.era)),
            ("headers.Authorization", json!(bearer)),
            (
                "authorization.grant",
                json!(self.client_id.as_ref().map(|_| "client_credentials")),
            ),
            ("authorization.client_id", json!(self.client_id)),
            ("authorization.client_secret", json!(client_secret)),
            ("authorization.issuer", json!(self.issuer)),
            ("authorization.token_url", json!(self.token_url)),
            ("authorization.scope", json!(self.scope)),
        ];
        for (path, mut value) in values {
            if !value.is_null() && value != json!([]) {
                monitor_file::escape(&mut value);
                set(fields, &Vec::from_iter(path.split('.')), value)?;
            }
        }
        self.add_answers(fields)?;
        self.add_assertions(fields)
    }

    /// Adds each `--answer` to all calls, which may be those that the monitor already has.
    fn add_answers(&self, fields: &mut Value) -> Result<(), Error> {
        for (key, answer) in &self.answer {
            let calls = fields.get_mut("calls").and_then(Value::as_array_mut);
            let calls = calls.filter(|calls| !calls.is_empty()).ok_or_else(|| {
                Error::Usage("--answer: the monitor calls no tool; add --call".to_owned())
            })?;
            let mut answer = answer.clone();
            monitor_file::escape(&mut answer);
            for call in calls {
                set(call, &["answers", key], answer.clone())?;
            }
        }
        Ok(())
    }

    /// Removes the options that describe an OAuth client, so that they apply to a login instead.
    pub(super) fn take_client(&mut self) -> Result<ClientOptions, Error> {
        let secret = self.client_secret()?;
        if secret.is_some() && self.client_id.is_none() {
            return Err(Error::Usage(
                "--login: a client secret also needs --client-id".to_owned(),
            ));
        }

        self.client_secret_file = None;
        self.client_secret_env = None;
        Ok(ClientOptions {
            id: self.client_id.take(),
            secret,
            issuer: self.issuer.take(),
            scope: self.scope.take(),
        })
    }

    fn client_secret(&self) -> Result<Option<String>, Error> {
        let Some(name) = &self.client_secret_env else {
            return secret("--client-secret-file", self.client_secret_file.as_deref());
        };
        std::env::var(name)
            .map(Some)
            .map_err(|_| Error::Usage("--client-secret-env: the variable is not set".to_owned()))
    }

    /// Adds each `--assert` to its call, which may be one that the monitor already has.
    fn add_assertions(&self, fields: &mut Value) -> Result<(), Error> {
        let calls = fields["calls"].as_array().map_or(0, Vec::len);
        let assigned = self.assertions.assign(calls);

        for (index, assertion) in assigned.map_err(|error| Error::Usage(error.to_string()))? {
            let mut assertion = json!(assertion);
            monitor_file::escape(&mut assertion);

            let field = &mut fields["calls"][index]["expect"]["assert"];
            match field.as_array_mut() {
                Some(list) if list.contains(&assertion) => {}
                Some(list) => list.push(assertion),
                None => *field = json!([assertion]),
            }
        }
        Ok(())
    }
}
