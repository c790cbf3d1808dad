//! The findings about a tool list in `parallax probe`.

use serde_json::{Value, json};
use support::cli::Cli;
use support::real::{installed, installed_for_long_tests, node};
use testbed::dns::NameServer;
use testbed::server::{Dialect, Options, Server};
use tokio::process::Command;

async fn run(url: &str, flags: &[&str]) -> String {
    let run = Cli::local()
        .run_args([&["probe", url], flags].concat())
        .await;
    assert!(!run.stdout.is_empty(), "{run:?}");
    run.stdout
}

pub(crate) async fn probe(url: &str, flags: &[&str]) -> Value {
    serde_json::from_str(&run(url, &[flags, &["-o", "json"]].concat()).await).unwrap()
}

#[tokio::test]
async fn a_finding_is_a_note_unless_its_application_is_required() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let url = &server.url();
    let schema = json!({ "type": "object", "properties": { "ids": { "type": "array" } } });
    server.script(|it| it.tools = Some(vec![json!({ "name": "find", "inputSchema": schema })]));
    let text = Vec::from_iter(run(url, &[]).await.split_whitespace()).join(" ");
    for words in [
        "note vscode.array_items",
        "find /inputSchema/properties/ids",
        "known problems in Gemini, OpenAI, VS Code",
    ] {
        assert!(text.contains(words), "{text}");
    }
    let sarif = run(url, &["-o", "sarif"]).await;
    assert!(
        sarif.contains(r#""ruleId": "vscode.array_items""#),
        "{sarif}"
    );
    for (flag, kind) in [
        ("--require-client=claude", "ok"),
        ("--require-client=claude,vscode", "degraded"),
        ("--require-client=openai", "degraded"),
        ("--max-tool-tokens=5", "degraded"),
    ] {
        assert_eq!(probe(url, &[flag]).await["outcome"]["kind"], kind, "{flag}");
    }
}

#[tokio::test]
async fn token_estimates_are_within_a_tenth_of_js_tiktoken() {
    let Some(real) = installed().and(installed_for_long_tests()) else {
        return;
    };
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    for text in [
        "",
        include_str!("../../README.md"),
        include_str!("../fixtures/python_server.py"),
        "在知识库中搜索文档，并返回最相关的结果和链接。",
        "يبحث في المستندات ويعيد النتائج الأكثر صلة",
        "Ищет документы и возвращает результаты 🔍👍🏽",
        "3f9a0c77d1e24b58a6c3 QmFzZTY0IGRhdGEgaGVyZQ==",
    ] {
        let schema = json!({ "type": "object", "properties": { "itemId": { "type": "string" } } });
        let tools = ["get_item", "listOpenIssues", "search"]
            .map(|name| json!({ "name": name, "description": text, "inputSchema": schema }));
        let script =
            "require('js-tiktoken').getEncoding('o200k_base').encode(process.argv[1]).length";
        let mut command = Command::from(node(&real));
        command.current_dir(real.join("js-tiktoken")).args([
            "-p",
            script,
            &json!(tools).to_string(),
        ]);
        let exact: f64 = serde_json::from_slice(&command.output().await.unwrap().stdout).unwrap();
        server.script(|it| it.tools = Some(tools.to_vec()));
        let estimate = probe(&server.url(), &[]).await["tool_review"]["tokens"]
            .as_f64()
            .unwrap();
        println!("{estimate} for {exact}");
        assert!(
            (estimate / exact - 1.0).abs() < 0.1,
            "{estimate} for {exact}"
        );
    }
}

#[tokio::test]
async fn private_host_is_only_a_note_for_claude() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let dns = NameServer::start(&[("mcp.corp.test", &[[127, 0, 0, 1].into()])], 60)
        .await
        .unwrap();
    let resolver = format!("--resolver={}", dns.address());
    for (host, note) in [
        ("mcp.corp.test", "Claude Code can use it"),
        ("127.0.0.1", "connectors were not checked"),
    ] {
        let url = server.url().replace("127.0.0.1", host);
        for client in ["claude", "vscode"] {
            let report = probe(&url, &[&resolver, "--require-client", client]).await;
            assert_eq!(report["outcome"]["kind"], "ok", "{}", report["summary"]);
            let has_note = report["checks"].to_string().contains(note);
            assert_eq!(has_note, client == "claude", "{url}: {}", report["checks"]);
        }
    }
}
