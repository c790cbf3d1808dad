//! Mistakes in filters, and links that would lead to a refusal.

use std::collections::BTreeSet;

use serde_json::json;
use support::mesh::{Agent, Coordinator};

use super::{Browser, add_monitor, api, create_key, read};

#[tokio::test]
async fn a_mistake_keeps_the_form_with_its_values_and_marks_the_field() {
    let coordinator = Coordinator::start().await;
    add_monitor(&coordinator, "docs").await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;

    for (path, query, field, error) in [
        (
            "monitors/docs",
            "from=2020-02-02T10:00&to=2020-02-01T10:00",
            "from",
            "must be in the past",
        ),
        (
            "monitors/docs/past",
            "at=2999-01-01T10:00",
            "at",
            "is in the future",
        ),
        (
            "incidents",
            "search=slow&from=2020-02-02T10:00&to=2020-02-01T10:00",
            "from",
            "must not be later",
        ),
        (
            "report",
            "month=2999-01&monitor=docs",
            "month",
            "has not begun",
        ),
        (
            "report",
            "from=2020-02-02&to=2020-02-01",
            "from",
            "must not be later",
        ),
        (
            "report",
            "time_zone=Berlin&month=2020-01",
            "time_zone",
            "Berlin",
        ),
        (
            "report",
            "monitor=Web Stop",
            "monitor",
            "no monitor is called",
        ),
    ] {
        let page = browser.get(&format!("/ui/{path}?{query}")).await;
        assert!(
            page.status >= 400 && page.body.contains("Log out"),
            "{query}: {}",
            page.body
        );
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            let input = format!(r#"name="{name}" value="{value}""#);
            assert!(page.body.contains(&input), "{input}: {}", page.body);
        }
        let (_, rest) = page
            .body
            .split_once(&format!(r#"name="{field}" value"#))
            .unwrap();
        let (_, beside) = rest
            .split("</label>")
            .next()
            .unwrap()
            .split_once('>')
            .unwrap();
        assert!(beside.contains(error), "{query}: {beside}");
    }
}

#[tokio::test]
async fn the_report_accepts_the_display_names_that_it_shows() {
    let coordinator = Coordinator::start().await;
    add_monitor(&coordinator, "docs").await;
    let spec = json!({ "url": "http://127.0.0.1:9/shop", "display_name": "Web Shop" });
    api(&coordinator, "PUT", "monitors/shop", spec).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;

    let report = browser.until("/ui/report", "<h2>Web Shop</h2>").await;
    assert!(report.contains("<h2>docs</h2>"));
    let report = browser.page("/ui/report?monitor=web shop").await;
    assert!(report.contains("<h2>Web Shop</h2>") && !report.contains("<h2>docs</h2>"));
}

/// Opens every page that the links lead to. Returns their paths.
async fn crawl(browser: &Browser, key: &str) -> BTreeSet<String> {
    let (mut seen, mut queue) = (BTreeSet::new(), vec![("/ui".to_owned(), String::new())]);
    while let Some((url, source)) = queue.pop() {
        let page = browser.get(&url).await;
        let is_refused = page.status == 403 || page.body.contains("This form needs the scope");
        assert!(!is_refused, "{key}: {source} links to {url}");

        for link in page.body.split(r#"href="/ui"#).skip(1) {
            let url =
                format!("/ui{}", link.split(['"', '#']).next().unwrap()).replace("&amp;", "&");
            let path = url.split('?').next().unwrap();
            let is_page = !path.starts_with("/ui/manual/") && !path.starts_with("/ui/assets/");
            if is_page && seen.insert(path.to_owned()) {
                queue.push((url, page_name(&page.body)));
            }
        }
    }
    seen
}

fn page_name(html: &str) -> String {
    let (_, rest) = html.split_once("<title>").unwrap_or_default();
    rest.split('<').next().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_link_leads_a_key_to_what_it_may_not_do() {
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    add_monitor(&coordinator, "docs").await;
    let page =
        json!({ "title": "Status", "components": [{ "name": "Docs", "monitors": ["docs"] }] });
    api(&coordinator, "PUT", "status-pages/main", page).await;

    let scopes = [
        "read", "respond", "probe", "deploy", "write", "agents", "admin",
    ];
    let restricted = scopes[..5].iter().map(|scope| (*scope, json!(["docs"])));
    for (scope, monitors) in scopes
        .map(|scope| (scope, json!(null)))
        .into_iter()
        .chain(restricted)
    {
        let request = json!({ "name": scope, "scope": scope, "monitors": monitors });
        let (_, key) = create_key(&coordinator, request.clone()).await;
        let seen = crawl(
            &Browser::log_in(&coordinator, &key).await,
            &request.to_string(),
        )
        .await;

        let offers = |path| seen.contains(path);
        assert!(
            offers("/ui/monitors/docs") && offers("/ui/gates/1"),
            "{request}"
        );
        let is_admin = scope == "admin";
        assert_eq!(
            offers("/ui/agents/new"),
            is_admin || scope == "agents",
            "{request}"
        );
        assert_eq!(
            offers("/ui/add"),
            is_admin || scope == "write" && monitors.is_null(),
            "{request}"
        );
    }
}

#[tokio::test]
async fn a_replaced_token_loses_its_scheme_and_the_former_expiry() {
    let coordinator = Coordinator::start().await;
    let url = "https://127.0.0.1:9/mcp";
    let mut spec = json!({ "url": url, "headers": { "Authorization": "Bearer old-5b1e77" },
        "credential_expires_at": "2020-01-01T00:00:00Z" });
    api(&coordinator, "PUT", "monitors/docs", spec.clone()).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;

    for token in ["", "bearer new-9c2f40"] {
        let generation = read(&coordinator, "monitors/docs").await["generation"].to_string();
        let form = [
            ("generation", &*generation),
            ("url", url),
            ("credential", "bearer"),
            ("token", token),
            ("action", "save"),
        ];
        browser.submit("/ui/monitors/docs/edit", &form).await;

        if !token.is_empty() {
            spec = json!({ "url": url, "headers": { "Authorization": "Bearer new-9c2f40" } });
        }
        let same = api(
            &coordinator,
            "PUT",
            "monitors/docs?dry_run=true",
            spec.clone(),
        )
        .await;
        assert_eq!(same["dry_run"], "unchanged", "{token}: {same}");
    }
}

#[tokio::test]
async fn a_reader_needs_no_scope_and_a_pending_invitation_cannot_be_rotated() {
    let coordinator = Coordinator::start().await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    let invited = browser
        .post("/ui/keys/invite", &[("name", "dana"), ("action", "save")])
        .await;
    assert_eq!(invited.status, 200, "{}", invited.body);

    let page = browser.page("/ui/keys").await;
    let (_, row) = page.split_once("dana (invited)").unwrap();
    let row = row.split("</tr>").next().unwrap();
    assert!(
        row.contains(">read<") && row.contains("/delete") && !row.contains("/rotate"),
        "{row}"
    );
}
