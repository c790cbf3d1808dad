//! The caller of a request about deploys or gates, and the request's result.

use std::collections::BTreeSet;

use model::monitor::FieldError;
use store::StoreError;

/// Maximum length of a version, key or other text, in bytes.
pub(super) const MAX_TEXT_BYTES: usize = 200;

/// The API key behind a request.
#[derive(Debug, Clone)]
pub(crate) struct Requester {
    /// The display name of the key.
    pub(crate) actor: String,
    /// The monitors to which the key is restricted, if it is restricted.
    pub(crate) monitors: Option<BTreeSet<String>>,
}

impl Requester {
    pub(super) fn allows(&self, monitor: &str) -> bool {
        let allowed = self.monitors.as_ref();
        allowed.is_none_or(|allowed| allowed.contains(monitor))
    }

    /// Fails unless the key may access `monitor`.
    pub(super) fn require(&self, monitor: &str) -> Result<(), DeployError> {
        if self.allows(monitor) {
            return Ok(());
        }
        Err(self.forbidden())
    }

    pub(super) fn forbidden(&self) -> DeployError {
        DeployError::Restricted(self.monitors.clone().unwrap_or_default())
    }
}

/// What an idempotent request changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Written {
    Created,
    Updated,
    Unchanged,
}

/// Why a request about deploys or gates failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DeployError {
    #[error("the request has invalid fields")]
    Fields(Vec<FieldError>),
    /// The key is restricted to these monitors, and the request concerns another.
    #[error("this key is restricted to other monitors")]
    Restricted(BTreeSet<String>),
    #[error("there is no monitor named {0}")]
    NoMonitor(String),
    /// There is no deploy or gate with this number.
    #[error("there is no {0} with the ID {1}")]
    NotFound(&'static str, u64),
    /// Too many gates are running. The text states the limit and the fix.
    #[error("{0}")]
    TooManyGates(String),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl DeployError {
    pub(super) fn field(pointer: &str, detail: &str) -> Self {
        Self::Fields(vec![FieldError::new(pointer, detail)])
    }

    /// Fails if there are any `problems`.
    pub(super) fn unless_empty(problems: Vec<FieldError>) -> Result<(), Self> {
        if problems.is_empty() {
            return Ok(());
        }
        Err(Self::Fields(problems))
    }
}

/// Returns an error for each named text that is set and is not a short, printable line.
pub(super) fn check_texts(texts: &[(&str, Option<&String>)]) -> Vec<FieldError> {
    let is_valid = |text: &String| {
        (1..=MAX_TEXT_BYTES).contains(&text.len())
            && !text.trim().is_empty()
            && model::text::line(text, 2 * MAX_TEXT_BYTES) == *text
    };
    let invalid = texts.iter().filter(|(_, text)| !text.is_none_or(is_valid));
    let detail = "must be one line of 1 to 200 bytes, without control characters";
    invalid
        .map(|(name, _)| FieldError::new(format!("/{name}"), detail))
        .collect()
}
