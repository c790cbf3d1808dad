use super::*;
use bytes::Bytes;
use proptest::prelude::*;
use serde_json::json;
use std::collections::BTreeMap;

const TARGET: &str = "https://mcp.example.com/mcp";
const PRM: &str = "https://mcp.example.com/.well-known/oauth-protected-resource/mcp";
const ROOT_PRM: &str = "https://mcp.example.com/.well-known/oauth-protected-resource";
const AS: &str = "https://as.example.com/.well-known/oauth-authorization-server";
const OPENID: &str = "https://as.example.com/.well-known/openid-configuration";

fn answer(status: u16, body: &str) -> Result<Answer, Fault> {
    Ok(Answer {
        status,
        body: Bytes::copy_from_slice(body.as_bytes()),
        challenges: Vec::new(),
        address: None,
        life: None,
        location: None,
        session: None,
    })
}

/// Maps URLs to responses. Every other URL returns 404.
#[derive(Default)]
struct Web(BTreeMap<String, (u16, String)>);

impl Web {
    fn good() -> Self {
        let mut web = Self::default();
        web.put(PRM, prm(TARGET, &["https://as.example.com"]));
        web.put(AS, server("https://as.example.com"));
        web
    }

    fn put(&mut self, url: &str, document: serde_json::Value) {
        self.0.insert(url.to_owned(), (200, document.to_string()));
    }

    /// Runs discovery. Returns the result and the URLs that were requested.
    fn discover(&self, mut discovery: Discovery) -> (Discovered, Vec<String>) {
        let mut asked = Vec::new();
        while let Some(ask) = discovery.poll_ask() {
            let url = ask.url.to_string();
            let found = self.0.get(&url);
            let (status, body) = found.map_or((404, ""), |(status, body)| (*status, body));
            asked.push(url);
            discovery.handle_answer(&answer(status, body));
            assert!(asked.len() <= 12, "{asked:?}");
        }
        (discovery.finish(), asked)
    }

    fn of(&self, challenge: &Challenge) -> (Discovered, Vec<String>) {
        self.discover(Discovery::new(&TARGET.parse().unwrap(), challenge))
    }
}

fn prm(resource: &str, servers: &[&str]) -> serde_json::Value {
    json!({ "resource": resource, "authorization_servers": servers })
}

fn server(issuer: &str) -> serde_json::Value {
    json!({
        "issuer": issuer,
        "authorization_endpoint": format!("{issuer}/authorize"),
        "token_endpoint": format!("{issuer}/token"),
        "code_challenge_methods_supported": ["S256"],
    })
}

fn named(url: &str) -> Challenge {
    Challenge {
        resource_metadata: Some(url.to_owned()),
        scope: None,
    }
}

#[test]
fn stops_at_the_first_valid_document() {
    let (found, asked) = Web::good().of(&Challenge::default());
    assert!(found.is_healthy(), "{found:?}");
    assert_eq!(asked, [PRM, AS]);
    assert_eq!((found.resource_problem, found.server_problem), (None, None));

    let mut web = Web::default();
    web.put(
        "https://elsewhere.example.com/prm",
        prm(TARGET, &["https://as.example.com/tenant1"]),
    );
    let tenant = "https://as.example.com/tenant1/.well-known/openid-configuration";
    web.put(tenant, server("https://as.example.com/tenant1"));
    let (found, asked) = web.of(&named("https://elsewhere.example.com/prm"));
    assert!(found.is_healthy(), "{found:?}");
    assert_eq!(
        asked,
        [
            "https://elsewhere.example.com/prm",
            "https://as.example.com/.well-known/oauth-authorization-server/tenant1",
            "https://as.example.com/.well-known/openid-configuration/tenant1",
            tenant,
        ]
    );
}

#[test]
fn the_root_document_may_describe_the_whole_host() {
    let mut web = Web::default();
    web.put(
        ROOT_PRM,
        prm("https://mcp.example.com", &["https://as.example.com"]),
    );
    web.put(OPENID, server("https://as.example.com"));
    let (found, asked) = web.of(&Challenge::default());
    assert!(
        found.is_healthy() && found.resource_problem.is_none(),
        "{found:?}"
    );
    assert_eq!(asked, [PRM, ROOT_PRM, AS, OPENID]);
    // A document that the challenge names must describe the exact URL. It is used, but reported.
    let (found, _) = web.of(&named(ROOT_PRM));
    assert!(found.is_healthy(), "{found:?}");
    assert!(
        found
            .resource_problem
            .unwrap()
            .contains("is a parent of this URL")
    );
}

