//! Recognises a short English text that begins as an error does.

const MAX_BYTES: usize = 1500;
/// Maximum number of lines, without the frames of a stack trace and the items of a list of causes.
const MAX_LINES: usize = 4;
/// Maximum number of words in a label such as `Jira API error:`.
const MAX_LABEL_WORDS: usize = 3;

/// Openings that report an error by themselves.
const OPENINGS: [&str; 19] = [
    "an error occurred",
    "an error has occurred",
    "an exception occurred",
    "an internal error occurred",
    "an unexpected error",
    "there was an error",
    "something went wrong",
    "internal server error",
    "service unavailable",
    "bad gateway",
    "connection refused",
    "connection failed",
    "connection timed out",
    "connect econnrefused",
    "getaddrinfo enotfound",
    "fetch failed",
    "request failed",
    "request timed out",
    "traceback (most",
];
/// Openings that precede the action that failed.
const INABILITIES: [&str; 7] = [
    "failed to ",
    "unable to ",
    "could not ",
    "couldn't ",
    "cannot connect",
    "can't connect",
    "cannot read propert",
];
/// Words after `Error` that make it a subject of a document.
const SUBJECTS: [&str; 8] = [
    "handling",
    "logging",
    "monitoring",
    "reporting",
    "tracking",
    "budgeting",
    "correcting",
    "grouping",
];
/// Words that make a label describe data, as in `Last error:`.
const DATA_WORDS: [&str; 15] = [
    "no", "last", "latest", "recent", "first", "top", "common", "found", "for", "of", "with",
    "matching", "fix", "standard", "example",
];
const LOG_LEVELS: [&str; 6] = ["debug", "info", "log", "warn", "warning", "error"];

/// Returns the start of `text` up to the end of the word that makes it an error.
pub(super) fn opening(text: &str) -> Option<&str> {
    if text.len() > MAX_BYTES {
        return None;
    }
    let is_ornament =
        |c: char| c.is_whitespace() || c == '*' || !(c.is_ascii() || c.is_alphanumeric());
    let words = text.trim_start_matches(is_ornament);
    let lower = words.to_ascii_lowercase();
    let is_question = lower.matches([':', '.', '?', '\n']).next() == Some("?");
    if is_question || is_list(&lower) {
        return None;
    }

    let length = phrase(&lower)
        .or_else(|| label(&lower))
        .or_else(|| failed_action(words))?;
    Some(&text[..text.len() - words.len() + length])
}

/// Returns whether a text starts with a log's level, and comes from a tool that reads logs or files.
/// Only the tool's name distinguishes such a line from a database's `ERROR: …`.
pub(super) fn is_log_line(tool: &str, text: &str) -> bool {
    let reads_logs = |word| ["log", "logs", "tail", "file"].contains(&word);
    text.starts_with("ERROR") && tool.split(['_', '-', '.']).any(reads_logs)
}

/// Returns whether a text can be an error's message, unlike `none` or a count.
pub(super) fn is_message(text: &str) -> bool {
    let first = text
        .trim_start()
        .split([',', '\n'])
        .next()
        .unwrap_or_default();
    let first = first
        .trim_end_matches(['.', ' ', '\r'])
        .to_ascii_lowercase();
    let is_absent = ["none", "null", "nil", "false", "no", "n/a"].contains(&first.as_str());
    let is_count =
        first.starts_with("0 ") || !first.contains(|c: char| c.is_alphabetic() || c == '{');
    !is_absent && !is_count
}

/// Returns whether the lines after the first belong to a log or a document.
fn is_list(text: &str) -> bool {
    let lines = text
        .lines()
        .filter(|line| line.starts_with(|c: char| !c.is_whitespace() && c != '-'));
    let is_entry = |line: &str| {
        let line = line.trim_start_matches('[');
        let word = line.split([' ', ':', ']']).next().unwrap_or_default();
        LOG_LEVELS.contains(&word) || line.starts_with(|c: char| c.is_ascii_digit() || c == '#')
    };
    lines.clone().count() > MAX_LINES || lines.skip(1).any(is_entry)
}

/// Matches `Something went wrong` and `Failed to connect`, and returns the length of the match.
fn phrase(text: &str) -> Option<usize> {
    // Finding nothing is an answer.
    let is_action = |rest: &str| !rest.starts_with("find ") && !rest.starts_with("locate ");
    let inability = INABILITIES
        .iter()
        .find(|start| text.strip_prefix(**start).is_some_and(is_action));
    let opening = OPENINGS.iter().find(|start| text.starts_with(**start));
    inability.or(opening).map(|start| start.trim_end().len())
}

/// Matches `Error: …`, `TypeError: …`, `HTTP error 503: …` and `Query failed: …`.
fn label(text: &str) -> Option<usize> {
    let (label, message) = text.split_once(':')?;
    let message = message
        .trim_start_matches('*')
        .strip_prefix(char::is_whitespace)?;
    let label = label.trim_end_matches(|c: char| c.is_ascii_digit() || " -()*".contains(c));
    let mut words = label.split(' ');

    let is_name = label.starts_with(char::is_alphabetic)
        && label
            .chars()
            .all(|c| c.is_alphanumeric() || " ._".contains(c))
        && words.clone().count() <= MAX_LABEL_WORDS
        && !words.any(|word| DATA_WORDS.contains(&word));
    let names_failure = ["error", "exception", "failed"]
        .iter()
        .any(|end| label.ends_with(end));
    // After `Failed:`, a number counts tests or jobs.
    let is_count = label.ends_with("failed") && message.starts_with(|c: char| c.is_ascii_digit());
    let is_status = matches!(
        message.split_whitespace().next().map(str::parse),
        Some(Ok(400..600_u16))
    );
    let is_cause = is_status || message.trim().is_empty() || (is_message(message) && !is_count);
    (is_name && names_failure && is_cause).then_some(label.len())
}

/// Matches `Error looking up notes` and `Error while reading`. Upper case would be a log's level.
fn failed_action(text: &str) -> Option<usize> {
    let line = text.lines().next()?;
    let rest = line
        .strip_prefix("Error ")
        .or(line.strip_prefix("error "))?;
    let rest = rest.trim_start_matches(|c: char| c.is_ascii_digit() || " -".contains(c));
    let word = rest.split([' ', ':']).next()?.to_ascii_lowercase();

    let is_action = match word.as_str() {
        "while" | "when" | "occurred" => true,
        "in" | "from" | "with" | "on" => line.contains(": "),
        verb => verb.ends_with("ing") && !SUBJECTS.contains(&verb),
    };
    is_action.then_some("Error".len())
}
