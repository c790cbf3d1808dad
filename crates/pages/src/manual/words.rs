//! Splits text into the terms that a search compares.

use rust_stemmers::{Algorithm, Stemmer};

/// Words that say nothing about the topic of a question.
const STOP_WORDS: [&str; 30] = [
    "a", "an", "and", "are", "be", "can", "do", "does", "for", "how", "i", "in", "is", "it", "me",
    "much", "my", "of", "on", "or", "should", "the", "this", "to", "we", "what", "when", "why",
    "will", "with",
];

/// Returns the stems of a text's words. A name such as `step_timeout` is a term, and so are its parts.
pub(super) fn terms(text: &str) -> impl Iterator<Item = String> {
    let stemmer = Stemmer::create(Algorithm::English);
    let is_joiner = |letter: char| matches!(letter, '_' | '-');
    text.split(move |letter: char| !letter.is_alphanumeric() && !is_joiner(letter))
        .map(move |word| word.trim_matches(is_joiner))
        .flat_map(move |word| {
            let name = word.contains(is_joiner).then_some(word);
            name.into_iter().chain(word.split(is_joiner))
        })
        .map(str::to_lowercase)
        .filter(|word| !word.is_empty() && !STOP_WORDS.contains(&word.as_str()))
        .map(move |word| stemmer.stem(&word.replace('-', "_")).into_owned())
}

#[cfg(test)]
mod tests {
    use super::terms;

    #[test]
    fn forms_of_a_word_have_one_term() {
        for forms in [
            "upgrade Upgrading upgrades upgraded",
            "proxy proxies",
            "address addresses",
            "key keys",
        ] {
            let mut found = Vec::from_iter(terms(forms));
            found.dedup();
            assert_eq!(found.len(), 1, "{found:?}");
        }
    }

    #[test]
    fn flag_and_setting_have_the_same_terms() {
        assert!(terms("--step-timeout").eq(terms("the `step_timeout`")));
        assert_eq!(terms("step_timeout").count(), 3);
    }
}
