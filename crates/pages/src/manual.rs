//! A page of the manual, rendered from its Markdown.

mod search;
mod sections;
mod words;

use askama::Template;
use pulldown_cmark::{Alignment, Event, Options, Parser, Tag, TagEnd};

use crate::format::{Moment as _, Number as _, Text as _};
use crate::state::Tone;
use crate::{Frame, Notice};
pub use search::{Hit, ManualIndex};

const PREFIX: &str = "/ui/manual/";

/// `GET /ui/manual/{path}`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "manual.html")]
pub struct ManualPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The content.
    pub article: &'a Article,
}

/// `GET /ui/manual?q=WORDS`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "manual_search.html")]
pub struct ManualSearchPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// What was typed.
    pub query: &'a str,
    /// The sections that match, best first.
    pub hits: &'a [Hit<'a>],
}

/// The content of a page of the manual.
#[derive(Debug)]
pub struct Article {
    title: String,
    html: String,
}

impl Article {
    /// Renders the file at `path` below `docs`. Its Markdown must be Parallax's own.
    #[must_use]
    pub fn new(path: &str, markdown: &str) -> Self {
        let source = Vec::from_iter(Parser::new_ext(markdown, Options::ENABLE_TABLES));
        let mut is_unlinked = false;
        let mut events = Vec::new();
        for (index, mut event) in source.iter().cloned().enumerate() {
            if let Event::Start(Tag::Heading { id, .. }) = &mut event {
                *id = Some(anchor(&heading(&source[index..])).into());
            } else if let Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) =
                &mut event
            {
                let Some(url) = resolve(path, dest_url) else {
                    is_unlinked = true;
                    continue;
                };
                *dest_url = url.into();
            } else if let Event::Start(Tag::Table(columns)) = &mut event {
                // Alignment needs inline styles, which the content security policy forbids.
                columns.fill(Alignment::None);
            } else if matches!(event, Event::Html(_))
                || (matches!(event, Event::End(TagEnd::Link | TagEnd::Image))
                    && std::mem::take(&mut is_unlinked))
            {
                continue;
            }
            events.push(event);
        }

        let mut html = String::new();
        pulldown_cmark::html::push_html(&mut html, events.into_iter());
        // What can scroll must be reachable by keyboard.
        let html = html
            .replace("<pre>", "<pre tabindex=\"0\">")
            .replace("<table>", "<table tabindex=\"0\">");
        Self {
            title: heading(&source),
            html,
        }
    }
}

/// Returns the text up to the end of the next heading.
fn heading(events: &[Event<'_>]) -> String {
    let mut heading = String::new();
    for event in events
        .iter()
        .take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))))
    {
        if let Event::Text(text) | Event::Code(text) = event {
            heading.push_str(text);
        }
    }
    heading
}

/// Returns the anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || matches!(letter, '-' | '_'));
    anchor
}

/// Returns the URL for a link on the page at `path`, or `None` if it leads into the source code.
fn resolve(path: &str, link: &str) -> Option<String> {
    if link.starts_with('#') || link.contains("://") {
        return Some(link.to_owned());
    }

    let mut segments = Vec::from_iter(path.split('/'));
    segments.pop();
    for segment in link.split('/') {
        if segment == ".." {
            segments.pop()?;
        } else {
            segments.push(segment);
        }
    }
    Some(format!("{PREFIX}{}", segments.join("/")))
}

#[cfg(test)]
mod tests {
    use super::Article;

    #[test]
    fn links_stay_within_the_manual() {
        let article = Article::new(
            "guides/alerts.md",
            "# Use `ack`, now\n<!-- run -->\n[code](../../deploy/a.yaml) [terms](../concepts.md#agent)",
        );

        assert_eq!(article.title, "Use ack, now");
        assert_eq!(
            article.html,
            "<h1 id=\"use-ack-now\">Use <code>ack</code>, now</h1>\n\
             <p>code <a href=\"/ui/manual/concepts.md#agent\">terms</a></p>\n"
        );
    }
}
