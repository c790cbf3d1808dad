//! The forms for channels, routes, SLOs, status pages and maintenance.

use std::net::SocketAddr;

use fastrand::Rng;
use serde_json::{Value, json};
use support::http_client::Response;
use support::mesh::Coordinator;

use super::{Browser, Pairs, api, create_key, read};

/// Starts a coordinator with two monitors and two channels. The address closes every connection.
pub(super) async fn start() -> (Coordinator, Browser, SocketAddr) {
    let (coordinator, browser) = super::setup::start().await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    for name in ["docs", "shop"] {
        let url = format!("http://{address}/{name}");
        coordinator.put(name, &json!({ "url": url })).await;
        let channel = json!({ "type": "webhook", "url": url });
        api(&coordinator, "PUT", &format!("channels/{name}"), channel).await;
    }
    (coordinator, browser, address)
}

fn attribute<'a>(tag: &'a str, name: &str) -> Option<&'a str> {
    tag.split_once(&format!(" {name}=\""))?.1.split('"').next()
}

/// Sends the form on a page as a browser would, with some fields changed.
pub(super) async fn send(browser: &Browser, page: &str, changes: Pairs<'_>) -> Response {
    let form = page
        .split_once(r#"<form class="card settings""#)
        .expect(page)
        .1;
    let (mut fields, mut name) = (Vec::new(), "");
    for (tag, text) in form.split('<').filter_map(|it| it.split_once('>')) {
        name = attribute(tag, "name").unwrap_or(name);
        let value = match tag.split(' ').next().unwrap() {
            "input" if !tag.contains("\"checkbox\"") || tag.ends_with(" checked") => {
                attribute(tag, "value")
            }
            "option" if tag.ends_with(" selected") => attribute(tag, "value"),
            "textarea" => Some(text),
            _ => None,
        };
        let unescape = |text: &str| {
            "\"'<>&".chars().fold(text.to_owned(), |text, it| {
                text.replace(&format!("&#{};", u32::from(it)), &it.to_string())
            })
        };
        fields.extend(value.map(|it| (name, unescape(it))));
    }
    fields.retain(|(name, _)| changes.iter().all(|it| it.0 != *name));
    let fields = fields.iter().map(|(name, value)| (*name, value.as_str()));
    let fields = Vec::from_iter(fields.chain(changes.iter().copied()));
    browser
        .post(attribute(form, "action").unwrap(), &fields)
        .await
}

#[track_caller]
pub(super) fn expect(response: &Response, status: u16, text: &str) {
    assert!(
        response.status == status && response.body.contains(text),
        "{}: {}",
        response.status,
        response.body
    );
}

fn text(rng: &mut Rng) -> &'static str {
    rng.choice(["a, b=c", "no", "1.10", "<b>\"é\" &amp;", " padded "])
        .unwrap()
}

fn names(rng: &mut Rng) -> &'static [&'static str] {
    rng.choice([&["shop", "docs"][..], &["docs", "shop"], &["shop"]])
        .unwrap()
}

/// Adds a random subset of the `optional` fields.
fn with_some(rng: &mut Rng, mut spec: Value, optional: &Value) -> Value {
    let chosen = optional
        .as_object()
        .unwrap()
        .clone()
        .into_iter()
        .filter(|_| rng.bool());
    spec.as_object_mut().unwrap().extend(chosen);
    spec
}

