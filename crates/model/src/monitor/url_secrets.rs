//! Hides the credentials in a monitor's URLs from readers, and restores them in an edited spec.

mod matcher;
mod ordinary;
#[cfg(test)]
mod tests;

use super::secret::HIDDEN;
use super::{FieldError, MonitorId, MonitorSpec};
use crate::TargetUrl;
use crate::response::{is_random, url_secrets};
use matcher::Pattern;
use ordinary::{is_versioned_name, names_credential};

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

    fn get(self, spec: &MonitorSpec) -> Option<&str> {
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
    fn set(self, spec: &mut MonitorSpec, url: &str) -> Option<()> {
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

    fn patterns(self, id: &MonitorId, spec: &MonitorSpec) -> Vec<Pattern> {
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
            if Pattern::is_distinctive(secret) {
                patterns.push(Pattern::anywhere(secret));
            } else {
                let own = pairs.iter().filter(|(_, value)| value == secret);
                let named = own.filter(|(name, _)| names_credential(name));
                patterns.extend(named.map(|(name, _)| Pattern::parameter(name, secret)));
            }
        }
        patterns
    }
}

/// Returns whether random-looking text is also the monitor's name or a label, as in
/// `/payments-service-v2/mcp`. Hiding it would make the monitor unusable for readers.
fn is_published(text: &str, id: &MonitorId, spec: &MonitorSpec) -> bool {
    let is_label = spec.labels.values().any(|value| value == text);
    is_random(text) && (is_label || id.as_str().contains(text))
}

/// Returns whether a credential in `url` has been replaced with `(hidden)`.
#[must_use]
pub fn has_hidden_part(url: &str) -> bool {
    url.contains(HIDDEN) || url.contains("%28hidden%29")
}

/// The credentials in the URLs of one monitor.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct UrlSecrets(Vec<Pattern>);

impl std::fmt::Debug for UrlSecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "UrlSecrets({})", self.0.len())
    }
}

impl UrlSecrets {
    /// Finds the credentials in every URL field of a monitor.
    #[must_use]
    pub fn of(id: &MonitorId, spec: &MonitorSpec) -> Self {
        let fields = UrlField::ALL.into_iter();
        let mut patterns = Vec::from_iter(fields.flat_map(|field| field.patterns(id, spec)));
        patterns.sort();
        patterns.dedup();
        Self(patterns)
    }

    /// Returns whether the URLs hold no credential.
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
}

/// Returns the JSON Pointer of each URL that holds a credential.
#[must_use]
pub fn secret_url_fields(id: &MonitorId, spec: &MonitorSpec) -> Vec<&'static str> {
    let fields = UrlField::ALL.into_iter();
    let secret = fields.filter(|field| !field.patterns(id, spec).is_empty());
    secret.map(UrlField::pointer).collect()
}

/// Returns the JSON Pointer of each URL whose credential is hidden.
#[must_use]
pub fn hidden_url_fields(spec: &MonitorSpec) -> Vec<&'static str> {
    let fields = UrlField::ALL.into_iter();
    let hidden = fields.filter(|field| field.get(spec).is_some_and(has_hidden_part));
    hidden.map(UrlField::pointer).collect()
}

/// Replaces the credentials in a monitor's URLs with `(hidden)`.
pub fn hide_url_secrets(id: &MonitorId, spec: &mut MonitorSpec) {
    let secrets = UrlSecrets::of(id, spec);
    for field in UrlField::ALL {
        let hidden = field.get(spec).and_then(|url| secrets.hide(url));
        if let Some(hidden) = hidden
            && field.set(spec, &hidden).is_none()
        {
            // The marker has made the URL too long.
            let short = format!("{}/{HIDDEN}", spec.url.origin());
            field.set(spec, &short);
        }
    }
}

/// Replaces each URL that has a hidden credential with the stored URL.
///
/// # Errors
/// Returns an error for each such URL that also differs from the stored one in another way.
pub fn keep_url_secrets(
    id: &MonitorId,
    edited: &mut MonitorSpec,
    stored: Option<&MonitorSpec>,
) -> Result<(), Vec<FieldError>> {
    if hidden_url_fields(edited).is_empty() {
        return Ok(());
    }
    let mut shown = stored.cloned();
    if let Some(shown) = &mut shown {
        hide_url_secrets(id, shown);
    }

    let mut problems = Vec::new();
    for field in UrlField::ALL {
        let Some(url) = field.get(edited).filter(|url| has_hidden_part(url)) else {
            continue;
        };
        let url = url.replace("%28hidden%29", HIDDEN);
        let known = stored.and_then(|stored| field.get(stored));
        let is_unchanged = shown.as_ref().and_then(|shown| field.get(shown)) == Some(&url);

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

    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems)
    }
}
