//! The requests of a login that a check sends rarely, and the rate limits that it obeys.

use super::faults::{FAILED, expect, with_registration};

#[tokio::test]
async fn a_post_is_sent_once_until_an_ordinary_request_shows_a_change() {
    let (prober, site, issuer) = with_registration().await;
    issuer.set("/tokens", 404, "");
    issuer.set("POST /tokens", 400, "");
    for _ in 0..5 {
        expect(&prober, &site, "healthy", "").await;
    }
    assert_eq!(
        ["/tokens", "POST /tokens", "POST /clients"].map(|name| issuer.count(name)),
        [5, 1, 1]
    );

    issuer.set("/tokens", 502, "");
    issuer.set("POST /tokens", 502, "");
    expect(&prober, &site, FAILED, "502").await;
    issuer.set("POST /tokens", 400, "");
    expect(&prober, &site, "healthy", "").await;
}

#[tokio::test]
async fn a_firewall_that_rejects_the_loopback_callback_degrades() {
    for (request, path) in [
        ("/login?", "/login"),
        ("POST /tokens", "/tokens"),
        ("POST /clients", "/clients"),
    ] {
        let (prober, site, issuer) = with_registration().await;
        issuer.guard(request);
        let words = format!(
            "loopback callback of desktop clients: 403 from {}{path}",
            issuer.origin
        );
        expect(&prober, &site, "degraded", &words).await;

        issuer.guard("none");
        expect(&prober, &site, "healthy", "").await;
    }
}

#[tokio::test]
async fn a_403_for_any_unknown_client_is_no_firewall() {
    let (prober, site, issuer) = with_registration().await;
    for request in ["/login?", "POST /tokens", "POST /clients"] {
        issuer.set(request, 403, "unknown client");
    }
    expect(&prober, &site, "healthy", "").await;
}

#[tokio::test]
async fn a_scarce_quota_is_reported_and_left_to_users() {
    let (prober, site, issuer) = with_registration().await;
    issuer.set_header("ratelimit", "limit=100, remaining=5, reset=900");
    let report = expect(&prober, &site, "healthy", "").await;
    let notes = format!("{:?}", report.violations());
    assert!(notes.contains("only 5 of 100 requests are left"), "{notes}");

    let sent = issuer.requests();
    expect(&prober, &site, "healthy", "").await;
    assert_eq!(issuer.requests(), sent);
}

#[tokio::test]
async fn a_429_is_reported_and_obeyed() {
    let (prober, site, issuer) = with_registration().await;
    issuer.set("/clients", 404, "");
    issuer.set("POST /clients", 429, "");
    issuer.set_header("retry-after", "600");

    for _ in 0..3 {
        let report = expect(&prober, &site, "healthy", "").await;
        let notes = format!("{:?}", report.violations());
        assert!(
            notes.contains(&format!("429 from {}/clients", issuer.origin)),
            "{notes}"
        );
    }
    assert_eq!(issuer.count("POST /clients"), 1);
}

#[tokio::test]
async fn an_endpoint_at_a_new_url_may_have_other_habits_but_must_exist() {
    for member in ["token_endpoint", "registration_endpoint"] {
        let (prober, site, issuer) = with_registration().await;
        expect(&prober, &site, "healthy", "").await;

        issuer.set("/moved", 500, "");
        issuer.advertise(member, format!("{}/moved", issuer.origin));
        expect(&prober, &site, "healthy", "").await;

        issuer.advertise(member, format!("{}/mistyped", issuer.origin));
        expect(&prober, &site, FAILED, "/mistyped").await;
    }
}
