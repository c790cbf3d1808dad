//! The error pages of hosts, CDNs and firewalls.

use super::refusals::{detail, raw, with_credential};
use super::*;

#[test]
fn error_page_of_a_stopped_or_misconfigured_site_is_an_outage() {
    let cloudfront =
        "<HTML><H2>The request could not be satisfied.</H2>\n<HR noshade>\nBad request.";
    let table = [
        (
            403,
            "<html><h1>Error 403 - This web app is stopped.</h1>",
            "Azure",
        ),
        (403, "error code: 1000", "Cloudflare"),
        (
            403,
            "<html><span>Error</span>\n<span>1014</span> Cloudflare",
            "CNAME",
        ),
        (
            403,
            r#"{"error_code":1034,"cloudflare_error":true}"#,
            "Cloudflare",
        ),
        (429, "error code: 1027", "Workers"),
        (403, cloudfront, "CloudFront"),
        (403, "<Error><Code>AllAccessDisabled</Code></Error>", "S3"),
        (403, "Forbidden\n\nDEPLOYMENT_BLOCKED\n", "Vercel"),
        (402, "Payment required\n\nDEPLOYMENT_DISABLED\n", "Vercel"),
        (
            403,
            "The organization has exceeded its requests quota.",
            "Deno",
        ),
        (403, "Network bandwidth exceeded. ERR_NGROK_725", "ngrok"),
        (
            429,
            r#"{"Reason":"ConcurrentInvocationLimitExceeded"}"#,
            "Lambda",
        ),
        (
            403,
            r#"{"message":"Missing Authentication Token"}"#,
            "route",
        ),
        (
            403,
            "Blocked request. This host (\"h.example\") is not allowed.",
            "Vite",
        ),
        (
            403,
            "<html><p>This site has been suspended.</p>",
            "suspended",
        ),
    ];
    for (status, body, named) in table {
        let run = run(with_credential(plan()), |_| raw(status, &[], body));
        assert_eq!(run.failure(), (Step::Discover, Reason::Client4xx), "{body}");
        assert!(detail(&run).contains(named), "{}", detail(&run));
    }
    let header = [("x-vercel-error", "DEPLOYMENT_BLOCKED")];
    let run = run(plan(), |_| raw(403, &header, ""));
    assert_eq!(run.failure().1, Reason::Client4xx);
}

#[test]
fn firewall_blocks_and_bot_challenges_stay_refusals() {
    let azure = "<html><title>Web App - Unavailable</title><h1>Error 403 - Forbidden</h1>\
                 The web app you have attempted to reach has blocked your access.";
    let cloudfront = "<HTML><H2>The request could not be satisfied.</H2>Request blocked. There \
                      might be too much traffic or a configuration error.";
    let table = [
        (403, azure, Reason::WafChallenge),
        (403, cloudfront, Reason::WafChallenge),
        (403, "<html>Error 1020 Cloudflare", Reason::WafChallenge),
        (
            403,
            "<html>This service is disabled in your country",
            Reason::WafChallenge,
        ),
        (403, "error code: 1010", Reason::WafChallenge),
        (
            403,
            r#"{"message":"Your IP address is not allowed"}"#,
            Reason::WafChallenge,
        ),
        (403, "<html><script>solve()</script>", Reason::WafChallenge),
        // Nothing in these pages is about the caller.
        (403, "<html>No permission for slack-bot", Reason::Forbidden),
        (
            403,
            "<html><h1>403 Forbidden</h1><hr>nginx",
            Reason::Forbidden,
        ),
        (
            403,
            "<html>Your client does not have permission to get URL",
            Reason::Forbidden,
        ),
        (429, "error code: 1015", Reason::RateLimited),
        (
            403,
            r#"{"message":"This app is disabled"}"#,
            Reason::Forbidden,
        ),
        // A route that requires IAM authorization responds like this to an anonymous client.
        (
            403,
            r#"{"message":"Missing Authentication Token"}"#,
            Reason::Forbidden,
        ),
    ];
    for (status, body, reason) in table {
        let run = run(plan(), |_| raw(status, &[], body));
        assert_eq!(run.failure().1, reason, "{body}");
    }
    let challenge = [("x-vercel-mitigated", "challenge")];
    let run = run(plan(), |_| raw(429, &challenge, ""));
    assert_eq!(run.failure().1, Reason::WafChallenge);
}

#[test]
fn tells_a_browser_challenge_from_a_block() {
    let html = ("content-type", "text/html");
    for (status, header, body, is_challenge) in [
        (429, ("x-vercel-mitigated", "challenge"), "", true),
        (403, ("cf-mitigated", "challenge"), "<html>Your IP", true),
        (403, html, "<html>Checking your browser", true),
        (403, html, "<html><script>solve()</script>", true),
        (403, html, "<html>Error 1020 Cloudflare", false),
        (403, html, "<html>Not available in your country", false),
        (403, html, "<html>Security check: your IP is banned", false),
    ] {
        let mut run = run(plan(), |_| raw(status, &[header], body));
        assert_eq!(run.failure().1, Reason::WafChallenge, "{body}");
        let response = crate::take_failing_response(&mut run.findings).unwrap();
        assert_eq!(response.is_browser_challenge, is_challenge, "{body}");
    }
}

#[test]
fn a_429_says_whether_it_states_a_quota() {
    for (header, body, has_quota) in [
        (("ratelimit-policy", "10;w=60"), "", true),
        (("x-rate-limit-remaining", "0"), "", true),
        (("retry-after", "0"), "", true),
        (
            ("server", "uvicorn"),
            "Rate limit exceeded: 5 per 1 minute",
            true,
        ),
        (("server", "nginx"), "Too Many Requests", false),
    ] {
        let mut run = run(plan(), |_| raw(429, &[header], body));
        assert_eq!(run.failure().1, Reason::RateLimited);
        let response = crate::take_failing_response(&mut run.findings);
        assert_eq!(response.unwrap().is_own_limit, has_quota, "{header:?}");
        assert_eq!(
            detail(&run).contains(model::QUOTA_MARK),
            has_quota,
            "{header:?}"
        );
    }
    let run = run(plan(), |_| {
        raw(429, &[("content-type", "text/html")], "Rate exceeded.")
    });
    assert_eq!(run.failure().1, Reason::Client4xx);
}
