//! Single probes with a login check, as an agent runs them.

use std::sync::Arc;

use dial::{AddressPolicy, Dialer, DialerOptions};
use model::{Outcome, Reason, Report, Usage};
use probe::{LoginCheck, LoginMemory, Template};
use serde_json::{Value, json};
use testbed::oauth::{Flaw, Walled};
use testbed::server::{Dialect, Options, Server};
use tokio_util::sync::CancellationToken;

use super::site::{RESOURCE, SERVER, Site, pair};

/// An agent's first check also sends each endpoint the request of a login.
pub(super) const FIRST_REQUESTS: [&str; 5] =
    [SERVER, "/login", "/login?", "/tokens", "POST /tokens"];

/// May reach only 127.0.0.1.
pub(super) struct Prober(Dialer, Arc<LoginMemory>, Option<std::time::Instant>);

impl Prober {
    pub(super) fn new() -> Self {
        let policy = AddressPolicy::new(vec!["127.0.0.1/32".parse().unwrap()]);
        Self(
            Dialer::new(DialerOptions {
                policy,
                ..DialerOptions::default()
            })
            .unwrap(),
            Arc::default(),
            None,
        )
    }

    pub(super) const fn dialer(&self) -> &Dialer {
        &self.0
    }

    pub(super) fn memory(&self) -> Arc<LoginMemory> {
        Arc::clone(&self.1)
    }

    pub(super) fn record_release(&mut self) {
        self.2 = Some(tokio::time::Instant::now().into_std());
    }

    pub(super) async fn run(&self, mut spec: Value, uses_cache: bool) -> Report {
        spec["login_check"] = json!(true);
        let template =
            Template::new(&serde_json::from_value(spec).unwrap(), Usage::Schedule).unwrap();
        let mut job = template.job(
            template.plan.clone(),
            &probe::Contact::default(),
            telemetry::clock::wall(),
        );
        let login = LoginCheck {
            memory: Arc::clone(&self.1),
            has_history: true,
            released_at: self.2,
            uses_cache,
            ..template.login.unwrap()
        };
        (job.login, job.clients, job.browser) = (Some(login), None, None);
        probe::survey(&self.0, &job, &CancellationToken::new())
            .await
            .report
    }

    async fn scheduled(&self, site: &Site) -> Outcome {
        self.run(json!({ "url": site.url() }), true).await.outcome
    }

    pub(super) async fn confirm(&self, site: &Site) -> Outcome {
        self.run(json!({ "url": site.url() }), false).await.outcome
    }
}

#[tokio::test]
async fn only_a_success_is_cached_and_a_confirmation_ends_it() {
    let (prober, (site, issuer)) = (Prober::new(), pair().await);
    assert_eq!(prober.scheduled(&site).await, Outcome::Ok);
    issuer.set("/login", 500, "");
    assert_eq!(prober.scheduled(&site).await, Outcome::Ok);
    assert_eq!(issuer.requests(), FIRST_REQUESTS);
    assert_eq!(
        prober.confirm(&site).await.reason(),
        Some(Reason::Server5xx)
    );
    assert_eq!(
        prober.scheduled(&site).await.reason(),
        Some(Reason::Server5xx)
    );
    issuer.set("/login", 400, "");
    assert_eq!(prober.scheduled(&site).await, Outcome::Ok);
}

#[tokio::test]
async fn the_request_cap_hides_a_failure_for_at_most_5_s() {
    let (prober, (site, issuer)) = (Prober::new(), pair().await);
    for _ in 0..50 {
        assert_eq!(prober.confirm(&site).await, Outcome::Ok);
    }
    assert!((60..80).contains(&issuer.requests().len()));
    issuer.set(SERVER, 503, "");
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    let report = prober.run(json!({ "url": site.url() }), false).await;
    assert_eq!(report.outcome.reason(), Some(Reason::Upstream5xx));
    assert_eq!(report.auth.unwrap().issuer, Some(issuer.origin));
}

#[tokio::test]
async fn monitors_share_their_requests_to_one_issuer() {
    let (prober, issuer) = (Prober::new(), Site::issuer("127.0.0.1").await);
    for _ in 0..5 {
        assert_eq!(
            prober.scheduled(&Site::protected_by(&issuer).await).await,
            Outcome::Ok
        );
    }
    assert_eq!(issuer.requests(), FIRST_REQUESTS);
}

