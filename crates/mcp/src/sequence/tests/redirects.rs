//! The redirects that clients follow.

use super::*;

const MOVED: &[(&str, &str)] = &[("location", "/v2/mcp?key=secret")];

#[test]
fn redirect_is_followed_at_any_single_step() {
    let methods = [
        "server/discover",
        "initialize",
        "notifications/initialized",
        "ping",
        "tools/list",
        "tools/call",
        "DELETE",
    ];
    for method in methods {
        let run = run(call_plan(), |request| {
            let is_moved = name_of(request) == method;
            match (request.url.path(), is_moved) {
                ("/mcp", true) => Action::Head(308, MOVED),
                ("/v2/mcp", false) => Action::Head(404, &[]),
                _ => legacy(request),
            }
        });
        let detail = run.assert_degraded(CheckId::HttpRedirect, &[]);
        assert!(detail.ends_with("https://h.example/v2/mcp"), "{detail}");
        let moved: Vec<_> = run
            .requests
            .iter()
            .filter(|r| name_of(r) == method)
            .collect();
        assert_eq!(moved.len(), 2);
        assert_eq!(moved[0].body, moved[1].body);
        assert_eq!(moved[0].headers, moved[1].headers);
    }
}

#[test]
fn typescript_follows_five_redirects_and_python_twenty() {
    let chain = |length: usize| {
        run(plan(), move |request| {
            let hops = request.url.query().map_or(0, |it| it.parse().unwrap());
            if hops == length {
                return legacy(request);
            }
            let location = vec![("location", format!("?{}", hops + 1))];
            Action::Raw(307, location, Vec::new(), true)
        })
    };
    chain(5).assert_degraded(CheckId::HttpRedirect, &[]);
    chain(6).assert_degraded(CheckId::HttpRedirect, &[Client::TypeScript]);
    chain(20).assert_degraded(CheckId::HttpRedirect, &[Client::TypeScript]);
    assert_eq!(chain(21).failure(), (Step::Discover, Reason::HttpRedirect));
}

#[test]
fn later_redirect_to_another_origin_fails() {
    const AWAY: &[(&str, &str)] = &[("location", "https://h.example:8443/mcp")];
    let run = run(known_modern(plan()), |request| match request.url.path() {
        "/mcp" => Action::Head(307, MOVED),
        _ => Action::Head(307, AWAY),
    });
    assert_eq!(run.failure(), (Step::Discover, Reason::HttpRedirect));
    assert_eq!(run.requests.len(), 2);
}

#[test]
fn responses_to_the_server_and_trials_follow_redirects() {
    let mut plan = plan();
    plan.profile = model::Profile::Strict;
    let run = run(plan, |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", _) => Action::Head(308, MOVED),
            (_, "GET") => {
                Action::Open("data: {\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"ping\"}\n\n")
            }
            (_, "response") => Action::Head(202, &[]),
            _ => optional::strict_legacy(request),
        }
    });
    assert_eq!(run.violated(), ["http.redirect"]);
    let responses = run.requests.iter().filter(|r| name_of(r) == "response");
    let paths: Vec<_> = responses.map(|request| request.url.path()).collect();
    assert_eq!(paths, ["/mcp", "/v2/mcp"]);
}

/// Many servers send browsers to a web page.
#[test]
fn redirect_of_the_optional_get_stream_does_not_degrade() {
    let run = run(plan(), |request| {
        match (request.url.path(), name_of(request).as_str()) {
            ("/mcp", "GET") => Action::Head(302, &[("location", "/docs")]),
            ("/docs", _) => Action::Text(200, "text/html", "<html>"),
            _ => legacy(request),
        }
    });
    assert_eq!(run.outcome, Outcome::Ok);
}
