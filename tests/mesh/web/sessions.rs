//! Logging in and out, and what ends a session.

use serde_json::{Value, json};
use support::http_client::send;
use support::mesh::Coordinator;

use super::{Browser, FIELDS, FORMS, LISTS, RECORDS, add_monitor, api, audited, create_key, read};

/// The headers with which a browser opens an address (W3C Fetch Metadata, section 1.1).
const NAVIGATION: [(&str, &str); 3] = [
    ("sec-fetch-mode", "navigate"),
    ("sec-fetch-dest", "document"),
    ("sec-fetch-site", "none"),
];

/// Creates a login link, and returns its path and query.
async fn link(coordinator: &Coordinator, key: &str) -> String {
    let http = coordinator.bound.http;
    let response = send(http, key, "POST", "/api/v1/login-links", "").await;
    assert_eq!(response.status, 201, "{}", response.body);
    let link = response.json();
    let path = link["url"]
        .as_str()
        .unwrap()
        .strip_prefix(&format!("http://{http}"));
    path.unwrap().to_owned()
}

#[tokio::test]
async fn pages_show_nothing_without_a_session() {
    let coordinator = Coordinator::start().await;
    add_monitor(&coordinator, "docs").await;
    let mut browser = Browser::new(&coordinator);
    assert_eq!(browser.get("/").await.header("location"), Some("/ui"));
    let key_as_cookie = format!("parallax_session={}", coordinator.key);
    for cookie in ["", "parallax_session=", &key_as_cookie] {
        cookie.clone_into(&mut browser.cookie);
        for path in LISTS.iter().chain(&RECORDS).chain(&["/ui/unknown"]) {
            let response = browser.get(path).await;
            assert_eq!((response.status, &*response.body), (303, ""), "{path}");
            assert!(
                response
                    .header("location")
                    .unwrap()
                    .starts_with("/ui/login")
            );
        }
        for path in FORMS {
            let response = browser.post(path, &FIELDS).await;
            assert_eq!(response.status, 401, "{path}");
            assert!(!response.body.contains("docs"), "{path}");
        }
    }
    assert_eq!(read(&coordinator, "incidents/1").await["state"], "open");
}

