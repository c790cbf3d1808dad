//! Links between pages.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use crate::documents::page::{Page, pages, root};

/// Returns the file and anchor that a link points to, or `None` for an external link.
fn target(page: &Page, link: &str) -> Option<(PathBuf, String)> {
    if link.contains("://") || link.starts_with("mailto:") {
        return None;
    }
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    if path.is_empty() {
        return Some((page.path.clone(), anchor.to_owned()));
    }
    let mut whole = page.path.parent().unwrap().to_owned();
    for part in Path::new(path).components() {
        match part {
            Component::ParentDir => assert!(whole.pop(), "{link} leaves the repository"),
            Component::CurDir => {}
            part => whole.push(part),
        }
    }
    Some((whole, anchor.to_owned()))
}

#[test]
fn links_resolve() {
    let places = [
        "README.md",
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "docs",
        "deploy",
        "tests/README.md",
    ];
    let known = pages(&[&places[..], &["benches"]].concat());
    let known: BTreeMap<&Path, &Page> = known
        .iter()
        .map(|page| (page.path.as_path(), page))
        .collect();
    let mut dead = Vec::new();
    let mut count = 0;
    for page in known
        .values()
        .filter(|page| !page.path.starts_with("benches"))
    {
        for link in &page.links {
            let Some((path, anchor)) = target(page, link) else {
                continue;
            };
            count += 1;
            let there = known.get(path.as_path());
            let has_anchor = there.is_none_or(|there| there.anchors.contains(&anchor));
            if !root().join(&path).exists() || !(anchor.is_empty() || has_anchor) {
                dead.push(format!("{}: {link}", page.path.display()));
            }
        }
    }
    assert!(dead.is_empty(), "broken links:\n{}", dead.join("\n"));
    assert!(count > 100, "{count}");
}

/// Every page can be reached by following links from the README or from the docs index.
#[test]
fn every_page_is_reachable() {
    let all = pages(&["README.md", "docs"]);
    let mut next = ["README.md", "docs/README.md"].map(PathBuf::from).to_vec();
    let mut reached: BTreeSet<PathBuf> = next.iter().cloned().collect();
    while let Some(path) = next.pop() {
        for page in all.iter().filter(|page| page.path == path) {
            let links = page.links.iter().filter_map(|link| target(page, link));
            next.extend(
                links
                    .map(|(path, _)| path)
                    .filter(|path| reached.insert(path.clone())),
            );
        }
    }
    let lost = all.iter().filter(|page| !reached.contains(&page.path));
    let lost: Vec<String> = lost.map(|page| page.path.display().to_string()).collect();
    assert!(
        lost.is_empty(),
        "no page links to these; add them to docs/README.md: {lost:?}"
    );
}
