//! The monitors that each component of a page has, or had.

use std::collections::{BTreeMap, BTreeSet};

use resource::StatusPageSpec;
use serde::{Deserialize, Serialize};
use verdict::Ms;

use super::DAY;

/// A monitor that has left is remembered for the longest history that a page can show.
const RETENTION: Ms = 366 * DAY;

/// The monitors of one page by component name, each with the time at which it left. A component
/// therefore keeps its history when a monitor is replaced. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members(BTreeMap<String, BTreeMap<String, Option<Ms>>>);

impl Members {
    /// Applies the page's present spec. Returns `true` if the stored form has changed. Former
    /// members expire by `trusted`, which does not follow a jump of the clock.
    pub fn handle_spec(&mut self, spec: &StatusPageSpec, now: Ms, trusted: Ms) -> bool {
        let components = spec.components.iter().map(|component| {
            let known = self.of(&component.name);
            let known = known.map(|(name, left_at)| (name.to_owned(), left_at.unwrap_or(now)));
            let former = known.filter(|(_, left_at)| trusted < left_at + RETENTION);
            let mut monitors: BTreeMap<_, _> = former.map(|(name, at)| (name, Some(at))).collect();
            monitors.extend(component.monitors.iter().map(|id| (id.to_string(), None)));
            (component.name.clone(), monitors)
        });
        let new = Self(components.collect());
        std::mem::replace(self, new) != *self
    }

    /// Returns the monitors whose logs the page needs. A name can be repeated.
    pub fn monitors(&self) -> impl Iterator<Item = &str> {
        self.0.values().flat_map(|it| it.keys().map(String::as_str))
    }

    /// Returns the monitors that have left a component, which still shows their history.
    #[must_use]
    pub fn former(&self) -> BTreeSet<&str> {
        let all = self.0.values().flatten();
        let former = all.filter(|(_, left_at)| left_at.is_some());
        former.map(|(name, _)| name.as_str()).collect()
    }

    /// Removes a monitor's history from the components that it has left. Returns `false` if it has
    /// left none.
    pub fn remove_former(&mut self, monitor: &str) -> bool {
        let was_former = self.former().contains(monitor);
        for monitors in self.0.values_mut() {
            monitors.retain(|name, left_at| name != monitor || left_at.is_none());
        }
        was_former
    }

    /// Returns a component's monitors, each with the time at which it left.
    pub(super) fn of(&self, component: &str) -> impl Iterator<Item = (&str, Option<Ms>)> + use<'_> {
        let monitors = self.0.get(component).into_iter().flatten();
        monitors.map(|(name, left_at)| (name.as_str(), *left_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_monitor_that_moved_loses_its_history_only_in_the_component_that_it_left() {
        let members = |text: &str| serde_json::from_str::<Members>(text).unwrap();
        let mut page = members(r#"{"Docs": {"docs": null, "shop": 5}, "Shop": {"shop": null}}"#);
        assert_eq!(page.former(), BTreeSet::from(["shop"]));
        assert!(!page.remove_former("docs"));
        assert!(page.remove_former("shop"));
        assert_eq!(
            page,
            members(r#"{"Docs": {"docs": null}, "Shop": {"shop": null}}"#)
        );
    }
}
