//! Servers with a fault of one HTTP version or of one content coding.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use model::client::Support;
use model::{Client, Outcome, Report};
use serde_json::json;
use support::Probe;
use support::real::{self, RealServer};
use tempfile::TempDir;
use testbed::server::{Dialect, Options, Server};

use super::certificates::clients_work;

/// Whether the TypeScript and the Python client work.
const BOTH: [bool; 2] = [true, true];
const ONLY_TYPESCRIPT: [bool; 2] = [true, false];
const ONLY_PYTHON: [bool; 2] = [false, true];
const NEITHER: [bool; 2] = [false, false];

/// The cases of `https_front.mjs`, with their results for Streamable HTTP and for HTTP+SSE.
const CASES: [(&str, [bool; 2], [bool; 2]); 25] = [
    ("both versions", BOTH, BOTH),
    ("only HTTP/1.1", BOTH, BOTH),
    ("only HTTP/2", ONLY_TYPESCRIPT, ONLY_TYPESCRIPT),
    ("502 over HTTP/1.1", ONLY_TYPESCRIPT, ONLY_TYPESCRIPT),
    ("HTTP/1.1 is dropped", ONLY_TYPESCRIPT, ONLY_TYPESCRIPT),
    ("HTTP/1.1 hangs", ONLY_TYPESCRIPT, ONLY_TYPESCRIPT),
    ("br", BOTH, BOTH),
    ("zstd", BOTH, BOTH),
    ("gzip", BOTH, BOTH),
    ("deflate", BOTH, BOTH),
    ("zstd frame for each chunk", BOTH, BOTH),
    ("corrupt br", ONLY_PYTHON, ONLY_PYTHON),
    ("corrupt zstd", ONLY_PYTHON, ONLY_PYTHON),
    ("mislabelled zstd", ONLY_PYTHON, ONLY_PYTHON),
    ("buffering br", BOTH, ONLY_PYTHON),
    ("buffering zstd", BOTH, ONLY_PYTHON),
    ("corrupt list in br", ONLY_PYTHON, BOTH),
    ("corrupt call in zstd", ONLY_PYTHON, BOTH),
    ("unrequested br", ONLY_TYPESCRIPT, ONLY_TYPESCRIPT),
    ("unrequested zstd", ONLY_TYPESCRIPT, ONLY_TYPESCRIPT),
    ("unrequested list in br", ONLY_TYPESCRIPT, BOTH),
    ("corrupt gzip beside br", ONLY_TYPESCRIPT, ONLY_TYPESCRIPT),
    (
        "corrupt gzip beside br, only HTTP/1.1",
        ONLY_TYPESCRIPT,
        ONLY_TYPESCRIPT,
    ),
    ("corrupt br and gzip", NEITHER, NEITHER),
    ("buffering br and gzip", BOTH, NEITHER),
];

struct Front {
    ports: BTreeMap<String, u16>,
    dialect: Dialect,
    folder: TempDir,
    backend: Server,
    _proxy: RealServer,
}

impl Front {
    async fn start(real: &Path, dialect: Dialect) -> Self {
        // That server writes the certificates.
        let (_, folder) = super::closing::start(real);
        let backend = Server::start(Options::new(dialect)).await.unwrap();
        let port = url::Url::parse(&backend.url()).unwrap().port().unwrap();
        let mut node = real::node(real);
        node.arg(real::fixture("clients/https_front.mjs"));
        node.arg(folder.path());
        let proxy = RealServer::start(node, &[&port.to_string(), "{port}"]);

        let ports = std::fs::read(folder.path().join("ports.json")).unwrap();
        Self {
            ports: serde_json::from_slice(&ports).unwrap(),
            dialect,
            folder,
            backend,
            _proxy: proxy,
        }
    }

    fn url(&self, case: &str) -> String {
        let is_sse = self.dialect == Dialect::HttpSse;
        let path = if is_sse { "sse" } else { "mcp" };
        format!("https://127.0.0.1:{}/{path}", self.ports[case])
    }

    fn probe(&self, case: &str) -> Probe {
        let probe = Probe::of(&self.url(case)).calling("echo", &json!({ "text": "x" }));
        let mut probe = probe.with_step_timeout(Duration::from_secs(20));
        probe.plan.total_timeout = Duration::from_secs(90);
        probe.ca_file.push(self.folder.path().join("ca.pem"));
        probe
    }

    fn expected(&self) -> BTreeMap<&'static str, [bool; 2]> {
        let is_sse = self.dialect == Dialect::HttpSse;
        BTreeMap::from(CASES.map(|(case, http, sse)| (case, if is_sse { sse } else { http })))
    }

    /// Returns the HTTP version, the method and the accepted codings of each request.
    fn requests(&self, case: &str) -> Vec<String> {
        let log = format!("{}.log", case.replace('/', ""));
        let text = std::fs::read_to_string(self.folder.path().join(log)).unwrap();
        text.lines().map(str::to_owned).collect()
    }
}

