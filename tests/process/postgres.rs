//! The coordinator with PostgreSQL as it is hosted: proxies, publications, certificates and backups.

mod large;
mod libpq;
mod replicas;

use std::process::Command;

/// Runs a command. Returns its standard output, or its standard error if it fails.
fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    if output.status.success() {
        return Ok(String::from_utf8(output.stdout).unwrap());
    }
    Err(String::from_utf8(output.stderr).unwrap())
}

fn coordinator(args: &[&str]) -> Result<String, String> {
    run(support::process::command("parallax-coordinator").args(args))
}
