//! From the challenge of a 401 through metadata documents to an authorization server, all of it
//! written by strangers: the walk ends, and what it comes to may be used.
//!
//! The first line is `resource_metadata`, each later one an answer: a character for the status, then
//! the document.

#![no_main]

use std::time::Duration;

use auth::metadata::{Fit, IssuerFit};
use auth::place::is_private;
use auth::{Answer, Challenge, Discovered, Discovery};
use libfuzzer_sys::fuzz_target;
use url::Url;

const TARGET: &str = "https://mcp.example.com/a/mcp";
/// What the documentation of [`Discovery`] promises.
const MAX_QUESTIONS: usize = 12;

fuzz_target!(|bytes: &[u8]| {
    let mut lines = bytes.split(|byte| *byte == b'\n');
    let named = lines.next().unwrap_or_default();
    let answers: Vec<&[u8]> = lines.collect();
    let target: Url = TARGET.parse().expect("a URL");
    let challenge = Challenge {
        resource_metadata: (!named.is_empty()).then(|| String::from_utf8_lossy(named).into_owned()),
        scope: None,
    };
    let by_challenge = walk(Discovery::new(&target, &challenge), &answers);
    if let Some((_, metadata)) = &by_challenge.resource {
        assert_ne!(metadata.fit(&target), Fit::Other, "{metadata:?}");
    }
    let issuer = String::from_utf8_lossy(named);
    let by_issuer = walk(Discovery::of_issuer(&target, &issuer), &answers);
    if let Some((_, metadata)) = &by_issuer.server {
        assert_ne!(metadata.fit(&issuer), IssuerFit::Other, "{metadata:?}");
    }
});

fn walk(mut discovery: Discovery, answers: &[&[u8]]) -> Discovered {
    let mut answers = answers.iter();
    let mut questions = 0;
    while let Some(ask) = discovery.poll_ask() {
        questions += 1;
        assert!(questions <= MAX_QUESTIONS, "{}", ask.url);
        assert!(matches!(ask.url.scheme(), "http" | "https"), "{}", ask.url);
        let (kind, body) = answers
            .next()
            .and_then(|answer| answer.split_first())
            .unwrap_or((&b'4', b""));
        let answer = Answer {
            status: match kind {
                b'3' => 302,
                b'4' => 404,
                b'5' => 503,
                _ => 200,
            },
            body: body.to_vec().into(),
            challenges: Vec::new(),
            address: None,
            life: (*kind == b'0').then_some(Duration::ZERO),
            location: None,
            session: None,
        };
        bounded(discovery.handle_answer(&Ok(answer)));
    }
    let found = discovery.finish();
    bounded(found.problem().map(|(_, said)| said));
    if let Some((_, server)) = &found.server
        && found.server_problem.is_none()
    {
        // A secret goes there.
        let token = server.token_endpoint.as_ref();
        assert!(token.is_some_and(is_private), "{server:?}");
    }
    found
}

fn bounded(said: Option<String>) {
    let Some(said) = said else { return };
    assert!(said.len() <= 4096, "{} bytes", said.len());
    assert!(!said.contains(char::is_control), "{said:?}");
}
