//! The forms that add, edit and delete monitors, channels and routes.

use serde_json::json;
use support::mesh::Coordinator;
use testbed::receivers::{Receiver, Service};

use super::{Browser, FIELDS, FORMS, add_monitor, api, create_key, read};

pub(super) const URL: (&str, &str) = ("url", "http://127.0.0.1:9/mcp");
const SECRET: &str = "s3cret-7f3a9c";

pub(super) fn hidden<'a>(page: &'a str, name: &'a str) -> (&'a str, &'a str) {
    let (_, rest) = page
        .split_once(&format!(r#"name="{name}" value=""#))
        .expect(page);
    (name, rest.split('"').next().unwrap())
}

pub(super) async fn start() -> (Coordinator, Browser) {
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    (coordinator, browser)
}

#[tokio::test]
async fn a_secret_survives_an_error_and_an_edit_but_is_never_shown() {
    let (coordinator, browser) = start().await;
    let (name, bearer) = (("name", "docs"), ("credential", "bearer"));
    let rejected = browser
        .post(
            "/ui/add",
            &[URL, name, bearer, ("token", SECRET), ("interval", "soon")],
        )
        .await;
    assert!(rejected.status == 422 && !rejected.body.contains(SECRET));
    let sealed = hidden(&rejected.body, "sealed_token");
    let other = Browser::log_in(&coordinator, &coordinator.key).await;
    assert_eq!(
        other
            .post("/ui/add", &[URL, name, bearer, sealed])
            .await
            .status,
        422
    );
    browser
        .submit("/ui/add", &[URL, name, bearer, sealed])
        .await;

    let path = "/ui/monitors/docs/edit";
    let page = browser.page(path).await + &browser.page("/ui/monitors/docs/yaml").await;
    assert!(!page.contains(SECRET));
    let generation = hidden(&page, "generation");
    let moved = browser
        .post(
            path,
            &[("url", "http://127.0.0.1:9/other"), bearer, generation],
        )
        .await;
    assert!(
        moved.body.contains(r#"id="token-hint" role="alert""#),
        "{}",
        moved.body
    );
    browser
        .submit(path, &[URL, bearer, generation, ("interval", "20s")])
        .await;
    let spec = json!({ "url": URL.1, "interval": "20s", "headers": { "Authorization": format!("Bearer {SECRET}") } });
    let same = coordinator
        .call(
            "PUT",
            "/api/v1/monitors/docs?dry_run=true",
            &spec.to_string(),
        )
        .await;
    assert_eq!(same.json()["dry_run"], "unchanged");

    for page in ["edit", "yaml", "clone", "delete"] {
        let form = [
            URL,
            generation,
            ("yaml", "url: http://127.0.0.1:9/"),
            ("action", "save"),
        ];
        let stale = browser
            .post(&format!("/ui/monitors/docs/{page}"), &form)
            .await;
        assert!(
            stale.status == 412 && stale.body.contains("This has changed"),
            "{page}"
        );
    }
}

#[tokio::test]
async fn each_kind_of_credential_replaces_the_last_and_other_fields_stay() {
    let (coordinator, browser) = start().await;
    let spec = json!({ "url": URL.1, "owner": "docs", "headers": { "Authorization": "Bearer a" }, "calls": [{ "name": "t", "arguments": { "n": 1 } }] });
    api(&coordinator, "PUT", "monitors/docs", spec).await;
    let path = "/ui/monitors/docs/edit";
    for (kind, headers, has_oauth) in [("header", 1, false), ("oauth", 0, true), ("", 0, false)] {
        let page = browser.page(path).await;
        let form = [
            URL,
            hidden(&page, "generation"),
            ("credential", kind),
            ("header", "X-API-Key"),
            ("value", SECRET),
            ("client_id", "c"),
            ("client_secret", SECRET),
            ("issuer", "http://127.0.0.1:9"),
        ];
        browser.submit(path, &form).await;
        let spec = &read(&coordinator, "monitors/docs").await["spec"];
        assert_eq!(
            (
                spec["headers"].as_object().map_or(0, |it| it.len()),
                spec["authorization"].is_object()
            ),
            (headers, has_oauth),
            "{spec}"
        );
        assert!(spec["owner"] == "docs" && spec["calls"][0]["arguments"]["n"] == 1);
    }
}

#[tokio::test]
async fn a_failed_test_leads_to_the_saved_channel() {
    let (coordinator, browser) = start().await;
    let (name, kind) = (("name", "hook"), ("type", "webhook"));
    let failed = browser.post("/ui/channels/new", &[name, kind, URL]).await;
    assert!(
        failed.body.contains(r#"action="/ui/channels/hook/edit""#),
        "{}",
        failed.body
    );
    assert_eq!(
        browser
            .post("/ui/channels/new", &[name, kind, URL])
            .await
            .status,
        412
    );
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    api(&coordinator, "PUT", "channels/hook", receiver.channel()).await;
    let path = "/ui/channels/hook/edit";
    assert_eq!(
        browser
            .post(path, &[kind, hidden(&failed.body, "generation")])
            .await
            .status,
        412
    );
    let page = browser.page(path).await;
    browser
        .submit(path, &[kind, hidden(&page, "generation")])
        .await;
    assert_eq!(receiver.messages().len(), 1);
}

#[tokio::test]
async fn a_restricted_key_changes_nothing_outside_its_monitors() {
    let (coordinator, _) = start().await;
    add_monitor(&coordinator, "docs").await;
    let key =
        json!({ "name": "team", "scopes": ["write", "probe", "respond"], "monitors": ["own"] });
    let browser = Browser::log_in(&coordinator, &create_key(&coordinator, key).await.1).await;
    for path in FORMS {
        let status = browser.post(path, &FIELDS).await.status;
        assert!(matches!(status, 403 | 404), "{path}: {status}");
    }
    browser.submit("/ui/add", &[URL, ("name", "own")]).await;
}

#[tokio::test]
async fn what_a_file_defines_is_read_only_and_names_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_owned();
    std::fs::write(
        path.join("a.yaml"),
        format!("channels: {{docs: {{type: webhook, url: '{}'}}}}", URL.1),
    )
    .unwrap();
    std::fs::write(
        path.join("b.yaml"),
        format!("monitors: {{docs: {{url: '{}'}}}}", URL.1),
    )
    .unwrap();
    let coordinator =
        Coordinator::start_configured(move |it| it.monitors_dir = Some(path.clone())).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    for (path, file) in [
        ("channels/docs/edit", "a.yaml"),
        ("monitors/docs/edit", "b.yaml"),
        ("monitors/docs/delete", "b.yaml"),
    ] {
        let page = browser.page(&format!("/ui/{path}")).await;
        assert!(
            page.contains(file) && !page.contains(r#"name="action""#),
            "{page}"
        );
    }
}

#[tokio::test]
async fn new_secrets_replace_only_their_own_and_yaml_reads_like_a_file() {
    let (coordinator, browser) = start().await;
    let mut spec =
        json!({ "url": URL.1, "headers": { "Api-Key": "a", "Authorization": "Bearer b" } });
    api(&coordinator, "PUT", "monitors/docs", spec.clone()).await;
    let path = "/ui/monitors/docs/edit";
    let page = browser.page(path).await;
    browser
        .submit(
            path,
            &[
                URL,
                hidden(&page, "generation"),
                ("credential", "bearer"),
                ("token", "c"),
            ],
        )
        .await;

    let path = "/ui/monitors/docs/yaml";
    let page = browser.page(path).await;
    let generation = hidden(&page, "generation");
    let headers = "Api-Key: (hidden), Authorization: (hidden)";
    let yaml = |new| {
        format!(
            "url: {}\nlabels: {{a: no, b: 1.10}}\nheaders: {{{headers}, X-New: {new}}}",
            URL.1
        )
    };
    let checked = browser
        .post(path, &[generation, ("yaml", &yaml(SECRET))])
        .await;
    assert!(checked.status == 200 && !checked.body.contains(SECRET));
    let sealed = hidden(&checked.body, "sealed_secrets");
    browser
        .submit(
            path,
            &[
                generation,
                sealed,
                ("yaml", &yaml("(hidden)")),
                ("action", "save"),
            ],
        )
        .await;

    spec["labels"] = json!({ "a": "no", "b": "1.10" });
    spec["headers"] = json!({ "Api-Key": "a", "Authorization": "Bearer c", "X-New": SECRET });
    let same = coordinator
        .call(
            "PUT",
            "/api/v1/monitors/docs?dry_run=true",
            &spec.to_string(),
        )
        .await;
    assert_eq!(same.json()["dry_run"], "unchanged");
}

#[tokio::test]
async fn a_typed_token_goes_to_no_other_origin() {
    let (coordinator, browser) = start().await;
    let (name, bearer) = (("name", "docs"), ("credential", "bearer"));
    let form = [URL, name, bearer, ("token", SECRET), ("interval", "soon")];
    let rejected = browser.post("/ui/add", &form).await;
    let sealed = hidden(&rejected.body, "sealed_token");

    let form = [("url", "http://127.0.0.1:8/mcp"), name, bearer, sealed];
    let moved = browser.post("/ui/add", &form).await;
    assert!(moved.body.contains("you entered it for another server"));
    assert!(moved.status == 422 && !moved.body.contains("sealed_token"));

    let form = [("url", "http://127.0.0.1:9/other"), name, bearer, sealed];
    browser.submit("/ui/add", &form).await;
    let headers = &read(&coordinator, "monitors/docs").await["spec"]["headers"];
    assert_eq!(*headers, json!({ "Authorization": "(hidden)" }));
}

#[tokio::test]
async fn broken_yaml_keeps_a_typed_token_for_its_origin_without_showing_it() {
    let (coordinator, browser) = start().await;
    add_monitor(&coordinator, "docs").await;
    let path = "/ui/monitors/docs/yaml";
    let page = browser.page(path).await;
    let (generation, save) = (hidden(&page, "generation"), ("action", "save"));
    let yaml = |url: &str, token: &str, rest: &str| {
        format!("url: {url}\nheaders:\n  X-New: {token}\n{rest}")
    };

    let mut body = String::new();
    for mistake in ["interval: soon", "labels: {a"] {
        let text = yaml(URL.1, SECRET, mistake);
        body = browser
            .post(path, &[generation, save, ("yaml", &text)])
            .await
            .body;
        assert!(body.contains(mistake) && !body.contains(SECRET), "{body}");
    }
    let sealed = hidden(&body, "sealed_secrets");

    let text = yaml("http://127.0.0.1:8/mcp", "(typed-1)", "");
    let moved = browser
        .post(path, &[generation, save, sealed, ("yaml", &text)])
        .await;
    assert!(moved.status == 422 && moved.body.contains("X-New: (enter-again)"));

    let text = yaml(URL.1, "(typed-1)", "");
    browser
        .submit(path, &[generation, save, sealed, ("yaml", &text)])
        .await;
    let before = read(&coordinator, "monitors/docs").await;
    let spec = json!({ "url": URL.1, "headers": { "X-New": SECRET } });
    let same = coordinator.put("docs", &spec).await;
    assert_eq!(same.json()["generation"], before["generation"]);
}

#[tokio::test]
async fn a_form_carries_nothing_over_to_another_type_of_channel() {
    let (coordinator, browser) = start().await;
    let rejected = browser
        .post(
            "/ui/channels/new",
            &[("type", "telegram"), ("token", SECRET)],
        )
        .await;
    let sealed = hidden(&rejected.body, "sealed_tokentelegram");
    let saved = browser
        .post(
            "/ui/channels/new",
            &[("name", "h"), ("type", "ntfy"), URL, sealed],
        )
        .await;
    assert!(read(&coordinator, "channels/h").await["spec"]["token"].is_null());

    coordinator.call("DELETE", "/api/v1/channels/h", "").await;
    api(
        &coordinator,
        "PUT",
        "channels/h",
        json!({ "type": "slack", "url": URL.1 }),
    )
    .await;
    let form = [
        ("type", "ntfy"),
        URL,
        hidden(&saved.body, "generation"),
        hidden(&saved.body, "seen"),
    ];
    for path in ["/ui/channels/h/edit", "/ui/channels/h/delete"] {
        assert_eq!(browser.post(path, &form).await.status, 412);
    }
}

#[tokio::test]
async fn yaml_may_expand_only_to_about_the_size_of_a_monitor() {
    let (coordinator, browser) = start().await;
    add_monitor(&coordinator, "docs").await;
    let path = "/ui/monitors/docs/yaml";
    let page = browser.page(path).await;
    let repeated = |value: &str, times| format!("[&a {value}{}]", ",*a".repeat(times));
    let call = |value: String| format!("[{{name: t, arguments: {{a: {value}}}}}]");
    let (text, list) = ("x".repeat(30_000), format!("[{}]", "1,".repeat(200)));
    let limit = "limit of 128 KiB of text or 32768 values";
    for (calls, status, expected) in [
        (call(repeated(&text, 1)), 200, "Saving would change"),
        (call(repeated(&list, 150)), 200, "Saving would change"),
        (repeated("{name: t}", 15), 200, "Saving would change"),
        (call(repeated(&text, 20)), 422, limit),
        (call(repeated(&text, 2_000)), 422, limit),
        (
            call(repeated(&format!("{{? {text} : 1}}"), 2_000)),
            422,
            limit,
        ),
        (call(repeated(&list, 1_000)), 422, limit),
        (
            call(repeated(&format!("!{text} x"), 2_000)),
            422,
            "remove the tag",
        ),
        (
            repeated("{name: t}", 4_999),
            422,
            "has 5000 entries; the limit is 16",
        ),
    ] {
        let yaml = format!(
            "url: {}\nheaders: {{X-Key: {SECRET}}}\ncalls: {calls}",
            URL.1
        );
        let form = [hidden(&page, "generation"), ("yaml", &yaml)];
        let response = browser.post(path, &form).await;
        assert_eq!(response.status, status, "{calls:.60}");
        assert!(response.body.contains(expected), "{calls:.60}: {expected}");
    }
}