fn assert_agrees(case: &str, report: &Report, works: [bool; 2]) {
    let summary = &report.summary;
    if works == NEITHER {
        return assert!(
            matches!(report.outcome, Outcome::Failed(_)),
            "{case}: {summary}"
        );
    }
    let is_degraded = matches!(report.outcome, Outcome::Degraded { .. });
    let outcome = (report.outcome.reason(), is_degraded);
    assert_eq!(outcome, (None, works != BOTH), "{case}: {summary}");

    for ((client, found), works) in Client::ALL.iter().zip(report.clients()).zip(works) {
        assert_eq!(found.support == Support::Fails, !works, "{case}: {summary}");
        assert_eq!(summary.contains(client.name()), !works, "{case}: {summary}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fault_of_one_client_degrades_and_names_it() {
    let Some(real) = real::installed() else {
        return;
    };
    let with_dialect = async |dialect| {
        let front = Front::start(&real, dialect).await;
        let (dialer, expected) = (front.probe("br").dialer(), front.expected());
        // The cases that may wait for a timeout run together, and the others must not starve them.
        let may_wait = |case: &str| {
            let may_stall = case.starts_with("buffering") || case.starts_with("corrupt");
            case.ends_with("hangs") || dialect == Dialect::HttpSse && may_stall
        };
        let (slow, quick): (Vec<_>, Vec<_>) =
            expected.into_iter().partition(|(case, _)| may_wait(case));
        let judge = async |(case, works): (&str, [bool; 2])| {
            let (report, _) = front.probe(case).run_with_dialer(&dialer).await;
            assert_agrees(&format!("{dialect:?}, {case}"), &report, works);
        };
        let one_by_one = async {
            for case in quick {
                judge(case).await;
            }
        };
        tokio::join!(join_all(slow.into_iter().map(&judge)), one_by_one);
    };
    join_all([Dialect::Legacy, Dialect::Modern, Dialect::HttpSse].map(with_dialect)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_first_request_is_repeated_and_an_outage_stays_one() {
    let Some(real) = real::installed() else {
        return;
    };
    let front = Front::start(&real, Dialect::Legacy).await;
    let like_python = async |case| {
        let report = front.probe(case).report().await;
        let mut requests = front.requests(case);
        requests.retain(|request| !request.ends_with(" br, gzip, deflate, zstd"));
        (report.outcome, requests)
    };

    let first = ["initialize", "DELETE"].map(|method| format!("1.1 {method} gzip, deflate"));
    assert_eq!(
        like_python("both versions").await,
        (Outcome::Ok, first.to_vec())
    );
    assert_eq!(
        like_python("only HTTP/1.1").await,
        (Outcome::Ok, Vec::new())
    );
    assert_eq!(
        like_python("429 over HTTP/1.1").await,
        (Outcome::Ok, first[..1].to_vec())
    );
    assert_eq!(
        like_python("one session").await,
        (Outcome::Ok, first[..1].to_vec())
    );
    let (outcome, repeated) = like_python("502 over HTTP/2").await;
    assert!(matches!(outcome, Outcome::Failed(_)) && repeated.is_empty());

    let case = "corrupt call in br";
    let mut once = front.probe(case);
    once.plan.unrepeatable_tools.push("echo".to_owned());
    assert_agrees(case, &once.report().await, ONLY_PYTHON);
    let calls = front
        .requests(case)
        .into_iter()
        .filter(|it| it.contains("tools/call"));
    assert_eq!(calls.count(), 1);

    let failing = json!({ "failing_tools": ["echo"] });
    front
        .backend
        .script(|script| *script = serde_json::from_value(failing).unwrap());
    for case in ["br", "corrupt br", case, "502 over HTTP/1.1"] {
        let mut probe = front.probe(case);
        probe
            .plan
            .severities
            .insert(model::CheckId::CallIsError, model::Severity::Fail);
        assert_agrees(case, &probe.report().await, NEITHER);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expected_results_are_those_of_the_clients() {
    let Some(real) = real::installed() else {
        return;
    };
    for dialect in [Dialect::Legacy, Dialect::HttpSse] {
        let front = Front::start(&real, dialect).await;
        let urls = CASES.map(|(case, ..)| (case.to_owned(), front.url(case)));
        let call = json!({ "tool": "echo", "arguments": { "text": "x" } });
        let trusted = front.folder.path().join("ca.pem");
        let [typescript, python] = clients_work(&real, &trusted, &urls.into(), &call);

        let expected = front.expected();
        let found = typescript.into_iter().zip(python).map(<[bool; 2]>::from);
        assert_eq!(
            BTreeMap::from_iter(expected.keys().copied().zip(found)),
            expected
        );
    }
}
