//! Text that an operator wrote for publication.

use std::collections::BTreeSet;
use std::fmt;

/// Text that every output format can carry. The renderers escape its markup.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Text(String);

impl Text {
    /// Copies `text`. Characters that XML forbids or that reorder the surrounding text become
    /// U+FFFD. Line feeds are preserved, and tabs become spaces.
    #[must_use]
    pub fn new(text: &str) -> Self {
        let clean = text.trim().chars().filter_map(|c| match c {
            '\r' => None,
            '\t' => Some(' '),
            '\n' | '\u{2028}' | '\u{2029}' => Some('\n'),
            '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}' => {
                Some(char::REPLACEMENT_CHARACTER)
            }
            c if c.is_control() => Some(char::REPLACEMENT_CHARACTER),
            c => Some(c),
        });
        Self(clean.collect())
    }

    /// Returns the text, unescaped.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns a distinct identifier for each name: its ASCII letters and digits in lower case, with a
/// hyphen between words. A repeated identifier gets the suffix `-2`, `-3` and so on.
pub fn slugs<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut taken = BTreeSet::new();
    let slug = |name: &str| {
        let words = name.split(|c: char| !c.is_ascii_alphanumeric());
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        let mut stem = words.join("-").to_ascii_lowercase();
        if stem.is_empty() {
            stem.push_str("component");
        }
        let (mut slug, mut number) = (stem.clone(), 1);
        while !taken.insert(slug.clone()) {
            number += 1;
            slug = format!("{stem}-{number}");
        }
        slug
    };
    names.into_iter().map(slug).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_control_characters_and_preserves_lines() {
        let text = Text::new(" a\0b\u{1b}[0m\r\n\tc\u{202e}d\u{ffff}é ");
        assert_eq!(text.as_str(), "a\u{fffd}b\u{fffd}[0m\n c\u{fffd}d\u{fffd}é");
    }

    #[test]
    fn slugs_are_distinct() {
        let names = [
            "Docs & Search",
            "docs/search",
            "docs search 2",
            "検索",
            "認証",
        ];
        let expected = [
            "docs-search",
            "docs-search-2",
            "docs-search-2-2",
            "component",
            "component-2",
        ];
        assert_eq!(slugs(names), expected);
    }
}
