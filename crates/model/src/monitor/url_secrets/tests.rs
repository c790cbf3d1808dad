use serde_json::{Value, json};

use super::*;

const KEY: &str = "fc-0123456789abcdef0123456789abcdef";

fn id() -> MonitorId {
    "payments-service-v2".parse().unwrap()
}

fn spec(fields: Value) -> MonitorDefinition {
    serde_json::from_value(fields).unwrap()
}

fn hidden(mut spec: MonitorDefinition) -> MonitorDefinition {
    UrlSecrets::of(&id(), &spec).hide_in_spec(&mut spec);
    spec
}

#[test]
fn hides_only_credentials() {
    for (url, shown) in [
        (format!("/{KEY}/v2/mcp"), "/(hidden)/v2/mcp"),
        (
            format!("/mcp?profile=a&k={KEY}"),
            "/mcp?profile=a&k=(hidden)",
        ),
        (
            "/mcp?api_key=abc&b=abc".into(),
            "/mcp?api_key=(hidden)&b=abc",
        ),
        ("/mcp?token=a%2Fb+c%3D".into(), "/mcp?token=(hidden)"),
        ("/mcp?%6Bey=%61bc".into(), "/mcp?%6Bey=(hidden)"),
        ("/k%C3%A9y-0123456789abcdef/mcp".into(), "/(hidden)/mcp"),
        (
            "/mcp?key=x&token=x".into(),
            "/mcp?key=(hidden)&token=(hidden)",
        ),
        (
            "/mcp?toolset=docs&read_only=true".into(),
            "/mcp?toolset=docs&read_only=true",
        ),
        ("/mcp?token=".into(), "/mcp?token="),
        (
            "/payments-service-v2/mcp".into(),
            "/payments-service-v2/mcp",
        ),
    ] {
        let spec = hidden(spec(json!({ "url": format!("https://a.test{url}") })));
        assert_eq!(spec.url.to_string(), format!("https://a.test{shown}"));
    }
}

#[test]
fn shows_versioned_names_and_searches_but_nothing_that_could_be_a_key() {
    let has_secret = |path: &str| {
        let spec = spec(json!({ "url": format!("https://a.test{path}") }));
        !UrlSecrets::of(&id(), &spec).is_empty()
    };

    for path in [
        "/customer-support-v2/mcp",
        "/internal_billing_tools_v12",
        "/mcp?api-version=2025-01-01-preview",
        "/mcp?author=ada&Keywords=tls",
        "/mcp?max_tokens=100&issue_key=OPS-1&auth_mode=none",
        "/runtimes/arn%3Aaws%3Abedrock-agentcore%3Aeu-west-1%3A123456789012%3Aruntime%2Fa-1/mcp",
        "/arn:aws:bedrock-agentcore:eu-west-1:123456789012:runtime/docs_agent-Ab3dEf9hIj/mcp",
    ] {
        assert!(!has_secret(path), "{path}");
    }
    for path in [
        "/t/123e4567-e89b-12d3-a456-426614174000/mcp",
        "/correct-horse-battery-9/mcp",
        "/qhzvkwpxnrtbmcjd-v2/mcp",
        "/Qhzvk-wpxnr-tbmcj-v2/mcp",
        "/production-secret-v2/mcp",
        "/2025-01-01-9f86d081/mcp",
        "/mcp?token=customer-support-v2",
        "/mcp?authorization=ada",
        "/mcp?exaApiKey=ada",
        "/mcp?pwd=ada",
        "/mcp?pass=ada",
        "/mcp?auth_code=ada",
        "/mcp?api_key_v2=ada",
        "/mcp?secret_value=ada",
        "/mcp?project_token=ada",
        &format!("/mcp?{KEY}=="),
        &format!("/mcp?{KEY}"),
        "/mcp?author=ada&key=ada",
        &format!("/mcp?author={KEY}"),
        &format!("/{KEY}-v2/mcp"),
    ] {
        assert!(has_secret(path), "{path}");
    }
}

#[test]
fn hides_every_url_field_but_leaves_a_runbook_usable() {
    let fields = |key: &str, page: &str| {
        json!({
            "url": "https://a.test/mcp",
            "health": { "url": format!("https://a.test/health?key={key}") },
            "authorization": {
                "grant": "client_credentials",
                "client_id": "1",
                "issuer": format!("https://b.test/{key}"),
                "token_url": format!("https://b.test/{key}/token"),
                "resource": format!("https://a.test/{key}"),
            },
            "runbook": format!("https://wiki.test/{page}?spaceKey=OPS&token={key}"),
        })
    };
    let page = "Docs-9f86d081884c7d659a2feaa0c55ad015";

    let stored = spec(fields(KEY, page));
    assert_eq!(hidden(stored.clone()), spec(fields("(hidden)", page)));
    assert_eq!(secret_url_fields(&id(), &stored).len(), 5);
}

