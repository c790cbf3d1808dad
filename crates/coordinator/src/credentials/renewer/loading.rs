//! Reads a monitor's credential from the store, after a start or an edit.

use model::{Monitor, MonitorId};
use store::{Kind, Store as _, StoreError};

use super::{ManagedCredential, Renewer, now};
use crate::credentials::delete_entry;
use crate::credentials::entry::Entry;

impl Renewer {
    /// Loads a monitor's current spec and its stored credential.
    pub(super) async fn load(&mut self, id: &MonitorId) -> Result<(), StoreError> {
        let store = &self.store;
        let monitor = store.monitor(id).await?;
        if monitor
            .as_ref()
            .is_none_or(|known| !known.spec.has_credential())
        {
            delete_entry(store, Kind::Wall, id).await?;
        }
        let Some(monitor) = monitor.filter(|known| known.spec.authorization.is_some()) else {
            delete_entry(store, Kind::Credential, id).await?;
            self.forget_endpoint(id).await?;
            self.unmanage(id);
            self.store_issuers(id).await;
            self.credentials.record_issuer(id, None);
            self.credentials.publish(id, None);
            return Ok(());
        };
        let fresh = Entry::for_spec(&monitor.spec);
        let mut bytes = store.entry(Kind::Credential, id.as_str()).await?;
        // The stored tokens are gone if the monitor was deleted and created again in the meantime.
        if let Some(managed) = self.managed.get_mut(id)
            && managed.entry.spec_hash == fresh.spec_hash
            && (bytes.is_some() || managed.bytes.is_none())
        {
            managed.monitor = monitor;
            self.schedule(id);
            self.publish(id);
            return Ok(());
        }

        let known = bytes.as_deref().and_then(Entry::read);
        let pin = self.pin_for(&monitor, known.as_ref()).await?;
        let is_new_spec = known
            .as_ref()
            .is_none_or(|known| known.spec_hash != fresh.spec_hash);
        let mut entry = match known {
            Some(known) if !is_new_spec => known,
            known => Entry {
                lapses: self
                    .credentials
                    .lapses(id, now())
                    .or_else(|| Some(known.as_ref()?.lapses.clone()))
                    .unwrap_or_default(),
                spent: self.spent(id, known),
                ..fresh
            },
        };
        entry.pin = pin;
        // The next edit is compared with this spec, even if no token is obtained before a restart.
        if is_new_spec && entry.pin.is_some() {
            bytes = Some(self.store_entry(id, bytes.as_deref(), &entry).await?);
        }

        let endpoint = self.stored_endpoint(id, &entry).await?;
        let other_issuer = self.stored_other_issuer(id).await?;
        self.manage(monitor, entry, bytes, other_issuer);
        if let Some(managed) = self.managed.get_mut(id) {
            managed.endpoint = endpoint;
        }
        self.store_issuers(id).await;
        self.publish(id);
        Ok(())
    }

    /// Starts to renew a credential. `other_issuer` is the one that its target names instead of the pin.
    pub(super) fn manage(
        &mut self,
        monitor: Monitor,
        entry: Entry,
        bytes: Option<Vec<u8>>,
        other_issuer: Option<String>,
    ) {
        let id = monitor.id.clone();
        self.unmanage(&id);
        self.last_version += 1;
        let mut managed = ManagedCredential::new(monitor, entry, bytes, self.last_version, now());
        managed.restore_pin(other_issuer);
        self.managed.insert(id.clone(), managed);
        self.schedule(&id);
        self.publish(&id);
    }
}