#[tokio::test]
async fn login_returns_to_the_requested_page_but_not_to_another_site() {
    let coordinator = Coordinator::start().await;
    let browser = Browser::new(&coordinator);
    let redirect = browser.get("/ui/incidents/42").await;
    let form = browser.page(redirect.header("location").unwrap()).await;
    assert!(
        form.contains(r#"name="next" value="/ui/incidents/42""#),
        "{form}"
    );
    for (next, expected) in [
        ("/ui/incidents/42", "/ui/incidents/42"),
        ("//other.invalid/ui", "/ui"),
        ("https://other.invalid/ui", "/ui"),
    ] {
        let key = format!(" {}\n", coordinator.key);
        let response = browser
            .post("/ui/login", &[("key", &key), ("next", next)])
            .await;
        assert_eq!(response.header("location"), Some(expected));
        let cookie = response.header("set-cookie").unwrap();
        let mut attributes: Vec<&str> = cookie.split("; ").skip(1).collect();
        attributes.sort_unstable();
        assert_eq!(
            attributes,
            ["HttpOnly", "Max-Age=43200", "Path=/ui", "SameSite=Lax"]
        );
    }
}

#[tokio::test]
async fn external_url_is_the_base_of_links_and_makes_the_cookie_secure() {
    let coordinator = Coordinator::start_configured(|config| {
        config.external_url = "https://mesh.invalid".parse().ok();
    })
    .await;
    let link = api(&coordinator, "POST", "login-links", Value::Null).await;
    let url = link["url"].as_str().unwrap();
    let token = url
        .strip_prefix("https://mesh.invalid/ui/login?token=")
        .unwrap();
    let (origin, form) = ([("origin", "https://mesh.invalid")], [("token", token)]);
    let browser = Browser::new(&coordinator);
    let response = browser.send("POST", "/ui/login", &origin, &form).await;
    assert!(response.header("set-cookie").unwrap().contains("; Secure"));

    // Through a forwarded port, the browser uses plain HTTP.
    let origin = format!("http://{}", browser.address);
    let (origin, form) = ([("origin", &*origin)], [("key", &*coordinator.key)]);
    let response = browser.send("POST", "/ui/login", &origin, &form).await;
    assert!(!response.header("set-cookie").unwrap().contains("; Secure"));
}

#[tokio::test]
async fn login_link_works_once_and_a_preview_does_not_use_it() {
    let coordinator = Coordinator::start().await;
    let (_, key) = create_key(
        &coordinator,
        json!({ "name": "viewer", "scopes": ["read"] }),
    )
    .await;
    let (path, browser) = (link(&coordinator, &key).await, Browser::new(&coordinator));
    let prefetch = [NAVIGATION[0], NAVIGATION[1], ("sec-purpose", "prefetch")];
    for (method, headers) in [("GET", &[][..]), ("GET", &prefetch), ("HEAD", &NAVIGATION)] {
        let preview = browser.send(method, &path, headers, &[]).await;
        let cookie = preview.header("set-cookie").unwrap_or_default();
        assert!(preview.status == 200 && !cookie.contains("parallax_session"));
    }
    let login = browser.send("GET", &path, &NAVIGATION, &[]).await;
    let session = browser.clone().accept(&login).await;
    assert!(session.page("/ui").await.contains("viewer"));

    let token = path.split_once("token=").unwrap().1;
    let opened = browser.send("GET", &path, &NAVIGATION, &[]).await;
    for again in [opened, browser.post("/ui/login", &[("token", token)]).await] {
        assert_eq!((again.status, again.header("set-cookie")), (401, None));
        assert!(again.body.contains("already been used"), "{}", again.body);
    }
    let calls = audited(&coordinator, "viewer").await;
    assert_eq!(calls, ["createLoginLink -", "createSession -"]);
}

#[tokio::test]
async fn revoking_rotating_or_expiring_a_key_ends_its_sessions() {
    let coordinator = Coordinator::start().await;
    let request = json!({ "name": "viewer", "scopes": ["read"] });
    let admin = Browser::log_in(&coordinator, &coordinator.key).await;

    let (id, key) = create_key(&coordinator, request.clone()).await;
    let browser = Browser::log_in(&coordinator, &key).await;
    let unused = link(&coordinator, &key).await;
    api(&coordinator, "DELETE", &format!("keys/{id}"), Value::Null).await;
    assert!(!browser.has_session().await);
    assert_eq!(
        browser.send("GET", &unused, &NAVIGATION, &[]).await.status,
        401
    );

    let (id, key) = create_key(&coordinator, request).await;
    let (browser, rotate) = (
        Browser::log_in(&coordinator, &key).await,
        format!("keys/{id}/rotate"),
    );
    api(&coordinator, "POST", &rotate, json!({ "overlap": "1h" })).await;
    assert!(browser.has_session().await);
    let rotated = api(&coordinator, "POST", &rotate, json!({})).await;
    assert!(!browser.has_session().await);

    let browser = Browser::log_in(&coordinator, rotated["key"].as_str().unwrap()).await;
    let expiry = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(5);
    let body = json!({ "overlap": "1h", "expires_at": expiry.to_string() });
    api(&coordinator, "POST", &rotate, body).await;
    tokio::time::sleep(std::time::Duration::from_millis(5100)).await;
    assert!(!browser.has_session().await);
    assert!(admin.has_session().await);
}

#[tokio::test]
async fn sessions_survive_a_restart_unless_they_were_logged_out() {
    let coordinator = Coordinator::start().await;
    let staying = Browser::log_in(&coordinator, &coordinator.key).await;
    let leaving = Browser::log_in(&coordinator, &coordinator.key).await;
    let response = leaving.post("/ui/logout", &[]).await;
    assert!(response.header("set-cookie").unwrap().contains("Max-Age=0"));
    assert!(!leaving.has_session().await);

    let _coordinator = coordinator.stop().await.start().await;
    assert!(!leaving.has_session().await);
    staying.submit("/ui/add", &FIELDS).await;
}

#[tokio::test]
async fn api_does_not_accept_the_session_cookie() {
    let coordinator = Coordinator::start().await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    let bearer = format!("Bearer {}", browser.cookie.split_once('=').unwrap().1);
    for headers in [&[][..], &[("authorization", bearer.as_str())]] {
        for (method, path) in [
            ("GET", "/api/v1/monitors"),
            ("GET", "/metrics"),
            ("POST", "/api/v1/login-links"),
        ] {
            let response = browser.send(method, path, headers, &[]).await;
            assert_eq!(response.status, 401, "{path}");
        }
    }
}

#[tokio::test]
async fn failed_web_logins_are_limited_and_audited() {
    let coordinator = Coordinator::start().await;
    let browser = Browser::new(&coordinator);
    let wrong = [("key", "plxk_file_not-the-secret")];
    let mut response = browser.post("/ui/login", &wrong).await;
    assert_eq!(response.status, 401);
    assert!(response.body.contains("not valid") && !response.body.contains("not-the-secret"));
    // The limit is 30 per minute, and a new minute may begin meanwhile.
    for _ in 0..70 {
        if response.status == 401 {
            response = browser.post("/ui/login", &wrong).await;
        }
    }
    assert_eq!(response.status, 429);
    assert!(response.header("retry-after").is_some());
    Browser::log_in(&coordinator, &coordinator.key).await;

    // Rejections are written once a minute and at shutdown.
    let coordinator = coordinator.stop().await.start().await;
    let log = read(&coordinator, "audit").await;
    let mut entries = log["entries"].as_array().unwrap().iter();
    assert!(
        entries.any(|entry| entry["action"] == "login" && entry["key"] == "file"),
        "{log}"
    );
}
