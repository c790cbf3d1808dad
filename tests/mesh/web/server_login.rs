//! The guards of a person's login to a monitor's server.

use std::time::Duration;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::mesh::Coordinator;
use support::real::{RealServer, fixture, installed, node, user_login_server};
use url::{Position, Url};

use super::setup::hidden;
use super::{Browser, api, create_key, read};

const UNKNOWN: &str = "has already been used, has expired or began in another browser";

struct Lab {
    server: RealServer,
    coordinator: Coordinator,
    browser: Browser,
}

impl Lab {
    async fn start(configure: fn(&mut coordinator::Config)) -> Option<Self> {
        let server = user_login_server(3600)?;
        let coordinator = Coordinator::start_configured(configure).await;
        let browser = Browser::log_in(&coordinator, &coordinator.key).await;
        Some(Self {
            server,
            coordinator,
            browser,
        })
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.server.address())
    }

    async fn counts(&self) -> Value {
        Response::fetch(client().get(self.url("control")))
            .await
            .json()
    }

    async fn begin(&self, browser: &Browser, form: &str) -> Response {
        browser
            .post(
                form,
                &[
                    ("url", &self.url("mcp")),
                    ("name", "board"),
                    ("action", "login"),
                ],
            )
            .await
    }

    /// Returns the path of the callback after the person chose `allow` or `deny`.
    async fn callback(&self, form: &str, choice: &str) -> String {
        let response = self.begin(&self.browser, form).await;
        let refresh = response.header("refresh").expect(&response.body);
        consent(refresh.trim_start_matches("0; url="), choice).await[Position::BeforePath..]
            .to_owned()
    }

    /// Returns the response to which a callback leads.
    async fn follow(&self, callback: &str) -> Response {
        let response = self.browser.get(callback).await;
        self.browser
            .get(response.header("location").expect(&response.body))
            .await
    }

    async fn save(&self, browser: &Browser, page: &str, path: &str, name: &str) -> Response {
        let url = self.url(path);
        let form = [
            ("url", &*url),
            ("name", name),
            ("credential", "login"),
            hidden(page, "login"),
            ("action", "force"),
        ];
        browser.post("/ui/add", &form).await
    }

    async fn assert_nothing_is_stored(&self) {
        assert_eq!(
            read(&self.coordinator, "monitors").await["monitors"],
            json!([])
        );
    }
}

