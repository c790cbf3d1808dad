//! Properties that must hold for any server input.
//!
//! Each function takes arbitrary bytes and panics if its property is violated. This crate's tests
//! call them with random input, and the targets in `fuzz/` with coverage-guided input. The module
//! is built only for tests and with the `fuzzing` feature.

mod assertions;
mod run;
mod server;
mod tape;

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use model::Step;
use serde_json::Value;

pub use assertions::assertions;
pub use run::sequence;
use tape::Tape;

use crate::exchange::Head;
use crate::findings::Findings;
use crate::jsonrpc;
use crate::limits::{MAX_BODY_BYTES, MAX_ERROR_BODY_BYTES};
use crate::quota::QuotaLog;
use crate::reply::{Expect, Fault, Reader};
use crate::sse::{Event, Parser, StreamError};
use model::json::{self, Refused};

/// Checks that an event stream parses identically however it is split into chunks, and that no
/// event exceeds the size limit.
pub fn events(bytes: &[u8]) {
    const LIMIT: usize = 512;
    let mut tape = Tape::new(bytes);
    let cuts: Vec<usize> = (0..8).map(|_| usize::from(tape.byte())).collect();
    let stream = tape.rest();
    let feed = |cuts: &[usize]| {
        let mut parser = Parser::new(LIMIT);
        let mut events: Vec<Event> = Vec::new();
        let mut rest = stream;
        for chunked in cuts {
            let (now, later) = rest.split_at((*chunked).min(rest.len()));
            parser.feed(now, &mut events)?;
            rest = later;
        }
        parser.feed(rest, &mut events)?;
        Ok(events)
    };
    let whole = feed(&[]);
    let pieces = feed(&cuts);
    let byte_by_byte = feed(&vec![1; stream.len()]);
    for chunked in [&pieces, &byte_by_byte] {
        // How early an oversized event is detected depends on the chunk boundaries.
        let is_large = |fed: &Result<_, _>| matches!(fed, Err(StreamError::TooLarge));
        assert!(
            is_large(&whole) || is_large(chunked) || whole == *chunked,
            "{whole:?} {chunked:?}"
        );
    }
    for event in whole.iter().chain(&pieces).flatten() {
        assert!(
            event.data.len() <= LIMIT && !event.data.is_empty(),
            "{event:?}"
        );
        assert!(
            !event.kind.contains('\n') && !event.kind.is_empty(),
            "{event:?}"
        );
    }
}

/// Checks that the size-limited JSON parser agrees with `serde_json`, and that a parsed JSON-RPC
/// body has at least one message, and exactly one unless it is a batch.
pub fn json(bytes: &[u8]) {
    let ours = json::parse(bytes);
    let theirs = serde_json::from_slice::<Value>(bytes);
    match (&ours, &theirs) {
        (Ok(ours), Ok(theirs)) => assert_eq!(ours, theirs),
        (Err(Refused::TooLarge), _) | (Err(Refused::Syntax), Err(_)) => {}
        (Ok(_), Err(_)) | (Err(Refused::Syntax), Ok(_)) => panic!("{ours:?} {theirs:?}"),
    }
    let is_whole = std::str::from_utf8(bytes).is_ok_and(json::is_whole);
    assert!(
        ours.is_err() || is_whole,
        "JSON that parses must count as complete"
    );
    if let Ok(body) = jsonrpc::parse(bytes) {
        assert!(!body.messages.is_empty());
        assert!(body.is_batch || body.messages.len() == 1);
    }
}

/// Checks that reading a response stays within the buffer limits, and that the resulting excerpt or
/// error is safe to display.
pub fn reply(bytes: &[u8]) {
    let mut tape = Tape::new(bytes);
    let expect = *tape.pick(&[
        Expect::Response(1),
        Expect::Accepted,
        Expect::Closed,
        Expect::Stream,
    ]);
    let head = head(&mut tape);
    let first = usize::from(tape.byte());
    let body = tape.rest();
    let whole = read(expect, &head, &[body]);
    let (one, other) = body.split_at(first.min(body.len()));
    let chunked = read(expect, &head, &[one, other]);
    let is_stream = head.has_media_type("text/event-stream");
    if !is_stream {
        assert_eq!(whole, chunked, "{head:?}");
    }
    for shown in [whole, chunked].into_iter().flatten() {
        assert_safe_to_display(&shown);
    }
}

