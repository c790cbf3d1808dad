//! Describes the changes to a tool list in a few words.

use std::collections::BTreeMap;

use crate::contract::{Change, ChangeClass, Drift};
use crate::text::line;

/// Number of tools that are all named for one change.
const MAX_NAMES: usize = 4;
/// Number of distinct changes that a summary lists.
const MAX_CHANGES: usize = 4;

/// Returns the adjective for a class of change.
#[must_use]
pub const fn class_name(class: ChangeClass) -> &'static str {
    match class {
        ChangeClass::SecurityRelevant => "security-relevant",
        ChangeClass::Breaking | ChangeClass::Additive | ChangeClass::Cosmetic => class.as_str(),
    }
}

/// Returns one change with its tool and parameter, such as `search, input limit: a required
/// property was added`.
#[must_use]
pub fn change(change: &Change) -> String {
    describe(
        &line(change.tool.as_deref().unwrap_or("the server"), 64),
        change,
    )
}

fn describe(subject: &str, change: &Change) -> String {
    let mut segments = change.pointer.split('/').skip(1);
    let mut place = match segments.next() {
        Some("inputSchema") => ", input".to_owned(),
        Some("outputSchema") => ", output".to_owned(),
        Some(_) | None => String::new(),
    };
    let mut separator = ' ';
    while !place.is_empty() && segments.any(|segment| segment == "properties") {
        if let Some(name) = segments.next() {
            place.push(std::mem::replace(&mut separator, '.'));
            place += &name.replace("~1", "/").replace("~0", "~");
        }
    }
    format!("{subject}{}: {}", line(&place, 64), line(&change.what, 260))
}

/// Groups the changes that differ only in their tool, in the order of each group's first change.
#[must_use]
pub fn group_changes(changes: &[Change]) -> Vec<Vec<&Change>> {
    let mut groups: Vec<Vec<&Change>> = Vec::new();
    let mut positions = BTreeMap::new();
    for change in changes {
        let position = *positions
            .entry((change.class, &change.pointer, &change.what))
            .or_insert(groups.len());
        match groups.get_mut(position) {
            Some(group) => group.push(change),
            None => groups.push(vec![change]),
        }
    }
    groups
}

fn describe_group(group: &[&Change]) -> String {
    let mut names = Vec::from_iter(
        group
            .iter()
            .filter_map(|change| Some(line(change.tool.as_ref()?, 64))),
    );
    names.dedup();
    let subject = match names.as_slice() {
        [] | [_] => return change(group[0]),
        [others @ .., last] if names.len() <= MAX_NAMES => {
            format!("{} and {last}", others.join(", "))
        }
        [first, second, ..] => format!("{} tools (such as {first} and {second})", names.len()),
    };
    describe(&subject, group[0])
}

/// Lists the most severe changes, and counts the others.
#[must_use]
pub fn changes(drift: &Drift) -> String {
    // Many changes to one field must not displace the only change to another.
    let mut repeats = BTreeMap::new();
    let mut ranked = Vec::from_iter(group_changes(&drift.changes).into_iter().map(|group| {
        let count = repeats
            .entry((group[0].class, &group[0].pointer))
            .or_insert(0);
        *count += 1;
        (*count, group)
    }));
    ranked.sort_by_key(|(repeat, group)| (group[0].class, *repeat));
    ranked.truncate(MAX_CHANGES);

    let listed = ranked.iter().map(|(_, group)| group.len()).sum();
    let mut parts = Vec::from_iter(ranked.iter().map(|(_, group)| describe_group(group)));
    match (drift.total() as usize).saturating_sub(listed) {
        0 => {}
        1 => parts.push("and 1 more change".to_owned()),
        more => parts.push(format!("and {more} more changes")),
    }
    parts.join("; ")
}

/// Names the tools that have the most severe class of change, such as `the tools a and b`. Returns
/// `None` if no tool has one.
#[must_use]
pub fn changed_tools(drift: &Drift) -> Option<String> {
    let worst = drift.worst()?;
    let changes = drift.changes.iter().filter(|it| it.class == worst);
    let mut names: Vec<_> = changes.filter_map(|it| it.tool.as_deref()).collect();
    names.sort_unstable();
    names.dedup();
    let names: Vec<_> = names.into_iter().map(|name| line(name, 40)).collect();
    Some(match names.as_slice() {
        [] => return None,
        [only] => format!("the tool {only}"),
        [first, second] => format!("the tools {first} and {second}"),
        [first, second, third] => format!("the tools {first}, {second} and {third}"),
        [first, second, ..] => format!("the tools {first}, {second} and others"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(tool: Option<&str>, pointer: &str) -> Change {
        Change {
            class: ChangeClass::Breaking,
            tool: tool.map(str::to_owned),
            pointer: pointer.to_owned(),
            what: "x".to_owned(),
        }
    }

    #[test]
    fn names_the_tool_and_the_parameter() {
        for (pointer, expected) in [
            ("", "t: x"),
            ("/annotations/properties/a", "t: x"),
            ("/inputSchema/additionalProperties", "t, input: x"),
            (
                "/inputSchema/properties/properties/type",
                "t, input properties: x",
            ),
            (
                "/outputSchema/properties/a~1b/items/properties/c",
                "t, output a/b.c: x",
            ),
        ] {
            assert_eq!(change(&at(Some("t"), pointer)), expected);
        }
        assert_eq!(change(&at(None, "/instructions")), "the server: x");
    }

    #[test]
    fn counts_what_it_does_not_list() {
        let drift = Drift {
            breaking: 300,
            changes: ["e", "d", "c", "a", "a"].map(|it| at(Some(it), "")).into(),
            ..Drift::default()
        };
        assert_eq!(changes(&drift), "e, d, c and a: x; and 295 more changes");
        assert_eq!(changed_tools(&drift).unwrap(), "the tools a, c and others");
    }
}
