//! Which refusals page and roll back a deploy, with real agents and servers.

use std::time::Duration;

use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use testbed::oauth::{CLIENT, Flaw, Walled};
use testbed::server::{Dialect, Options, Server};

use super::{get, post, until};

/// Starts a coordinator with three independent agents.
async fn mesh() -> (Coordinator, Vec<Agent>) {
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;
    let mut agents = Vec::new();
    for name in ["eu", "us", "ap"] {
        let token = Some(
            coordinator
                .token_at(name, name, name)
                .await
                .parse()
                .unwrap(),
        );
        agents.push(Agent::start_by(agent::Config { token, ..config() }));
        coordinator.until_connected(name).await;
    }
    (coordinator, agents)
}

/// Creates or edits a monitor. Its own hosting provider keeps its incidents apart from others.
async fn put(coordinator: &Coordinator, name: &str, mut spec: Value) {
    (spec["interval"], spec["hosting"]) = (json!("10s"), json!(name));
    let response = coordinator.put(name, &spec).await;
    assert!(response.status < 300, "{}", response.body);
}

/// Waits up to 150 s for a monitor's newest incident to satisfy `condition`.
async fn incident(
    coordinator: &Coordinator,
    name: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let route = format!("incidents?monitor={name}");
    let read = async || get(coordinator, &route).await["incidents"][0].clone();
    wait::value(150, &route, read, |incident| {
        !incident.is_null() && condition(incident)
    })
    .await
}

async fn until_incident(coordinator: &Coordinator, name: &str, severity: &str, words: &str) {
    let has_words = |it: &Value| it["title"].as_str().unwrap().contains(words);
    let found = incident(coordinator, name, has_words).await;
    assert_eq!(found["severity"], severity, "{found:#}");
}

fn oauth_spec(oauth: &Walled) -> Value {
    json!({
        "url": oauth.url(), "era": "modern",
        "authorization": {
            "grant": "client_credentials", "client_id": CLIENT.0, "client_secret": CLIENT.1,
            "issuer": oauth.issuer(),
        },
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn severity_of_a_401_depends_on_what_worked_before() {
    let (coordinator, _agents) = mesh().await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let locked = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    locked.script(|script| script.status = Some(401));
    let open = json!({ "url": server.url() });
    let mut keyed = json!({ "url": server.url(), "headers": { "X-Api-Key": "k" } });
    put(&coordinator, "new", json!({ "url": locked.url() })).await;
    for (name, spec) in [
        ("open", &open),
        ("edited", &open),
        ("keyed", &keyed),
        ("chosen", &keyed),
    ] {
        put(&coordinator, name, spec.clone()).await;
        coordinator.until_verdict(name, "up").await;
    }
    put(&coordinator, "edited", json!({ "url": locked.url() })).await;
    server.script(|script| script.status = Some(401));

    until_incident(&coordinator, "open", "critical", "demanding a credential").await;
    for name in ["keyed", "chosen"] {
        until_incident(&coordinator, name, "warning", "Parallax cannot see").await;
    }
    let marker = json!({ "monitors": ["keyed", "new", "edited"], "version": "2" });
    assert_eq!(post(&coordinator, "deploys", marker).await.status, 201);
    until_incident(&coordinator, "keyed", "critical", "before a deploy").await;
    keyed["page_on_refusal"] = json!(true);
    put(&coordinator, "chosen", keyed).await;
    incident(&coordinator, "chosen", |it| it["severity"] == "critical").await;
    for name in ["new", "edited"] {
        until_incident(&coordinator, name, "warning", "needs access for its probes").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejection_of_new_tokens_pages_and_rolls_back() {
    let (coordinator, _agents) = mesh().await;
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    put(&coordinator, "docs", oauth_spec(&oauth)).await;
    coordinator.until_verdict("docs", "up").await;
    oauth.spoil(Flaw::TokensRejected);
    let request = json!({ "monitor": "docs", "warmup": "1s" });
    assert_eq!(post(&coordinator, "gates", request).await.status, 201);

    until_incident(&coordinator, "docs", "critical", "just issued").await;
    let gate = until(&coordinator, "gates/1", |it| it["decision"] != "pending").await;
    assert_eq!(gate["decision"], "rollback", "{gate:#}");
    assert!(gate["why"].as_str().unwrap().contains("just issued"));
    assert!(oauth.token_requests().len() >= 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_authorization_server_pages_until_it_issues_a_token() {
    let (coordinator, _agents) = mesh().await;
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    oauth.shorten(Duration::from_secs(14));
    put(&coordinator, "docs", oauth_spec(&oauth)).await;
    coordinator.until_verdict("docs", "up").await;
    oauth.spoil(Flaw::TokenServerError);
    until_incident(&coordinator, "docs", "critical", "cannot log in to docs").await;

    let requests = oauth.token_requests().len();
    let coordinator = coordinator.stop().await.start().await;
    support::eventually("the restarted coordinator retries", || {
        oauth.token_requests().len() >= requests + 2
    })
    .await;
    let found = incident(&coordinator, "docs", |_| true).await;
    assert_eq!(found["severity"], "critical", "{found:#}");
    assert_eq!(found["members"][0]["state"], "failing", "{found:#}");
    oauth.spoil(Flaw::None);
    let has_recovered = |it: &Value| it["members"][0]["state"] == "recovered";
    incident(&coordinator, "docs", has_recovered).await;
}

/// The token lasts for an hour, so only the checks can notice within the 150 s of [`incident`].
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_authorization_server_pages_while_its_token_is_valid() {
    let (coordinator, _agents) = mesh().await;
    let mut stopped = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    stopped.shorten(Duration::from_secs(3600));
    put(&coordinator, "docs", oauth_spec(&stopped)).await;
    coordinator.until_verdict("docs", "up").await;
    tokio::time::sleep(Duration::from_secs(25)).await;
    assert_eq!(stopped.token_requests().len(), 1);
    stopped.close_issuer();
    let coordinator = coordinator.stop().await.start().await;

    let found = incident(&coordinator, "docs", |_| true).await;
    assert_eq!(found["severity"], "critical", "{found:#}");
    let summary = found["summary"].as_str().unwrap();
    assert!(summary.contains("/token did not respond"), "{found:#}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_usual_answer_after_an_edit_survives_a_restart() {
    let (coordinator, _agents) = mesh().await;
    let open = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let locked = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    locked.script(|script| script.status = Some(401));
    put(&coordinator, "docs", json!({ "url": open.url() })).await;
    coordinator.until_verdict("docs", "up").await;
    put(&coordinator, "docs", json!({ "url": locked.url() })).await;
    until_incident(
        &coordinator,
        "docs",
        "warning",
        "needs access for its probes",
    )
    .await;
    locked.script(|script| script.status = Some(502));
    incident(&coordinator, "docs", |it| it["severity"] == "critical").await;

    let coordinator = coordinator.stop().await.start().await;
    locked.script(|script| script.status = Some(401));
    let found = incident(&coordinator, "docs", |it| {
        it["members"][0]["verdict"] == "auth_walled"
    })
    .await;
    assert_eq!(found["members"][0]["state"], "recovered", "{found:#}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn turning_the_login_check_off_is_not_a_lockout() {
    let (coordinator, _agents) = mesh().await;
    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    put(
        &coordinator,
        "docs",
        json!({ "url": oauth.url(), "login_check": true }),
    )
    .await;
    coordinator.until_verdict("docs", "up").await;
    put(&coordinator, "docs", json!({ "url": oauth.url() })).await;
    until_incident(&coordinator, "docs", "warning", "needs access").await;
}
