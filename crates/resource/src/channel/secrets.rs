//! Lists a channel's secrets, and carries stored secrets over to an edited channel.

use std::collections::BTreeMap;

use model::monitor::{FieldError, Secret, restore_secrets};

use super::Channel;

impl Channel {
    /// Returns every secret that is set, by its JSON Pointer.
    #[must_use]
    pub fn secrets(&self) -> BTreeMap<String, Secret> {
        let mut copy = self.clone();
        let secrets = copy.settings_mut().secrets_mut().into_iter();
        secrets.map(|(at, secret)| (at, secret.clone())).collect()
    }

    /// Replaces each redaction marker with the secret that `stored` has in the same field.
    ///
    /// # Errors
    /// Returns an error for each marker that has no stored secret. Also fails if the channel would
    /// send the secrets somewhere else, because a user who can edit a channel may not read them.
    pub fn keep_secrets(&mut self, stored: Option<&Self>) -> Result<(), Vec<FieldError>> {
        let moved = stored.and_then(|stored| self.changed_destination(stored));
        let stored = stored.map(Self::secrets).unwrap_or_default();
        restore_secrets(self.settings_mut().secrets_mut(), stored, moved)
    }

    /// Returns a field that differs from `stored` and determines which server receives the secrets.
    fn changed_destination(&self, stored: &Self) -> Option<&'static str> {
        let [url, stored_url] = [self, stored].map(|spec| spec.secrets().remove("/url"));
        let is_new_url = url != stored_url && url.is_some_and(|url| !url.is_hidden());
        let is_new_base = self.settings().base_url() != stored.settings().base_url();
        let fields = [
            ("type", self.service() != stored.service()),
            ("base_url", is_new_base),
            ("url", is_new_url),
        ];
        let changed = fields.into_iter().find(|(_, is_changed)| *is_changed);
        changed.map(|(field, _)| field)
    }
}

/// Returns each secret with its JSON Pointer, given the pointer of the list.
pub(super) fn secret_list<'a>(
    list: &str,
    secrets: &'a mut [Secret],
) -> Vec<(String, &'a mut Secret)> {
    let secrets = secrets.iter_mut().enumerate();
    secrets
        .map(|(n, secret)| (format!("{list}/{n}"), secret))
        .collect()
}
