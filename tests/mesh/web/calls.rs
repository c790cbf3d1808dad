//! The tool calls in a monitor's form.

use serde_json::json;

use super::setup::{URL, hidden, start};
use super::{Browser, api, read};

const PATH: &str = "/ui/monitors/docs/edit";

/// Sends the form's text fields as they are shown, except for `changes`. Returns the status and body.
async fn edit(browser: &Browser, changes: &[(&str, &str)]) -> (u16, String) {
    let page = browser.page(PATH).await;
    let shown = Vec::from_iter(page.split("<input id=\"").skip(1).filter_map(|input| {
        let (name, rest) = input.split_once('>')?.0.split_once('"')?;
        let (value, _) = rest.split_once("value=\"")?.1.split_once('"')?;
        Some((name, value.replace("&#34;", "\"")))
    }));
    let mut form = Vec::from_iter(shown.iter().map(|(name, value)| (*name, value.as_str())));
    for (name, value) in changes {
        form.iter_mut().find(|it| it.0 == *name).expect(name).1 = value;
    }
    form.push(hidden(&page, "generation"));
    let response = browser.post(PATH, &form).await;
    (response.status, response.body)
}

#[tokio::test]
async fn an_edit_replaces_a_call_and_keeps_its_other_fields() {
    let (coordinator, browser) = start().await;
    let calls = json!([
        { "name": "search", "arguments": { "q": "first" } },
        { "name": "search", "arguments": { "q": "x" }, "idempotent": false, "expect": { "max": "2s" } },
        { "name": "large", "arguments": { "list": vec![""; 10_000] } },
        { "name": "close", "cleanup": true },
    ]);
    api(
        &coordinator,
        "PUT",
        "monitors/docs",
        json!({ "url": URL.1, "calls": calls }),
    )
    .await;
    let stored = || read(&coordinator, "monitors/docs");
    let before = stored().await;
    let page = browser.page(PATH).await.replace("&#34;", "\"");
    assert!(page.contains(r#"{"q":"x"}"#), "the arguments are not shown");
    assert_eq!(edit(&browser, &[]).await.0, 303);
    assert_eq!(stored().await["generation"], before["generation"]);

    let (removal, long) = (("calls/0/name", ""), "x".repeat(200));
    for name in ["calls/1/name", "calls/1/arguments"] {
        let (status, page) = edit(&browser, &[removal, (name, &long)]).await;
        let error = format!(r#"id="{name}-hint" role="alert""#);
        assert!(status == 422 && page.contains(&error), "{page}");
    }

    edit(
        &browser,
        &[removal, ("calls/1/arguments", r#"{"query": "x"}"#)],
    )
    .await;
    let mut expected = before["spec"]["calls"].as_array().unwrap()[1..].to_vec();
    expected[0]["arguments"] = json!({ "query": "x" });
    assert_eq!(stored().await["spec"]["calls"], json!(expected));

    assert_eq!(edit(&browser, &[("tool", "new")]).await.0, 303);
    assert_eq!(stored().await["spec"]["calls"][2]["name"], "new");
}

#[tokio::test]
async fn regions_timeouts_and_assertions_are_saved_and_shown_again() {
    let (coordinator, browser) = start().await;
    let other = json!({ "path": "$.structuredContent", "exists": true });
    let calls = json!([{ "name": "search", "expect": { "assert": [other] } }]);
    api(
        &coordinator,
        "PUT",
        "monitors/docs",
        json!({ "url": URL.1, "calls": calls }),
    )
    .await;
    edit(
        &browser,
        &[("step_timeout", "20s"), ("expect/tools", "a, b")],
    )
    .await;
    assert_eq!(edit(&browser, &[("regions", "eu")]).await.0, 303);
    // A form without these fields does not change them.
    let page = browser.page(PATH).await;
    assert!(
        page.contains(r#"name="regions" value="eu" checked"#),
        "{page}"
    );
    browser
        .submit(PATH, &[URL, hidden(&page, "generation")])
        .await;
    let spec = &read(&coordinator, "monitors/docs").await["spec"];
    assert_eq!(spec["step_timeout"], "20s");
    assert_eq!(spec["regions"], json!(["eu"]));
    assert_eq!(spec["expect"]["tools"], json!(["a", "b"]));
    assert_eq!(spec["calls"][0]["expect"]["assert"], json!([other]));
    assert_eq!(edit(&browser, &[("step_timeout", "2h")]).await.0, 422);
}

#[tokio::test]
async fn rows_edit_assertions_and_keep_those_that_they_cannot_express() {
    let (coordinator, browser) = start().await;
    let filter = r#"$.content[?@.text >= "Error" && @.text < "Error~"]"#;
    let suggested = json!({ "path": filter, "exists": false });
    let assertions = json!([
        suggested,
        { "json_path": "$.status", "equals": "ok" },
        { "path": "$.content[0].text", "contains": "old" },
    ]);
    let calls = json!([{ "name": "search", "expect": { "assert": assertions } }]);
    let spec = json!({ "url": URL.1, "calls": calls });
    api(&coordinator, "PUT", "monitors/docs", spec).await;
    let page = browser.page(PATH).await;
    for shown in [
        "not to begin with &#34;Error",
        r#"value="status""#,
        r#"value="old""#,
    ] {
        assert!(page.contains(shown), "{shown}: {page}");
    }

    let mut form = vec![
        URL,
        hidden(&page, "generation"),
        ("calls/0/assert/0/condition", "keep"),
        ("calls/0/assert/1/field", "db.rows"),
        ("calls/0/assert/1/condition", "min"),
        ("calls/0/assert/1/value", "2"),
        ("calls/0/assert/2/condition", ""),
        ("calls/0/assert/new/value", "<b>denied"),
        ("fail_on_error_result", "true"),
    ];
    let refused = browser.post(PATH, &form).await.body;
    assert!(refused.contains("Choose a condition") && refused.contains("&#60;b&#62;denied"));

    form.push(("calls/0/assert/new/condition", "not_contains"));
    browser.submit(PATH, &form).await;
    let spec = &read(&coordinator, "monitors/docs").await["spec"];
    let expected = json!([
        suggested,
        { "path": "$", "json_path": "$.db.rows", "min": 2.0 },
        { "path": "$.content[0].text", "not_contains": "<b>denied" },
    ]);
    assert_eq!(spec["calls"][0]["expect"]["assert"], expected);
    assert_eq!(spec["fail_on_error_result"], true);
}
