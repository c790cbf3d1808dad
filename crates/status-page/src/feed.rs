//! The Atom feed (RFC 4287).

use std::cmp::Reverse;

use askama::Template;
use jiff::Timestamp;

use crate::wording::{rfc3339, time};
use crate::{Cancellation, Error, Incident, Maintenance, Page};

#[derive(Template)]
#[template(path = "feed.xml")]
struct Feed<'a> {
    page: &'a Page,
    id: String,
    /// The page's URL, which may be relative to the feed.
    link: String,
    own_link: String,
    updated: String,
    entries: Vec<Entry>,
}

struct Entry {
    /// The fragment that identifies the entry on the page.
    anchor: String,
    title: String,
    published: Timestamp,
    updated: Timestamp,
    content: String,
}

/// Renders the feed, with one entry for each incident and each period of maintenance.
///
/// # Errors
/// Returns an error if a value cannot be formatted.
pub fn feed(page: &Page) -> Result<String, Error> {
    let incidents = page
        .incidents
        .iter()
        .map(|incident| incident_entry(page, incident));
    let maintenance = page
        .maintenance
        .iter()
        .map(|period| maintenance_entry(page, period));
    let cancelled = page
        .cancelled
        .iter()
        .map(|cancellation| cancellation_entry(page, cancellation));
    let mut entries: Vec<Entry> = incidents.chain(maintenance).chain(cancelled).collect();
    entries.sort_by_key(|entry| Reverse(entry.updated));
    let url = page.url.as_deref();
    let feed = Feed {
        page,
        id: url.map_or_else(
            || format!("urn:parallax:status:{}", page.name),
            str::to_owned,
        ),
        link: url.unwrap_or("./").to_owned(),
        own_link: format!("{}/feed.atom", url.unwrap_or(".").trim_end_matches('/')),
        updated: rfc3339(entries.first().map_or(page.updated, |entry| entry.updated)),
        entries,
    };
    feed.render()
}

fn incident_entry(page: &Page, incident: &Incident) -> Entry {
    let updates = incident.updates.iter().rev().map(|update| {
        let (label, body) = (update.kind.label(), update.kind.body());
        format!("{label} ({}): {body}", time(update.at))
    });
    let prefix = incident
        .resolved
        .map(|_| format!("{}: ", incident.ending()));
    let prefix = prefix.unwrap_or_default();
    Entry {
        anchor: format!("incident-{}", incident.id),
        title: format!("{prefix}{}", page.incident_title(incident)),
        published: incident.started,
        // Feed readers fetch an entry again only if this time changes.
        updated: incident.revised.unwrap_or_default().max(incident.updated()),
        content: updates.collect::<Vec<_>>().join("\n\n"),
    }
}

fn maintenance_entry(page: &Page, period: &Maintenance) -> Entry {
    let published = period.published(page.updated);
    let has_begun = period.from <= page.updated;
    Entry {
        anchor: format!("maintenance-{}", period.id()),
        title: page.maintenance_title(period),
        published,
        updated: if has_begun {
            period.from.max(published)
        } else {
            published
        },
        content: period.announcement(),
    }
}

/// Returns the entry that replaces the announcement. It has the same ID.
fn cancellation_entry(page: &Page, cancellation: &Cancellation) -> Entry {
    let period = &cancellation.period;
    Entry {
        anchor: format!("maintenance-{}", period.id()),
        title: format!("Cancelled: {}", page.maintenance_title(period)),
        published: cancellation.published,
        updated: cancellation.at,
        content: format!(
            "The maintenance from {} will not take place.",
            period.period()
        ),
    }
}