#[test]
fn reports_a_trailing_slash_mismatch() {
    let slashed = format!("{TARGET}/");
    for (resource, target) in [(slashed.as_str(), TARGET), (TARGET, slashed.as_str())] {
        let mut web = Web::good();
        web.put(PRM, prm(resource, &["https://as.example.com"]));
        let (found, _) = web.discover(Discovery::new(&target.parse().unwrap(), &named(PRM)));
        assert!(found.is_healthy(), "{found:?}");
        let message = found.resource_problem.unwrap();
        assert!(
            message.ends_with("differs from this URL by a trailing slash"),
            "{message}"
        );
    }
}

#[test]
fn ignores_metadata_for_another_resource_or_issuer() {
    let mut web = Web::good();
    web.put(
        PRM,
        prm("https://evil.example.com/mcp", &["https://as.example.com"]),
    );
    let (found, asked) = web.of(&Challenge::default());
    assert_eq!(asked, [PRM], "metadata for another resource ends discovery");
    assert!(found.resource.is_none() && found.server.is_none());
    let (reason, message) = found.problem().unwrap();
    assert_eq!(reason, Reason::AuthMalformed);
    assert!(message.contains("not this URL"), "{message}");

    let mut web = Web::good();
    web.put(AS, server("https://evil.example.com"));
    let (found, asked) = web.of(&Challenge::default());
    assert_eq!(asked, [PRM, AS, OPENID]);
    assert!(found.server.is_none() && !found.is_healthy());
    let message = found.problem().unwrap().1;
    assert!(message.contains("https://evil.example.com"), "{message}");
}

type Mutation = fn(&mut Web);

#[test]
fn reports_each_metadata_problem() {
    let cases: [(Mutation, &str); 5] = [
        (
            |web| web.put(PRM, prm(TARGET, &[])),
            "lists no authorization_servers",
        ),
        (
            |web| web.put(PRM, prm(TARGET, &["http://as.example.com"])),
            "must be an https URL without a query or fragment",
        ),
        (
            |web| {
                web.0.insert(AS.to_owned(), (302, String::new()));
            },
            "returned a redirect (302), which is not followed",
        ),
        (
            |web| {
                web.0.insert(AS.to_owned(), (200, "<html>".to_owned()));
            },
            "is not a JSON object",
        ),
        (
            |web| {
                let mut document = server("https://as.example.com");
                document["code_challenge_methods_supported"] = json!(["plain"]);
                web.put(AS, document);
            },
            "S256",
        ),
    ];
    for (mutate, message) in cases {
        let mut web = Web::good();
        mutate(&mut web);
        let (found, _) = web.of(&Challenge::default());
        assert!(!found.is_healthy(), "{message}");
        let problems = [found.resource_problem, found.server_problem];
        let problems: Vec<String> = problems.into_iter().flatten().collect();
        assert!(problems.join("; ").contains(message), "{problems:?}");
    }
}

#[test]
fn reports_a_bad_challenge_url_even_if_a_well_known_url_works() {
    for place in [
        "https://mcp.example.com/nowhere",
        "not a url",
        "file:///etc/passwd",
    ] {
        let (found, asked) = Web::good().of(&named(place));
        assert!(found.is_healthy(), "{found:?}");
        assert!(found.resource_problem.is_some(), "{place}");
        assert!(
            asked.iter().all(|url| url.starts_with("https://")),
            "{asked:?}"
        );
    }
}

/// In MCP 2025-03-26 there is no resource metadata, and the server's origin is the issuer.
#[test]
fn falls_back_to_the_target_origin_without_resource_metadata() {
    let mut web = Web::default();
    web.put(
        "https://mcp.example.com/.well-known/oauth-authorization-server",
        server("https://mcp.example.com"),
    );
    let (found, _) = web.of(&Challenge::default());
    assert!(found.server.is_some() && !found.is_healthy());
    assert!(found.resource_problem.is_some());
}

