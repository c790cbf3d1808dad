//! Lists a spec's secrets, and carries stored secrets over to an edited spec.

use std::collections::BTreeMap;

use super::diff::child;
use super::{FieldError, MonitorDefinition, Secret};

/// Replaces each redaction marker in `edited` with the secret that `stored` has at the same JSON
/// Pointer. `moved` names a changed field that determines which server receives the secrets.
///
/// # Errors
/// Returns an error for each marker that has no stored secret, or for every marker if `moved` is set.
pub fn restore_secrets(
    edited: Vec<(String, &mut Secret)>,
    mut stored: BTreeMap<String, Secret>,
    moved: Option<&str>,
) -> Result<(), Vec<FieldError>> {
    let mut problems = Vec::new();
    for (pointer, secret) in edited {
        if !secret.is_hidden() {
            continue;
        }
        match kept(stored.remove(&pointer), moved) {
            Ok(value) => *secret = value,
            Err(detail) => problems.push(FieldError::new(pointer, detail)),
        }
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems)
    }
}

/// Returns the stored secret that a marker stands for, or the reason why it cannot be kept.
pub(super) fn kept<T>(stored: Option<T>, moved: Option<&str>) -> Result<T, String> {
    match (stored, moved) {
        (Some(value), None) => Ok(value),
        (Some(_), Some(field)) => Err(format!(
            "the stored secret cannot be kept, because changing `{field}` could send it to \
             another server; provide the secret again"
        )),
        (None, _) => Err("there is no stored secret to keep; provide the secret".to_owned()),
    }
}

impl MonitorDefinition {
    /// Returns every secret that is set, by its JSON Pointer.
    #[must_use]
    pub fn secrets(&self) -> BTreeMap<String, Secret> {
        let mut copy = self.clone();
        let secrets = copy.secrets_mut().into_iter();
        secrets.map(|(at, secret)| (at, secret.clone())).collect()
    }

    /// Returns the JSON Pointer and a mutable reference for every secret that is set.
    pub fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        let mut optional = vec![("/client_key", &mut self.client_key)];
        if let Some(oauth) = &mut self.authorization {
            optional.extend([
                ("/authorization/client_secret", &mut oauth.client_secret),
                ("/authorization/private_key", &mut oauth.private_key),
                ("/authorization/tokens", &mut oauth.tokens),
            ]);
        }
        let optional = optional.into_iter();
        let set = optional.filter_map(|(at, secret)| Some((at.to_owned(), secret.as_mut()?)));
        let headers = self.headers.iter_mut();
        let headers = headers.map(|(name, secret)| (child("/headers", name), secret));
        headers.chain(set).collect()
    }

    /// Replaces each redaction marker with the secret that `stored` has in the same field.
    ///
    /// # Errors
    /// Returns an error for each marker that has no stored secret. Also fails if the spec would
    /// send the secrets somewhere else, because a user who can edit a monitor may not read them.
    pub fn keep_secrets(&mut self, stored: Option<&Self>) -> Result<(), Vec<FieldError>> {
        let moved = stored.and_then(|stored| self.changed_destination(stored));
        let stored = stored.map(Self::secrets).unwrap_or_default();
        restore_secrets(self.secrets_mut(), stored, moved)
    }

    /// Returns a field that differs from `stored` and determines which server receives the secrets.
    pub(super) fn changed_destination(&self, stored: &Self) -> Option<&'static str> {
        let [issuer, stored_issuer] =
            [self, stored].map(|spec| spec.authorization.as_ref()?.issuer.as_ref());
        let [token_url, stored_token_url] =
            [self, stored].map(|spec| spec.authorization.as_ref()?.token_url.as_ref());
        let fields = [
            ("url", self.url != stored.url),
            ("connect_to", self.connect_to != stored.connect_to),
            ("sni", self.sni != stored.sni),
            ("host_header", self.host_header != stored.host_header),
            ("ca", self.ca != stored.ca),
            ("authorization.issuer", issuer != stored_issuer),
            ("authorization.token_url", token_url != stored_token_url),
            ("headers.host", self.has_new_host_header(stored)),
        ];
        let changed = fields.into_iter().find(|(_, is_changed)| *is_changed);
        changed.map(|(field, _)| field)
    }

    fn has_new_host_header(&self, stored: &Self) -> bool {
        self.headers.iter().any(|(name, value)| {
            let is_kept = value.is_hidden() || stored.headers.get(name) == Some(value);
            name.eq_ignore_ascii_case("host") && !is_kept
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn spec(secret: &str, more: &Value) -> MonitorDefinition {
        let mut spec = json!({ "url": "https://x/", "headers": { "x": secret },
            "client_key": secret,
            "authorization": { "grant": "client_credentials", "client_secret": secret } });
        for (pointer, value) in more.as_object().unwrap() {
            let (parent, name) = pointer.rsplit_once('/').unwrap();
            spec.pointer_mut(parent).unwrap()[name] = value.clone();
        }
        serde_json::from_value(spec).unwrap()
    }

    #[test]
    fn keeps_hidden_secrets_and_accepts_new_ones() {
        let more = json!({ "/interval": "2m", "/client_key": "new" });
        let mut edited = spec("(hidden)", &more);
        let stored = spec("s3cret", &json!({}));
        assert_eq!(edited.keep_secrets(Some(&stored)), Ok(()));
        assert_eq!(edited, spec("s3cret", &more));
        let problems = spec("(hidden)", &more).keep_secrets(None).unwrap_err();
        assert_eq!(problems.len(), 2);
    }

    #[test]
    fn does_not_send_a_stored_secret_to_another_server() {
        let stored = spec("s3cret", &json!({}));
        for more in [
            json!({ "/url": "https://x/other" }),
            json!({ "/connect_to": ["x:443:192.0.2.1"] }),
            json!({ "/sni": "y" }),
            json!({ "/host_header": "y" }),
            json!({ "/headers/Host": "y" }),
            json!({ "/ca": "PEM" }),
            json!({ "/authorization/issuer": "https://y/" }),
            json!({ "/authorization/token_url": "https://y/" }),
        ] {
            let problems = spec("(hidden)", &more).keep_secrets(Some(&stored));
            assert_eq!(problems.unwrap_err().len(), 3, "{more}");
        }
    }
}
