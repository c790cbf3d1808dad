//! Replaces a monitor's credential at the request of the API.

use auth::renewal::Renewal;
use model::monitor::{Authorization, FieldError, Grant};
use model::{Monitor, MonitorId};
use store::{Kind, Store as _};

use super::{Renewer, now};
use crate::credentials::entry::{CredentialUpdate, Entry};
use crate::credentials::{CredentialError, token_source};

impl Renewer {
    /// Validates and stores a replacement credential, then starts to use it.
    pub(super) async fn replace(
        &mut self,
        id: &MonitorId,
        update: CredentialUpdate,
    ) -> Result<(), CredentialError> {
        let monitor = self.store.monitor(id).await?;
        let monitor = monitor.ok_or_else(|| CredentialError::Unknown(id.clone()))?;
        let fields =
            |at: &str, detail: &str| CredentialError::Fields(vec![FieldError::new(at, detail)]);
        let Some(authorization) = &monitor.spec.authorization else {
            let hint = "the monitor has no `authorization`; add it to the monitor first";
            return Err(fields("", hint));
        };
        if update.count() != 1 {
            let hint = "set exactly one of `client_secret`, `private_key`, `tokens` and `issuer`";
            return Err(fields("", hint));
        }
        if let Some(issuer) = &update.issuer {
            return self.accept_issuer(id.clone(), issuer).await;
        }
        let problems = problems(&update.apply_to(authorization), &monitor);
        if !problems.is_empty() {
            return Err(CredentialError::Fields(problems));
        }
        let bytes = self.store.entry(Kind::Credential, id.as_str()).await?;
        let stored = bytes.as_deref().and_then(Entry::read);
        let other_issuer = self.stored_other_issuer(id).await?;
        let mut entry = Entry {
            update,
            pin: self.pin_for(&monitor, stored.as_ref()).await?,
            spent: self.spent(id, None),
            lapses: self.credentials.lapses(id, now()).unwrap_or_default(),
            ..Entry::for_spec(&monitor.spec)
        };
        let merged = entry.update.apply_to(authorization);
        if let Ok(source) = token_source::read(&merged, &monitor.spec.url) {
            if let Some(refusal) = source.refresh().and_then(|token| self.check_reuse(token)) {
                return Err(fields("/tokens", &refusal.detail));
            }
            let mut record = source.record(now());
            // With client credentials, keep using the old access token until a new one arrives.
            let known = self.managed.get(id).filter(|_| !source.is_user());
            record.access = record.access.or_else(|| known?.renewal.access().cloned());
            entry.record = Some(record);
        }
        let new = self.store_entry(id, bytes.as_deref(), &entry).await?;
        tracing::info!(monitor = %id, "credential replaced");
        let is_user = authorization.grant == Grant::TokenSet;
        if is_user {
            self.credentials.record_login(&monitor, now());
        }
        self.manage(monitor, entry, Some(new), other_issuer);
        if !is_user {
            self.update_renewal(id, Renewal::handle_replaced);
        }
        Ok(())
    }
}

/// Validates the authorization that results from replacing a monitor's credential.
fn problems(merged: &Authorization, monitor: &Monitor) -> Vec<FieldError> {
    let mut spec = monitor.spec.clone();
    spec.authorization = Some(merged.clone());
    let field_errors = spec.problems().into_iter().filter_map(|problem| {
        let field = problem.pointer.strip_prefix("/authorization")?.to_owned();
        Some(FieldError::new(field, problem.detail))
    });
    let mut problems: Vec<FieldError> = field_errors.collect();
    problems.extend(token_source::problems(merged, &monitor.spec.url, "/"));
    problems
}