#[test]
fn no_response_means_down_and_no_document_means_malformed() {
    let mut discovery = Discovery::new(&TARGET.parse().unwrap(), &Challenge::default());
    while discovery.poll_ask().is_some() {
        discovery.handle_answer(&Err(Fault {
            reason: Reason::TcpRefused,
            detail: "connection refused".to_owned(),
        }));
    }
    let (reason, message) = discovery.finish().problem().unwrap();
    assert_eq!(reason, Reason::AuthServerDown);
    assert!(message.contains("tcp_refused"), "{message}");
    let (found, _) = Web::default().of(&Challenge::default());
    assert_eq!(found.problem().unwrap().0, Reason::AuthMalformed);
}

#[test]
fn contacts_only_the_configured_issuer() {
    let issuer = "https://as.example.com";
    let (found, asked) =
        Web::good().discover(Discovery::of_issuer(&TARGET.parse().unwrap(), issuer));
    assert_eq!(asked, [AS]);
    assert!(found.server.is_some() && found.problem().is_none());
}

proptest! {
    /// For any responses, discovery terminates and accepts only metadata for the target.
    #[test]
    fn discovery_terminates(
        named in proptest::option::of("[ -~]{0,30}"),
        answers in proptest::collection::vec((prop_oneof![Just(200u16), 100..600u16], 0..6usize), 12),
    ) {
        let target: Url = TARGET.parse().unwrap();
        let challenge = Challenge { resource_metadata: named, scope: None };
        let mut discovery = Discovery::new(&target, &challenge);
        let bodies = [
            String::new(), "{}".to_owned(), "[1]".to_owned(),
            prm(TARGET, &["https://as.example.com", "x", "https://as.example.com/t", "https://b", "https://c"]).to_string(),
            server("https://as.example.com/t").to_string(),
            prm("https://evil.example.com", &["https://as.example.com"]).to_string(),
        ];
        let mut asked = 0;
        while discovery.poll_ask().is_some() {
            let (status, body) = answers[asked];
            discovery.handle_answer(&answer(status, &bodies[body]));
            asked += 1;
            prop_assert!(asked <= 12);
        }
        let found = discovery.finish();
        if let Some((_, resource)) = &found.resource {
            prop_assert!(resource.fit(&target) != Fit::Other);
        }
        prop_assert!(found.server.is_some() || found.problem().is_some());
    }
}

#[test]
fn an_issuer_mismatch_is_reported_instead_of_an_earlier_404() {
    let mut web = Web::good();
    web.0.remove(AS);
    web.put(OPENID, server("https://as.example.com/{tenantid}/v2.0"));

    let (found, _) = web.of(&Challenge::default());
    let problem = found.server_problem.unwrap();
    assert!(problem.starts_with(OPENID), "{problem}");
    assert!(problem.ends_with("name your tenant's issuer"), "{problem}");
}

#[test]
fn only_the_pinned_issuer_is_found() {
    const PINNED: &str = "https://as.example.com";
    const OTHER: &str = "https://other.example.com";
    const SILENT: &str = "https://silent.example.com";
    const ORIGIN: &str = "https://mcp.example.com";
    let run = |listed: &[&str], is_pinned_up: bool| {
        let mut web = Web::default();
        if !listed.is_empty() {
            web.put(PRM, prm(TARGET, listed));
        }
        for issuer in [PINNED, OTHER, ORIGIN] {
            if issuer != PINNED || is_pinned_up {
                let url = format!("{issuer}/.well-known/oauth-authorization-server");
                web.put(&url, server(issuer));
            }
        }
        let discovery = Discovery::new(&TARGET.parse().unwrap(), &Challenge::default());
        let (found, _) = web.discover(discovery.pinned_to(Some(format!("{PINNED}/"))));
        (
            found.server.map(|(_, server)| server.issuer),
            found.other_issuer,
        )
    };
    let some = |issuer: &str| Some(issuer.to_owned());

    assert_eq!(
        run(&[OTHER, OTHER, OTHER, PINNED], true),
        (some(PINNED), None)
    );
    assert_eq!(run(&[PINNED, OTHER], false), (None, None));
    assert_eq!(run(&[OTHER], true), (None, some(OTHER)));
    assert_eq!(run(&[SILENT, OTHER], true), (None, some(OTHER)));
    assert_eq!(run(&[SILENT], true), (None, some(SILENT)));
    assert_eq!(run(&[], true), (None, some(ORIGIN)));
}
