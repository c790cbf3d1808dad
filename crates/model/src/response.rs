//! The response to a failed probe, in the bounded form that agents upload and incidents keep.

mod command;
mod excerpt;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) use command::is_random;
pub use command::{probe_command, url_secrets};
pub use excerpt::{cause_in, excerpt, has_result, is_binary, quote, words};

use crate::{mask, text};

/// Maximum size of a body, in bytes.
pub const MAX_BODY_BYTES: usize = 4 << 10;
/// Maximum length of an excerpt, in characters.
pub(crate) const MAX_EXCERPT_CHARS: usize = 200;
/// Maximum length of a header's value, in characters.
const MAX_HEADER_CHARS: usize = 300;
/// Maximum size of all header names and values.
const MAX_HEADERS_BYTES: usize = 1 << 10;
/// The note for a body of which only the start is kept.
pub const SHORTENED: &str = "shortened";

/// The monitor field that turns capturing off, and the label under which it is stored.
pub(crate) const CAPTURE_RESPONSE: &str = "capture_response";

/// The headers that identify a request in a server's logs. Those of applications come first.
const ID_HEADERS: [&str; 15] = [
    "x-request-id",
    "request-id",
    "x-correlation-id",
    "x-amzn-requestid",
    "apigw-requestid",
    "x-amz-request-id",
    "x-ms-request-id",
    "x-github-request-id",
    "fly-request-id",
    "x-vercel-id",
    "x-cloud-trace-context",
    "x-amzn-trace-id",
    "x-azure-ref",
    "x-amz-cf-id",
    "cf-ray",
];
/// The headers that show who responded, and why.
const OTHER_HEADERS: [&str; 9] = [
    "content-type",
    "server",
    "via",
    "retry-after",
    "x-amzn-errortype",
    "x-vercel-error",
    "cf-mitigated",
    "proxy-status",
    "www-authenticate",
];

/// Returns the names of the headers that are captured, most important first.
pub fn header_names() -> impl Iterator<Item = &'static str> {
    ID_HEADERS.into_iter().chain(OTHER_HEADERS)
}

/// Returns whether a monitor with these labels keeps its failing responses.
pub fn is_captured<'a>(labels: impl IntoIterator<Item = (&'a String, &'a String)>) -> bool {
    let mut labels = labels.into_iter();
    !labels.any(|(name, value)| name == CAPTURE_RESPONSE && value.eq_ignore_ascii_case("false"))
}

/// Adds the field [`CAPTURE_RESPONSE`] to the schema of a monitor.
pub(crate) fn describe_capture_field(schema: &mut schemars::Schema) {
    if let Some(fields) = schema.get_mut("properties") {
        fields[CAPTURE_RESPONSE] = serde_json::json!({
            "type": "boolean",
            "writeOnly": true,
            "description": "Whether incidents keep the server's failing responses. The default is \
                `true`. `false` is stored and returned as the label `capture_response`.",
        });
    }
}

/// What a server answered to the request that failed a probe.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Captured {
    /// The code of the JSON-RPC error, if the response is one.
    pub rpc_code: Option<i64>,
    /// The headers in [`header_names`].
    pub headers: BTreeMap<String, String>,
    /// The server's words in one line.
    pub excerpt: String,
    /// The start of the body.
    pub body: String,
    /// How `body` differs from what the server sent.
    pub body_note: Option<String>,
}

impl Captured {
    /// Masks the server's secrets, escapes all text and applies the limits. Doing so again changes
    /// nothing. The probe's own secrets must be removed first, because a cut could hide them from the search.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        let (mut headers, mut room) = (BTreeMap::new(), MAX_HEADERS_BYTES);
        for name in header_names() {
            let value = self.headers.get(name);
            let value = value.map(|value| line(value, MAX_HEADER_CHARS));
            if let Some(value) = value.filter(|value| !value.is_empty())
                && let Some(left) = room.checked_sub(name.len() + value.len())
            {
                headers.insert(name.to_owned(), value);
                room = left;
            }
        }
        if self
            .body_note
            .as_ref()
            .is_some_and(|note| note.contains(SHORTENED))
        {
            mask::in_cut(&mut self.body);
        } else {
            mask::in_place(&mut self.body);
        }
        let lines = self.body.split('\n');
        let lines: Vec<_> = lines.map(|it| text::line(it, MAX_BODY_BYTES + 1)).collect();
        self.body = lines.join("\n");
        self.body_note = self.body_note.map(|note| line(&note, 100));
        shorten(&mut self.body, &mut self.body_note, MAX_BODY_BYTES);
        Self {
            headers,
            excerpt: line(&self.excerpt, MAX_EXCERPT_CHARS),
            ..self
        }
    }

    /// Returns the server's ID for the request.
    #[must_use]
    pub fn request_id(&self) -> Option<&String> {
        ID_HEADERS.iter().find_map(|name| self.headers.get(*name))
    }
}

