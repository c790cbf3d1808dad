//! Compares the probe with the official SDK clients on unusual certificates. The probe fails if both
//! clients fail, and does not if both work.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Seek as _, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use model::{CheckId, Outcome, Reason, Report};
use serde_json::{Value, json};
use support::{Probe, real};

const TIMEOUT: Duration = Duration::from_secs(40);

/// The cases that the probe verifies, and words of the cause for which it is degraded.
const DEGRADED: [(&str, &str); 5] = [
    ("version 1", "common name"),
    ("common name", "common name"),
    ("common name, self-signed CA", "common name"),
    ("CA as server", "marked as a CA"),
    ("intermediate with policies", "critical policy"),
];
/// The cases that the probe cannot verify, and words of the cause.
const INCONCLUSIVE: [(&str, &str); 3] = [
    ("root with ed448", "Ed448"),
    ("key pss", "RSA-PSS key"),
    ("TLS 1.3 with secp521r1", "P-521"),
];

/// Returns whether the client works with each server. `options` has further fields of its input.
fn works(mut client: Command, servers: &BTreeMap<String, String>, options: &Value) -> Vec<bool> {
    let mut input = tempfile::tempfile().unwrap();
    for url in servers.values() {
        let mut line = options.clone();
        (line["url"], line["timeout"]) = (json!(url), json!(TIMEOUT.as_secs()));
        writeln!(input, "{line}").unwrap();
    }
    input.rewind().unwrap();
    let output = client.stdin(input).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let lines = String::from_utf8(output.stdout).unwrap();
    let has_no_error = |line: &str| serde_json::from_str::<Value>(line).unwrap()["error"].is_null();
    lines.lines().map(has_no_error).collect()
}

/// Returns for the TypeScript and the Python client whether it works with each server.
pub(super) fn clients_work(
    real: &Path,
    trusted: &Path,
    servers: &BTreeMap<String, String>,
    options: &Value,
) -> [Vec<bool>; 2] {
    let mut typescript = real::node(real);
    typescript.arg(real::fixture("clients/typescript_client.mjs"));
    typescript.arg(real.join("client-typescript"));
    typescript.env("NODE_EXTRA_CA_CERTS", trusted);
    let mut python = Command::new(real.join("client-python/bin/python"));
    python.arg(real::fixture("clients/python_client.py"));
    python.env("SSL_CERT_FILE", trusted);
    [typescript, python].map(|client| works(client, servers, options))
}

fn about_tls(report: &Report) -> Value {
    let check = report.checks.iter().find(|it| it.id == CheckId::NetTls);
    let tls = report.connection.as_ref().map(|it| &it.tls);
    json!([report.outcome, check, tls])
}

fn assert_causes(reports: &BTreeMap<&str, Report>) {
    for name in ["usual", "seven intermediates", "signed with sha224"] {
        assert_eq!(reports[name].outcome, Outcome::Ok, "{name}");
    }
    let note = reports["usual"]
        .checks
        .iter()
        .find(|it| it.id == CheckId::NetTls);
    let note = note.unwrap().detail.clone().unwrap();
    assert!(
        note.contains("Python 3.13") && note.ends_with("lacks keyUsage in a CA"),
        "{note}"
    );
    for (name, reason, cause) in [
        (
            "version 1, expired root",
            Reason::TlsCertExpired,
            "trusted CA",
        ),
        (
            "version 1, root is no CA",
            Reason::TlsCertUntrusted,
            "invalid CA",
        ),
        (
            "version 1, wrongly signed",
            Reason::TlsCertUntrusted,
            "wrong signature",
        ),
        (
            "version 1, intermediate may not sign",
            Reason::TlsCertUntrusted,
            "keyCertSign",
        ),
        ("signed with sha1", Reason::TlsCertUntrusted, "SHA-1"),
        ("root with rsa1024", Reason::TlsCertUntrusted, "too weak"),
    ] {
        assert_eq!(reports[name].outcome.reason(), Some(reason), "{name}");
        assert!(
            reports[name].summary.contains(cause),
            "{}",
            reports[name].summary
        );
    }
    for (name, cause) in DEGRADED {
        let (report, checks) = (&reports[name], vec![CheckId::NetTls]);
        assert_eq!(report.outcome, Outcome::Degraded { checks }, "{name}");
        let detail = report.violations()[0].detail.clone().unwrap();
        assert!(detail.contains(cause), "{name}: {detail}");
    }
    for (name, cause) in INCONCLUSIVE {
        let (report, reason) = (&reports[name], Reason::TlsUnsupported);
        assert_eq!(report.outcome, Outcome::Inconclusive { reason }, "{name}");
        assert!(report.summary.contains(cause), "{}", report.summary);
    }
}

#[tokio::test]
async fn probe_fails_only_for_certificates_that_the_clients_reject() {
    let Some(real) = real::installed() else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let mut server = real::python(&real);
    server
        .arg("-B")
        .arg(real::fixture("clients/certificates.py"));
    // The server stops when its input closes, also after a panic.
    let server = server.arg(folder.path()).stdin(Stdio::piped());
    let mut server = server.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(server.stdout.take().unwrap()).lines();
    let listed = lines.next().unwrap().unwrap();
    let servers: BTreeMap<String, String> = serde_json::from_str(&listed).unwrap();
    let trusted = folder.path().join("trusted.pem");

    let [typescript, python] = clients_work(&real, &trusted, &servers, &json!({}));

    let mut trusting = Probe::of(&servers["usual"]);
    trusting.ca_file.push(trusted);
    let dialer = trusting.dialer();
    let (mut reports, mut differences) = (BTreeMap::new(), Vec::new());
    for (index, (name, url)) in servers.iter().enumerate() {
        let probe = async || {
            let mut probe = Probe::of(url).with_step_timeout(TIMEOUT);
            probe.plan.total_timeout = TIMEOUT * 4;
            probe.run_with_dialer(&dialer).await.0
        };
        let (report, cached) = (probe().await, probe().await);
        assert_eq!(about_tls(&report), about_tls(&cached), "{name}");
        let is_failed = matches!(report.outcome, Outcome::Failed(_));
        if typescript[index] == is_failed && python[index] == is_failed {
            differences.push(format!("{name}: {}", report.summary));
        }
        reports.insert(name.as_str(), report);
    }
    server.wait().unwrap();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert_causes(&reports);
}
