//! Forms that are sent twice.

use serde_json::json;
use support::http_client::Response;
use support::mesh::Coordinator;

use super::{Browser, Pairs, add_monitor, api, audited, create_key, read};

const ALREADY_DONE: &str = "This was already done";

/// A form that a browser has been shown.
struct Shown {
    browser: Browser,
    path: String,
    fields: Vec<(String, String)>,
}

impl Shown {
    /// Opens the last form of a page, with its hidden fields and `typed`.
    async fn open(browser: &Browser, page: &str, typed: Pairs<'_>) -> Self {
        let (response, mut browser) = (browser.get(page).await, browser.clone());
        if let Some(cookie) = response.header("set-cookie") {
            browser.cookie = cookie.split(';').next().unwrap().to_owned();
        }
        let (_, form) = response
            .body
            .rsplit_once(r#"method="post" action=""#)
            .unwrap();
        let hidden = form.split(r#"type="hidden" name=""#).skip(1).map(|input| {
            let parts = Vec::from_iter(input.splitn(4, '"'));
            (parts[0], parts[2])
        });
        let fields = hidden.chain(typed.iter().copied());
        Self {
            path: form.split('"').next().unwrap().to_owned(),
            fields: Vec::from_iter(fields.map(|(name, value)| (name.into(), value.into()))),
            browser,
        }
    }

    async fn send_from(&self, browser: &Browser) -> Response {
        let fields = self.fields.iter().map(|(name, value)| (&**name, &**value));
        browser.post(&self.path, &Vec::from_iter(fields)).await
    }

    async fn send(&self) -> Response {
        self.send_from(&self.browser).await
    }

    /// Sends the form twice at once and then again. Returns the response, which must not differ.
    async fn send_repeatedly(&self) -> Response {
        let (first, second) = tokio::join!(self.send(), self.send());
        for other in [second, self.send().await] {
            assert_eq!((other.status, &other.body), (first.status, &first.body));
            for name in ["location", "set-cookie"] {
                assert_eq!(other.header(name), first.header(name));
            }
        }
        first
    }
}

async fn admin(coordinator: &Coordinator, name: &str) -> (String, Browser) {
    let (id, key) = create_key(coordinator, json!({ "name": name, "scope": "admin" })).await;
    (id, Browser::log_in(coordinator, &key).await)
}

#[tokio::test]
async fn an_action_happens_once_and_each_request_gets_its_result() {
    let coordinator = Coordinator::start().await;
    add_monitor(&coordinator, "docs").await;
    let (id, browser) = admin(&coordinator, "ana").await;

    let note = [("text", "Looking into it")];
    let form = Shown::open(&browser, "/ui/incidents/1", &note).await;
    assert_eq!(form.send_repeatedly().await.status, 303);
    let notes = async || {
        read(&coordinator, "incidents/1")
            .await
            .to_string()
            .matches(note[0].1)
            .count()
    };
    let once = notes().await;
    // The same words in a form that was opened again are another note.
    Shown::open(&browser, "/ui/incidents/1", &note)
        .await
        .send()
        .await;
    assert!(once > 0 && notes().await == 2 * once);

    let key = [("name", "ci"), ("scopes", "read"), ("action", "save")];
    let form = Shown::open(&browser, "/ui/keys/new", &key).await;
    assert!(form.send_repeatedly().await.body.contains("plxk_"));
    let calls = audited(&coordinator, "ana").await;
    assert_eq!(
        calls
            .iter()
            .filter(|it| it.starts_with("createKey"))
            .count(),
        1
    );

    // This form ends its own session, and the new secret is the only way back in.
    let now = [("overlap", ""), ("action", "rotate")];
    let form = Shown::open(&browser, &format!("/ui/keys/{id}/rotate"), &now).await;
    assert!(form.send_repeatedly().await.body.contains("plxk_"));
}

#[tokio::test]
async fn a_secret_is_not_repeated_after_a_logout_or_a_revocation() {
    let coordinator = Coordinator::start().await;
    for name in ["leaves", "revoked"] {
        let (id, browser) = admin(&coordinator, name).await;
        let typed = [
            ("name", &*format!("{name}-ci")),
            ("scopes", "read"),
            ("action", "save"),
        ];
        let form = Shown::open(&browser, "/ui/keys/new", &typed).await;
        assert!(form.send().await.body.contains("plxk_"));

        if name == "leaves" {
            assert_eq!(browser.post("/ui/logout", &[]).await.status, 303);
        } else {
            api(&coordinator, "DELETE", &format!("keys/{id}"), json!(null)).await;
        }
        let again = form.send().await;
        assert!(
            again.status >= 400 && !again.body.contains("<pre>plxk_"),
            "{name}"
        );
    }
}

#[tokio::test]
async fn an_invitation_survives_a_double_click_in_its_own_browser_only() {
    let coordinator = Coordinator::start().await;
    let request = json!({ "name": "dana", "scope": "respond" });
    let invitation = api(&coordinator, "POST", "invitations", request).await;
    let (_, token) = invitation["url"]
        .as_str()
        .unwrap()
        .split_once("token=")
        .unwrap();
    let (page, visitor) = (
        format!("/ui/invitation?token={token}"),
        Browser::new(&coordinator),
    );
    let form = Shown::open(&visitor, &page, &[]).await;
    let other = Shown::open(&visitor, &page, &[]).await;

    let accepted = form.send_repeatedly().await;
    assert!(accepted.body.contains("<pre>plxk_"), "{}", accepted.body);
    for stranger in [&visitor, &other.browser] {
        assert_eq!(form.send_from(stranger).await.status, 401);
    }

    let mut dana = visitor.clone();
    dana.cookie = accepted
        .header("set-cookie")
        .unwrap()
        .split(';')
        .next()
        .unwrap()
        .to_owned();
    let logout = Shown::open(&dana, "/ui/slos", &[]).await;
    assert_eq!(logout.path, "/ui/logout");
    assert_eq!(logout.send().await.status, 303);
    let late = form.send().await;
    assert!(late.body.contains(ALREADY_DONE) && !late.body.contains("plxk_"));
    assert_eq!(late.header("set-cookie"), None);
}
