//! Asks a person at a terminal a question.

use std::io::IsTerminal as _;

/// Returns whether a person can answer.
pub(crate) fn is_possible() -> bool {
    std::io::stdin().is_terminal()
        && std::io::stderr().is_terminal()
        && std::env::var_os("CI").is_none()
}

/// Returns whether the answer is yes.
pub(crate) fn confirm(question: &str) -> bool {
    crate::style::eprint(&format!("{question} [y/N] "));
    let answer = std::io::stdin().lines().next();
    matches!(answer, Some(Ok(answer)) if answer.trim().starts_with(['y', 'Y']))
}
