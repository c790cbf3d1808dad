//! Hides the credentials in a monitor's URLs and tool arguments, and restores them in an edited spec.

mod matcher;
mod ordinary;
#[cfg(test)]
mod tests;

use super::secret::HIDDEN;
use super::{FieldError, MonitorDefinition, MonitorId};
use crate::TargetUrl;
use crate::response::{is_random, url_secrets};
use matcher::Pattern;
use ordinary::{is_part_of_arn, is_versioned_name, names_credential};

/// Text of this length is hidden wherever it appears, even if it has only letters.
const MIN_PASSPHRASE_LEN: usize = 16;
/// Maximum number of arguments that are searched for in text. Each costs a search.
const MAX_SEARCHED_ARGUMENTS: usize = 64;

/// A field of a monitor that holds a URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UrlField {
    Target,
    Health,
    Issuer,
    TokenUrl,
    Resource,
    Runbook,
}

impl UrlField {
    const ALL: [Self; 6] = [
        Self::Target,
        Self::Health,
        Self::Issuer,
        Self::TokenUrl,
        Self::Resource,
        Self::Runbook,
    ];

    const fn pointer(self) -> &'static str {
        match self {
            Self::Target => "/url",
            Self::Health => "/health/url",
            Self::Issuer => "/authorization/issuer",
            Self::TokenUrl => "/authorization/token_url",
            Self::Resource => "/authorization/resource",
            Self::Runbook => "/runbook",
        }
    }

    fn get(self, spec: &MonitorDefinition) -> Option<&str> {
        match self {
            Self::Target => Some(spec.url.as_url().as_str()),
            Self::Health => Some(spec.health.as_ref()?.url.as_url().as_str()),
            Self::Issuer => spec.authorization.as_ref()?.issuer.as_deref(),
            Self::TokenUrl => spec.authorization.as_ref()?.token_url.as_deref(),
            Self::Resource => spec.authorization.as_ref()?.resource.as_deref(),
            Self::Runbook => spec.runbook.as_deref(),
        }
    }

    /// Replaces a URL that is set. Returns `None` if the field cannot hold `url`.
    fn set(self, spec: &mut MonitorDefinition, url: &str) -> Option<()> {
        match self {
            Self::Target => spec.url = url.parse().ok()?,
            Self::Health => spec.health.as_mut()?.url = url.parse().ok()?,
            Self::Issuer => spec.authorization.as_mut()?.issuer = Some(url.to_owned()),
            Self::TokenUrl => spec.authorization.as_mut()?.token_url = Some(url.to_owned()),
            Self::Resource => spec.authorization.as_mut()?.resource = Some(url.to_owned()),
            Self::Runbook => spec.runbook = Some(url.to_owned()),
        }
        Some(())
    }

    fn patterns(self, id: Option<&MonitorId>, spec: &MonitorDefinition) -> Vec<Pattern> {
        let Some(url) = self.get(spec).and_then(|url| url.parse::<TargetUrl>().ok()) else {
            return Vec::new();
        };
        let pairs = Vec::from_iter(url.as_url().query_pairs());
        let name_of = |value: &str| {
            let pair = pairs
                .iter()
                .find(|(name, own)| own == value && names_credential(name));
            pair.map(|(name, _)| name.as_ref())
        };

        let mut secrets = url_secrets(&url);
        let named = pairs.iter().filter(|(name, _)| names_credential(name));
        secrets.extend(named.map(|(_, value)| value.clone().into_owned()));
        // A query can consist of only a key.
        let bare = pairs
            .iter()
            .filter(|(_, value)| value.trim_matches('=').is_empty());
        secrets.extend(bare.map(|(name, _)| name.clone().into_owned()));
        secrets.retain(|secret| !is_part_of_arn(secret, url.as_url().path()));
        secrets.retain(|secret| {
            name_of(secret).is_some() || is_random(secret) && !is_versioned_name(secret)
        });
        if self == Self::Runbook {
            // Readers must be able to open it, and wikis identify their pages by random text.
            secrets.retain(|secret| is_random(secret) && name_of(secret).is_some());
        }
        secrets.retain(|secret| !secret.is_empty() && !has_hidden_part(secret));
        secrets.retain(|secret| !is_published(secret, id, spec));

        let mut patterns = Vec::new();
        for secret in &secrets {
            if is_recognisable(secret) {
                patterns.push(Pattern::anywhere(secret));
            } else {
                let own = pairs.iter().filter(|(_, value)| value == secret);
                let named = own.filter(|(name, _)| names_credential(name));
                patterns.extend(named.map(|(name, _)| Pattern::parameter(name, secret)));
            }
        }
        patterns
    }

    /// Returns a pattern for every query value. A runbook has none, so that readers can open it.
    ///
    /// Most values are ordinary text, such as a tool's name, so they match only within a query.
    fn query_patterns(self, spec: &MonitorDefinition) -> Vec<Pattern> {
        if self == Self::Runbook {
            return Vec::new();
        }
        let url = self.get(spec).unwrap_or_default();
        let (_, query) = url.split_once('?').unwrap_or_default();

        let mut patterns = Vec::new();
        for (index, pair) in query.split('&').enumerate() {
            let (name, value) = pair.split_once('=').unwrap_or_default();
            if value.is_empty() || value == HIDDEN {
                continue;
            }
            let name = format!("{}{name}", if index == 0 { '?' } else { '&' });
            patterns.push(Pattern::parameter(&name, value));
            // JSON escapes a backslash, which a query may contain.
            patterns.push(Pattern::parameter(&name, &value.replace('\\', r"\\")));
        }
        patterns
    }
}

