//! Compares the names of the tools that the two eras list.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use mcp::Listing;

use super::{OtherEra, has_succeeded};
use crate::report::Survey;

/// The number of missing tools that a finding names.
const MAX_NAMED: usize = 5;
const MAX_NAME_CHARS: usize = 64;

/// Two tool lists with different names, one from each era.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListDifference {
    /// The hash of the names in the modern era.
    pub modern: u64,
    /// The hash of the names in the legacy era.
    pub legacy: u64,
    /// The fault to report if each era keeps giving its list.
    pub fault: OtherEra,
}

/// Returns the hash by which a [`ListDifference`] identifies a list.
pub(super) fn identity(names: &BTreeSet<&str>) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(names)
}

/// Returns the names of the tools that a client gets, or `None` if the probe does not show them.
pub(super) fn names(survey: &Survey) -> Option<BTreeSet<&str>> {
    match &survey.listing {
        Some(Listing::Whole { tools, .. }) => {
            Some(tools.iter().filter_map(|it| it["name"].as_str()).collect())
        }
        Some(Listing::TooLarge) => None,
        // Clients request no list from a server that announces no tools.
        None => {
            (has_succeeded(&survey.report) && survey.report.tools.is_none()).then(BTreeSet::new)
        }
    }
}

/// Returns how the lists differ. The fault is that of the era whose list lacks tools. If both do, it
/// is that of the legacy era.
pub(super) fn compare(modern: &Survey, legacy: &Survey) -> Option<ListDifference> {
    let (modern, legacy) = (names(modern)?, names(legacy)?);
    let in_legacy = describe_missing(&legacy, &modern).map(OtherEra::Broken);
    let in_modern = || describe_missing(&modern, &legacy).map(OtherEra::HasMoreTools);
    Some(ListDifference {
        fault: in_legacy.or_else(in_modern)?,
        modern: identity(&modern),
        legacy: identity(&legacy),
    })
}

fn describe_missing(listed: &BTreeSet<&str>, other: &BTreeSet<&str>) -> Option<String> {
    let mut missing = other.difference(listed);
    let quote = |name: &&str| format!("`{}`", model::text::line(name, MAX_NAME_CHARS));
    let named: Vec<_> = missing.by_ref().take(MAX_NAMED).map(quote).collect();
    let rest = match missing.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    (!named.is_empty()).then(|| format!("its tool list lacks {}{rest}", named.join(", ")))
}
