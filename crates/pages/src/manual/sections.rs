//! Reads the manual as plain text, one section for each heading.

use std::collections::BTreeSet;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::{PREFIX, anchor, heading, resolve};

/// The text from one heading to the next.
#[derive(Debug)]
pub(super) struct Section {
    pub(super) url: String,
    /// The title of its page.
    pub(super) page: String,
    pub(super) heading: String,
    /// One line for each paragraph, list item, table row and line of code.
    pub(super) text: String,
}

/// Returns the sections of every page that links lead to from the front page.
pub(super) fn read_all<'a>(read: impl Fn(&str) -> Option<&'a [u8]>) -> Vec<Section> {
    let mut pending = vec!["README.md".to_owned()];
    let mut known = BTreeSet::from_iter(pending.clone());
    let mut sections = Vec::new();

    while let Some(path) = pending.pop() {
        let markdown = String::from_utf8_lossy(read(&path).unwrap_or_default());
        let events = Vec::from_iter(Parser::new_ext(&markdown, Options::ENABLE_TABLES));
        sections.extend(split(&path, &events));

        let linked = events.iter().filter_map(|event| linked_page(&path, event));
        pending.extend(linked.filter(|page| known.insert(page.clone())));
    }
    sections
}

fn linked_page(path: &str, event: &Event<'_>) -> Option<String> {
    let Event::Start(Tag::Link { dest_url, .. }) = event else {
        return None;
    };
    let url = resolve(path, dest_url)?;
    let file = url.strip_prefix(PREFIX)?.split('#').next()?;
    (file.rsplit('.').next() == Some("md")).then(|| file.to_owned())
}

fn split(path: &str, events: &[Event<'_>]) -> Vec<Section> {
    let is_heading = |event: &Event<'_>| matches!(event, Event::Start(Tag::Heading { .. }));
    let page = heading(events);

    let parts = events.chunk_by(|_, next| !is_heading(next));
    let sections = parts.filter(|part| is_heading(&part[0])).map(|part| {
        let heading = heading(part);
        Section {
            url: format!("{PREFIX}{path}#{}", anchor(&heading)),
            page: page.clone(),
            heading,
            text: body(part),
        }
    });
    sections.collect()
}

/// Returns the text after the first heading.
fn body(events: &[Event<'_>]) -> String {
    let events = events.iter();
    let events = events.skip_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))));

    let mut text = String::new();
    for event in events {
        if let Event::Text(words) | Event::Code(words) = event {
            text.push_str(words);
        } else if matches!(
            event,
            Event::SoftBreak | Event::InlineHtml(_) | Event::End(TagEnd::TableCell)
        ) {
            text.push(' ');
        } else if let Event::End(
            TagEnd::Paragraph | TagEnd::Item | TagEnd::TableHead | TagEnd::TableRow,
        ) = event
        {
            text.push('\n');
        }
    }
    text
}