/// Returns whether a secret can be told from ordinary text without its name.
fn is_recognisable(secret: &str) -> bool {
    Pattern::is_distinctive(secret) || secret.len() >= MIN_PASSPHRASE_LEN
}

/// Returns whether random-looking text is also the monitor's name or a label, as in
/// `/payments-service-v2/mcp`. Hiding it would make the monitor unusable for readers.
fn is_published(text: &str, id: Option<&MonitorId>, spec: &MonitorDefinition) -> bool {
    let is_label = spec.labels.values().any(|value| value == text);
    is_random(text) && (is_label || id.is_some_and(|id| id.as_str().contains(text)))
}

/// Returns whether a credential in `url` has been replaced with `(hidden)`.
#[must_use]
pub fn has_hidden_part(url: &str) -> bool {
    url.contains(HIDDEN) || url.contains("%28hidden%29")
}

/// The credentials in the URLs and tool arguments of one monitor or probe.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct UrlSecrets(Vec<Pattern>);

impl std::fmt::Debug for UrlSecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "UrlSecrets({})", self.0.len())
    }
}

impl UrlSecrets {
    /// Finds the credentials of a monitor.
    #[must_use]
    pub fn of(id: &MonitorId, spec: &MonitorDefinition) -> Self {
        Self::find(Some(id), spec, Vec::new())
    }

    /// Finds the credentials of a probe, which has no name.
    #[must_use]
    pub fn of_probe(spec: &MonitorDefinition) -> Self {
        Self::find(None, spec, Vec::new())
    }

    /// Finds what is hidden from those who may not edit a monitor: its credentials, and every query
    /// value.
    #[must_use]
    pub fn for_readers(id: &MonitorId, spec: &MonitorDefinition) -> Self {
        let fields = UrlField::ALL.into_iter();
        let values = Self(Vec::from_iter(
            fields.flat_map(|field| field.query_patterns(spec)),
        ));
        if values.is_empty() {
            return Self::of(id, spec);
        }

        // Hiding a part of an ordinary argument would change the call in a reader's export.
        let mut shown = spec.clone();
        shown.hide_call_secrets(|_| true);
        let calls = serde_json::to_string(&shown.calls).unwrap_or_default();
        Self::find(Some(id), spec, values.except(&[&calls]).0)
    }

    fn find(id: Option<&MonitorId>, spec: &MonitorDefinition, mut patterns: Vec<Pattern>) -> Self {
        let fields = UrlField::ALL.into_iter();
        patterns.extend(fields.flat_map(|field| field.patterns(id, spec)));

        let arguments = spec.call_secrets().into_iter().map(|secret| secret.value);
        let searched = arguments.filter(|secret| is_recognisable(secret));
        patterns.extend(searched.take(MAX_SEARCHED_ARGUMENTS).map(Pattern::anywhere));

        patterns.sort();
        patterns.dedup();
        Self(patterns)
    }

    /// Returns whether there is nothing to hide in text.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the credentials that are in none of the `published` texts.
    #[must_use]
    pub fn except(&self, published: &[&str]) -> Self {
        let is_published = |pattern: &Pattern| published.iter().any(|text| pattern.is_in(text));
        let kept = self.0.iter().filter(|pattern| !is_published(pattern));
        Self(kept.cloned().collect())
    }

    /// Returns `text` with `(hidden)` in place of each credential, or `None` if it has none.
    /// Percent-encoding and letter case make no difference.
    #[must_use]
    pub fn hide(&self, text: &str) -> Option<String> {
        matcher::replace(text, &self.0, HIDDEN)
    }

