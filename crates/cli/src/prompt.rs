//! Asks a person at a terminal a question.

use std::io::IsTerminal as _;

use rustix::process::{getpid, getsid};
use rustix::termios::tcgetpgrp;

/// Returns whether a question could be shown and answered, which is also true in some scripts.
pub(crate) fn can_ask() -> bool {
    std::io::stdin().is_terminal()
        && std::io::stderr().is_terminal()
        && std::env::var_os("CI").is_none()
}

/// Returns whether all three streams are a terminal, outside of CI. Scripts can have one too.
pub(crate) fn has_terminal() -> bool {
    can_ask() && std::io::stdout().is_terminal()
}

/// Returns whether a person typed this command, and can therefore answer a question.
///
/// An interactive shell makes each command the leader of the foreground process group. A script's
/// commands stay in the script's group, and the command of `docker run -t` also leads the session.
pub(crate) fn is_person_typing() -> bool {
    let process = getpid();
    has_terminal()
        && tcgetpgrp(std::io::stdin()) == Ok(process)
        && getsid(None).is_ok_and(|leader| leader != process)
}

/// Returns whether the answer is yes. Returns `false` without asking unless a person is typing.
pub(crate) fn confirm(question: &str) -> bool {
    is_person_typing() && confirm_even_in_script(question)
}

/// Like [`confirm`], for the safeguards that scripts on a terminal have always had, and may rely on.
pub(crate) fn confirm_even_in_script(question: &str) -> bool {
    if !can_ask() {
        return false;
    }

    crate::style::eprint(&format!("{question} [y/N] "));
    let answer = std::io::stdin().lines().next();
    matches!(answer, Some(Ok(answer)) if answer.trim().starts_with(['y', 'Y']))
}
