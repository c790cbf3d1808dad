//! Finds the scripts and style sheets that a browser would load for a document.

use html5gum::{DefaultEmitter, StartTag, Token, Tokenizer};

/// A URL as the document spells it.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reference {
    /// The document's base, which applies to the assets after it.
    Base(String),
    Asset(String),
    /// A module that a script is expected to import.
    Preload(String),
}

/// Returns the first `limit` references, in the document's order.
pub(super) fn references(html: &str, limit: usize) -> Vec<Reference> {
    let mut emitter = DefaultEmitter::default();
    // Markup in an inline script would otherwise count as tags.
    emitter.naively_switch_states(true);
    let mut open_templates = 0_usize;
    let mut has_base = false;
    let tokens = Tokenizer::new_with_emitter(html, emitter).flatten();
    let found = tokens.filter_map(|token| {
        if matches!(&token, Token::EndTag(tag) if tag.name == b"template") {
            open_templates = open_templates.saturating_sub(1);
        }
        let Token::StartTag(tag) = token else {
            return None;
        };
        open_templates += usize::from(tag.name == b"template");
        match tag.name.as_slice() {
            _ if open_templates > 0 => None,
            b"base" if !has_base => {
                let href = attribute(&tag, "href")?;
                has_base = true;
                Some(Reference::Base(href))
            }
            b"script" if is_executed(&tag) => attribute(&tag, "src").map(Reference::Asset),
            b"link" if has_relation(&tag, "stylesheet") => {
                attribute(&tag, "href").map(Reference::Asset)
            }
            b"link" if has_relation(&tag, "modulepreload") => {
                attribute(&tag, "href").map(Reference::Preload)
            }
            _ => None,
        }
    });
    found.take(limit).collect()
}

fn attribute(tag: &StartTag<()>, name: &str) -> Option<String> {
    let value = &tag.attributes.get(name.as_bytes())?.value;
    Some(String::from_utf8_lossy(value.trim_ascii()).into_owned())
}

fn is_executed(script: &StartTag<()>) -> bool {
    let kind = attribute(script, "type")
        .unwrap_or_default()
        .to_ascii_lowercase();
    let is_classic =
        kind.is_empty() || kind.ends_with("javascript") || kind.ends_with("ecmascript");
    kind == "module" || (is_classic && attribute(script, "nomodule").is_none())
}

fn has_relation(link: &StartTag<()>, wanted: &str) -> bool {
    let relations = attribute(link, "rel")
        .unwrap_or_default()
        .to_ascii_lowercase();
    relations
        .split_ascii_whitespace()
        .any(|relation| relation == wanted)
}
