//! Ranks the sections of the manual for a query, with BM25 and a bonus for titles.
//!
//! The crate `bm25` would save few lines, and depends on the unmaintained `fxhash` (RUSTSEC-2025-0057).

use std::collections::{BTreeMap, BTreeSet};

use super::sections::{Section, read_all};
use super::words::terms;

/// Further terms of a query are ignored.
const MAX_TERMS: usize = 12;
const MAX_HITS: usize = 20;
const EXCERPT_WORDS: usize = 36;
/// The number of words that an excerpt has before its first match.
const LEADING_WORDS: usize = 10;

/// BM25's `k1`, with its usual value: how soon repetitions of a term stop counting.
const SATURATION: f64 = 1.2;
/// BM25's `b`, with its usual value: how much a long section is discounted.
const LENGTH_WEIGHT: f64 = 0.75;
/// A term in a heading outweighs any number of mentions in the text.
const HEADING_WEIGHT: f64 = 4.0;
const PAGE_WEIGHT: f64 = 0.5;

/// The searchable text of the manual.
#[derive(Debug)]
pub struct ManualIndex {
    sections: Vec<Section>,
    /// For each term, the positions of the sections that have it, and its weight there.
    weights: BTreeMap<String, Vec<(usize, f64)>>,
}

/// A section that matches a query.
#[derive(Debug)]
pub struct Hit<'a> {
    pub(super) section: &'a Section,
    /// Words of the section, and whether each one matches.
    pub(super) excerpt: Vec<(&'a str, bool)>,
}

impl ManualIndex {
    /// Indexes the manual. `read` returns a file by its path below `docs`.
    pub fn new<'a>(read: impl Fn(&str) -> Option<&'a [u8]>) -> Self {
        let sections = read_all(read);
        let total_bytes: usize = sections.iter().map(|section| section.text.len()).sum();
        let mean_bytes = total_bytes.max(1) as f64 / sections.len().max(1) as f64;

        let mut weights = BTreeMap::<String, Vec<(usize, f64)>>::new();
        for (position, section) in sections.iter().enumerate() {
            for (term, weight) in weigh(section, mean_bytes) {
                weights.entry(term).or_default().push((position, weight));
            }
        }
        Self { sections, weights }
    }

    /// Returns the best sections first.
    #[must_use]
    pub fn search(&self, query: &str) -> Vec<Hit<'_>> {
        let wanted = self.query_terms(query);

        let mut matches = BTreeMap::<usize, (f64, f64)>::new();
        for found in wanted.iter().filter_map(|term| self.weights.get(term)) {
            let rarity = (1.0 + self.sections.len() as f64 / found.len() as f64).ln();
            for (position, weight) in found {
                let (score, coverage) = matches.entry(*position).or_default();
                *score += rarity * weight;
                *coverage += rarity;
            }
        }

        // The coverage favours a section that has every term.
        let scores = matches.into_iter();
        let mut ranked = Vec::from_iter(
            scores.map(|(position, (score, coverage))| (position, score * coverage)),
        );
        ranked.sort_by(|(_, a), (_, b)| b.total_cmp(a));

        let best = ranked.into_iter().take(MAX_HITS);
        Vec::from_iter(best.map(|(position, _)| {
            let section = &self.sections[position];
            Hit {
                section,
                excerpt: excerpt(&section.text, &wanted),
            }
        }))
    }

    /// Returns the terms of a query. The parts of a known name such as `tls_timeout` are left out.
    fn query_terms(&self, query: &str) -> BTreeSet<String> {
        let words = query.split_whitespace().flat_map(|word| {
            let is_name = |term: &String| term.contains('_') && self.weights.contains_key(term);
            let names = Vec::from_iter(terms(word).filter(is_name));
            if names.is_empty() {
                terms(word).collect()
            } else {
                names
            }
        });
        words.take(MAX_TERMS).collect()
    }
}

/// Returns the weight of each term of a section.
fn weigh(section: &Section, mean_bytes: f64) -> BTreeMap<String, f64> {
    let mut weights = BTreeMap::<String, f64>::new();
    for term in terms(&section.text) {
        *weights.entry(term).or_default() += 1.0;
    }

    let length = 1.0 - LENGTH_WEIGHT + LENGTH_WEIGHT * section.text.len() as f64 / mean_bytes;
    for count in weights.values_mut() {
        *count = *count * (SATURATION + 1.0) / (*count + SATURATION * length);
    }

    for (title, weight) in [
        (&section.heading, HEADING_WEIGHT),
        (&section.page, PAGE_WEIGHT),
    ] {
        let own = BTreeSet::from_iter(terms(title));
        // A short title is more about each of its words.
        let bonus = weight * (1.0 + 1.0 / own.len() as f64) / 2.0;
        for term in own {
            *weights.entry(term).or_default() += bonus;
        }
    }
    weights
}