#[test]
fn finds_a_key_in_text_in_any_percent_encoding() {
    let url = format!("https://a.test/{KEY}/mcp?auth=1");
    let secrets = UrlSecrets::of(&id(), &spec(json!({ "url": url })));

    for (text, shown) in [
        (
            format!("no route for {KEY}."),
            Some("no route for (hidden)."),
        ),
        (KEY.to_uppercase(), Some("(hidden)")),
        (
            format!("é%2F{}%2F", KEY.replace('-', "%2d")),
            Some("é%2F(hidden)%2F"),
        ),
        (KEY.replace('-', "%25252D"), Some("(hidden)")),
        (
            "resource=%2Fmcp%3Fauth%3D1".into(),
            Some("resource=%2Fmcp%3Fauth%3D(hidden)"),
        ),
        ("1 of 12, auth=12 at 100%".into(), None),
        ("%25".repeat(100_000), None),
    ] {
        assert_eq!(secrets.hide(&text).as_deref(), shown);
    }
}

#[test]
fn a_hidden_url_keeps_the_stored_one_only_if_the_rest_is_equal() {
    let of = |path: &str| spec(json!({ "url": format!("https://a.test{path}") }));
    let stored = of(&format!("/{KEY}/mcp?key=abc"));

    for path in [
        "/(hidden)/mcp?key=(hidden)",
        "/%28hidden%29/mcp?key=%28hidden%29",
    ] {
        let mut edited = of(path);
        assert_eq!(keep_url_secrets(&id(), &mut edited, Some(&stored)), Ok(()));
        assert_eq!(edited, stored);
    }
    for (path, stored) in [
        ("/(hidden)/v2?key=(hidden)", Some(&stored)),
        ("/(hidden)/mcp?key=new", Some(&stored)),
        ("/(hidden)/mcp?key=(hidden)", None),
    ] {
        let problems = keep_url_secrets(&id(), &mut of(path), stored).unwrap_err();
        assert_eq!(problems[0].pointer, "/url", "{path}");
    }
}

#[test]
fn a_url_that_the_marker_makes_too_long_is_still_hidden() {
    let url = format!("https://a.test/{}?key=ab", "p".repeat(2024));
    let stored = spec(json!({ "url": url }));

    let mut shown = hidden(stored.clone());
    assert_eq!(shown.url.to_string(), "https://a.test/(hidden)");
    assert_eq!(keep_url_secrets(&id(), &mut shown, Some(&stored)), Ok(()));
    assert_eq!(shown, stored);
}

#[test]
fn hides_what_an_excerpt_leaves_of_a_key() {
    let url = format!("https://a.test/{KEY}/mcp");
    let secrets = UrlSecrets::of(&id(), &spec(json!({ "url": url })));

    for (text, shown) in [
        (format!("`…{} v2`", &KEY[2..]), Some("`…(hidden) v2`")),
        (format!("see /{}…", &KEY[..20]), Some("see /(hidden)…")),
        (format!("…{}…", &KEY[5..25]), Some("…(hidden)…")),
        ("…def, or fc-…".to_owned(), None),
    ] {
        assert_eq!(secrets.hide(&text).as_deref(), shown, "{text}");
    }
}

#[test]
fn readers_see_no_query_value_and_no_credential_argument() {
    let fields = |passphrase: &str, number: &str, password: &str| {
        spec(json!({
            "url": format!("https://a.test/mcp?s={passphrase}&n={number}&empty="),
            "runbook": "https://wiki.test/view?pageId=7",
            "calls": [{ "name": "t", "arguments": { "db": { "password": password }, "q": "a" } }],
        }))
    };
    let stored = fields("correct-horse-battery-staple", "%FF", "abc");

    let mut shown = stored.clone();
    hide_url_secrets(&id(), &mut shown);
    assert_eq!(shown, fields(HIDDEN, HIDDEN, HIDDEN));
    let echo =
        UrlSecrets::for_readers(&id(), &stored).hide("no /mcp?s=correct-horse-battery-staple");
    assert_eq!(echo.as_deref(), Some("no /mcp?s=(hidden)"));

    for mut edited in [shown, hidden(stored.clone())] {
        assert_eq!(keep_url_secrets(&id(), &mut edited, Some(&stored)), Ok(()));
        assert_eq!(edited, stored);
    }
}

#[test]
fn an_ordinary_query_value_stays_readable_outside_the_query() {
    let stored = spec(json!({
        "url": "https://a.test/mcp?tools=get_code_context&env=prod&region=eu",
        "runbook": "https://wiki.test/view?var-env=prod",
        "calls": [{ "name": "get_code_context",
            "arguments": { "q": "env=prod", "link": "https://b.test/?a=1&region=eu" } }],
    }));
    let secrets = UrlSecrets::for_readers(&id(), &stored);

    let rest = json!([stored.calls, stored.runbook]).to_string();
    assert_eq!(secrets.hide(&rest), None);
    let url = secrets.hide(stored.url.as_url().as_str()).unwrap();
    assert!(url.contains("?tools=(hidden)&env=(hidden)"), "{url}");
}

#[test]
fn a_change_of_a_credential_is_listed_without_its_values() {
    let fields = |key: &str| {
        spec(json!({
            "url": format!("https://a.test/mcp?api_key={key}"),
            "calls": [{ "name": "t", "arguments": { "token": key } }],
        }))
    };

    let changes = fields("s3cret-new").changes_from(&fields("s3cret-old"));
    assert_eq!(changes.len(), 2);
    assert!(!json!(changes).to_string().contains("s3cret"));
}
