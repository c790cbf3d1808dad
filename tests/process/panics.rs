//! Every binary logs a panic without exposing secrets.

const SECRET: &str = "canary-of-a-panic";

/// No host can allocate a thread stack of this size, so each binary panics when it starts its first
/// thread.
#[test]
fn every_binary_logs_a_panic_without_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().to_str().unwrap();
    let token = format!("x-api-key: {SECRET}");
    let cases: [(&str, &[&str]); 3] = [
        (
            "parallax",
            &["probe", "http://127.0.0.1:9", "--header", &token],
        ),
        (
            "parallax-agent",
            &["--exporter-only", "--http-listen", "127.0.0.1:0"],
        ),
        ("parallax-coordinator", &["--data-dir", data]),
    ];
    for (name, args) in cases {
        let mut command = support::process::command(name);
        command.args(args).env_clear().env("PARALLAX_CANARIES", "");
        command.env("RUST_MIN_STACK", (1_u64 << 46).to_string());
        let output = command.output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(101), "{name}: {printed}");
        assert!(printed.contains("panicked"), "{name}: {printed}");
        assert!(printed.contains("worker thread: "), "{name}: {printed}");
        assert!(!printed.contains(SECRET), "{name}: {printed}");
    }
}
