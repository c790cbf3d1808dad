//! Checks the deployment files: the example configurations with the real binaries, and the units
//! with systemd.

mod unattended;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use support::process::binary;

fn deploy(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../deploy")
        .join(path)
}

/// Runs a daemon's `check-config` on its example file, in an environment like that of its unit.
fn check_config(daemon: &str, variables: &[(&str, &str)], more: &[&str]) -> Output {
    let state = tempfile::tempdir().unwrap();
    let example = format!(
        "examples/{}.toml",
        daemon.strip_prefix("parallax-").unwrap()
    );
    let mut command = Command::new(binary(daemon));
    command
        .arg("check-config")
        .arg("--config")
        .arg(deploy(&example));
    command.args(more).env_clear();
    command.env("STATE_DIRECTORY", state.path());
    command.envs(variables.iter().copied());
    command.output().unwrap()
}

fn printed(output: &Output) -> (String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stdout), text(&output.stderr))
}

#[test]
fn example_configurations_are_valid() {
    let output = check_config("parallax-agent", &[("PARALLAX_MAX_PROBES", "64")], &[]);
    let (settings, problem) = printed(&output);
    assert!(output.status.success(), "{settings}{problem}");
    let line = |text: &str, name: &str| {
        let line = text.lines().find(|line| line.starts_with(name)).unwrap();
        let words: Vec<&str> = line.split_whitespace().skip(1).collect();
        words.join(" ")
    };
    assert_eq!(line(&settings, "max-probes"), "64 environment");
    assert_eq!(line(&settings, "log-format"), "json file");
    assert_eq!(line(&settings, "allow"), "(not set) default");

    let key = [("PARALLAX_HTTP_TLS_KEY", "/run/credentials/tls.key")];
    let output = check_config("parallax-coordinator", &key, &["--retention-hours", "24"]);
    let (settings, problem) = printed(&output);
    assert!(output.status.success(), "{settings}{problem}");
    assert_eq!(line(&settings, "endpoint"), "mesh.example.com:7443 file");
    assert_eq!(line(&settings, "retention-hours"), "24 command line");
    assert_eq!(
        line(&settings, "http-tls-key"),
        "/run/credentials/tls.key environment"
    );

    // A certificate without its key is an error.
    let output = check_config("parallax-coordinator", &[], &[]);
    let (_, problem) = printed(&output);
    assert_eq!(output.status.code(), Some(78), "{problem}");
    assert!(problem.contains("http-tls-key: is not set"), "{problem}");
}

/// Terraform's `templatefile` substitutes anything that looks like a variable, even in comments.
#[test]
fn cloud_init_uses_only_the_variables_that_terraform_provides() {
    let text = std::fs::read_to_string(deploy("cloud/cloud-init.yaml")).unwrap();
    let named = text.split("${").skip(1);
    let named: BTreeSet<&str> = named.map(|rest| rest.split('}').next().unwrap()).collect();
    let filled = ["release_url", "sha256_amd64", "sha256_arm64", "version"];
    assert_eq!(named, filled.into());
    assert!(
        !text.contains("%{"),
        "the file contains a template directive"
    );
}

/// Hetzner and DigitalOcean reject a key that the account already has.
#[test]
fn terraform_uploads_an_ssh_key_only_if_the_account_lacks_it() {
    let text = std::fs::read_to_string(deploy("cloud/main.tf")).unwrap();
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for (cloud, provider) in [("hetzner", "hcloud"), ("digitalocean", "digitalocean")] {
        let existing = format!("local.existing_ssh_keys.{cloud}");
        for part in [
            format!("{cloud} = data.{provider}_ssh_keys.account.ssh_keys"),
            format!("\"{provider}_ssh_key\" \"agent\" {{ count = length({existing}) == 0 ? 1 : 0"),
            format!("ssh_keys = concat({existing}, {provider}_ssh_key.agent[*].id)"),
        ] {
            assert!(text.contains(&part), "{part}");
        }
    }
}

/// The units are valid and give each daemon only the privileges that it needs.
#[test]
fn systemd_units_are_valid_and_hardened() {
    if Command::new("systemd-analyze")
        .arg("--version")
        .output()
        .is_err()
    {
        let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
        assert!(!required, "systemd-analyze is required; install systemd");
        eprintln!("skipped: systemd is not installed");
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    for (daemon, installed, built) in [
        (
            "parallax-agent",
            "/usr/bin/parallax-agent",
            binary("parallax-agent"),
        ),
        (
            "parallax-coordinator",
            "/usr/bin/parallax-coordinator",
            binary("parallax-coordinator"),
        ),
        (
            "parallax-backup",
            "/usr/libexec/parallax/rotate-backups",
            deploy("debian/rotate-backups"),
        ),
    ] {
        let name = format!("{daemon}.service");
        let unit = std::fs::read_to_string(deploy(&format!("systemd/{name}"))).unwrap();
        let path = folder.path().join(&name);
        let here = unit.replace(installed, built.to_str().unwrap());
        assert_ne!(here, unit, "the unit does not start {daemon}");
        std::fs::write(&path, here).unwrap();
        let analyze = |args: &[&str]| {
            let output = Command::new("systemd-analyze")
                .args(args)
                .arg(&path)
                .output();
            let output = output.unwrap();
            (output.status.success(), printed(&output))
        };
        let (is_valid, output) = analyze(&["verify", "--man=no"]);
        assert!(is_valid && output.1.is_empty(), "{daemon}: {output:?}");
        // The threshold is an exposure score of 1.5.
        let (is_hardened, output) =
            analyze(&["security", "--offline=true", "--threshold=15", "--no-pager"]);
        assert!(is_hardened, "{daemon}: {output:?}");
    }
}
