//! `parallax monitor add --login`: obtains a person's tokens for a new monitor.

use auth::login::Request;
use auth::{TokenSet, UserTokens};
use clap::Args;
use dial::{Dialer, DialerOptions};
use model::monitor::{Grant, Secret};
use model::{CheckId, MonitorDefinition, Period, Severity, Usage};
use probe::Template;
use serde_json::{Value, json};

use super::Error;
use crate::api::Options;
use crate::commands::auth::Error as LoginError;
use crate::commands::auth::browser::Browser;
use crate::commands::auth::flow::{Flow, FlowOptions};
use crate::data_format::DataFormat;

/// The options of a login.
#[derive(Debug, Args)]
pub(super) struct LoginOptions {
    /// Log in to the server with a browser, and store the tokens as the monitor's credential. The
    /// client's ID and secret, --issuer and --scope then apply to the login
    #[arg(id = "login", long = "login")]
    #[arg(conflicts_with_all = ["bearer_file", "private_key_file", "token_url"])]
    pub(super) is_requested: bool,
    /// How long to wait for the login to complete
    #[arg(
        long,
        value_name = "TIME",
        default_value = "5m",
        requires = "login",
        help_heading = "OAuth"
    )]
    login_timeout: Period,
    #[command(flatten, next_help_heading = "OAuth")]
    pub(super) flow: FlowOptions,
}

impl LoginOptions {
    /// Logs in to the monitor's server, with the monitor's certificates and connection overrides.
    pub(super) async fn log_in(
        &self,
        request: Request,
        spec: &MonitorDefinition,
        output: DataFormat,
        api: &Options,
    ) -> Result<UserTokens, Error> {
        let template =
            Template::new(spec, Usage::Local).map_err(|error| Error::Usage(error.to_string()))?;
        let dialer = Dialer::new(DialerOptions::default()).map_err(LoginError::from)?;

        let flow = Flow {
            browser: Browser {
                options: &self.flow,
                timeout: self.login_timeout,
                timeout_flag: "--login-timeout",
                is_stdout_reserved: output.is_json(),
            },
            request,
            target: spec.url.clone(),
            dialer: template.dialer(&dialer),
            way: template.network.way(),
            api: Some(api),
        };
        Ok(flow.run().await?)
    }
}

/// Selects the `token_set` grant in a monitor's fields. Fails if they have a conflicting credential.
pub(super) fn set_grant(fields: &mut Value) -> Result<(), Error> {
    let conflict = |other| {
        Error::Usage(format!(
            "--login cannot be combined with {other}; remove one of them"
        ))
    };
    let mut headers = fields["headers"].as_object().into_iter().flatten();
    if headers.any(|(name, _)| name.eq_ignore_ascii_case("authorization")) {
        return Err(conflict("an Authorization header"));
    }

    let grant = json!({ "grant": Grant::TokenSet });
    if fields
        .get("authorization")
        .is_some_and(|given| *given != grant)
    {
        return Err(conflict("--set authorization"));
    }
    fields["authorization"] = grant;
    Ok(())
}

/// Returns the definition to probe from this host. It has only the access token, because a refresh
/// token may work only once, and the coordinator needs it.
pub(super) fn for_trial(spec: &MonitorDefinition, tokens: &TokenSet) -> MonitorDefinition {
    let mut trial = spec.clone();
    let bearer = format!("Bearer {}", tokens.access_token.expose());
    trial.authorization = None;
    trial
        .headers
        .insert("authorization".to_owned(), Secret::new(bearer));

    if tokens.refresh_token.is_some() {
        trial.severities.insert(CheckId::AuthExpiry, Severity::Note);
    }
    trial
}