    /// Replaces the credentials in `url` with `(hidden)`.
    pub fn hide_in_url(&self, url: &mut TargetUrl) {
        let Some(hidden) = self.hide(url.as_url().as_str()) else {
            return;
        };
        // The marker can make a URL too long.
        let short = |_| format!("{}/{HIDDEN}", url.origin()).parse();
        if let Ok(hidden) = hidden.parse().or_else(short) {
            *url = hidden;
        }
    }

    /// Replaces the credentials in the URLs and tool arguments of `spec` with `(hidden)`.
    pub fn hide_in_spec(&self, spec: &mut MonitorDefinition) {
        for field in UrlField::ALL {
            let hidden = field.get(spec).and_then(|url| self.hide(url));
            if let Some(hidden) = hidden
                && field.set(spec, &hidden).is_none()
            {
                // The marker has made the URL too long.
                let short = format!("{}/{HIDDEN}", spec.url.origin());
                field.set(spec, &short);
            }
        }
        spec.hide_call_secrets(|_| true);
    }
}

/// Returns the JSON Pointer of each URL that holds a credential.
#[must_use]
pub fn secret_url_fields(id: &MonitorId, spec: &MonitorDefinition) -> Vec<&'static str> {
    let fields = UrlField::ALL.into_iter();
    let secret = fields.filter(|field| !field.patterns(Some(id), spec).is_empty());
    secret.map(UrlField::pointer).collect()
}

/// Returns the JSON Pointer of each URL whose credential is hidden.
#[must_use]
pub fn hidden_url_fields(spec: &MonitorDefinition) -> Vec<&'static str> {
    let fields = UrlField::ALL.into_iter();
    let hidden = fields.filter(|field| field.get(spec).is_some_and(has_hidden_part));
    hidden.map(UrlField::pointer).collect()
}

/// Replaces everything that readers may not see in a monitor with `(hidden)`.
pub fn hide_url_secrets(id: &MonitorId, spec: &mut MonitorDefinition) {
    UrlSecrets::for_readers(id, spec).hide_in_spec(spec);
}

impl MonitorDefinition {
    /// Replaces each URL for which `replacement` returns a valid one.
    pub fn replace_urls(&mut self, mut replacement: impl FnMut(&str) -> Option<String>) {
        for field in UrlField::ALL {
            if let Some(url) = field.get(self).and_then(&mut replacement) {
                field.set(self, &url);
            }
        }
    }

    /// Returns the JSON Pointer of each URL and tool argument whose credential is hidden.
    #[must_use]
    pub fn hidden_fields(&self) -> Vec<String> {
        let urls = hidden_url_fields(self).into_iter().map(str::to_owned);
        let secrets = self.call_secrets().into_iter();
        let hidden = secrets.filter(|secret| secret.value == HIDDEN);
        urls.chain(hidden.map(|secret| secret.pointer)).collect()
    }
}

/// Replaces each URL and tool argument that has a hidden credential with the stored one.
///
/// # Errors
/// Returns an error for each such URL that also differs from the stored one in another way, and for
/// each such argument that is not stored or would go to another server.
pub fn keep_url_secrets(
    id: &MonitorId,
    edited: &mut MonitorDefinition,
    stored: Option<&MonitorDefinition>,
) -> Result<(), Vec<FieldError>> {
    if edited.hidden_fields().is_empty() {
        return Ok(());
    }
    // An export hides less than a reader's view does.
    let mut views = Vec::new();
    if let Some(stored) = stored {
        for secrets in [
            UrlSecrets::of(id, stored),
            UrlSecrets::for_readers(id, stored),
        ] {
            let mut view = stored.clone();
            secrets.hide_in_spec(&mut view);
            views.push(view);
        }
    }

    let mut problems = Vec::new();
    for field in UrlField::ALL {
        let Some(url) = field.get(edited).filter(|url| has_hidden_part(url)) else {
            continue;
        };
        let url = url.replace("%28hidden%29", HIDDEN);
        let known = stored.and_then(|stored| field.get(stored));
        let is_unchanged = views.iter().any(|view| field.get(view) == Some(&url));

        let detail = match known {
            Some(known) if is_unchanged || field.get(edited) == Some(known) => {
                field.set(edited, known);
                continue;
            }
            Some(_) => "the rest of the URL differs from the stored one",
            None => "no URL is stored for it",
        };
        let detail = format!("has a `{HIDDEN}` part, but {detail}; provide the whole URL");
        problems.push(FieldError::new(field.pointer(), detail));
    }
    problems.extend(edited.keep_call_secrets(stored));

    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems)
    }
}
