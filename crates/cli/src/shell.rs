//! Writes the words of commands that a user can paste into a POSIX shell.

const MAX_WORD_CHARS: usize = 1000;

/// Quotes a word. Returns `None` if a terminal cannot show it unchanged.
pub(crate) fn quote(word: &str) -> Option<String> {
    if model::text::line(word, MAX_WORD_CHARS) != word {
        return None;
    }

    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.,:/=".contains(c);
    if word.starts_with(|c| c != '=') && word.chars().all(is_plain) {
        return Some(word.to_owned());
    }
    // Unlike double quotes, single quotes also stop history expansion.
    Some(format!("'{}'", word.replace('\'', r"'\''")))
}

/// Returns `--flag` with its quoted value, which cannot be mistaken for another option.
pub(crate) fn option(flag: &str, value: &str) -> Option<String> {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    Some(format!("--{flag}{separator}{}", quote(value)?))
}
