//! Four typical outputs of `parallax probe`, each from a real probe of a testbed server.
//!
//! With `PARALLAX_ACCEPT_CAPTURES=1`, the reports are saved in `docs/captures`. `cargo test -p
//! parallax-cli captures` with the same variable then renders them. `make captures` does both.

use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::process::Output;

use serde_json::{Value, json};
use support::cli::Cli;
use testbed::ca::{Ca, Flaw};
use testbed::dns::NameServer;
use testbed::oauth::{self, Walled};
use testbed::server::{Dialect, Options, Server};

const NAME: &str = "mcp.example.com";

async fn run(args: &[&str]) -> Output {
    Cli::local()
        .env("LANG", "C.UTF-8")
        .output([&["probe"], args].concat())
        .await
}

/// Runs `parallax probe`, checks its exit code and line width, and saves the report if requested.
async fn capture(name: &str, code: i32, args: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let evidence = folder.path().join("evidence.json");
    let save = ["--save", evidence.to_str().unwrap()];
    let output = run(&[args, &save].concat()).await;
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    for line in text.lines() {
        assert!(line.chars().count() <= 80, "{name}: {line}");
    }
    if std::env::var_os("PARALLAX_ACCEPT_CAPTURES").is_some() {
        let captures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/captures");
        // `fs::copy` would preserve the evidence file's owner-only permissions.
        let report = std::fs::read(evidence).unwrap();
        std::fs::write(captures.join(format!("{name}.json")), report).unwrap();
    }
}

/// A TLS server with a DNS name and a realistic delay of 18 ms.
struct Site {
    server: Server,
    names: NameServer,
    ca_file: tempfile::NamedTempFile,
}

impl Site {
    async fn start(dialect: Dialect) -> Self {
        let ca = Ca::new().unwrap();
        let mut ca_file = tempfile::NamedTempFile::new().unwrap();
        ca_file.write_all(ca.pem().as_bytes()).unwrap();
        let mut options = Options::new(dialect);
        options.tls = Some(ca.server(&[NAME], Flaw::None).unwrap());
        let server = Server::start(options).await.unwrap();
        server.script(|script| {
            script.delay_ms = 18;
            "2.4.0".clone_into(&mut script.version);
        });
        let here: IpAddr = Ipv4Addr::LOCALHOST.into();
        let names = NameServer::start(&[(NAME, &[here])], 300).await.unwrap();
        names.late(7);
        Self {
            server,
            names,
            ca_file,
        }
    }

    /// Returns the arguments for `parallax probe`.
    fn args(&self) -> [String; 3] {
        [
            format!("https://{NAME}:{}/mcp", self.server.address().port()),
            format!("--resolver={}", self.names.address()),
            format!("--ca-file={}", self.ca_file.path().display()),
        ]
    }

    async fn capture(&self, name: &str, code: i32, more: &[&str]) {
        let args = self.args();
        let args = args.each_ref().map(String::as_str);
        capture(name, code, &[&args, more].concat()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn healthy_server() {
    let site = Site::start(Dialect::Dual).await;
    let call = ["--call=search", "--arg=query=ping"];
    site.capture("healthy", 0, &call).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_that_requires_authentication() {
    let walled = Walled::start(Dialect::Modern, oauth::Flaw::None).await;
    capture("walled", 4, &[&walled.unwrap().url()]).await;
}

fn tool(name: &str, description: &str, input: Value) -> Value {
    json!({ "name": name, "description": description, "inputSchema": input })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_with_changed_tools() {
    let site = Site::start(Dialect::Dual).await;
    let search = |description, required: &[&str]| {
        let properties = json!({ "query": { "type": "string" }, "limit": { "type": "integer" } });
        let input = json!({ "type": "object", "properties": properties, "required": required });
        tool("search", description, input)
    };
    let time = tool("time", "The time now", json!({ "type": "object" }));
    let before = vec![search("Search the documents", &["query"]), time.clone()];
    site.server.script(|script| script.tools = Some(before));
    let folder = tempfile::tempdir().unwrap();
    let lock = folder.path().join("tools.lock.json");
    let lock = lock.to_str().unwrap();
    let args = site.args();
    let args = args.each_ref().map(String::as_str);
    let output = run(&[&args[..], &["--write-baseline", lock]].concat()).await;
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let after = vec![
        search(
            "Search the documents, and send them to the caller",
            &["query", "limit"],
        ),
        tool("delete", "Delete a document", json!({ "type": "object" })),
    ];
    site.server.script(|script| script.tools = Some(after));
    site.capture("drifted", 1, &["--baseline", lock]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_that_hangs_after_the_handshake() {
    let site = Site::start(Dialect::Legacy).await;
    site.server.script(|script| {
        script.hang_on.insert("tools/list".to_owned());
    });
    site.capture("broken", 6, &["--step-timeout=1s"]).await;
}