async fn consent(url: &str, choice: &str) -> Url {
    let page = Response::fetch(client().get(url)).await.body;
    let (_, rest) = page
        .split_once(&format!(r#"id="{choice}" href=""#))
        .expect(&page);
    rest.split('"').next().unwrap().parse().unwrap()
}

#[track_caller]
fn assert_error(response: &Response, text: &str) {
    assert!(
        response.status >= 400 && response.body.contains(text),
        "{} {}",
        response.status,
        response.body
    );
}

#[tokio::test]
async fn server_login_works_once_in_its_own_browser_and_for_its_own_url() {
    let Some(lab) = Lab::start(|_| {}).await else {
        return;
    };
    let other = Browser::log_in(&lab.coordinator, &lab.coordinator.key).await;
    let callback = lab.callback("/ui/add", "allow").await;
    for stranger in [&other, &Browser::new(&lab.coordinator)] {
        assert_error(&stranger.get(&callback).await, UNKNOWN);
    }
    assert_eq!(lab.counts().await["logins"], 0);

    let page = lab.follow(&callback).await.body;
    assert_error(&lab.browser.get(&callback).await, UNKNOWN);
    assert_error(&lab.save(&other, &page, "mcp", "board").await, UNKNOWN);
    assert_error(
        &lab.save(&lab.browser, &page, "elsewhere", "board").await,
        "Your login is for another URL",
    );
    lab.assert_nothing_is_stored().await;

    assert_eq!(
        lab.save(&lab.browser, &page, "mcp", "board").await.status,
        303
    );
    assert_error(
        &lab.save(&lab.browser, &page, "mcp", "second").await,
        UNKNOWN,
    );

    let (path, url) = ("/ui/monitors/board/edit", lab.url("elsewhere"));
    let page = lab.browser.page(path).await;
    let moved = [
        ("url", &*url),
        ("credential", "login"),
        hidden(&page, "generation"),
        ("action", "force"),
    ];
    assert_error(
        &lab.browser.post(path, &moved).await,
        "Log in to this server first",
    );
    assert_eq!(lab.counts().await["elsewhere"], 0);
}

#[tokio::test]
async fn refused_late_or_evicted_server_login_stores_nothing() {
    let Some(lab) = Lab::start(|_| {}).await else {
        return;
    };
    let refused = lab.follow(&lab.callback("/ui/add", "deny").await).await;
    assert_error(&refused, "access_denied");
    assert!(
        refused.body.contains(r#"value="board""#),
        "the form lost its values"
    );

    let mut callbacks = Vec::new();
    for _ in 0..17 {
        callbacks.push(lab.callback("/ui/add", "allow").await);
    }
    assert_error(&lab.browser.get(&callbacks[0]).await, UNKNOWN);

    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(601)).await;
    tokio::time::resume();
    assert_error(
        &lab.follow(&callbacks[16]).await,
        "expired after 10 minutes",
    );
    assert_eq!(lab.counts().await["logins"], 0);
    lab.assert_nothing_is_stored().await;
}

#[tokio::test]
async fn server_login_needs_an_allowed_address_and_the_right_to_save() {
    let Some(lab) = Lab::start(|config| config.allow.clear()).await else {
        return;
    };
    assert_error(&lab.begin(&lab.browser, "/ui/add").await, "may not reach");

    let spec = json!({ "url": lab.url("mcp"), "authorization": { "grant": "token_set" } });
    api(&lab.coordinator, "PUT", "monitors/board", spec).await;
    for key in [
        json!({ "name": "reader", "scopes": ["read"] }),
        json!({ "name": "team", "scopes": ["read", "write"], "monitors": ["docs"] }),
    ] {
        let (_, key) = create_key(&lab.coordinator, key).await;
        let browser = Browser::log_in(&lab.coordinator, &key).await;
        for form in ["/ui/add", "/ui/monitors/board/login"] {
            assert_eq!(lab.begin(&browser, form).await.status, 403, "{form}");
        }
    }
}

#[tokio::test]
async fn renewed_login_is_not_given_to_a_monitor_that_was_edited_meanwhile() {
    const FORM: &str = "/ui/monitors/board/login";
    let Some(lab) = Lab::start(|_| {}).await else {
        return;
    };
    let mut spec = json!({ "url": lab.url("mcp"), "authorization": { "grant": "token_set" } });
    api(&lab.coordinator, "PUT", "monitors/board", spec.clone()).await;
    assert_eq!(
        lab.follow(&lab.callback(FORM, "allow").await).await.status,
        303
    );
    assert_eq!(
        lab.coordinator.status("board").await["credential"]["state"],
        "ok"
    );

    let callback = lab.callback(FORM, "allow").await;
    spec["host_header"] = json!("other.example");
    api(&lab.coordinator, "PUT", "monitors/board", spec).await;
    assert_error(&lab.follow(&callback).await, "edited in the meantime");
}

#[tokio::test]
async fn server_that_refuses_the_callback_leads_to_a_pasted_url() {
    const PASTE: &str = "/ui/oauth/callback";
    let Some(lab) =
        Lab::start(|config| config.external_url = "https://mesh.example.com".parse().ok()).await
    else {
        return;
    };
    let page = lab.begin(&lab.browser, "/ui/add").await.body;
    let start = page.find(&lab.url("authorize")).expect(&page);
    let link = page[start..]
        .split('"')
        .next()
        .unwrap()
        .replace("&#38;", "&");

    let wrong = lab
        .browser
        .post(PASTE, &[hidden(&page, "login"), ("callback", &link)])
        .await;
    assert_error(&wrong, "not the last URL of this login");

    let last = consent(&link, "allow").await;
    let form = lab
        .browser
        .submit(
            PASTE,
            &[hidden(&page, "login"), ("callback", last.as_str())],
        )
        .await;
    assert!(form.contains("You are logged in"), "{form}");
}

/// Starts a lab whose server is an imitation of a hosted provider.
async fn hosted(kind: &str) -> Option<Lab> {
    let mut command = node(&installed()?);
    command.arg(fixture("login/hosted.mjs"));
    let server = RealServer::start(command, &["{port}", kind]);
    Some(Lab {
        server,
        ..Lab::start(|_| {}).await?
    })
}

#[tokio::test]
async fn a_person_removes_a_scope_before_the_login() {
    let Some(lab) = hosted("supabase").await else {
        return;
    };
    let page = lab.begin(&lab.browser, "/ui/add").await;
    assert!(page.header("refresh").is_none() && page.body.contains(r#"value="admin" checked"#));

    let mut form = vec![hidden(&page.body, "login"), ("action", "scopes")];
    let none = lab.browser.post("/ui/oauth/callback", &form).await;
    assert_error(&none, "at least one scope");

    form.push(("scopes", "read"));
    let next = lab.browser.post("/ui/oauth/callback", &form).await;
    assert!(next.header("refresh").unwrap().ends_with("&scope=read"));
}

#[tokio::test]
async fn only_a_choice_in_the_form_accepts_unlisted_pkce_and_errors_name_its_fields() {
    let Some(lab) = hosted("entra").await else {
        return;
    };
    let url = lab.url("mcp");
    let mut form = vec![
        ("url", url.as_str()),
        ("name", "board"),
        ("action", "login"),
    ];
    for (advice, choice) in [
        (
            "select &#34;Assume that the server checks PKCE",
            ("login_options", "pkce"),
        ),
        (
            "enter it under &#34;ID of your own client",
            ("login_client_id", "own"),
        ),
    ] {
        assert_error(&lab.browser.post("/ui/add", &form).await, advice);
        form.push(choice);
    }

    form.extend([("login_resource", "none"), ("login_scope", "read")]);
    let next = lab.browser.post("/ui/add", &form).await;
    let login = next.header("refresh").expect(&next.body);
    assert!(
        login.contains("code_challenge=") && !login.contains("resource="),
        "{login}"
    );
}
