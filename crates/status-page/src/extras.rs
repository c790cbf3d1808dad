//! What a page publishes in addition to its [`Page`], whose types cannot gain a field.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::{Component, Maintenance, Page, Text};

/// The additional parts of a page. Components and incidents are given by their identifiers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extras {
    /// The text below the title.
    pub description: Option<Text>,
    /// The `http` or `https` URL of the owner's website, and its host.
    pub link: Option<(String, String)>,
    /// Whether the file `logo` exists.
    pub has_logo: bool,
    /// The components for which only the login is checked.
    pub login_only: Vec<String>,
    /// The descriptions of components.
    pub descriptions: BTreeMap<String, Text>,
    /// The groups of components.
    pub groups: BTreeMap<String, Text>,
    /// The operators' texts about maintenance, by its start and end.
    pub announcements: BTreeMap<(Timestamp, Timestamp), Vec<Text>>,
    /// When maintenance was planned, by its start and end.
    pub planned_at: BTreeMap<(Timestamp, Timestamp), Timestamp>,
    /// The maintenance that was announced, and cancelled before its start.
    pub cancelled: Vec<Cancellation>,
    /// When a note of an incident was last corrected or withdrawn.
    pub revised: BTreeMap<String, Timestamp>,
    /// How much of each incident was not observed, if that is more than a restart takes.
    pub unobserved: BTreeMap<String, jiff::SignedDuration>,
}

/// Maintenance that will not take place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cancellation {
    /// The period as it was announced.
    pub period: Maintenance,
    /// When it was announced.
    pub published: Timestamp,
    /// When the page first lacked it.
    pub at: Timestamp,
}

impl Extras {
    /// Returns when a period was published: when it was planned, but at most [`Maintenance::NOTICE`]
    /// before its start.
    #[must_use]
    pub fn published(&self, period: &Maintenance, now: Timestamp) -> Timestamp {
        let planned_at = self.planned_at.get(&(period.from, period.until));
        period
            .announced(now)
            .max(planned_at.copied().unwrap_or_default())
    }

    /// Returns the components without a group, and then each group in the order of first use.
    pub(crate) fn grouped<'a>(
        &'a self,
        page: &'a Page,
    ) -> Vec<(Option<&'a Text>, Vec<&'a Component>)> {
        let mut all = vec![(None, Vec::new())];
        for component in &page.components {
            let group = self.groups.get(&component.id);
            match all.iter_mut().find(|(known, _)| *known == group) {
                Some((_, members)) => members.push(component),
                None => all.push((group, vec![component])),
            }
        }
        all
    }

    pub(crate) fn texts(&self, period: &Maintenance) -> &[Text] {
        self.announcements
            .get(&(period.from, period.until))
            .map_or(&[], Vec::as_slice)
    }

    /// Returns the fixed wording about a period, followed by the operators' texts.
    pub(crate) fn body(&self, period: &Maintenance) -> String {
        self.texts(period)
            .iter()
            .fold(period.body(), |body, text| format!("{body}\n{text}"))
    }
}
