//! The programs report a panic or a failed start without exposing secrets.

const SECRET: &str = "canary-of-a-panic";
const AGENT_ARGS: &[&str] = &["--exporter-only", "--http-listen", "127.0.0.1:0"];

/// Runs a program with one variable set, and returns its exit status and all of its output.
fn run(name: &str, args: &[&str], (variable, value): (&str, &str)) -> (Option<i32>, String) {
    let mut command = support::process::command(name);
    command.args(args).env_clear().env("PARALLAX_CANARIES", "");
    let output = command.env(variable, value).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code(), printed)
}

/// Tokio panics at an invalid `TOKIO_WORKER_THREADS`, and quotes the value. The CLI does not read it.
#[test]
fn daemons_log_a_panic_without_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().to_str().unwrap();

    for (name, args) in [
        ("parallax-agent", AGENT_ARGS),
        ("parallax-coordinator", &["--data-dir", data]),
    ] {
        let (status, printed) = run(name, args, ("TOKIO_WORKER_THREADS", SECRET));
        assert_eq!(status, Some(101), "{name}: {printed}");
        assert!(printed.contains("panicked"), "{name}: {printed}");
        assert!(!printed.contains(SECRET), "{name}: {printed}");
    }
}

#[test]
fn every_binary_reports_that_it_cannot_start_threads() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().to_str().unwrap();
    let token = format!("x-api-key: {SECRET}");
    let probe = ["probe", "http://127.0.0.1:9", "--header", &token];
    // No host can allocate a thread stack of this size.
    let stack = (1_u64 << 46).to_string();

    for (name, args, expected) in [
        ("parallax", &probe[..], 70),
        ("parallax-agent", AGENT_ARGS, 1),
        ("parallax-coordinator", &["--data-dir", data], 1),
    ] {
        let (status, printed) = run(name, args, ("RUST_MIN_STACK", &stack));
        assert_eq!(status, Some(expected), "{name}: {printed}");
        assert!(
            printed.contains("cannot start the async runtime"),
            "{name}: {printed}"
        );
        assert!(!printed.contains(SECRET), "{name}: {printed}");
    }
}
