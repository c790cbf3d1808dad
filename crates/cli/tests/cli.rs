//! Runs the `parallax` binary and checks its exit statuses and messages.

#![allow(clippy::unwrap_used, reason = "a setup failure should fail the test")]

#[path = "cli/api.rs"]
mod api;
#[path = "cli/sessions.rs"]
mod sessions;

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener};
use std::process::{Command, Output};

fn parallax(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_parallax"))
        .args(args)
        .env_remove("MCP_TOKEN")
        .env_remove("PARALLAX_API_KEY")
        .env("PARALLAX_CONFIG_DIR", "/dev/null")
        .env("LC_ALL", "C")
        .output()
        .unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Starts a server that sends the same response to every request, and returns its URL. `head` is
/// the status, followed by any header lines.
fn serve(head: &str, body: &str) -> String {
    // Without `connection: close` (RFC 9112 §9.6), a client's next request races with the close.
    let length = body.len();
    serve_raw(format!(
        "HTTP/1.1 {head}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
    ))
}

/// Starts a server that reads one request from each connection, writes `response` and closes it.
fn serve_raw(response: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let _ = stream.read(&mut [0; 4096]);
            let _ = stream.write_all(response.as_bytes());

            // Closing with a part of the request unread would reset the connection.
            let _ = stream.shutdown(Shutdown::Write);
            let _ = std::io::copy(&mut stream, &mut std::io::sink());
        }
    });
    url
}

fn closed_port() -> String {
    format!("http://{}/mcp", ports::free_address())
}

/// Invalid input gives the documented exit status and a helpful message on stderr.
#[test]
#[expect(clippy::too_many_lines, reason = "one table")]
fn invalid_input_gives_an_exit_status_and_a_hint() {
    let missing = tempfile::tempdir().unwrap().path().join("token");
    let missing = missing.to_str().unwrap();
    let empty = tempfile::NamedTempFile::new().unwrap();
    let empty = empty.path().to_str().unwrap();
    let table: [(&[&str], i32, &str); 21] = [
        (&[], 2, "Usage: parallax"),
        (&["frobnicate"], 2, "unrecognized subcommand 'frobnicate'"),
        (&["probe"], 2, "<URL>"),
        (
            &["probe", "ftp://x/"],
            2,
            "url: scheme `ftp` is not supported; use https://",
        ),
        (
            &["probe", "x.example/mcp"],
            2,
            "has no scheme; use https://x.example/mcp",
        ),
        (
            &["probe", "billing"],
            2,
            "run `parallax monitor probe billing`",
        ),
        (
            &["probe", "https://u:hunter2@x/"],
            2,
            "url: remove the user name and password",
        ),
        (
            &["probe", "https://x/", "--era", "bronze"],
            2,
            "use one of: auto, modern, legacy",
        ),
        (
            &["probe", "https://x/", "--timeout", "10"],
            2,
            "add a unit, such as 10s",
        ),
        (
            &["probe", "https://x/", "--timeout", "10000000000000000000s"],
            2,
            "must be at most 24h",
        ),
        (
            &["probe", "https://x/", "--call-timeout", "3m"],
            2,
            "at most 120s",
        ),
        (&["probe", "https://x/(hidden)/mcp"], 2, "the scope `write`"),
        (&["probe", "https://x/", "--arg", "a=1"], 2, "--call"),
        (
            &["probe", "https://x/", "--call", "t", "--arg", "a"],
            2,
            "is missing `=`",
        ),
        (
            &["probe", "https://x/", "--call", "t={1}"],
            2,
            "the arguments are not a JSON object",
        ),
        (
            &["probe", "https://x/", "--severity", "rpc.id=note"],
            2,
            "cannot be lowered",
        ),
        (
            &["probe", "https://x/", "--severity", "no.such=note"],
            2,
            "`no.such` is not a valid check",
        ),
        (
            &["probe", "https://x/", "-H", "Authorization: ${MCP_TOKEN}"],
            7,
            "the variable MCP_TOKEN is not set",
        ),
        (
            &["probe", "https://x/", "--bearer-file", missing],
            7,
            "--bearer-file",
        ),
        (
            &["probe", "https://x/", "--bearer-file", empty],
            7,
            "the file is empty",
        ),
        (
            &["probe", "https://x/", "--ca-file", empty],
            7,
            "no PEM certificate found",
        ),
    ];
    for (args, status, message) in table {
        let output = parallax(args);
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(status), "{args:?}: {stderr}");
        assert!(stderr.contains(message), "{args:?}: {stderr}");
        assert!(!stderr.contains("hunter2"), "{args:?}: {stderr}");
        assert!(
            output.stdout.is_empty(),
            "{args:?}: diagnostics belong on stderr"
        );
    }
}

