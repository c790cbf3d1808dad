//! Matches responses against the table in `signatures.toml`, which describes the fields.

use std::sync::{LazyLock, OnceLock};

use model::{CheckId, Reason};
use regex::bytes::Regex;
use serde::Deserialize;

use super::{RequestContext, pattern};
use crate::exchange::Head;
use crate::reply::{Fault, Reply};

/// Maximum number of characters that a detail quotes from the server.
const MAX_QUOTE: usize = 60;

static TABLE: LazyLock<Table> = LazyLock::new(|| {
    toml::from_str(include_str!("signatures.toml")).expect("a test parses the built-in table")
});

#[derive(Debug, Deserialize)]
struct Table {
    signature: Vec<Signature>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Signature {
    kind: Kind,
    statuses: Option<Vec<u16>>,
    header: Option<(String, String)>,
    body: Option<Pattern>,
    unless: Option<Pattern>,
    only: Option<Restriction>,
    detail: String,
    /// Required, but only for people who read the table.
    #[serde(rename = "source")]
    _source: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Outage,
    Challenge,
    ClientCertificate,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Restriction {
    Html,
    WithCredential,
}

/// A regular expression that is compiled on first use, because most probes need none.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
struct Pattern {
    text: String,
    #[serde(skip)]
    compiled: OnceLock<Regex>,
}

impl Pattern {
    fn is_match(&self, text: &str) -> bool {
        let regex = self.compiled.get_or_init(|| pattern(&self.text));
        regex.is_match(text.as_bytes())
    }
}

impl Signature {
    fn applies_to(&self, head: &Head) -> bool {
        // A `WWW-Authenticate` header means that a credential would help.
        let contradicts =
            self.kind == Kind::Outage && head.headers.contains_key("www-authenticate");
        let statuses = self.statuses.as_ref();
        !contradicts && statuses.is_none_or(|all| all.contains(&head.status.as_u16()))
    }

    fn matches_header(&self, head: &Head) -> bool {
        self.header.as_ref().is_some_and(|(name, part)| {
            let value = head.header(name);
            value.is_some_and(|value| value.to_ascii_lowercase().contains(part))
        })
    }

    fn matches_text(&self, text: &str) -> bool {
        let matches = |pattern: &Pattern| pattern.is_match(text);
        self.body.as_ref().is_some_and(matches) && !self.unless.as_ref().is_some_and(matches)
    }
}

/// Returns the fault of the first signature that matches the response.
pub(super) fn find(reply: &Reply, body: &[u8], context: RequestContext) -> Option<Fault> {
    let head = &reply.head;
    let text = match reply.rpc_error() {
        Some(error) => visible_text(&error.message),
        None if head.is_success() => String::new(),
        None => visible_text(&String::from_utf8_lossy(body)),
    };
    let lower = text.to_ascii_lowercase();
    let found = TABLE.signature.iter().find(|it| {
        let is_eligible = match it.only {
            Some(Restriction::Html) => reply.is_html,
            Some(Restriction::WithCredential) => context.has_credential,
            None => true,
        };
        is_eligible && it.applies_to(head) && (it.matches_header(head) || it.matches_text(&lower))
    })?;
    let reason = match found.kind {
        Kind::Outage => Reason::Client4xx,
        Kind::Challenge => Reason::WafChallenge,
        Kind::ClientCertificate => Reason::AuthClientCertificate,
    };
    let quote = model::mask::line(&text, MAX_QUOTE);
    let detail = found.detail.replace("{message}", &quote);
    let detail = format!("{}, {detail}", head.status);
    Some(Fault::new(reason, CheckId::HttpStatus, detail))
}

/// Returns `true` if a web application firewall (WAF) sent a browser challenge.
pub(crate) fn is_waf_challenge(head: &Head) -> bool {
    let mut all = TABLE.signature.iter();
    all.any(|it| it.kind == Kind::Challenge && it.applies_to(head) && it.matches_header(head))
}

/// Returns `true` if the fault comes from a signature of the kind `outage`.
pub(crate) fn is_site_outage(fault: &Fault) -> bool {
    let is_its = |it: &Signature| {
        let end = it.detail.rsplit("{message}").next().unwrap_or_default();
        it.kind == Kind::Outage && fault.detail.ends_with(end)
    };
    fault.reason == Reason::Client4xx && TABLE.signature.iter().any(is_its)
}

/// Removes styles, scripts and tags, and collapses white space.
pub(super) fn visible_text(page: &str) -> String {
    static MARKUP: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"(?is)<style\b[^<]*|<script\b[^<]*|<[a-z/!?][^<>]*>"));
    if page.is_empty() {
        return String::new();
    }
    let text = MARKUP.replace_all(page.as_bytes(), &b" "[..]);
    let text = String::from_utf8_lossy(&text);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MAX_DETAIL_CHARS;

    #[test]
    fn every_signature_is_usable_and_fits_into_a_detail() {
        for it in &TABLE.signature {
            assert!(it.header.is_some() || it.body.is_some(), "{it:?}");
            assert!(!it.matches_text("forbidden"), "{it:?}");
            assert!(!it.unless.as_ref().is_some_and(|it| it.is_match("")));
            let detail = it.detail.replace("{message}", &"x".repeat(MAX_QUOTE + 1));
            let detail = format!("421 Misdirected Request, {detail}");
            assert!(detail.len() <= MAX_DETAIL_CHARS, "{detail}");
            assert!(it.kind != Kind::Outage || !it.detail.ends_with("{message}"));
        }
    }
}
