//! Gives the tokens of a login to a monitor.

use api_types::apply::ApplyRequest;
use api_types::credential::CredentialRequest;
use api_types::monitors::{ManagedBy, Monitor};
use auth::UserTokens;
use auth::place::canonical;
use model::monitor::{Authorization, Grant, Secret};
use model::{MonitorDefinition, MonitorId, TargetUrl};
use serde_json::json;

use super::Error;
use crate::api::batch::{Change, Sender};
use crate::api::{self, Options, Request, monitor_path, monitors};
use crate::commands::monitor::settings;
use crate::monitor_file::{Definitions, Variables};

/// An existing monitor that can use the tokens.
pub(super) struct Recipient {
    monitor: Monitor,
    /// The new definition, if the monitor does not use a login yet.
    switched: Option<MonitorDefinition>,
}

impl Recipient {
    /// Checks that the monitor probes `target` if there is one, and that it uses a login or may switch to one.
    pub(super) async fn check(
        api: &Options,
        name: &str,
        target: Option<&TargetUrl>,
        may_switch: bool,
    ) -> Result<Self, Error> {
        let refused = |problem: String| Error::Monitor {
            name: model::text::line(name, 64),
            problem,
        };
        let id = name
            .parse::<MonitorId>()
            .map_err(|error| refused(error.to_string()))?;
        let monitor = monitors::read(api, id.as_str()).await?.monitor;

        if target.is_some_and(|target| !has_target(&monitor, target)) {
            let url = model::text::line(&monitor.url().unwrap_or_default(), 120);
            return Err(refused(format!(
                "the monitor's target is {url}; log in to that URL instead"
            )));
        }
        if uses_login(&monitor) {
            return Ok(Self {
                monitor,
                switched: None,
            });
        }
        if !may_switch {
            let hint = login_hint(&monitor);
            return Err(refused(format!(
                "the monitor does not use user tokens; {hint}"
            )));
        }

        let spec = switch_to_login(&monitor).map_err(refused)?;
        check_saving(api, &monitor.id, &spec, monitor.generation).await?;
        Ok(Self {
            monitor,
            switched: Some(spec),
        })
    }

    pub(super) const fn id(&self) -> &MonitorId {
        &self.monitor.id
    }

    /// Returns whether the monitor already has the grant of a login.
    pub(super) const fn has_login(&self) -> bool {
        self.switched.is_none()
    }

    pub(super) fn url(&self) -> String {
        self.monitor.url().unwrap_or_default()
    }

    /// Returns the monitor's own CA certificates.
    pub(super) fn roots(&self) -> Option<dial::Roots> {
        self.monitor.definition()?.ca.as_ref()?.parse().ok()
    }

    /// Returns a phrase that describes where the tokens are saved.
    pub(super) fn destination(&self) -> String {
        format!("as the credential of monitor {}", self.id())
    }

    /// Saves the tokens in one request. Returns a phrase that describes the destination.
    pub(super) async fn save(self, api: &Options, tokens: &UserTokens) -> Result<String, Error> {
        let destination = self.destination();
        let id = self.monitor.id;

        if let Some(mut spec) = self.switched {
            attach(&mut spec, tokens);
            let change = Change {
                id,
                spec,
                if_generation: Some(self.monitor.generation),
            };
            Sender::new(api, ApplyRequest::default())
                .send_one(change)
                .await?;
        } else {
            let body = CredentialRequest {
                tokens: Some(Secret::new(tokens.write().expose())),
                ..CredentialRequest::default()
            };
            let path = monitor_path(id.as_str(), "/credential");
            api.send(&Request::put(&path).json(&body)).await?;
        }
        Ok(destination)
    }
}

/// Asks the coordinator whether it would save `spec`. `generation` is 0 for a new monitor.
pub(crate) async fn check_saving(
    api: &Options,
    id: &MonitorId,
    spec: &MonitorDefinition,
    generation: u64,
) -> Result<(), api::Error> {
    api.require_encryption()?;

    let change = Change {
        id: id.clone(),
        spec: spec.clone(),
        if_generation: Some(generation),
    };
    let mut options = ApplyRequest::default();
    options.dry_run = true;
    Sender::new(api, options).send_one(change).await.map(drop)
}

/// Makes the tokens the credential of `spec`.
pub(crate) fn attach(spec: &mut MonitorDefinition, tokens: &UserTokens) {
    let mut authorization = Authorization::new(Grant::TokenSet);
    authorization.tokens = Some(Secret::new(tokens.write().expose()));
    spec.authorization = Some(authorization);
}

/// Returns whether tokens for `target` are valid for the monitor.
pub(crate) fn has_target(monitor: &Monitor, target: &TargetUrl) -> bool {
    let url = monitor.url().unwrap_or_default().parse::<TargetUrl>();
    url.is_ok_and(|url| canonical(url.as_url()) == canonical(target.as_url()))
}

/// Returns the steps that give the monitor a new login.
pub(crate) fn login_hint(monitor: &Monitor) -> String {
    let command = format!("parallax auth login --monitor {}", monitor.id);

    if uses_login(monitor) {
        format!("to replace its login, run `{command}`")
    } else if monitor.managed_by == ManagedBy::File {
        format!("set authorization.grant to token_set in its file, then run `{command}`")
    } else {
        format!("to switch it to a login, run `{command} --replace-credential`")
    }
}

fn uses_login(monitor: &Monitor) -> bool {
    monitor.grant() == Some(Grant::TokenSet.into())
}

/// Returns the monitor's definition with the `token_set` grant in place of its credential.
fn switch_to_login(monitor: &Monitor) -> Result<MonitorDefinition, String> {
    let mut fields = Definitions::for_editing().add(monitor)?;
    fields["name"] = json!(monitor.id);
    fields["authorization"] = json!({ "grant": Grant::TokenSet });
    settings::unset(&mut fields, "headers.Authorization");
    settings::unset(&mut fields, "credential_expires_at");

    let parsed = settings::parse_fields(&fields, &Variables::keeping_secrets());
    parsed
        .map(|(_, spec)| spec)
        .map_err(|error| error.to_string())
}