/// A failed probe gives the documented exit status and names the reason on stdout.
#[test]
fn failed_probes_give_an_exit_status_and_a_reason() {
    let not_found = serve("404 Not Found", "");
    // The probe follows the metadata URL and queries the resolver, so both are closed local ports.
    let closed = ports::free_address().to_string();
    let challenge = format!("www-authenticate: Bearer resource_metadata=\"https://{closed}/x\"");
    let needs_auth = serve(&format!("401 Unauthorized\r\n{challenge}"), "");
    let silent = serve_raw(String::new());
    let table: [(&[&str], i32, &str); 5] = [
        (&[&not_found], 1, "not_found"),
        (&[&needs_auth], 4, "auth_required"),
        (&[&closed_port()], 5, "tcp_refused"),
        (
            &["http://no-such-host.invalid/", "--resolver", &closed],
            5,
            "dns_",
        ),
        (&[&silent], 1, "http_conn_closed"),
    ];
    for (args, status, reason) in table {
        let args = [&["probe", "--step-timeout", "10s"], args].concat();
        let output = parallax(&args);
        let stdout = text(&output.stdout);
        let timed_out = output.status.code() == Some(6) && stdout.contains("dns_timeout");
        assert!(
            output.status.code() == Some(status) || timed_out,
            "{args:?}: {stdout}"
        );
        assert!(stdout.contains(reason), "{args:?}: {stdout}");
        assert!(
            stdout.lines().all(|line| line.chars().count() <= 80),
            "{stdout}"
        );
        assert!(
            !stdout.contains('\u{1b}'),
            "piped output must not be coloured: {stdout}"
        );
    }
}

#[test]
fn redacts_a_credential_that_the_server_echoes() {
    let url = serve(
        "400 Bad Request\r\ncontent-type: text/plain",
        "bad header Authorization: Bearer s3cr3t",
    );
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(token.path(), "s3cr3t\n").unwrap();
    for output in ["human", "json"] {
        let file = token.path().to_str().unwrap();
        let output = parallax(&[
            "probe",
            &url,
            "--bearer-file",
            file,
            "--output",
            output,
            "-vv",
        ]);
        let all = text(&output.stdout) + &text(&output.stderr);
        assert!(!all.contains("s3cr3t"), "{all}");
        assert!(all.contains("[redacted]"), "{all}");
    }
}

#[test]
fn json_output_matches_the_schema_command() {
    let url = closed_port();
    let output = parallax(&["probe", &url, "--output", "json"]);
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["schema_version"], 1);
    assert_eq!(report["outcome"]["kind"], "failed");
    assert_eq!(report["outcome"]["reason"], "tcp_refused");
    let schema = parallax(&["schema"]);
    let schema: serde_json::Value = serde_json::from_slice(&schema.stdout).unwrap();
    let properties = schema["properties"].as_object().unwrap();
    for member in report.as_object().unwrap().keys() {
        assert!(
            properties.contains_key(member),
            "{member} is not in the schema"
        );
    }
    let quiet = parallax(&["probe", &url, "--quiet"]);
    assert!(quiet.stdout.is_empty() && quiet.status.code() == Some(5));
}

/// `apply` validates every file before it contacts the API.
#[test]
fn apply_reports_all_invalid_files_and_applies_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let good = file("good.yaml", "monitors: {a: {url: 'https://a/mcp'}}");
    let bad = file(
        "bad.yaml",
        "monitors: {b: {url: 'ftp://b', x: '${PARALLAX_NO_SUCH}'}}",
    );
    let worse = file("worse.json", "{");
    let unknown = file("unknown.ini", "");
    let missing = dir.path().join("missing.toml");
    let missing = missing.to_str().unwrap();
    let table: [(&[&str], i32, &[&str]); 6] = [
        (&[], 2, &["--file <FILE>"]),
        (
            &["-f", &good, &bad, "-f", &worse],
            7,
            &[
                "nothing was applied because the files have errors:\n",
                "bad.yaml: monitor b: /url: url: scheme `ftp`",
                "bad.yaml: monitor b: /x: the variable PARALLAX_NO_SUCH is not set",
                "worse.json:1:1: EOF",
            ],
        ),
        (&["-f", missing], 7, &["missing.toml: No such file"]),
        (
            &["-f", &unknown],
            2,
            &["unknown.ini: cannot detect the format", "--format toml"],
        ),
        (&["-f", "-"], 2, &["-f -: cannot detect the format"]),
        (&["-f", &good, &good], 7, &["good.yaml: monitor a: /name: "]),
    ];
    for (args, status, messages) in table {
        let output = parallax(&[&["apply", "--api", &closed_port()], args].concat());
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(status), "{args:?}: {stderr}");
        assert!(
            output.stdout.is_empty(),
            "{args:?}: diagnostics belong on stderr"
        );
        for message in messages {
            assert!(stderr.contains(message), "{args:?}: {message}: {stderr}");
        }
    }
    let output = parallax(&["apply", "--api", &closed_port(), "-f", &good]);
    assert_eq!(output.status.code(), Some(5));
    let stderr = text(&output.stderr);
    assert!(
        stderr.contains("parallax: nothing was applied: ") && stderr.contains("tcp_refused"),
        "{stderr}"
    );
}