#[tokio::test]
async fn an_endpoints_error_counts_only_after_a_proper_answer() {
    let (mut prober, (site, issuer)) = (Prober::new(), pair().await);
    for status in [500, 400] {
        issuer.set("/login", status, "");
        assert_eq!(prober.confirm(&site).await, Outcome::Ok);
    }
    prober.1 = Arc::new(LoginMemory::with_proven(prober.1.take_proven()));
    issuer.set("/login", 403, &"This app is stopped. ".repeat(9999));
    assert_eq!(
        prober.confirm(&site).await.reason(),
        Some(Reason::Client4xx)
    );
    issuer.set("/login", 503, "");
    assert_eq!(
        prober.confirm(&site).await.reason(),
        Some(Reason::Upstream5xx)
    );
}

#[tokio::test]
async fn every_supplied_url_passes_the_address_policy() {
    let (prober, blocked) = (Prober::new(), Site::issuer("127.0.0.2").await);
    let (named, redirected, endpoint) = (pair().await.0, pair().await.0, pair().await);
    named.set(
        "/mcp",
        401,
        &format!(r#"Bearer resource_metadata="{}/""#, blocked.origin),
    );
    named.set(RESOURCE, 404, "");
    redirected.set(RESOURCE, 307, &blocked.origin);
    endpoint.1.publish(SERVER, &endpoint.1.origin, &blocked);
    for site in [
        Site::protected_by(&blocked).await,
        named,
        redirected,
        endpoint.0,
    ] {
        let report = prober.run(json!({ "url": site.url() }), false).await;
        assert_eq!(report.outcome.reason(), Some(Reason::McpSchemaViolation));
        assert!(
            report.summary.contains(&blocked.origin),
            "{}",
            report.summary
        );
    }
    assert!(blocked.requests().is_empty());
}

#[tokio::test]
async fn a_login_that_some_client_can_begin_does_not_fail() {
    let (prober, (site, issuer)) = (Prober::new(), pair().await);
    issuer.set(SERVER, 307, "/moved");
    issuer.publish("/moved", &issuer.origin, &issuer);
    assert_eq!(prober.confirm(&site).await, Outcome::Ok);
    // TypeScript 1.x does not compare the issuer.
    issuer.publish(SERVER, &format!("{}/tenant", issuer.origin), &issuer);
    assert_eq!(prober.confirm(&site).await.as_str(), "degraded");
    // In MCP 2025-03-26, the server's own origin is the issuer.
    site.set("/mcp", 401, "Bearer");
    site.set(RESOURCE, 404, "");
    site.set("/authorize", 400, "");
    assert_eq!(prober.confirm(&site).await, Outcome::Ok);
    site.publish(SERVER, &site.origin, &site);
    assert_eq!(prober.confirm(&site).await, Outcome::Ok);
}

#[tokio::test]
async fn a_refusal_by_the_issuer_is_not_an_outage() {
    let (prober, (site, issuer)) = (Prober::new(), pair().await);
    issuer.set(SERVER, 429, "");
    assert_eq!(
        prober.confirm(&site).await.reason(),
        Some(Reason::RateLimited)
    );
}

#[tokio::test]
async fn a_working_token_or_an_open_server_only_degrades() {
    let (prober, walled) = (
        Prober::new(),
        Walled::start(Dialect::Modern, Flaw::None).await.unwrap(),
    );
    let headers = json!({ "Authorization": format!("Bearer {}", walled.sign_in().0) });
    let keyed = json!({ "url": walled.url(), "headers": headers });
    let report = prober.run(keyed.clone(), false).await;
    assert!(
        report.outcome == Outcome::Ok && report.tools.is_some(),
        "{report:#?}"
    );
    walled.spoil(Flaw::NoServerMetadata);
    let open = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    for (spec, words) in [
        (keyed, "new users cannot log in"),
        (json!({ "url": open.url() }), "no longer protected"),
    ] {
        let summary = prober.run(spec, false).await.summary;
        assert!(
            summary.starts_with("degraded") && summary.contains(words),
            "{summary}"
        );
    }
}