/// Cuts a body to `max` bytes, and says so in its note.
pub fn shorten(body: &mut String, note: &mut Option<String>, max: usize) {
    if body.len() <= max {
        return;
    }
    body.truncate(body.floor_char_boundary(max));
    match note {
        Some(note) if note.contains(SHORTENED) => {}
        Some(note) => *note = format!("{note}, {SHORTENED}"),
        None => *note = Some(SHORTENED.to_owned()),
    }
}

/// Like [`mask::line`], but the result has at most `max` characters with its ellipsis.
fn line(value: &str, max: usize) -> String {
    let shown = mask::line(value.trim(), max + 1);
    if shown.chars().count() <= max {
        return shown;
    }
    shown.chars().take(max - 1).chain(['…']).collect()
}

/// Returns a hash of a description that ignores the IDs, times and counts in it.
#[must_use]
pub fn fingerprint(kind: &str, description: &str) -> u64 {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '-';
    let mut parts: Vec<&str> = description.split(is_separator).collect();
    parts.retain(|part| !part.is_empty());
    // An ID of another length moves the cut.
    parts.truncate(
        parts
            .len()
            .saturating_sub(description.ends_with('…').into()),
    );
    parts.retain(|part| !part.contains(|c: char| c.is_ascii_digit()));
    parts.truncate(16);
    xxhash_rust::xxh3::xxh3_64(format!("{kind} {}", parts.join(" ")).as_bytes())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn keeps_only_listed_headers_and_prefers_the_applications_id() {
        let headers = [("set-cookie", "a"), ("cf-ray", "b"), ("x-request-id", "c")];
        let captured = Captured {
            headers: headers.map(|(a, b)| (a.to_owned(), b.to_owned())).into(),
            body: "one\r\n\x1b[2Jtwo".to_owned(),
            ..Captured::default()
        };
        let captured = captured.bounded();
        assert!(captured.headers.keys().eq(["cf-ray", "x-request-id"]));
        assert_eq!(captured.request_id().unwrap(), "c");
        assert_eq!(captured.body, "one\n\\u{1b}[2Jtwo");
        assert_eq!(captured.body_note, None);
    }

    #[test]
    fn capture_response_is_stored_as_a_label() {
        let read = |value: serde_json::Value, label: &str| {
            let fields = serde_json::json!({ "url": "https://x/", "capture_response": value,
                "labels": { label: "false" } });
            crate::fields::read::<crate::MonitorDefinition>(fields).map(|spec| spec.labels)
        };
        let off = read(false.into(), "other").unwrap();
        assert!(!is_captured(&off) && off.len() == 2);
        assert!(read(true.into(), CAPTURE_RESPONSE).unwrap().is_empty());
        let error = read("off".into(), "other").unwrap_err();
        assert_eq!(error.pointer(), "/capture_response");
    }

    #[test]
    fn fingerprint_ignores_ids_but_not_words() {
        let of = |text| fingerprint("500", text);
        assert_eq!(
            of("no slots (db-2) at 10:03"),
            of("no slots (db-17) at 9:59")
        );
        assert_eq!(
            of("id 7f: no slots are lef…"),
            of("id 7f3: no slots are le…")
        );
        assert_ne!(of("no slots"), of("no memory"));
    }

    proptest! {
        #[test]
        fn bounding_is_idempotent(text: String, repeats in 0usize..400) {
            let text = text.repeat(repeats);
            let once = Captured {
                rpc_code: None,
                headers: header_names().map(|it| (it.to_owned(), text.clone())).collect(),
                excerpt: text.clone(),
                body: text.clone(),
                body_note: None,
            }
            .bounded();
            prop_assert!(once.body.len() <= MAX_BODY_BYTES);
            prop_assert!(once.excerpt.chars().count() <= MAX_EXCERPT_CHARS);
            prop_assert!(text.len() <= 2 * MAX_BODY_BYTES || once.body_note.is_some());
            prop_assert_eq!(once.clone().bounded().body, once.body);
        }
    }
}
