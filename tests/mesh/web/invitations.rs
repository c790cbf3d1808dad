//! Invitations, and staying logged in.

use serde_json::{Value, json};
use support::http_client::{Response, send};
use support::mesh::Coordinator;

use super::{Browser, api, audited, create_key, read};

const PATH: &str = "/ui/invitation";

/// Returns the text from the end of `start` to the next tag or quote.
fn after(text: &str, start: &str) -> String {
    let (_, rest) = text.split_once(start).expect(text);
    rest.split(['<', '"']).next().unwrap().to_owned()
}

/// Returns an invitation's ID and token.
async fn invite(
    coordinator: &Coordinator,
    author: &str,
    expires_at: Option<String>,
) -> (String, String) {
    let body = json!({ "name": "dana", "scope": "respond", "expires_at": expires_at }).to_string();
    let response = send(
        coordinator.bound.http,
        author,
        "POST",
        "/api/v1/invitations",
        &body,
    )
    .await;
    (
        after(&response.body, r#""id":""#),
        after(&response.body, "token="),
    )
}

async fn accept(browser: &Browser, token: &str) -> Response {
    browser
        .post(PATH, &[("token", token), ("stay", "on")])
        .await
}

async fn assert_refused(browser: &Browser, token: &str) {
    let shown = browser.get(&format!("{PATH}?token={token}")).await;
    for response in [shown, accept(browser, token).await] {
        assert_eq!(
            (response.status, response.header("set-cookie")),
            (401, None),
            "{token}"
        );
        assert!(response.body.contains("ask for a new invitation"));
    }
}

#[tokio::test]
async fn invitation_survives_a_restart_and_a_preview_and_works_once() {
    let coordinator = Coordinator::start().await;
    let admin = Browser::log_in(&coordinator, &coordinator.key).await;
    assert!(admin.page("/ui").await.contains("/ui/keys/invite"));
    let form = [
        ("name", "dana"),
        ("scopes", "respond"),
        ("monitors", "docs"),
        ("action", "save"),
    ];
    let page = admin.post("/ui/keys/invite", &form).await.body;
    let token = after(&page, &format!("http://{}{PATH}?token=", admin.address));
    assert_eq!(admin.post("/ui/keys/invite", &form).await.status, 422);
    assert!(admin.page("/ui/keys").await.contains("dana (invited)"));

    let coordinator = coordinator.stop().await.start().await;
    let mut browser = Browser::new(&coordinator);
    assert!(
        browser
            .page(&format!("{PATH}?token={token}"))
            .await
            .contains("Join as dana")
    );
    let foreign = [("sec-fetch-site", "cross-site")];
    assert_eq!(
        browser
            .send("POST", PATH, &foreign, &[("token", &token)])
            .await
            .status,
        403
    );
    let attempt = || accept(&browser, &token);
    let mut all: [Response; 4] = tokio::join!(attempt(), attempt(), attempt(), attempt()).into();
    all.sort_by_key(|it| it.status);
    assert_eq!(all.each_ref().map(|it| it.status), [200, 401, 401, 401]);
    assert_refused(&browser, &token).await;

    let list = read(&coordinator, "keys").await;
    let key = list["keys"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["name"] == "dana")
        .unwrap();
    assert_eq!(
        json!([key["scopes"], key["monitors"], key["expires_at"]]),
        json!([["respond"], ["docs"], null])
    );
    let accepted = format!("acceptInvitation {}", key["id"].as_str().unwrap());
    assert_eq!(
        audited(&coordinator, "dana").await,
        [&accepted, "createSession -"]
    );
    all[0]
        .header("set-cookie")
        .unwrap()
        .clone_into(&mut browser.cookie);
    assert!(browser.has_session().await);
    Browser::log_in(&coordinator, &after(&all[0].body, "<pre>")).await;
}

#[tokio::test]
async fn altered_withdrawn_or_expired_invitation_is_refused() {
    let coordinator = Coordinator::start().await;
    let (browser, admin) = (Browser::new(&coordinator), &coordinator.key);
    let expiry = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(4);
    let (other, expiring) = invite(&coordinator, admin, Some(expiry.to_string())).await;
    let (id, token) = invite(&coordinator, admin, None).await;
    for altered in [
        "",
        &token[..token.len() - 1],
        &token.replace(&id, &other),
        &admin["plxk_".len()..],
    ] {
        assert_refused(&browser, altered).await;
    }
    for key in [format!("plxk_{token}"), format!("plxk_{id}_")] {
        assert_eq!(
            browser.post("/ui/login", &[("key", &key)]).await.status,
            401
        );
    }
    let rotate = format!("/api/v1/keys/{id}/rotate");
    assert_eq!(coordinator.call("POST", &rotate, "{}").await.status, 409);
    api(&coordinator, "DELETE", &format!("keys/{id}"), Value::Null).await;
    assert_refused(&browser, &token).await;
    tokio::time::sleep(std::time::Duration::from_secs(4)).await;
    assert_refused(&browser, &expiring).await;
}

#[tokio::test]
async fn revoking_a_key_ends_its_invitations_and_long_sessions() {
    let coordinator = Coordinator::start().await;
    let (id, key) = create_key(&coordinator, json!({ "name": "lee", "scope": "admin" })).await;
    let (_, token) = invite(&coordinator, &key, None).await;
    let browser = Browser::new(&coordinator);
    let login = browser
        .post("/ui/login", &[("key", &key), ("stay", "on")])
        .await;
    assert!(
        login
            .header("set-cookie")
            .unwrap()
            .contains("Max-Age=2592000")
    );
    let browser = browser.accept(&login).await;
    api(&coordinator, "DELETE", &format!("keys/{id}"), Value::Null).await;
    assert!(!browser.has_session().await);
    assert_refused(&browser, &token).await;
}

#[tokio::test]
async fn a_logout_on_a_full_disk_is_stored_when_writes_resume() {
    let coordinator = Coordinator::start().await;
    let mut browser = Browser::log_in(&coordinator, &coordinator.key).await;
    coordinator.memory().set_full(true);
    assert_eq!(browser.post("/ui/logout", &[]).await.status, 303);
    coordinator.memory().set_full(false);
    let coordinator = coordinator.stop().await.start().await;
    browser.address = coordinator.bound.http;
    assert!(!browser.has_session().await);
}

#[tokio::test]
async fn an_invitation_accepts_the_name_or_address_of_a_person() {
    let coordinator = Coordinator::start().await;
    let admin = Browser::log_in(&coordinator, &coordinator.key).await;
    for (name, status) in [
        ("Dana Smith", 200),
        ("dana+ops@example.com", 200),
        ("Zoë O'Neill", 200),
        ("Dana (invited)", 422),
        ("Dana\nSmith", 422),
        ("", 422),
    ] {
        let form = [("name", name), ("scopes", "respond")];
        let response = admin.post("/ui/keys/invite", &form).await;
        assert_eq!(response.status, status, "{name}");
    }
}
