//! Servers with post-quantum certificates and groups. Node.js shows what its clients do with each.

use model::report::ClassicalState;
use model::{CheckId, Outcome, Reason, Report};
use serde_json::Value;
use support::Probe;
use support::real::{self, RealServer};
use tempfile::TempDir;
use testbed::server::{Dialect, Options, Server};

/// The servers of `post_quantum.mjs`.
struct Servers {
    cases: Value,
    folder: TempDir,
    _front: RealServer,
    _backend: Server,
}

impl Servers {
    async fn start() -> Option<Self> {
        let mut node = real::node(&real::installed()?);
        let backend = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        let port = url::Url::parse(&backend.url()).unwrap().port().unwrap();
        let folder = tempfile::tempdir().unwrap();
        node.arg(real::fixture("clients/post_quantum.mjs"));
        node.arg(folder.path()).env("OPENSSL_CONF", "/dev/null");
        let front = RealServer::start(node, &[&port.to_string(), "{port}"]);

        let cases = std::fs::read(folder.path().join("cases.json")).unwrap();
        Some(Self {
            cases: serde_json::from_slice(&cases).unwrap(),
            folder,
            _front: front,
            _backend: backend,
        })
    }

    fn probe(&self, case: &str) -> Probe {
        let port = &self.cases[case]["port"];
        let mut probe = Probe::of(&format!("https://127.0.0.1:{port}/mcp"));
        probe.ca_file.push(self.folder.path().join("ca.pem"));
        probe
    }

    /// Returns whether Node.js connects with its defaults, and without ML-DSA.
    fn clients_work(&self, case: &str) -> [bool; 2] {
        ["works", "works_without_ml_dsa"].map(|field| self.cases[case][field].as_bool().unwrap())
    }

    fn lines(&self, file: &str) -> Vec<String> {
        let text = std::fs::read_to_string(self.folder.path().join(file)).unwrap();
        text.lines().map(str::to_owned).collect()
    }
}

fn detail(report: &Report, id: CheckId) -> &str {
    let check = report.checks.iter().find(|it| it.id == id && !it.passed);
    check.and_then(|it| it.detail.as_deref()).unwrap_or("")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_hello_has_the_key_shares_and_the_order_of_node() {
    let Some(servers) = Servers::start().await else {
        return;
    };
    servers.probe("hello").report().await;

    let hellos = servers.lines("hellos.jsonl");
    let [node, probe] = [0, 1].map(|line| serde_json::from_str::<Value>(&hellos[line]).unwrap());
    assert_eq!(probe["shares"], node["shares"]);
    for list in ["groups", "schemes"] {
        let [mut expected, sent] = [&node, &probe].map(|it| it[list].as_array().unwrap().clone());
        assert_eq!(sent[0], expected[0], "{list}");
        expected.retain(|value| sent.contains(value));
        assert_eq!(sent, expected, "{list}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_ml_dsa_certificate_fails_a_probe_and_the_classical_one_degrades_it() {
    let Some(servers) = Servers::start().await else {
        return;
    };
    for (case, works, reason, cause) in [
        ("both valid", [true, true], None, None),
        ("only classical", [true, true], None, None),
        ("X25519MLKEM768", [true, true], None, None),
        (
            "ML-DSA expired",
            [false, true],
            Some(Reason::TlsCertExpired),
            None,
        ),
        (
            "ML-DSA untrusted",
            [false, true],
            Some(Reason::TlsCertUntrusted),
            None,
        ),
        ("classical expired", [true, false], None, Some("expired")),
        (
            "classical untrusted",
            [true, false],
            None,
            Some("not trusted"),
        ),
    ] {
        assert_eq!(servers.clients_work(case), works, "{case}");
        let report = servers.probe(case).report().await;

        let summary = &report.summary;
        assert_eq!(report.outcome.reason(), reason, "{case}: {summary}");
        assert_eq!(
            report.outcome == Outcome::Ok,
            works == [true; 2],
            "{case}: {summary}"
        );
        if let Some(cause) = cause {
            let checks = vec![CheckId::NetTls];
            assert_eq!(report.outcome, Outcome::Degraded { checks }, "{case}");
            assert!(
                summary.contains("Python") && summary.contains(cause),
                "{summary}"
            );
        }
    }
    let connections = |case| servers.lines(&format!("{case}.log")).len();
    assert_eq!(connections("both valid"), connections("only classical") + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_earlier_expiry_is_watched() {
    let Some(servers) = Servers::start().await else {
        return;
    };
    for (case, days, finding) in [
        ("both valid", 40.0, None),
        (
            "ML-DSA expires",
            2.5,
            Some("a certificate in the chain expires in 2 d"),
        ),
        (
            "classical expires",
            2.5,
            Some("the classical certificate expires in 2 d"),
        ),
    ] {
        let report = servers.probe(case).report().await;

        let found = detail(&report, CheckId::NetCertExpiry);
        assert_eq!(found.split(';').next(), finding.or(Some("")), "{case}");
        assert_eq!(report.outcome == Outcome::Ok, finding.is_none(), "{case}");
        let tls = report.connection.unwrap().tls.unwrap();
        let left = tls.not_after().unwrap() - telemetry::clock::wall().as_second();
        assert!(
            (left as f64 / 86_400.0 - days).abs() < 0.1,
            "{case}: {left}"
        );

        let leaves = [&tls.chain[0], &tls.classical.as_ref().unwrap().chain[0]];
        let names = leaves.map(|it| [it.key.unwrap().as_str(), it.signature.unwrap().as_str()]);
        assert_eq!(names, [["ML-DSA-65"; 2], ["P-384", "ECDSA-SHA384"]]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_without_a_classical_certificate_is_healthy_with_a_note() {
    let Some(servers) = Servers::start().await else {
        return;
    };
    assert_eq!(servers.clients_work("only ML-DSA"), [true, false]);
    let report = servers.probe("only ML-DSA").report().await;

    assert_eq!(report.outcome, Outcome::Ok);
    assert!(detail(&report, CheckId::NetTls).contains("OpenSSL before 3.5"));
    let classical = report.connection.unwrap().tls.unwrap().classical;
    assert_eq!(classical.unwrap().state, ClassicalState::Absent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_server_that_fails_for_node_is_down_and_each_cause_is_named() {
    let Some(servers) = Servers::start().await else {
        return;
    };
    for (case, works, cause) in [
        ("SLH-DSA root", true, "SLH-DSA"),
        ("ML-DSA and P-521", true, "requires P-521"),
        ("long chain", true, "64 KiB"),
        ("Merkle tree", false, "Merkle Tree Certificate"),
        ("SecP256r1MLKEM768", false, "enable X25519MLKEM768"),
        ("SecP384r1MLKEM1024", false, "enable X25519MLKEM768"),
        ("MLKEM768", false, "enable X25519MLKEM768"),
        ("MLKEM1024", false, "enable X25519MLKEM768"),
    ] {
        assert_eq!(servers.clients_work(case)[0], works, "{case}");
        let report = servers.probe(case).report().await;

        let is_down = matches!(report.outcome, Outcome::Failed(_));
        assert_eq!(is_down, !works, "{case}: {}", report.summary);
        assert!(report.summary.contains(cause), "{case}: {}", report.summary);
    }
}