/// Reads a response. Returns its body excerpt, or the failure reason.
fn read(expect: Expect, head: &Head, chunks: &[&[u8]]) -> Result<String, String> {
    let mut findings = Findings::default();
    let mut reader = Reader::new(expect, Step::ToolsList);
    reader.handle_head(head.clone());
    let to_reason = |fault: Fault| {
        assert_safe_to_display(&fault.detail);
        fault.reason.to_string()
    };
    for chunk in chunks {
        let progress = reader
            .handle_chunk(chunk, &mut findings)
            .map_err(to_reason)?;
        if let Some(reply) = progress.reply {
            return Ok(reply.excerpt);
        }
        assert!(reader.buffered_len() <= MAX_BODY_BYTES.max(MAX_ERROR_BODY_BYTES));
    }
    let reply = reader.handle_end(&mut findings).map_err(to_reason)?;
    Ok(reply.excerpt)
}

/// Checks that parsed `WWW-Authenticate` challenges are limited in number and no larger than the
/// input, and that any text can be encoded as a header value.
pub fn challenge(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let challenges = crate::challenge::parse(&text);
    assert!(challenges.len() <= 8);
    let mut size = 0;
    for challenge in &challenges {
        assert!(challenge.params.len() <= 16);
        assert!(!challenge.scheme.is_empty());
        size += challenge.scheme.len();
        for (name, value) in &challenge.params {
            assert!(!name.is_empty() && !name.bytes().any(|b| b.is_ascii_uppercase()));
            size += name.len() + value.len();
        }
    }
    assert!(size <= text.len(), "{challenges:?}");
    let found = crate::challenge::bearer([text.as_ref()]);
    assert!(found.is_none_or(|bearer| bearer.scheme == "bearer"));
    assert!(model::header::value(&crate::header::encode(&text)).is_ok());
}

/// Generates a syntactically valid response head.
fn head(tape: &mut Tape<'_>) -> Head {
    let statuses = [
        200, 200, 202, 204, 307, 400, 401, 403, 404, 405, 406, 429, 500, 503, 999,
    ];
    let status = StatusCode::from_u16(*tape.pick(&statuses)).unwrap_or_default();
    let mut headers = HeaderMap::new();
    if let Some(media) = *tape.pick(&[
        Some("application/json"),
        Some("text/event-stream"),
        Some("text/html; charset=utf-8"),
        Some(";"),
        None,
    ]) {
        headers.insert("content-type", HeaderValue::from_static(media));
    }
    let names = [
        "mcp-session-id",
        "www-authenticate",
        "retry-after",
        "location",
        "content-encoding",
        "cf-mitigated",
        "content-type",
        "set-cookie",
    ];
    for _ in 0..tape.below(4) {
        let name = *tape.pick(&names);
        if let Ok(value) = HeaderValue::from_bytes(tape.bytes()) {
            headers.append(HeaderName::from_static(name), value);
        }
    }
    if status.is_redirection() {
        // The fuzzer is unlikely to generate a location that the probe follows.
        headers.append("location", HeaderValue::from_static("/mcp/"));
    }
    Head { status, headers }
}

/// Asserts that text is short and has no control, bidirectional or zero-width characters.
fn assert_safe_to_display(text: &str) {
    assert!(text.chars().count() <= 400, "{text}");
    let bad =
        |c: char| c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{200b}'..='\u{200f}');
    assert!(!text.contains(bad), "{text:?}");
}

