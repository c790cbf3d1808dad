//! Supplies the variables of monitor files, and keeps their values out of the output.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

use model::monitor::{FieldChange, Secret};
use model::{HIDDEN, MonitorDefinition, MonitorId};
use serde_json::Value;

/// Prefix of the variables that stand for secrets. If one is not set, the stored secret is kept.
pub(crate) const SECRET_PREFIX: &str = "MONITOR_SECRET_";
/// The value of such a variable while the file is parsed, followed by its name and `-`. The
/// parser would reject the redaction marker itself. It is random, so that no stored text contains it.
static KEPT: LazyLock<String> =
    LazyLock::new(|| format!("kept-{:08x}-", RandomState::new().hash_one(()) >> 32));
/// A shorter value is not hidden, because it would match unrelated text.
const MIN_HIDDEN_LEN: usize = 4;

/// Looks up variables in the environment.
#[derive(Default)]
pub(crate) struct Variables {
    /// Whether stored secrets are kept even if their variables are set.
    ignores_secret_variables: bool,
    /// The values that were supplied, in the form of [`comparable`].
    used: RefCell<BTreeSet<String>>,
}

impl Variables {
    /// Returns a lookup in which every placeholder for a secret keeps the stored value.
    pub(crate) fn keeping_secrets() -> Self {
        Self {
            ignores_secret_variables: true,
            ..Self::default()
        }
    }

    /// Returns the value of a variable, for [`model::file::parse`].
    pub(crate) fn value(&self, name: &str) -> Option<String> {
        let value = std::env::var(name).ok().filter(|value| !value.is_empty());
        if name.starts_with(SECRET_PREFIX) && (value.is_none() || self.ignores_secret_variables) {
            return Some(format!("{}{name}-", *KEPT));
        }
        let long = value.as_deref().filter(|text| text.len() >= MIN_HIDDEN_LEN);
        self.used.borrow_mut().extend(long.map(comparable));
        value
    }

    /// Replaces each secret whose variable was not set with the redaction marker, which keeps the
    /// stored secret. Returns the names of those variables.
    ///
    /// Fails if such a variable is used for anything other than a whole secret or a part of a URL.
    pub(crate) fn mark_kept_secrets(
        id: &MonitorId,
        spec: &mut MonitorDefinition,
    ) -> Result<Vec<String>, String> {
        let mut names = Vec::new();
        let mut is_kept = |value: &str| {
            let name = split_name(value.strip_prefix(KEPT.as_str()).unwrap_or_default());
            let name = name.filter(|(_, rest)| rest.is_empty());
            names.extend(name.map(|(name, _)| name.to_owned()));
            name.is_some()
        };
        for (_, secret) in spec.secrets_mut() {
            if is_kept(secret.expose()) {
                *secret = Secret::hidden();
            }
        }
        spec.hide_call_secrets(is_kept);

        spec.replace_urls(|url| {
            let (start, rest) = url.split_once(KEPT.as_str())?;
            let mut hidden = start.to_owned();
            for piece in rest.split(KEPT.as_str()) {
                let (name, after) = split_name(piece)?;
                names.push(name.to_owned());
                hidden += HIDDEN;
                hidden += after;
            }
            Some(hidden)
        });

        let Some(name) = Self::unset_secret(&spec.written().into()) else {
            return Ok(names);
        };
        Err(format!(
            "monitor {id}: the variable {name} is not set; set it, or use it as the whole value of \
             a secret to keep the stored one"
        ))
    }

    /// Returns the name of a secret's variable that `fields` uses although it is not set.
    pub(crate) fn unset_secret(fields: &Value) -> Option<String> {
        let written = fields.to_string();
        let (_, rest) = written.split_once(KEPT.as_str())?;
        rest.split(|c| !is_name_char(c)).next().map(str::to_owned)
    }

    /// Hides both values of each change whose new value came from a variable. The previous value
    /// probably came from the same variable.
    pub(crate) fn hide_values(&self, changes: &mut [FieldChange]) {
        for change in changes {
            if self.is_in(&change.after) || self.is_in(&change.before) {
                for value in [&mut change.before, &mut change.after] {
                    if !value.is_null() {
                        *value = Secret::hidden().expose().into();
                    }
                }
            }
        }
    }

    fn is_in(&self, value: &Value) -> bool {
        match value {
            Value::String(text) => {
                let (text, used) = (comparable(text), self.used.borrow());
                used.iter().any(|used| text.contains(used))
            }
            Value::Array(list) => list.iter().any(|value| self.is_in(value)),
            Value::Object(map) => map.values().any(|value| self.is_in(value)),
            Value::Null | Value::Bool(_) | Value::Number(_) => false,
        }
    }
}

/// Splits the text after [`KEPT`] into the variable's name and the rest.
fn split_name(text: &str) -> Option<(&str, &str)> {
    text.split_once('-')
}

const fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Removes the differences that parsing makes to a value in a URL: case, percent-encoding and
/// surrounding space.
fn comparable(text: &str) -> String {
    let decoded = percent_encoding::percent_decode_str(text.trim()).decode_utf8_lossy();
    decoded.to_lowercase()
}
