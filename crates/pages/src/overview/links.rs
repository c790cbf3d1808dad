//! Links that change one parameter of the overview and keep the others.

use super::view::OverviewPage;
use super::{PAGE_SIZE, Selection};
use crate::format::encode;

impl OverviewPage<'_> {
    /// Returns `path` with the filters and the order, after setting the parameter `changed`.
    fn url(&self, path: &str, changed: &str, value: &str) -> String {
        let current = [
            ("q", &*self.query.q),
            ("verdict", &self.query.verdict),
            ("label", &self.query.label),
            ("sort", self.selection.sort.value()),
        ];
        let others = current.into_iter().filter(|(name, _)| *name != changed);
        let given = others
            .chain([(changed, value)])
            .filter(|(_, value)| !value.is_empty());
        let pairs = Vec::from_iter(given.map(|(name, value)| format!("{name}={}", encode(value))));
        if pairs.is_empty() {
            return path.to_owned();
        }
        format!("{path}?{}", pairs.join("&"))
    }

    /// Returns the link that filters by a verdict, or that removes this filter if it is active.
    pub(super) fn verdict_url(&self, verdict: &str) -> String {
        let is_active = self.query.verdict == verdict;
        self.url("/ui", "verdict", if is_active { "" } else { verdict })
    }

    /// Returns the link that also requires a label. One that has a comma can only be used alone.
    pub(super) fn label_url(&self, label: &str) -> String {
        if self.query.label.is_empty() || label.contains(',') {
            return self.url("/ui", "label", label);
        }
        self.url("/ui", "label", &format!("{},{label}", self.query.label))
    }

    /// Returns the target of the bulk actions, whose result links back to this view.
    pub(super) fn bulk_url(&self) -> String {
        self.url("/ui/bulk", "page", &self.query.page)
    }

    fn page_url(&self, page: usize) -> String {
        self.url("/ui", "page", &page.to_string())
    }

    pub(super) fn previous_url(&self) -> Option<String> {
        let skipped = self.selection.skipped;
        (skipped > 0).then(|| self.page_url(skipped / PAGE_SIZE))
    }

    pub(super) fn next_url(&self) -> Option<String> {
        let Selection {
            skipped, matched, ..
        } = *self.selection;
        (skipped + PAGE_SIZE < matched).then(|| self.page_url(skipped / PAGE_SIZE + 2))
    }
}