/// Checks that any header lines give the same quota each time, and a delay that ends by its reset.
pub fn quota(bytes: &[u8]) {
    let mut head = Head {
        status: StatusCode::OK,
        headers: HeaderMap::new(),
    };
    for line in bytes.split(|byte| *byte == b'\n') {
        let mut halves = line.splitn(2, |byte| *byte == b':');
        let name = halves.next().map(HeaderName::from_bytes);
        let value = halves.next().map(HeaderValue::from_bytes);
        if let (Some(Ok(name)), Some(Ok(value))) = (name, value) {
            head.headers.append(name, value);
        }
    }

    let mut log = QuotaLog::default();
    let wall = Some(Duration::from_secs(1_800_000_000));
    log.record(&head, wall);
    log.record(&head, wall);
    assert_eq!(log.being_used_up(), None, "the quota did not change");

    if let Some(quota) = log.latest {
        let reset = Duration::from_secs(quota.reset_seconds.into());
        assert_eq!(quota.delay().is_some(), quota.is_scarce());
        assert!(quota.delay().unwrap_or_default() <= reset, "{quota}");
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// Generates bytes of which about half are significant in SSE, JSON or challenge syntax.
    fn syntax_heavy_bytes() -> impl Strategy<Value = Vec<u8>> {
        let known = b"\r\n\n: data:event,=\"\\{}[]0129truenl \xef\xbb\xbf\xff\xc3\xa9Bearer";
        vec(
            prop_oneof![proptest::sample::select(known.as_slice()), any::<u8>()],
            0..400,
        )
    }

    /// Loads a fuzz target's seeds, which include regression inputs from past findings.
    fn seeds(target: &str) -> Vec<Vec<u8>> {
        let folder = format!("{}/../../fuzz/seeds/{target}", env!("CARGO_MANIFEST_DIR"));
        let files = std::fs::read_dir(folder).unwrap();
        let seeds: Vec<_> = files
            .map(|file| std::fs::read(file.unwrap().path()).unwrap())
            .collect();
        assert!(!seeds.is_empty(), "{target} has no seed");
        seeds
    }

    type Property = fn(&[u8]);

    #[test]
    fn seeds_satisfy_properties() {
        let targets: [(&str, Property); 7] = [
            ("quota", super::quota),
            ("assertions", super::assertions),
            ("events", super::events),
            ("json", super::json),
            ("reply", super::reply),
            ("challenge", super::challenge),
            ("sequence", super::sequence),
        ];
        for (target, property) in targets {
            seeds(target).iter().for_each(|seed| property(seed));
        }
    }

    /// Generates a seed with a few bytes changed and random bytes appended.
    fn mutated_seed(target: &str) -> impl Strategy<Value = Vec<u8>> {
        let edits = vec((any::<prop::sample::Index>(), any::<u8>()), 0..6);
        let more = vec(any::<u8>(), 0..60);
        (prop::sample::select(seeds(target)), edits, more).prop_map(|(mut bytes, edits, more)| {
            for (at, byte) in edits {
                let at = at.index(bytes.len());
                bytes[at] = byte;
            }
            bytes.extend(more);
            bytes
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(512))]

        #[test]
        fn events_do_not_depend_on_chunking(
            bytes in prop_oneof![mutated_seed("events"), syntax_heavy_bytes()]
        ) {
            super::events(&bytes);
        }

        #[test]
        fn json_parser_agrees_with_serde_json(
            bytes in prop_oneof![mutated_seed("json"), syntax_heavy_bytes()]
        ) {
            super::json(&bytes);
        }

        #[test]
        fn replies_are_read_within_their_limits(
            bytes in prop_oneof![mutated_seed("reply"), syntax_heavy_bytes()]
        ) {
            super::reply(&bytes);
        }

        #[test]
        fn parsed_challenges_are_bounded(
            bytes in prop_oneof![mutated_seed("challenge"), syntax_heavy_bytes()]
        ) {
            super::challenge(&bytes);
        }

        /// See [`super::sequence`] for the properties that are checked.
        #[test]
        fn probe_terminates_and_closes_its_sessions(
            bytes in prop_oneof![mutated_seed("sequence"), vec(any::<u8>(), 0..600)]
        ) {
            super::sequence(&bytes);
        }
    }
}
