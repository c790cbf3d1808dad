//! The pages of API keys and the audit log.

use api_types::audit::{AuditEntry, AuditOutcome};
use api_types::keys::Key;
use askama::Template;

use crate::format::{Moment as _, Number as _, Text as _};
use crate::state::Tone;
use crate::{Frame, Notice};

/// `GET /ui/keys`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "keys.html")]
pub struct KeysPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The keys, without secrets.
    pub keys: &'a [Key],
    /// The ID of the key that only its file can change.
    pub file_id: &'a str,
    /// The end of the name of a key whose invitation has not been accepted.
    pub invited: &'a str,
}

/// `GET /ui/audit?actor=&action=&target=&more=`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "audit.html")]
pub struct AuditPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The entries, oldest first.
    pub entries: &'a [AuditEntry],
    /// The name and the value of each filter.
    pub filter: [(&'a str, &'a str); 3],
    /// The number of entries that were requested.
    pub limit: usize,
}
