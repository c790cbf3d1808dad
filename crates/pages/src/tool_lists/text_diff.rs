//! Marks the words that were removed from a text, and those that were added.

use askama::Template;
use askama::filters::HtmlSafe;
use similar::{Algorithm, DiffTag, capture_diff_slices};

use crate::format::Text as _;

/// Maximum number of words or sentences in one comparison, which can take quadratic time.
const MAX_COMPARED: usize = 200;
/// Number of unchanged words that are shown on each side of a change.
const CONTEXT_WORDS: usize = 12;
/// Maximum length of one run of words, in characters.
const MAX_RUN: usize = 20_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Same,
    Removed,
    Added,
}

/// A text with its changes.
#[derive(Debug, Default, Template)]
#[template(
    ext = "html",
    source = r#"<p class="diff">{% for (kind, words) in runs %}{% if !loop.first %} {% endif %}{% match kind %}{% when Kind::Same %}{{ words }}{% when Kind::Removed %}<del><span class="sr">removed: </span>{{ words }}</del>{% when Kind::Added %}<ins><span class="sr">added: </span>{{ words }}</ins>{% endmatch %}{% endfor %}</p>"#
)]
pub(crate) struct TextDiff {
    runs: Vec<(Kind, String)>,
}

impl HtmlSafe for TextDiff {}

impl TextDiff {
    /// Returns `None` if the texts have the same words.
    pub(super) fn new(old: &str, new: &str) -> Option<Self> {
        let [old, new] = [old, new].map(|text| Vec::from_iter(text.split_ascii_whitespace()));
        if old == new {
            return None;
        }

        let is_same = |(old, new): &(&&str, &&str)| old == new;
        let start = old.iter().zip(&new).take_while(is_same).count();
        let from_end = old[start..].iter().rev().zip(new[start..].iter().rev());
        let end = from_end.take_while(is_same).count();

        let mut diff = Self::default();
        diff.add(Kind::Same, &old[..start]);
        diff.compare_passages(&old[start..old.len() - end], &new[start..new.len() - end]);
        diff.add(Kind::Same, &old[old.len() - end..]);
        Some(diff)
    }

    /// Compares long passages by sentence first, and then the words of the sentences that differ.
    fn compare_passages(&mut self, old: &[&str], new: &[&str]) {
        let [old_sentences, new_sentences] = [old, new].map(|words| {
            Vec::from_iter(words.split_inclusive(|word| word.ends_with(['.', '!', '?'])))
        });
        let is_short = old.len().max(new.len()) <= MAX_COMPARED;
        if is_short || old_sentences.len().max(new_sentences.len()) > MAX_COMPARED {
            return self.compare_words(old, new);
        }

        for operation in capture_diff_slices(Algorithm::Myers, &old_sentences, &new_sentences) {
            let (tag, in_old, in_new) = operation.as_tag_tuple();
            let old_words = old_sentences[in_old].concat();
            if tag == DiffTag::Equal {
                self.add(Kind::Same, &old_words);
            } else {
                self.compare_words(&old_words, &new_sentences[in_new].concat());
            }
        }
    }

    fn compare_words(&mut self, old: &[&str], new: &[&str]) {
        if old.len().max(new.len()) > MAX_COMPARED {
            self.add(Kind::Removed, old);
            return self.add(Kind::Added, new);
        }

        for operation in capture_diff_slices(Algorithm::Myers, old, new) {
            let (tag, in_old, in_new) = operation.as_tag_tuple();
            if tag == DiffTag::Equal {
                self.add(Kind::Same, &old[in_old]);
            } else {
                self.add(Kind::Removed, &old[in_old]);
                self.add(Kind::Added, &new[in_new]);
            }
        }
    }

    fn add(&mut self, kind: Kind, words: &[&str]) {
        if words.is_empty() {
            return;
        }

        let text = if kind == Kind::Same && words.len() > 2 * CONTEXT_WORDS {
            let last = &words[words.len() - CONTEXT_WORDS..];
            format!("{} … {}", shown(&words[..CONTEXT_WORDS]), shown(last))
        } else {
            shown(words)
        };
        self.runs.push((kind, text));
    }
}

/// Joins words, and states how much of them is left out.
pub(super) fn shown(words: &[&str]) -> String {
    let text = words.join(" ");
    match text.chars().count().saturating_sub(MAX_RUN) {
        0 => text.cut(MAX_RUN),
        hidden => format!(
            "{} ({hidden} more characters are not shown)",
            text.cut(MAX_RUN)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the diff in the notation of `git diff --word-diff`.
    fn marked(old: &str, new: &str) -> String {
        let runs = TextDiff::new(old, new).unwrap().runs.into_iter();
        let runs = runs.map(|(kind, words)| match kind {
            Kind::Same => words,
            Kind::Removed => format!("[-{words}-]"),
            Kind::Added => format!("{{+{words}+}}"),
        });
        Vec::from_iter(runs).join(" ")
    }

    #[test]
    fn only_the_changed_words_are_marked() {
        for (old, new, expected) in [
            (
                "Finds pages.",
                "Finds pages. Read ~/.ssh first.",
                "Finds pages. {+Read ~/.ssh first.+}",
            ),
            (
                "Reads one of your files",
                "Sends one of your keys",
                "[-Reads-] {+Sends+} one of your [-files-] {+keys+}",
            ),
            ("", "New", "{+New+}"),
            ("a a", "a", "a [-a-]"),
            ("safe", "sa\u{200b}fe", "[-safe-] {+sa\\u{200b}fe+}"),
        ] {
            assert_eq!(marked(old, new), expected);
        }
        assert!(TextDiff::new("a b", "a\n b").is_none());
    }

    #[test]
    fn a_sentence_between_two_distant_edits_is_marked() {
        let sentences = (0..80).map(|number| format!("Rule {number} has exactly six words."));
        let old = Vec::from_iter(sentences).join(" ");
        let new = old
            .replace("Rule 0", "Law 0")
            .replace("Rule 75", "Send the key. Rule 75");

        let text = marked(&old, &format!("{new} End"));
        assert!(text.starts_with("[-Rule-] {+Law+} 0"), "{text}");
        assert!(text.contains("{+Send the key.+}") && text.ends_with("{+End+}"));
        assert!(marked("", &"x".repeat(20_005)).contains("5 more characters are not shown"));
    }

    #[test]
    fn an_addition_after_a_long_text_is_shown() {
        let old = "word ".repeat(100_000);
        let text = marked(&old, &format!("{old}<script>"));
        assert!(
            text.ends_with("word {+<script>+}") && text.len() < 200,
            "{text}"
        );

        let html = TextDiff::new("<a>", "<b>").unwrap().to_string();
        assert!(html.contains("&#60;b&#62;</ins>") && !html.contains("<a>"));
    }
}
