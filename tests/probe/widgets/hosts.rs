//! Widgets as browsers and hosts load them.

use super::*;

const CLASSIC: &str = "<script src='URL'></script>";
const ANONYMOUS: &str = "<script crossorigin src='URL'></script>";
const MODULE: &str = "<script type=module src='URL'></script>";
const CREDENTIALS: &str = "<script type=module crossorigin=use-credentials src='URL'></script>";
const STYLE: &str = "<link rel=stylesheet href='URL'>";
const CORS_STYLE: &str = "<link rel=stylesheet crossorigin href='URL'>";
const DYNAMIC: &str = "<script type=module>\n  import('URL');\n</script>";
const STATIC: &str = "<script type=module>import * as app from \"URL\"</script>";
const MAPPED: &str = r#"<script type=importmap>{"imports":{"app":"URL"}}</script><script type=module>import "app"</script>"#;

/// Each widget's tag, and the query that chooses the response for its asset.
const CASES: &[(&str, &str)] = &[
    (CLASSIC, ""),
    (CLASSIC, "type=application/octet-stream"),
    (CLASSIC, "type=application/json"),
    (CLASSIC, "type=text/plain&NOSNIFF"),
    (CLASSIC, "NOSNIFF"),
    (CLASSIC, "type=image/png"),
    (CLASSIC, "type=application/gzip"),
    (CLASSIC, "status=404"),
    (CLASSIC, "CORP=same-origin"),
    (CLASSIC, "CORP=same-site"),
    (CLASSIC, "CORP=cross-origin"),
    (CLASSIC, "CORP=same-origin&to=/a.js"),
    (ANONYMOUS, ""),
    (ANONYMOUS, "ALLOW=*"),
    (MODULE, ""),
    (MODULE, "ALLOW=*"),
    (MODULE, "ALLOW=echo"),
    (MODULE, "ALLOW=*&ALLOW=*"),
    (MODULE, "ALLOW=https://app.example"),
    (MODULE, "ALLOW=*&type=application/octet-stream"),
    (
        MODULE,
        "ALLOW=*&type=Application/X-JavaScript;charset=utf-8",
    ),
    (MODULE, "ALLOW=*&type="),
    (MODULE, "ALLOW=*&CORP=same-origin"),
    (MODULE, "ALLOW=*&hops=1"),
    (MODULE, "to=/a.js?ALLOW=*"),
    (MODULE, "allowlist&vary=Accept,Origin"),
    (MODULE, "allowlist=strict"),
    (MODULE, "ALLOW=*&status=403"),
    (CREDENTIALS, "ALLOW=*"),
    (CREDENTIALS, "ALLOW=echo"),
    (
        CREDENTIALS,
        "ALLOW=echo&access-control-allow-credentials=true",
    ),
    (STYLE, "type=text/css"),
    (STYLE, "type=text/plain"),
    (STYLE, "type=text/css&CORP=same-origin"),
    (STYLE, "type=&NOSNIFF"),
    (CORS_STYLE, "type=text/css"),
    (CORS_STYLE, "type=text/css&ALLOW=*"),
    (DYNAMIC, "ALLOW=*"),
    (DYNAMIC, ""),
    (DYNAMIC, "ALLOW=*&status=404"),
    (STATIC, "ALLOW=*"),
    (STATIC, "ALLOW=*&status=404"),
    (MAPPED, "ALLOW=*"),
    (MAPPED, "ALLOW=*&status=404"),
    (
        "<script type=module>import 'URL'; import 'unmapped'</script>",
        "ALLOW=*",
    ),
    (
        "<script type=module>import 'URL'; if (window.dev) import('/dev.js')</script>",
        "ALLOW=*",
    ),
];

fn html(tag: &str, query: &str) -> String {
    let file = if tag.starts_with("<link") {
        "a.css"
    } else {
        "a.js"
    };
    let query = query
        .replace("ALLOW", "access-control-allow-origin")
        .replace("CORP", "cross-origin-resource-policy")
        .replace("NOSNIFF", "x-content-type-options=nosniff");
    tag.replace("URL", &format!("ORIGIN/{file}?{query}"))
}

