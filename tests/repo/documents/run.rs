//! Runs the commands in the documentation.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use support::process::binary;

use crate::documents::mark::{Mark, Run};
use crate::documents::page::{Page, pages, root};
use crate::documents::step::{Step, steps};

/// Records the exit status of the last command that failed.
const PRELUDE: &str = "trap 'failed=$?' ERR\n";

/// The time limit for all pages, in seconds. Steps that were not reached have no exit status.
const TIMEOUT_SECONDS: &str = "150";

/// A step with its position in the docs and the options of its block.
struct LocatedStep {
    location: String,
    step: Step,
    run: Run,
    is_last: bool,
}

/// Returns the script that runs a page, and its steps. Step `N` writes its output to the file `N`
/// and its exit status to `N.status`.
fn script(page: &Page) -> (String, Vec<LocatedStep>) {
    let mut script = PRELUDE.to_owned();
    if page.path == Path::new("docs/getting-started.md") {
        // This page starts its own coordinator.
        script.push_str("unset PARALLAX_API PARALLAX_API_KEY_FILE\n");
    }
    let mut all = Vec::new();
    for block in &page.blocks {
        if let Some(file) = &block.marks.file {
            let _ = write!(
                script,
                "cat > {file} << 'END OF FILE'\n{}END OF FILE\n",
                block.text
            );
        }
        let Some(Mark::Run(run)) = block.marks.mark else {
            continue;
        };
        for commands in &block.marks.first {
            let _ = writeln!(script, "{commands}");
        }
        let steps = steps(&block.text);
        let last = steps.len() - 1;
        for (at, step) in steps.into_iter().enumerate() {
            let number = all.len();
            let commands = step.commands.trim_end();
            let (stays, wait) = if run.stays || commands.ends_with('&') {
                let stays = if run.stays { " &" } else { "" };
                (stays, format!("ready {number} || failed=$?\n"))
            } else {
                ("", String::new())
            };
            let _ = write!(
                script,
                "failed=0\n{{ {commands}{stays}\n}} > {number} 2>&1\n{wait}echo $failed > {number}.status\n"
            );
            all.push(LocatedStep {
                location: format!("{}:{}: {commands}", page.path.display(), block.line),
                step,
                run,
                is_last: at == last,
            });
        }
    }
    (script, all)
}

/// Writes a self-signed certificate for the coordinator's API.
fn certificate(folder: &Path) {
    let made = rcgen::generate_simple_self_signed(["mesh.example.com".to_owned()]).unwrap();
    std::fs::write(folder.join("api.pem"), made.cert.pem()).unwrap();
    std::fs::write(folder.join("api.key"), made.signing_key.serialize_pem()).unwrap();
}

/// Returns a command for Bash in new network, mount and PID namespaces. Every process that it starts
/// ends when it exits.
fn bash(folder: &Path) -> Command {
    let mut command = Command::new("timeout");
    // `unshare` ignores SIGTERM while it waits for its child.
    command.args(["--signal=KILL", TIMEOUT_SECONDS, "unshare"]);
    command.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
    ]);
    if !rustix::process::geteuid().is_root() {
        command.args(["--user", "--map-root-user"]);
    }
    let testbed = binary("parallax-testbed");
    let binaries = testbed.parent().unwrap();
    let path = std::env::var("PATH").unwrap();
    command
        .current_dir(folder)
        .env("PATH", format!("{}:{path}", binaries.display()))
        .env("REPOSITORY", root())
        .env("PARALLAX_CONFIG_DIR", folder.join("config"))
        .env("CARGO_TARGET_DIR", binaries.parent().unwrap())
        .env("PROFILE", binaries.file_name().unwrap())
        .arg("bash");
    command
}

#[test]
fn documented_commands_run() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    std::fs::create_dir(folder.join("pages")).unwrap();
    certificate(folder);
    let mut all = Vec::new();
    for page in pages(&["README.md", "docs"]) {
        let (text, steps) = script(&page);
        if !steps.is_empty() {
            let name = page.path.to_string_lossy().replace('/', "-");
            let script = folder.join("pages").join(&name).with_extension("sh");
            std::fs::write(&script, text).unwrap();
            all.push((script.with_extension(""), steps));
        }
    }
    let stage = root().join("tests/repo/documents/stage.sh");
    let staged = bash(folder).arg(stage).output().unwrap();
    let stderr = String::from_utf8_lossy(&staged.stderr);
    let mut problems = Vec::new();
    for (folder, steps) in all {
        for (number, located) in steps.iter().enumerate() {
            let read =
                |name: String| std::fs::read_to_string(folder.join(name)).unwrap_or_default();
            let (status, printed) = (read(format!("{number}.status")), read(number.to_string()));
            let step = &located.step;
            if let Some(problem) = step.problem(located.run, located.is_last, &status, &printed) {
                problems.push(format!(
                    "{}\n  {problem}; its output was:\n{printed}",
                    located.location
                ));
            }
        }
    }
    assert!(problems.is_empty(), "{stderr}\n{}", problems.join("\n\n"));
    assert!(staged.status.success(), "{stderr}");
}
