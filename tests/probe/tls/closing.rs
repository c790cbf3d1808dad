//! Servers that close a connection without `close_notify`, reset a stream, or renegotiate.

use std::collections::BTreeMap;

use model::client::Support;
use model::{Outcome, Reason};
use support::Probe;
use support::real::{self, RealServer};
use tempfile::TempDir;

use super::certificates::clients_work;

/// Each case of `tls_closing.mjs`, whether both SDK clients work, and the probe's reason.
const CASES: [(&str, bool, Option<Reason>); 9] = [
    ("json", true, None),
    ("stream", true, None),
    ("length", true, None),
    ("renegotiation", true, Some(Reason::TlsUnsupported)),
    ("cut-json", false, Some(Reason::HttpConnClosed)),
    ("cut-last-brace", false, Some(Reason::McpJsonInvalid)),
    ("cut-stream", false, Some(Reason::McpSseNoResponse)),
    ("cut-length", false, Some(Reason::HttpConnClosed)),
    ("cut-chunk", false, Some(Reason::HttpConnClosed)),
];

pub(super) fn start(real: &std::path::Path) -> (RealServer, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let mut node = real::node(real);
    node.arg(real::fixture("clients/tls_closing.mjs"));
    node.arg(folder.path());
    (RealServer::start(node, &["{port}"]), folder)
}

fn url(server: &RealServer, case: &str) -> String {
    format!("https://{}/{case}/mcp", server.address())
}

#[tokio::test]
async fn probe_fails_only_if_the_reply_is_cut() {
    let Some(real) = real::installed() else {
        return;
    };
    let (server, folder) = start(&real);

    for (case, works, reason) in CASES {
        let mut probe = Probe::of(&url(&server, case));
        probe.ca_file.push(folder.path().join("ca.pem"));
        let report = probe.report().await;

        let summary = &report.summary;
        assert_eq!(report.outcome.reason(), reason, "{case}: {summary}");
        let is_failed = matches!(report.outcome, Outcome::Failed(_));
        let clients = report.clients();
        let blames = clients
            .iter()
            .any(|client| client.support == Support::Fails);
        assert_eq!((is_failed, blames), (!works, !works), "{case}: {summary}");
        assert_eq!(summary.contains("renegotiation"), case == "renegotiation");
    }
}

#[tokio::test]
async fn a_reset_without_an_error_fails_only_if_the_reply_is_cut() {
    let Some(real) = real::installed() else {
        return;
    };
    // The first server writes the certificates.
    let (_first, folder) = start(&real);
    let mut node = real::node(&real);
    node.arg(real::fixture("clients/h2_reset.mjs"));
    node.args(["server.pem", "server.key"].map(|name| folder.path().join(name)));
    let server = RealServer::start(node, &["{port}"]);

    for case in ["json", "length", "cut-json", "cut-length"] {
        let mut probe = Probe::of(&url(&server, case));
        probe.ca_file.push(folder.path().join("ca.pem"));
        let report = probe.report().await;

        let (summary, is_cut) = (&report.summary, case.starts_with("cut"));
        let reason = is_cut.then_some(Reason::HttpConnClosed);
        assert_eq!(report.outcome.reason(), reason, "{case}: {summary}");
        assert_eq!(
            summary.contains("reset the HTTP/2 stream"),
            is_cut,
            "{case}: {summary}"
        );
    }
}

#[test]
fn expected_results_are_those_of_the_clients() {
    let Some(real) = real::installed() else {
        return;
    };
    let (server, folder) = start(&real);
    let urls = CASES.map(|(case, ..)| (case.to_owned(), url(&server, case)));
    let expected = BTreeMap::from(CASES.map(|(case, works, _)| (case, works)));

    let trusted = folder.path().join("ca.pem");
    for found in clients_work(&real, &trusted, &urls.into(), &serde_json::json!({})) {
        let found: BTreeMap<_, _> = expected.keys().copied().zip(found).collect();
        assert_eq!(found, expected);
    }
}
