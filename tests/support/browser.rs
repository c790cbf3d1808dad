//! Runs the scripts in `tests/fixtures/browser`, which drive Chromium.

use std::process::Stdio;

use tokio::process::Command;

use crate::real::{fixture, installed};

/// Returns the command for a script, with a pipe to its stdin. Prints that the test is skipped if
/// Chromium or the script's modules are missing.
///
/// # Panics
/// If they are missing and `PARALLAX_REQUIRE_REAL=1` is set.
#[must_use]
pub fn script(name: &str) -> Option<Command> {
    let real = installed()?;
    let modules = real.join("browser");
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = std::env::split_paths(&path).map(|folder| folder.join("chromium"));
    let chosen = std::env::var_os("PARALLAX_CHROMIUM").map(Into::into);
    let found = chosen.or_else(|| candidates.find(|file| file.is_file()));
    let Some(chromium) = found.filter(|_| modules.exists()) else {
        let fix = "install chromium or set PARALLAX_CHROMIUM, and run tests/fixtures/install.sh";
        let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
        assert!(!required, "a browser is required; {fix}");
        eprintln!("skipped: no browser is installed; {fix}");
        return None;
    };
    // Chromium exits when the script does, because its control pipe closes.
    let mut command = Command::new(real.join("node/node_modules/.bin/node"));
    command
        .arg(fixture("browser").join(name))
        .env("PARALLAX_BROWSER_MODULES", modules)
        .env("PARALLAX_CHROMIUM", chromium)
        .stdin(Stdio::piped())
        .kill_on_drop(true);
    Some(command)
}
