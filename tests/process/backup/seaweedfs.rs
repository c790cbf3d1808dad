//! SeaweedFS, a third-party S3 server that verifies signatures.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use support::real::RealServer;
use testbed::free_address;

use crate::backup::bucket::{KEY, SECRET};

fn program(real: &Path) -> PathBuf {
    real.join("seaweedfs/bin/weed")
}

/// Returns `true` if SeaweedFS is installed. It is optional because it needs micromamba. If
/// micromamba is present, `install.sh` fails when it cannot install SeaweedFS.
pub(crate) fn is_installed(real: &Path) -> bool {
    let is_installed = program(real).exists();
    if !is_installed {
        eprintln!(
            "skipped: SeaweedFS is not installed; install micromamba, remove {}, and run `make real-long`",
            real.join("complete-long").display()
        );
    }
    is_installed
}

/// Starts a server with its data in `folder`, and creates a bucket.
pub(crate) fn start(real: &Path, folder: &Path, bucket: &str) -> RealServer {
    let config = folder.join("s3.json");
    let identity = json!({
        "name": "backup", "actions": ["Admin"],
        "credentials": [{ "accessKey": KEY, "secretKey": SECRET }],
    });
    std::fs::write(&config, json!({ "identities": [identity] }).to_string()).unwrap();
    let mut command = Command::new(program(real));
    // SeaweedFS puts its Unix sockets in `TMPDIR`.
    command.env("TMPDIR", folder).arg("server");
    // Turn off telemetry, so that nothing leaves this machine.
    command.args(["-master.telemetry=false", "-ip=127.0.0.1", "-s3"]);
    command.arg("-s3.port.iceberg=0");
    command.arg(format!("-dir={}", folder.display()));
    command.arg(format!("-s3.config={}", config.display()));
    for part in ["master", "volume", "filer", "s3"] {
        command.arg(format!("-{part}.port.grpc={}", free_address().port()));
    }
    for part in ["master", "volume", "filer"] {
        command.arg(format!("-{part}.port={}", free_address().port()));
    }
    let server = RealServer::start(command, &["-s3.port={port}"]);
    // Creating the bucket needs a SigV4 signature, which curl can compute.
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--fail", "--retry", "10", "--retry-all-errors"]);
    curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "-X", "PUT"]);
    curl.args(["--user", &format!("{KEY}:{SECRET}")]);
    curl.arg(format!("http://{}/{bucket}", server.address()));
    assert!(curl.status().unwrap().success());
    server
}
