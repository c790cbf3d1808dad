//! Lists a channel's secrets, and carries stored secrets over to an edited channel.

use std::collections::BTreeMap;

use model::monitor::{FieldError, Secret, restore_secrets};

use super::{ChannelSpec, DiscordSpec, EmailSpec, TeamsSpec};

impl ChannelSpec {
    /// Returns every secret that is set, by its JSON Pointer.
    #[must_use]
    pub fn secrets(&self) -> BTreeMap<String, Secret> {
        let mut copy = self.clone();
        let secrets = copy.secrets_mut().into_iter();
        secrets.map(|(at, secret)| (at, secret.clone())).collect()
    }

    pub(crate) fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        let (mut url, mut token, mut routing_key, mut list) = (None, None, None, None);
        match self {
            Self::Slack(spec) => (url, token) = (spec.url.as_mut(), spec.token.as_mut()),
            Self::PagerDuty(spec) => routing_key = Some(&mut spec.routing_key),
            Self::Teams(TeamsSpec { url: own })
            | Self::Discord(DiscordSpec { url: own })
            | Self::Email(EmailSpec { url: own, .. }) => url = Some(own),
            Self::Telegram(spec) => token = Some(&mut spec.token),
            Self::Ntfy(spec) => (url, token) = (Some(&mut spec.url), spec.token.as_mut()),
            Self::Webhook(spec) => {
                url = Some(&mut spec.url);
                list = Some(("/secrets", &mut spec.secrets));
            }
            Self::Alertmanager(spec) => list = Some(("/urls", &mut spec.urls)),
        }
        let single = [
            ("/url", url),
            ("/token", token),
            ("/routing_key", routing_key),
        ];
        let single = single.into_iter();
        let single = single.filter_map(|(at, secret)| Some((at.to_owned(), secret?)));
        let listed = list.into_iter().flat_map(|(at, secrets)| {
            let secrets = secrets.iter_mut().enumerate();
            secrets.map(move |(n, secret)| (format!("{at}/{n}"), secret))
        });
        single.chain(listed).collect()
    }

    /// Replaces each redaction marker with the secret that `stored` has in the same field.
    ///
    /// # Errors
    /// Returns an error for each marker that has no stored secret. Also fails if the channel would
    /// send the secrets somewhere else, because a user who can edit a channel may not read them.
    pub fn keep_secrets(&mut self, stored: Option<&Self>) -> Result<(), Vec<FieldError>> {
        let moved = stored.and_then(|stored| self.changed_destination(stored));
        let stored = stored.map(Self::secrets).unwrap_or_default();
        restore_secrets(self.secrets_mut(), stored, moved)
    }

    /// Returns a field that differs from `stored` and determines which server receives the secrets.
    fn changed_destination(&self, stored: &Self) -> Option<&'static str> {
        let [url, stored_url] = [self, stored].map(|spec| spec.secrets().remove("/url"));
        let is_new_url = url != stored_url && url.is_some_and(|url| !url.is_hidden());
        let fields = [
            ("type", self.channel_type() != stored.channel_type()),
            ("base_url", self.base() != stored.base()),
            ("url", is_new_url),
        ];
        let changed = fields.into_iter().find(|(_, is_changed)| *is_changed);
        changed.map(|(field, _)| field)
    }

    /// Returns the base URL of a hosted service's API, if the channel's type has one.
    pub(super) fn base(&self) -> Option<&str> {
        match self {
            Self::Slack(spec) => Some(spec.base()),
            Self::PagerDuty(spec) => Some(spec.base()),
            Self::Telegram(spec) => Some(spec.base()),
            Self::Teams(_)
            | Self::Discord(_)
            | Self::Ntfy(_)
            | Self::Email(_)
            | Self::Webhook(_)
            | Self::Alertmanager(_) => None,
        }
    }
}
