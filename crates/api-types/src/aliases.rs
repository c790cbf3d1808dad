//! The second name of a monitor for which `parallax` chose a readable one.
//!
//! A label records the name that the monitor would have had otherwise. Users can write labels, so
//! the label counts only if the monitor's own URL gives that name.

use model::{MonitorDefinition, MonitorId, TargetUrl, hidden_url_fields};

use crate::names::short_name;

/// How a URL gives an alias.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AliasKind {
    /// [`MonitorId::of_url`], for a monitor that has the URL's short name. It identifies the URL.
    Hashed,
    /// The URL's short name, for a monitor that is named after a title. Many URLs share it.
    Short,
}

impl AliasKind {
    /// Every kind.
    pub const ALL: [Self; 2] = [Self::Hashed, Self::Short];

    /// Returns the only kind of alias that `name` can be.
    #[must_use]
    pub fn of(name: &MonitorId) -> Self {
        let is_hash =
            |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        match name.as_str().rsplit_once('-') {
            Some((_, suffix)) if is_hash(suffix) => Self::Hashed,
            Some(_) | None => Self::Short,
        }
    }

    /// Returns the key of the label that records the alias.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Hashed => "hashed_name",
            Self::Short => "parallax_short_name",
        }
    }

    /// Returns the alias of this kind of the monitor `id`, if it has one.
    #[must_use]
    pub fn read(self, id: &MonitorId, spec: &MonitorDefinition) -> Option<MonitorId> {
        let alias: MonitorId = spec.labels.get(self.label())?.parse().ok()?;
        let is_given_by_url = match self {
            Self::Hashed => {
                // A reader cannot hash a URL whose key is hidden. The coordinator has checked that label.
                let is_hidden = hidden_url_fields(spec).contains(&"/url");
                (is_hidden || alias == MonitorId::of_url(&spec.url)) && is_short_name(id, &spec.url)
            }
            Self::Short => is_short_name(&alias, &spec.url),
        };
        is_given_by_url.then_some(alias)
    }

    /// Records `alias` in a monitor's labels.
    pub fn write(self, spec: &mut MonitorDefinition, alias: &MonitorId) {
        spec.labels
            .insert(self.label().to_owned(), alias.to_string());
    }
}

/// Returns whether `name` is the short name of `url`, with or without a number.
fn is_short_name(name: &MonitorId, url: &TargetUrl) -> bool {
    let Some(suffix) = name.as_str().strip_prefix(&short_name(url)) else {
        return false;
    };
    let number = suffix.strip_prefix('-');
    suffix.is_empty() || number.is_some_and(|number| number.parse::<u32>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOCS: &str = "https://docs.example.com/mcp";
    const SIMILAR: &str = "https://docs.example.org/mcp";

    #[test]
    fn a_label_counts_only_if_the_url_gives_its_name() {
        let hashed = MonitorId::of_url(&DOCS.parse().unwrap()).to_string();
        for (id, url, alias, is_valid) in [
            ("docs", DOCS, hashed.as_str(), true),
            ("docs-2", DOCS, &hashed, true),
            ("docs", SIMILAR, &hashed, false),
            ("docs-copy", DOCS, &hashed, false),
            ("handbook-eu", DOCS, "docs", true),
            ("handbook-us", DOCS, "docs-2", true),
            ("handbook-eu", DOCS, "billing", false),
            ("handbook-eu", DOCS, "docs2", false),
        ] {
            let alias = alias.parse().unwrap();
            let kind = AliasKind::of(&alias);
            let mut spec = MonitorDefinition::new(url.parse().unwrap());
            kind.write(&mut spec, &alias);

            let found = kind.read(&id.parse().unwrap(), &spec);
            assert_eq!(found, is_valid.then_some(alias), "{id} {url}");
        }
    }
}
