//! Checks of local resources: root CA certificates and disk space.

use std::io::Write as _;
use std::path::Path;

use super::{Check, CheckResult};

/// Minimum free space in a data directory: twice the default size of an agent's spool (256 MiB),
/// its on-disk buffer of results.
const MIN_FREE_BYTES: u64 = 512 << 20;

pub(super) fn tls_roots() -> CheckResult {
    let roots = dial::system_roots();
    let check = Check::TlsRoots;
    let apt = "install the system's CA certificates; on Debian: apt install ca-certificates";
    match (roots.usable, roots.problem) {
        (0, Some(problem)) => CheckResult::fail(
            check,
            format!("cannot read the system's certificate store: {problem}"),
            format!("check SSL_CERT_FILE and SSL_CERT_DIR, or {apt}"),
        ),
        (0, None) => CheckResult::skipped(
            check,
            "the system has no root certificates; using the built-in Mozilla roots",
            format!("to receive updates to the roots, {apt}"),
        ),
        (usable, _) => CheckResult::pass(
            check,
            format!("{usable} root certificates in the system store"),
        ),
    }
}

/// Checks that a file in the directory can be written and synced, and that enough space is free.
pub(super) fn disk(dir: Option<&Path>) -> CheckResult {
    let check = Check::Disk;
    let Some(dir) = dir else {
        return CheckResult::skipped(check, "no directory was given", "pass --state-dir DIR");
    };
    let shown = dir.display();
    let written = tempfile::NamedTempFile::new_in(dir).and_then(|mut file| {
        file.write_all(b"parallax doctor\n")?;
        file.as_file().sync_all()
    });
    if let Err(error) = written {
        let hint = format!("as the service's user, run: mkdir -p {shown} && touch {shown}/test");
        return CheckResult::fail(check, format!("{shown}: {error}"), hint);
    }
    match rustix::fs::statvfs(dir) {
        Ok(volume) => free_space(
            &shown.to_string(),
            volume.f_bavail.saturating_mul(volume.f_frsize),
        ),
        Err(error) => {
            let hint = "check that the volume is still mounted";
            CheckResult::fail(check, format!("{shown}: {error}"), hint)
        }
    }
}

fn free_space(dir: &str, free: u64) -> CheckResult {
    let mib = free >> 20;
    let detail = format!("{dir} is writable, {mib} MiB free");
    if free < MIN_FREE_BYTES {
        let required = MIN_FREE_BYTES >> 20;
        let hint = format!(
            "free some disk space: {required} MiB is needed, because an agent's spool can \
             use 256 MiB"
        );
        return CheckResult::fail(Check::Disk, detail, hint);
    }
    CheckResult::pass(Check::Disk, detail)
}

#[cfg(test)]
mod tests {
    use super::super::Status;
    use super::*;

    #[test]
    fn directory_must_exist_and_have_free_space() {
        let dir = tempfile::tempdir().unwrap();
        let absent = disk(Some(&dir.path().join("absent")));
        assert_eq!(absent.result, Status::Fail);
        assert!(absent.hint.contains("mkdir -p"), "{}", absent.hint);
        assert_eq!(disk(None).result, Status::Skipped);
        assert_eq!(free_space("/x", MIN_FREE_BYTES - 1).result, Status::Fail);
        assert_eq!(free_space("/x", MIN_FREE_BYTES).result, Status::Pass);
        disk(Some(dir.path()));
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
