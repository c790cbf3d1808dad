//! Asks a person at a terminal a question.

use std::io::IsTerminal as _;

/// Returns whether a person can answer.
pub(crate) fn is_possible() -> bool {
    std::io::stdin().is_terminal()
        && std::io::stderr().is_terminal()
        && std::env::var_os("CI").is_none()
}

/// Returns whether a person can answer, and no program reads the output.
pub(crate) fn is_attended(output: crate::data_format::DataFormat) -> bool {
    is_possible() && std::io::stdout().is_terminal() && !output.is_json()
}

/// Returns whether the answer is yes.
pub(crate) fn confirm(question: &str) -> bool {
    crate::style::eprint(&format!("{question} [y/N] "));
    let answer = std::io::stdin().lines().next();
    matches!(answer, Some(Ok(answer)) if answer.trim().starts_with(['y', 'Y']))
}
