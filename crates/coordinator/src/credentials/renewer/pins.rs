//! Restores, stores and replaces the pinned issuer of a client.
//!
//! The pin is part of the credential's entry, so it is written together with the first token.

use assessment::IssuerChange;
use auth::renewal::Renewal;
use auth::{IssuerPin, is_same_issuer, shown_issuer};
use model::monitor::{FieldError, Grant};
use model::{Monitor, MonitorId};
use store::{Kind, Store as _, StoreError, Transaction};

use super::Renewer;
use crate::base::table::{OnCorrupt, Table};
use crate::credentials::CredentialError;
use crate::credentials::entry::Entry;
use crate::credentials::pin::StoredPin;

/// A copy of the pinned issuers, by monitor name. It is the pin of an entry that release 0.10.0 wrote.
const ISSUERS: Table<String> = Table::named("token-issuers", OnCorrupt::Ignore);
/// The issuers that targets name instead, by monitor name. They keep a warning open across a restart.
const OTHER_ISSUERS: Table<String> = Table::named("other-token-issuers", OnCorrupt::Ignore);

impl Renewer {
    /// Returns the pin for a monitor's current spec. `stored` may be the entry of an earlier spec.
    pub(super) async fn pin_for(
        &self,
        monitor: &Monitor,
        stored: Option<&Entry>,
    ) -> Result<Option<StoredPin>, StoreError> {
        let spec = &monitor.spec;
        if spec
            .authorization
            .as_ref()
            .is_none_or(|it| it.grant != Grant::ClientCredentials)
        {
            return Ok(None);
        }

        let pin = match stored {
            Some(Entry { pin: Some(pin), .. }) => pin.after_edit(spec),
            Some(Entry {
                record: Some(_), ..
            }) => {
                let issuer = ISSUERS.get(&self.store, monitor.id.as_str()).await?;
                issuer.map(|issuer| StoredPin::new(issuer, spec))
            }
            Some(_) => None,
            None => self.pin_of_original(monitor),
        };
        Ok(pin)
    }

    /// Returns the pin of a monitor with the same URL and client, because a copy inherits its secret.
    fn pin_of_original(&self, copy: &Monitor) -> Option<StoredPin> {
        let spec = &copy.spec;
        self.managed.values().find_map(|managed| {
            let pin = managed.entry.pin.as_ref()?;
            let original = &managed.monitor;
            let is_copy = original.spec.url == spec.url
                && original.id != copy.id
                && *pin == StoredPin::new(pin.issuer.clone(), spec);
            is_copy.then(|| pin.clone())
        })
    }

    /// Returns the issuer that a monitor's target was last known to name instead of the pinned one.
    pub(super) async fn stored_other_issuer(
        &self,
        id: &MonitorId,
    ) -> Result<Option<String>, StoreError> {
        OTHER_ISSUERS.get(&self.store, id.as_str()).await
    }

    /// Replaces a monitor's stored entry, if the store still has `bytes`. Returns the new bytes.
    pub(super) async fn store_entry(
        &self,
        id: &MonitorId,
        bytes: Option<&[u8]>,
        entry: &Entry,
    ) -> Result<Vec<u8>, StoreError> {
        let new = entry.write();
        let stored = self
            .store
            .replace(Kind::Credential, id.as_str(), bytes, Some(new.clone()));
        if !stored.await? {
            let detail = "another request replaced the credential concurrently; try again";
            return Err(StoreError::Io(detail.to_owned()));
        }
        Ok(new)
    }

    /// Updates or deletes a monitor's rows. After a failure, the next token request repeats this.
    pub(super) async fn store_issuers(&self, id: &MonitorId) {
        let managed = self.managed.get(id);
        let pinned = managed.and_then(|managed| Some(&managed.entry.pin.as_ref()?.issuer));
        let other = managed.and_then(|managed| managed.other_issuer.as_ref());
        for (table, row) in [(ISSUERS, pinned), (OTHER_ISSUERS, other)] {
            if let Err(error) = self.store_row(table, id, row).await {
                tracing::warn!(%error, monitor = %id, "failed to store the issuer");
            }
        }
    }

    async fn store_row(
        &self,
        table: Table<String>,
        id: &MonitorId,
        row: Option<&String>,
    ) -> Result<(), StoreError> {
        if table.get(&self.store, id.as_str()).await?.as_ref() != row {
            let transaction = table.write(Transaction::new(), id.as_str(), row)?;
            self.store.commit(transaction).await.map(drop)?;
        }
        Ok(())
    }

    /// Repeats the discovery of the monitors whose target names another issuer, to notice its return.
    pub(super) fn recheck_issuers(&mut self) {
        let changed = self
            .managed
            .iter()
            .filter(|(_, managed)| managed.other_issuer.is_some());
        for id in Vec::from_iter(changed.map(|(id, _)| id.clone())) {
            self.update_renewal(&id, Renewal::handle_replaced);
        }
    }

    /// Pins the issuer that a monitor's target names. Any other is rejected, because a user who may
    /// edit a monitor may not choose the recipient of its stored secret.
    pub(super) async fn accept_issuer(
        &mut self,
        id: MonitorId,
        issuer: &str,
    ) -> Result<(), CredentialError> {
        self.load(&id).await?;
        let invalid =
            |detail: &str| CredentialError::Fields(vec![FieldError::new("/issuer", detail)]);
        let is_meant = |known: &str| {
            IssuerChange::argument(&shown_issuer(known)) == issuer || is_same_issuer(known, issuer)
        };
        let managed = self.managed.get(&id);
        let Some((
            managed,
            IssuerPin {
                issuer: pinned,
                other,
            },
        )) = managed.and_then(|managed| Some((managed, managed.authorizer()?.pin()?)))
        else {
            return Err(invalid("the monitor has no pinned issuer to replace"));
        };
        let named = match other {
            Some(named) if is_meant(&named) => named,
            None if is_meant(&pinned) => return Ok(()),
            other => {
                let named = shown_issuer(other.as_ref().unwrap_or(&pinned));
                return Err(invalid(&format!(
                    "the server names the issuer {named}; to use any other, set \
                     `authorization.issuer` and provide the secret again"
                )));
            }
        };

        let monitor = managed.monitor.clone();
        let mut entry = managed.entry.clone();
        entry.pin = Some(StoredPin::new(named, &monitor.spec));
        if let Some(record) = &mut entry.record {
            record.refused = None;
        }
        let bytes = self.store.entry(Kind::Credential, id.as_str()).await?;
        let bytes = self.store_entry(&id, bytes.as_deref(), &entry).await?;
        tracing::info!(monitor = %id, issuer = %shown_issuer(issuer), "issuer accepted");

        self.manage(monitor, entry, Some(bytes), None);
        self.update_renewal(&id, Renewal::handle_replaced);
        self.store_issuers(&id).await;
        Ok(self.forget_endpoint(&id).await?)
    }
}