/// Returns a part of the first line that has the most terms of the query.
fn excerpt<'a>(text: &'a str, wanted: &BTreeSet<String>) -> Vec<(&'a str, bool)> {
    let count = |line: &&str| {
        BTreeSet::from_iter(terms(line))
            .intersection(wanted)
            .count()
    };
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let line = lines.rev().max_by_key(count).unwrap_or_default();

    let mut words = Vec::from_iter(line.split_whitespace().map(|word| (word, count(&word) > 0)));
    let first_match = words.iter().position(|(_, is_match)| *is_match);
    let start = first_match.unwrap_or(0).saturating_sub(LEADING_WORDS);
    if start > 0 {
        words.splice(..start, [("…", false)]);
    }
    if words.len() > EXCERPT_WORDS {
        words.splice(EXCERPT_WORDS.., [("…", false)]);
    }
    words
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn read_docs(folder: &Path, prefix: &str, files: &mut BTreeMap<String, Vec<u8>>) {
        for entry in std::fs::read_dir(folder).unwrap().map(Result::unwrap) {
            let name = format!("{prefix}{}", entry.file_name().display());
            if entry.path().is_dir() {
                read_docs(&entry.path(), &format!("{name}/"), files);
            } else if entry
                .path()
                .extension()
                .is_some_and(|ending| ending == "md")
            {
                files.insert(name, std::fs::read(entry.path()).unwrap());
            }
        }
    }

    #[test]
    fn questions_find_their_sections_in_the_manual() {
        let mut files = BTreeMap::new();
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
        read_docs(&docs, "", &mut files);
        let index = ManualIndex::new(|path| files.get(path).map(Vec::as_slice));

        for (query, expected) in [
            ("reverse proxy", "operations/reverse-proxy.md#"),
            ("Reverse proxies?", "operations/reverse-proxy.md#"),
            (
                "lost admin key",
                "operations/troubleshooting.md#the-admin-key-is-lost",
            ),
            (
                "I lost my admin key.",
                "operations/troubleshooting.md#the-admin-key-is-lost",
            ),
            ("How do I upgrade?", "operations/upgrading.md#"),
            ("disk full", "operations/"),
            ("ParallaxAgentClock", "runbooks/ParallaxAgentClock.md"),
        ] {
            let url = &index.search(query)[0].section.url;
            assert!(url.contains(expected), "{query}: {url}");
        }

        let hits = index.search("tls_timeout");
        assert!(
            hits.iter()
                .all(|hit| hit.section.text.contains("tls_timeout"))
        );
        assert!(
            hits.iter()
                .any(|hit| hit.section.url.contains("failure-reasons.md"))
        );

        for path in files.keys() {
            let start = format!("/ui/manual/{path}#");
            let mut urls = index.sections.iter().map(|section| &section.url);
            assert!(
                urls.any(|url| url.starts_with(&start)),
                "no link leads to {path}"
            );
        }
    }

    #[test]
    fn excerpt_marks_the_matches_in_the_best_line() {
        let text = b"# Keys\nA key opens.\n\nRotate the `keys` often.\n\n[loop](README.md)";
        let index = ManualIndex::new(|_| Some(&text[..]));

        let hits = index.search("rotating a key");
        let expected = [
            ("Rotate", true),
            ("the", false),
            ("keys", true),
            ("often.", false),
        ];
        assert_eq!((hits.len(), &hits[0].excerpt[..]), (1, &expected[..]));
    }

    #[test]
    fn query_without_a_known_word_finds_nothing() {
        let index = ManualIndex::new(|_| Some(&b"# Keys\nThe text."[..]));
        for query in [
            "",
            "the",
            "-_-",
            "<script>",
            "é\u{0}ß",
            &"x ".repeat(100_000),
        ] {
            assert!(index.search(query).is_empty());
        }
        assert!(ManualIndex::new(|_| None).search("keys").is_empty());
    }
}
