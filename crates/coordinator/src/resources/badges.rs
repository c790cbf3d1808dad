//! Warns if a renamed component of a status page gets another URL for its badge.

use model::monitor::FieldError;
use resource::{ComponentSpec, StatusPageSpec};
use status_page::slugs;

/// Returns a warning for each renamed component whose badge moves.
pub(super) fn moved_badges(before: &StatusPageSpec, after: &StatusPageSpec) -> Vec<FieldError> {
    let ids = |page: &StatusPageSpec| slugs(page.components.iter().map(|it| it.name.as_str()));
    let (old_ids, new_ids) = (ids(before), ids(after));
    let lost = before
        .components
        .iter()
        .zip(&old_ids)
        .filter(|(_, id)| !new_ids.contains(id));
    let warnings = lost.filter_map(|(old, old_id)| {
        let is_successor = |(new, id): (&ComponentSpec, &String)| {
            !old_ids.contains(id) && new.monitors.iter().any(|monitor| old.monitors.contains(monitor))
        };
        let index = after.components.iter().zip(&new_ids).position(is_successor)?;
        let detail = format!(
            "the new name moves the component's badge from badge/{old_id}.svg to badge/{}.svg; update the links to it",
            new_ids[index]
        );
        Some(FieldError::new(format!("/components/{index}/name"), detail))
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_name_with_another_identifier_moves_the_badge() {
        let page = |name: &str| {
            let page =
                json!({ "title": "T", "components": [{ "name": name, "monitors": ["docs"] }] });
            serde_json::from_value::<StatusPageSpec>(page).unwrap()
        };
        assert_eq!(moved_badges(&page("Docs"), &page("DOCS")), []);
        let warnings = moved_badges(&page("Docs"), &page("Docs search"));
        assert!(
            warnings[0]
                .detail
                .contains("badge/docs.svg to badge/docs-search.svg")
        );
    }
}
