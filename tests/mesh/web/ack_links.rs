//! Acknowledging through the link in an alert.

use serde_json::{Value, json};
use support::cluster::until_found;
use support::mesh::{Agent, Coordinator};
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};

use super::{Browser, api, audited, read};

async fn start() -> Coordinator {
    Coordinator::start_configured(|config| {
        config.external_url = Some("https://mesh.example.com".parse().unwrap());
        config.max_requests_per_minute = 100_000;
    })
    .await
}

async fn add_channel(
    coordinator: &Coordinator,
    name: &str,
    service: Service,
    has_links: bool,
) -> Receiver {
    let receiver = Receiver::start(service).await.unwrap();
    let mut spec = receiver.channel();
    spec["ack_links"] = has_links.into();
    api(coordinator, "PUT", &format!("channels/{name}"), spec).await;
    receiver
}

/// Returns the tokens in the messages so far.
fn tokens(receiver: &Receiver) -> Vec<String> {
    let text = Value::from_iter(receiver.messages().into_iter().map(|it| it.json)).to_string();
    let links = text.split("https://mesh.example.com/ui/ack?token=").skip(1);
    links
        .map(|it| {
            it.chars()
                .take_while(|c| c.is_ascii_alphanumeric() || *c == '.')
                .collect()
        })
        .collect()
}

async fn token(receiver: &Receiver, index: usize) -> String {
    until_found("a message has a link", async || {
        tokens(receiver).get(index).cloned()
    })
    .await
}

async fn assert_refused(coordinator: &Coordinator, token: &str, status: u16, text: &str) {
    let phone = Browser::new(coordinator);
    for response in [
        phone.get(&format!("/ui/ack?token={token}")).await,
        phone.post("/ui/ack", &[("token", token)]).await,
    ] {
        assert_eq!(response.status, status, "{}", response.body);
        assert!(response.body.contains(text), "{}", response.body);
    }
    assert_eq!(
        read(coordinator, "incidents?state=acknowledged").await["incidents"],
        json!([])
    );
}

#[tokio::test]
async fn only_a_post_with_the_unchanged_link_acknowledges() {
    let coordinator = start().await;
    let plain = add_channel(&coordinator, "plain", Service::Slack, false).await;
    let mut receivers = Vec::new();
    for (n, service) in [
        Service::Slack,
        Service::Teams,
        Service::Discord,
        Service::Telegram,
    ]
    .into_iter()
    .enumerate()
    {
        receivers.push(add_channel(&coordinator, &format!("chat{n}"), service, true).await);
    }
    for title in ["<b>Checkout</b> fails", "Another"] {
        api(&coordinator, "POST", "incidents", json!({ "title": title })).await;
    }
    for receiver in &receivers {
        token(receiver, 0).await;
        assert_eq!(receiver.problems(), [""; 0]);
    }
    until_found("an alert", async || plain.messages().pop()).await;
    assert_eq!(tokens(&plain), [""; 0]);

    let coordinator = coordinator.stop().await.start().await;
    let (link, phone) = (token(&receivers[0], 0).await, Browser::new(&coordinator));
    let page = phone.page(&format!("/ui/ack?token={link}")).await;
    assert!(page.contains("Checkout") && !page.contains("<b>Checkout"));
    assert_refused(&coordinator, &link.replacen("1.", "2.", 1), 403, "altered").await;
    let changed = api(
        &coordinator,
        "PUT",
        "channels/chat1",
        receivers[1].channel(),
    )
    .await;
    assert_eq!(
        (&changed["generation"], &changed["spec"]["ack_links"]),
        (&json!(2), &Value::Null)
    );
    assert_refused(
        &coordinator,
        &token(&receivers[1], 0).await,
        410,
        "has been changed",
    )
    .await;

    let actor = "on-call via the link in chat0";
    for _ in 0..2 {
        let page = phone
            .submit("/ui/ack", &[("token", &link), ("name", "on-call")])
            .await;
        assert!(page.contains(actor), "{page}");
    }
    assert_eq!(
        read(&coordinator, "incidents/1").await["acknowledged_by"],
        actor
    );
    assert_eq!(read(&coordinator, "incidents/2").await["state"], "open");
    assert_eq!(
        audited(&coordinator, actor).await,
        ["acknowledgeIncident 1"]
    );
    assert!(!phone.has_session().await);
}

#[tokio::test]
async fn a_link_does_not_silence_another_team() {
    let coordinator = start().await;
    let mut receivers = Vec::new();
    for team in ["docs", "shop"] {
        coordinator
            .put(
                team,
                &json!({ "url": format!("http://127.0.0.1:9/{team}") }),
            )
            .await;
        receivers.push(add_channel(&coordinator, team, Service::Slack, true).await);
    }
    api(
        &coordinator,
        "POST",
        "incidents",
        json!({ "title": "Both", "monitors": ["docs", "shop"] }),
    )
    .await;
    let link = token(&receivers[0], 0).await;
    for team in ["docs", "shop"] {
        let route = json!({ "channels": [team], "match": { "monitors": [team] } });
        api(&coordinator, "PUT", &format!("routes/{team}"), route).await;
    }
    assert_refused(&coordinator, &link, 403, "does not receive").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_link_of_an_earlier_page_is_refused() {
    let coordinator = start().await;
    let chat = add_channel(&coordinator, "chat", Service::Slack, true).await;
    let _agent = Agent::start(&coordinator, "eu", "eu").await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    server.script(|script| script.status = Some(502));
    coordinator
        .put("docs", &json!({ "url": server.url(), "interval": "10s" }))
        .await;
    let first = token(&chat, 0).await;
    api(
        &coordinator,
        "POST",
        "incidents/1/resolve",
        json!({ "snooze": "1s" }),
    )
    .await;
    let second = token(&chat, 1).await;
    assert_refused(&coordinator, &first, 410, "earlier alert").await;
    Browser::new(&coordinator)
        .submit("/ui/ack", &[("token", &second)])
        .await;
    assert_eq!(
        read(&coordinator, "incidents/1").await["acknowledged_by"],
        "the link in chat"
    );
}