#[tokio::test]
async fn agrees_with_chromium() {
    let Some(mut chromium) = support::browser::script("widgets.mjs") else {
        return;
    };
    let mut apps = Vec::new();
    let mut pages = Vec::new();
    let mut found = Vec::new();
    for cases in CASES.chunks(16) {
        let documents = cases.iter().map(|(tag, query)| html(tag, query));
        let widgets = documents
            .clone()
            .zip('a'..)
            .map(|(html, name)| (name.to_string(), json!({ "html": html })));
        let app = App::start(&widgets.collect()).unwrap();
        found.extend(app.check(&[]).await.items);
        pages.extend(
            documents
                .map(|html| html.replace("ORIGIN", &format!("http://{}", app.server.address()))),
        );
        apps.push(app);
    }

    let output = chromium
        .arg(json!(pages).to_string())
        .output()
        .await
        .unwrap();
    drop(apps);
    assert!(output.status.success(), "{output:?}");
    let loads: Vec<bool> = serde_json::from_slice(&output.stdout).unwrap();

    assert_eq!((loads.len(), found.len()), (CASES.len(), CASES.len()));
    let differences = Vec::from_iter(CASES.iter().zip(found).zip(loads).filter(
        |((_, widget), loads)| {
            widget.state
                != if *loads {
                    WidgetState::Ok
                } else {
                    WidgetState::Broken
                }
        },
    ));
    assert!(differences.is_empty(), "{differences:?}");
}

#[tokio::test]
async fn openai_widgets_are_checked_and_fail_if_claude_is_required() {
    let policy = json!({ "openai/widgetCSP": { "resource_domains": ["ORIGIN"] } });
    let openai = |name: &str, script: &str| {
        json!({
            "toolMeta": { "openai/outputTemplate": format!("ui://{name}/app.html") },
            "mimeType": "text/html+skybridge", "meta": policy, "scripts": [script],
        })
    };
    let mut variant = openai("f", "ORIGIN/a.js");
    variant["toolMeta"]["ui"] = json!({ "resourceUri": "ui://e/app.html" });
    let widgets = json!({
        "a": openai("a", "ORIGIN/a.js"),
        "b": openai("b", "ORIGIN/a.js?status=404"),
        "c": openai("c", "https://blocked.invalid/a.js"),
        "d": { "meta": policy, "scripts": ["ORIGIN/a.js"] },
        "e": { "meta": { "ui": { "domain": "app.example" } } },
        "f": variant,
    });
    let Some(app) = App::start(&widgets) else {
        return;
    };

    for (flags, broken) in [(&[][..], "bc"), (&["--require-client=claude"], "abcd")] {
        let report = app.check(flags).await;
        let saying = |words: &str| {
            String::from_iter(
                report
                    .items
                    .iter()
                    .filter(|widget| widget.sentence().contains(words))
                    .map(|widget| widget.tool.as_str()),
            )
        };

        assert_eq!(report.items.len(), 6);
        assert_eq!(
            String::from_iter(report.broken().map(|widget| widget.tool.as_str())),
            broken
        );
        assert_eq!(
            ["ChatGPT only", "resource_domains", "ui.domain"].map(saying),
            ["abcd", "c", "e"]
        );
    }
}

#[tokio::test]
async fn previous_uri_is_broken_only_if_the_server_has_removed_it() {
    let widgets = json!({ "drops": {}, "keeps": {}, "old": { "toolMeta": {} } });
    let Some(app) = App::start(&widgets) else {
        return;
    };
    let known = [
        ("ui://gone", "drops"),
        ("ui://old/app.html", "keeps"),
        ("ui://keeps/app.html", "keeps"),
        ("ui://x", "removed"),
    ];
    let known = WidgetUris::from(known.map(|(uri, tool)| (uri.to_owned(), tool.to_owned())));
    let probe = Probe::of(&app.url());
    let template = Template::new(
        &MonitorDefinition::new(app.url().parse().unwrap()),
        Usage::Local,
    )
    .unwrap();
    let job = template.job(
        template.plan.clone(),
        &probe::Contact::default(),
        telemetry::clock::wall(),
    );

    let check = check_widgets(&probe.dialer(), &job, &known, &probe.cancel).await;

    let report = check.widgets.unwrap();
    let previous = report.items.iter().filter(|widget| widget.is_previous);
    assert_eq!(
        Vec::from_iter(previous.map(|widget| (widget.tool.as_str(), widget.state.as_str()))),
        [("drops", "broken"), ("keeps", "ok")]
    );
    assert_eq!(
        Vec::from_iter(check.working.keys()),
        ["ui://drops/app.html", "ui://keeps/app.html"]
    );
}