fn resources(rng: &mut Rng, case: usize, address: SocketAddr) -> [(&'static str, Value); 4] {
    let (url, secret) = (
        format!("http://{address}/hook"),
        format!("{:032x}", rng.u128(..)),
    );
    let to = ["\"Doe, J\" <j@a.test>", "b@a.test"];
    let channels = [
        json!({ "type": "slack", "url": url, "ack_links": rng.bool() }),
        json!({ "type": "slack", "token": format!("xoxb-{secret}"), "channel": "ops", "base_url": url }),
        json!({ "type": "pagerduty", "routing_key": secret, "base_url": url }),
        json!({ "type": "teams", "url": url, "ack_links": true }),
        json!({ "type": "discord", "url": url }),
        json!({ "type": "google_chat", "url": url }),
        json!({ "type": "telegram", "token": format!("1:{secret}"), "chat_id": "-100", "base_url": url }),
        json!({ "type": "ntfy", "url": url, "token": secret }),
        json!({ "type": "email", "url": format!("smtp://u:{secret}@{address}"), "from": to[0], "to": to }),
        json!({ "type": "webhook", "url": url, "secrets": [format!("whsec_{secret}")] }),
        json!({ "type": "alertmanager", "urls": [url, format!("{url}2")] }),
    ];
    let matcher = json!({ "monitors": names(rng), "labels": { "team": text(rng) }, "kinds": ["slo"], "min_severity": "critical" });
    let route = json!({
        "match": with_some(rng, json!({}), &matcher), "events": ["gate", "incident"],
        "repeat": rng.choice(["never", "90m"]), "escalate": { "after": "1500ms", "channels": names(rng) },
    });
    let slo = json!({ "objective": 99.9999, "window": "28d", "latency": "1500ms", "include_regional": true });
    let selection = if rng.bool() {
        json!({ "monitors": names(rng) })
    } else {
        json!({ "labels": { "a": text(rng) } })
    };
    let page = json!({
        "description": text(rng), "days": 7, "regions": { "eu": text(rng) }, "domain": "a.test",
        "link": "https://a.test", "logo": "data:image/png;base64,iVBORw0KGgo=",
    });
    let components = ["First", text(rng)].map(|name| {
        let options = json!({ "group": text(rng), "description": text(rng) });
        let component = json!({ "name": name, "monitors": names(rng) });
        with_some(rng, component, &options)
    });
    [
        (
            "channels",
            channels[case % channels.len()].clone(),
            json!({}),
        ),
        ("routes", json!({ "channels": names(rng) }), route),
        ("slos", selection, slo),
        (
            "status-pages",
            json!({ "title": text(rng), "components": components }),
            page,
        ),
    ]
    .map(|(plural, spec, optional)| (plural, with_some(rng, spec, &optional)))
}

#[tokio::test]
async fn saving_an_unchanged_resource_changes_nothing_and_a_stale_form_is_rejected() {
    let (coordinator, browser, address) = start().await;
    let (mut rng, mut earlier) = (Rng::with_seed(7), std::collections::BTreeMap::new());
    for case in 0..20 {
        for (plural, spec) in resources(&mut rng, case, address) {
            let path = format!("{plural}/it");
            api(&coordinator, "PUT", &path, spec.clone()).await;
            let before = read(&coordinator, &path).await;
            let page = browser.page(&format!("/ui/{path}/edit")).await;
            let unsent = browser.page(&format!("/ui/{path}/edit")).await;
            let status = if plural == "channels" { 424 } else { 303 };
            expect(&send(&browser, &page, &[]).await, status, "");
            if let Some((old, page)) = earlier.insert(plural, (before.clone(), unsent))
                && old != before
            {
                expect(&send(&browser, &page, &[]).await, 412, "This has changed");
            }
            assert_eq!(read(&coordinator, &path).await, before, "case {case}");
            let same = api(&coordinator, "PUT", &format!("{path}?dry_run=true"), spec).await;
            assert_eq!(same["dry_run"], "unchanged", "case {case}: {path}");
        }
    }
}

#[tokio::test]
async fn editing_maintenance_changes_only_the_edited_field() {
    let (coordinator, browser, _) = start().await;
    let mut rng = Rng::with_seed(7);
    for case in 0..20 {
        let after = |seconds| {
            (jiff::Timestamp::now() + jiff::SignedDuration::from_secs(seconds)).to_string()
        };
        let optional = json!({
            "from": after(rng.i64(-300..9000)), "time_zone": "Asia/Kathmandu", "repeat": "weekly",
            "reason": text(&mut rng), "public_text": format!("{}\r\nMore", text(&mut rng)),
        });
        let (field, end) = if rng.bool() {
            ("for", "5431s".to_owned())
        } else {
            ("until", after(rng.i64(10_000..200_000)))
        };
        let plan = json!({ "monitors": names(&mut rng), field: end });
        api(
            &coordinator,
            "POST",
            "maintenance",
            with_some(&mut rng, plan, &optional),
        )
        .await;
        let list = async || read(&coordinator, "maintenance").await["periods"].take();
        let path = |list: &Value| format!("/ui/maintenance/{}", list[0]["id"].as_str().unwrap());
        let mut expected = list().await;
        let page = browser.page(&(path(&expected) + "/edit")).await;
        expect(&send(&browser, &page, &[]).await, 303, "");
        assert_eq!(list().await, expected, "case {case}");

        expect(
            &send(&browser, &page, &[("reason", "Fixed")]).await,
            303,
            "",
        );
        expect(
            &send(&browser, &page, &[("reason", "Too late")]).await,
            404,
            "Too late",
        );
        let edited = list().await;
        (expected[0]["id"], expected[0]["reason"]) = (edited[0]["id"].clone(), json!("Fixed"));
        assert_eq!(edited, expected, "case {case}");
        browser.submit(&(path(&edited) + "/cancel"), &[]).await;
    }
}

#[tokio::test]
async fn a_route_change_first_names_the_monitors_that_would_match_no_route() {
    let (coordinator, browser, _) = start().await;
    let warning = "1 monitor would match no route: shop.";
    let page = browser.page("/ui/routes/new?channel=docs").await;
    let asked = send(&browser, &page, &[("monitors", "docs")]).await;
    expect(&asked, 200, warning);
    let accept = [("action", "catch-all"), ("catch_all", "shop")];
    expect(
        &send(&browser, &asked.body, &accept[..1]).await,
        422,
        "Select at least one",
    );
    let other = [("action", "anyway"), ("monitors", "shop")];
    expect(
        &send(&browser, &asked.body, &other).await,
        200,
        "no route: docs.",
    );
    assert_eq!(read(&coordinator, "routes").await["routes"], json!([]));
    expect(&send(&browser, &asked.body, &accept).await, 303, "");
    assert!(!browser.page("/ui").await.contains(warning));

    let page = browser.page("/ui/routes/catch-all/delete").await;
    assert!(page.contains(warning));
    expect(&send(&browser, &page, &other[..1]).await, 303, "");
    let key = create_key(
        &coordinator,
        json!({ "name": "reader", "scopes": ["read"] }),
    )
    .await;
    let reader = Browser::log_in(&coordinator, &key.1).await;
    for path in ["/ui", "/ui/alerts"] {
        let page = reader.page(path).await;
        assert!(page.contains(warning) && !page.contains("/edit"), "{page}");
    }
}

#[tokio::test]
async fn an_email_channel_has_separate_fields() {
    let (coordinator, browser, address) = start().await;
    let fields = [
        ("name", "mail"),
        ("type", "email"),
        ("from", "a@a.test"),
        ("to", "\"Doe, J\" <j@a.test>"),
        ("smtp_host", "127.0.0.1"),
        ("smtp_port", "0"),
        ("smtp_user", "a@a.test"),
        ("smtp_password", "p/#%41 +"),
    ];
    let rejected = browser.post("/ui/channels/new", &fields).await;
    expect(&rejected, 422, r#"id="smtp_port-hint" role="alert""#);
    assert!(!rejected.body.contains("p/#"));
    send(
        &browser,
        &rejected.body,
        &[("smtp_port", &address.port().to_string())],
    )
    .await;
    let url = format!("smtp://a%40a.test:p%2F%23%2541%20%2B@{address}");
    let spec = json!({ "type": "email", "url": url, "from": fields[2].1, "to": [fields[3].1] });
    let same = api(&coordinator, "PUT", "channels/mail?dry_run=true", spec).await;
    assert_eq!(same["dry_run"], "unchanged");
}

#[tokio::test]
async fn an_email_channel_keeps_its_password_only_for_the_same_host() {
    let (coordinator, browser, address) = start().await;
    let spec = |port: u16| {
        let url = format!("smtp://me%40a.test:hunter%2F2@127.0.0.1:{port}");
        json!({ "type": "email", "url": url, "from": "a@a.test", "to": ["b@a.test"] })
    };
    api(&coordinator, "PUT", "channels/mail", spec(2525)).await;
    let path = "/ui/channels/mail/edit";
    let page = browser.page(path).await;
    for shown in [
        "\"127.0.0.1\"",
        "\"2525\"",
        "me@a.test",
        "\"starttls\" selected",
    ] {
        assert!(page.contains(shown), "{shown}: {page}");
    }
    assert!(!page.contains("hunter"));
    let key = create_key(&coordinator, json!({ "name": "reader", "scope": "read" })).await;
    let reader = Browser::log_in(&coordinator, &key.1).await;
    assert!(!reader.get(path).await.body.contains("me@a.test"));

    let port = address.port().to_string();
    let changes = [("smtp_port", port.as_str()), ("smtp_host", "localhost")];
    expect(
        &send(&browser, &page, &changes).await,
        422,
        "password again",
    );
    expect(
        &send(&browser, &page, &changes[..1]).await,
        424,
        "was saved",
    );
    let expected = spec(address.port());
    let same = api(&coordinator, "PUT", "channels/mail?dry_run=true", expected).await;
    assert_eq!(same["dry_run"], "unchanged");
}

#[tokio::test]
async fn previews_and_pickers_show_only_what_the_key_may_read() {
    let (coordinator, browser, _) = start().await;
    let spec = json!({ "title": "Status", "components": [{ "name": "Cart", "monitors": ["shop"], "group": "API" }] });
    api(&coordinator, "PUT", "status-pages/main", spec).await;
    let path = "/ui/status-pages/main/preview/";
    assert!(browser.page(path).await.contains("Cart"));
    let summary = browser
        .get(&format!("{path}api/v2/summary.json"))
        .await
        .json();
    let (member, group) = (&summary["components"][0], &summary["components"][1]);
    assert!(
        group["name"] == "API" && group["group"] == true,
        "{summary}"
    );
    assert!(member["group_id"] == group["id"] && group["components"][0] == member["id"]);

    assert_ne!(Browser::new(&coordinator).get(path).await.status, 200);
    let key = json!({ "name": "team", "scopes": ["write"], "monitors": ["docs"] });
    let team = Browser::log_in(&coordinator, &create_key(&coordinator, key).await.1).await;
    assert_eq!(team.get(path).await.status, 403);
    let page = team.page("/ui/maintenance/new").await;
    assert!(page.contains(r#"value="docs""#) && !page.contains("shop"));
}
