//! Finds the secrets that have a form of their own.

use std::ops::Range;

use memchr::memmem;

use super::{
    Candidate, JUDGED_BYTES, Word, begins_with, is_ordinary_word, is_word_byte, run_length,
    secret_at, trimmed_length,
};

/// The prefixes that providers give their keys, so that scanners can recognise them.
#[rustfmt::skip]
const PREFIXES: [&str; 54] = [
    // OpenAI, Anthropic and other model providers
    "sk-", "gsk_", "xai-", "pplx-", "hf_", "r8_", "tvly-",
    // Stripe, and the secrets of signed webhooks
    "sk_live_", "sk_test_", "rk_live_", "rk_test_", "whsec_",
    // GitHub, GitLab and package registries
    "ghp_", "gho_", "ghu_", "ghs_", "ghr_", "github_pat_", "glpat-", "gldt-", "glrt-", "npm_",
    "pypi-", "dckr_pat_",
    // Slack
    "xoxa-", "xoxb-", "xoxe-", "xoxp-", "xoxr-", "xoxs-", "xapp-",
    // AWS, Google, DigitalOcean, Supabase and Vault
    "AKIA", "ASIA", "AIza", "GOCSPX-", "ya29.", "dop_v1_", "sbp_", "sb_secret_", "hvs.",
    // SendGrid, Shopify, Notion, Linear, Atlassian, Figma, Postman, Grafana and Sentry
    "SG.", "shpat_", "shpss_", "ntn_", "lin_api_", "ATATT", "figd_", "PMAK-", "glsa_", "glc_",
    "sntrys_", "sntryu_",
    // Parallax
    "plxk_", "plxj_",
];

/// Finds a key that begins with one of the [`PREFIXES`].
pub(super) fn prefixed_key(word: Word<'_>) -> Option<Range<usize>> {
    const MIN_KEY_BYTES: usize = 16;
    /// A name such as `npm_config_registry` has no part that is this long and looks generated.
    const MIN_PART_BYTES: usize = 12;

    let rest = &word.text[word.start..];
    let is_prefix = |it: &&&str| it.as_bytes()[0] == rest[0] && rest.starts_with(it.as_bytes());
    let prefix = PREFIXES.iter().find(is_prefix)?;
    secret_at(word.text, word.start, token_length, |key| {
        let body = key.bytes.get(prefix.len()..).unwrap_or_default();
        let name = &body[..run_length(body, |byte| byte != b'/')];
        let mut parts = name.split(|byte| !byte.is_ascii_alphanumeric());
        if key.is_cut {
            return parts.any(|part| !is_ordinary_word(part));
        }
        body.len() >= MIN_KEY_BYTES
            && parts.any(|part| {
                part.len() >= MIN_KEY_BYTES
                    || part.len() >= MIN_PART_BYTES && !is_ordinary_word(part)
            })
    })
}

/// Finds a JSON Web Token (RFC 7519), whose header is a JSON object in base64url.
pub(super) fn jwt(word: Word<'_>) -> Option<Range<usize>> {
    if !word.bytes().starts_with(b"eyJ") {
        return None;
    }
    let length_of = |bytes: &[u8]| {
        let length = run_length(bytes, |byte| is_word_byte(byte) || byte == b'.');
        trimmed_length(&bytes[..length], b".")
    };
    // A page's cursor is often JSON in base64 too, but has only one part.
    secret_at(word.text, word.start, length_of, |token| {
        token.is_cut
            || token.bytes.len() == JUDGED_BYTES
            || memmem::find(token.bytes, b".eyJ").is_some()
            || memchr::memchr_iter(b'.', token.bytes).count() >= 2
    })
}

/// Finds the token after `Bearer` (RFC 6750 §2.1).
pub(super) fn bearer_token(scheme: Word<'_>) -> Option<Range<usize>> {
    if !scheme.bytes().eq_ignore_ascii_case(b"bearer") {
        return None;
    }
    let leads = [" token ", " "];
    let lead = leads
        .into_iter()
        .find(|it| begins_with(scheme.following(), it))?;
    credentials(scheme.text, scheme.end + lead.len())
}

/// Finds the credentials that begin at `start`, after their scheme (RFC 9110 §11.4).
pub(super) fn credentials(text: &[u8], start: usize) -> Option<Range<usize>> {
    const MIN_TOKEN_BYTES: usize = 7;
    let start = start + usize::from(matches!(text.get(start), Some(b'"' | b'\'')));
    secret_at(text, start, token_length, |Candidate { bytes, is_cut }| {
        // A challenge has parameters in this place, such as `realm="api"`.
        let name = &bytes[..run_length(bytes, |byte| byte != b'=')];
        let is_parameter = name.len() < bytes.len()
            && name
                .iter()
                .all(|byte| byte.is_ascii_lowercase() || *byte == b'_');
        (is_cut || bytes.len() >= MIN_TOKEN_BYTES) && !is_parameter && !is_ordinary_word(bytes)
    })
}

/// Finds a private key in PEM (RFC 7468). Without its last line, it extends to the end of the text.
pub(super) fn private_key(word: Word<'_>) -> Option<Range<usize>> {
    const DASHES: &[u8] = b"-----";
    const MAX_LABEL_BYTES: usize = 40;
    const MIN_LINE_BYTES: usize = 8;

    if !word.bytes().ends_with(b"-----BEGIN") {
        return None;
    }
    let rest = word.following();
    let label_length = memmem::find(&rest[..rest.len().min(MAX_LABEL_BYTES)], DASHES)?;
    memmem::find(&rest[..label_length], b"PRIVATE KEY")?;
    let body = rest[label_length + DASHES.len()..].trim_ascii_start();
    let start = word.text.len() - body.len();

    // An error may name the first line without quoting a key.
    let is_key = |line: Candidate<'_>| {
        let is_header = line.bytes == b"Proc-Type" || line.bytes == b"Version";
        let is_data = line.bytes.len() >= MIN_LINE_BYTES && !is_ordinary_word(line.bytes);
        line.is_cut || is_header || is_data
    };
    secret_at(word.text, start, token_length, is_key)?;
    let length = memmem::find(body, b"-----END").unwrap_or(body.len());
    Some(start..start + body[..length].trim_ascii_end().len())
}

/// Measures a `token68` of RFC 9110, without a sentence's full stop.
fn token_length(bytes: &[u8]) -> usize {
    let length = run_length(bytes, |byte| is_word_byte(byte) || b".~+/=".contains(&byte));
    trimmed_length(&bytes[..length], b".")
}
