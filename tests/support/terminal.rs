//! Runs `parallax` on a real pseudo-terminal.

use std::ffi::OsStr;
use std::process::Stdio;

use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::process::binary;

/// What starts the command.
#[derive(Debug, Clone, Copy)]
pub enum Caller {
    /// An interactive shell, as for a person.
    Person,
    /// A shell script.
    Script,
    /// Nothing else in the terminal's session, as with `docker run -t`.
    SessionLeader,
}

/// Runs `parallax LINE` on a terminal of 60 columns, types `answer`, and returns the screen.
pub async fn run(caller: Caller, variables: &[(&str, &OsStr)], line: &str, answer: &str) -> String {
    // Without `exit`, a shell would replace itself with its last command.
    let shell = match caller {
        Caller::Person => format!("bash --norc +o history -ic '\"$PARALLAX\" {line}; exit'"),
        Caller::Script => format!("\"$PARALLAX\" {line}; exit"),
        Caller::SessionLeader => format!("exec \"$PARALLAX\" {line}"),
    };
    let mut terminal = Command::new("script")
        .args([
            "-qc",
            &format!("stty cols 60 rows 24; {shell}"),
            "/dev/null",
        ])
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .env("PARALLAX", binary("parallax"))
        .envs(variables.iter().copied())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();

    // The input stays open, because `script` otherwise waits for an unread answer to be consumed.
    let mut keyboard = terminal.stdin.take().unwrap();
    keyboard
        .write_all(format!("{answer}\n").as_bytes())
        .await
        .unwrap();
    String::from_utf8(terminal.wait_with_output().await.unwrap().stdout).unwrap()
}
