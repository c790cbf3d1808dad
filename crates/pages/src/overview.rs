//! The list of monitors, and the selection of the ones on a page.

mod advice;
mod links;
pub(crate) mod row;
pub(crate) mod sort;
pub(crate) mod view;

use std::collections::BTreeMap;

use model::verdict::Verdict;
use serde::Deserialize;

use crate::state::{State, Stateful as _, Tone};
use sort::Sort;

/// Number of monitors on one page.
pub const PAGE_SIZE: usize = 50;

/// The states that monitors are counted and filtered by, in the order of the list. `None` is paused.
const GROUPS: [Option<Verdict>; 10] = [
    Some(Verdict::Outage),
    Some(Verdict::Partial),
    Some(Verdict::Regional),
    Some(Verdict::AuthWalled),
    Some(Verdict::RateLimited),
    Some(Verdict::Degraded),
    Some(Verdict::Unknown),
    Some(Verdict::Up),
    Some(Verdict::Maintenance),
    None,
];
const DEGRADED: usize = 5;
/// The groups before this index are problems.
const UP: usize = 7;

/// Returns a group's value of the `verdict` parameter.
fn value(group: Option<Verdict>) -> &'static str {
    group.map_or("paused", Verdict::as_str)
}

fn state(group: Option<Verdict>) -> State {
    group.map_or_else(|| Tone::Paused.named("Paused"), |verdict| verdict.shown())
}

/// The query parameters of the overview. An empty parameter matches all monitors.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Query {
    /// Words that must each occur in the name, the URL or a label's value, ignoring ASCII case.
    pub q: String,
    /// `problems`, `paused` or a verdict.
    pub verdict: String,
    /// Required labels as `NAME=VALUE` or `NAME`, separated by commas.
    pub label: String,
    /// Number of the page, from 1. The nearest page is shown for any other value.
    pub page: String,
}

/// What [`Query::select`] needs to know about every monitor.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    /// Name of the monitor.
    pub name: &'a str,
    /// URL of its target.
    pub url: &'a str,
    /// Its labels.
    pub labels: &'a BTreeMap<String, String>,
    /// Its verdict.
    pub verdict: Verdict,
    /// Whether it is paused.
    pub paused: bool,
}

impl Entry<'_> {
    fn group(&self) -> usize {
        let own = (!self.paused).then_some(self.verdict);
        GROUPS.iter().position(|group| *group == own).unwrap_or(0)
    }

    fn mentions(&self, word: &str) -> bool {
        let contains = |text: &str| {
            let mut windows = text.as_bytes().windows(word.len());
            windows.any(|part| part.eq_ignore_ascii_case(word.as_bytes()))
        };
        contains(self.name) || contains(self.url) || self.labels.values().any(|v| contains(v))
    }

    fn has_label(&self, label: &str) -> bool {
        match label.split_once('=') {
            Some((name, value)) => self
                .labels
                .get(name.trim())
                .is_some_and(|v| v == value.trim()),
            None => self.labels.contains_key(label.trim()),
        }
    }
}

/// The monitors on one page, and counts of all monitors.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// Names of at most [`PAGE_SIZE`] monitors, problems first.
    pub names: Vec<String>,
    counts: [usize; GROUPS.len()],
    matched: usize,
    /// Number of matching monitors on earlier pages.
    skipped: usize,
    sort: Sort,
}

impl Query {
    /// Counts, filters and sorts all monitors that the session may see, and returns one page.
    pub fn select<'a>(&self, entries: impl IntoIterator<Item = Entry<'a>>) -> Selection {
        self.select_by_key(entries.into_iter().map(|entry| (entry.group(), entry)))
    }

    /// Like [`Self::select`], in the order of the given keys and then of the names.
    fn select_by_key<'a>(&self, entries: impl Iterator<Item = (impl Ord, Entry<'a>)>) -> Selection {
        let (mut counts, mut matches) = ([0; GROUPS.len()], Vec::new());
        for (key, entry) in entries {
            counts[entry.group()] += 1;
            if self.matches(&entry) {
                matches.push((key, entry.name));
            }
        }
        matches.sort_unstable();
        let skipped = self.skipped(matches.len());
        let shown = matches.iter().skip(skipped).take(PAGE_SIZE);
        let names = shown.map(|(_, name)| (*name).to_owned()).collect();
        Selection {
            names,
            counts,
            matched: matches.len(),
            skipped,
            sort: Sort::default(),
        }
    }

    /// Like [`Self::select`], but reads only the names up to the end of the page. `counts` has the
    /// number of monitors by verdict and paused flag, and `names` returns their names in order.
    /// Returns `None` if the query has words or labels, which need every monitor.
    pub fn select_by_verdict<N: AsRef<str>, I: Iterator<Item = N>>(
        &self,
        counts: impl IntoIterator<Item = (Verdict, bool, usize)>,
        names: impl Fn(Verdict, bool) -> I,
    ) -> Option<Selection> {
        if !self.q.is_empty() || !self.label.is_empty() {
            return None;
        }
        let (mut selection, mut matching) = (Selection::default(), Vec::new());
        for (verdict, paused, count) in counts {
            let entry = Entry {
                name: "",
                url: "",
                labels: &BTreeMap::new(),
                verdict,
                paused,
            };
            selection.counts[entry.group()] += count;
            if self.matches(&entry) {
                selection.matched += count;
                matching.push((entry.group(), verdict, paused));
            }
        }
        selection.skipped = self.skipped(selection.matched);
        let mut first = Vec::new();
        for (group, verdict, paused) in matching {
            let names = names(verdict, paused).take(selection.skipped + PAGE_SIZE);
            first.extend(names.map(|name| (group, name)));
        }
        first.sort_by(|a, b| (a.0, a.1.as_ref()).cmp(&(b.0, b.1.as_ref())));
        let shown = first.iter().skip(selection.skipped).take(PAGE_SIZE);
        selection.names = shown.map(|(_, name)| name.as_ref().to_owned()).collect();
        Some(selection)
    }

    /// Returns how many of `matched` monitors are on earlier pages.
    fn skipped(&self, matched: usize) -> usize {
        let pages = matched.div_ceil(PAGE_SIZE).max(1);
        (self.page.parse().unwrap_or(1).clamp(1, pages) - 1) * PAGE_SIZE
    }

    fn matches(&self, entry: &Entry<'_>) -> bool {
        let has_verdict = match self.verdict.as_str() {
            "" => true,
            "problems" => entry.group() < UP,
            verdict => verdict == value(GROUPS[entry.group()]),
        };
        // A single label's value may itself contain a comma.
        let has_labels = || {
            let mut labels = self
                .label
                .split(',')
                .filter(|label| !label.trim().is_empty());
            labels.all(|label| entry.has_label(label)) || entry.has_label(&self.label)
        };
        has_verdict && has_labels() && self.q.split_whitespace().all(|word| entry.mentions(word))
    }

    fn is_filtered(&self) -> bool {
        !(self.q.is_empty() && self.verdict.is_empty() && self.label.is_empty())
    }
}
