//! Finds the scripts and style sheets that a browser would load for a document.
//!
//! The tokenizer's default emitter stores every attribute and parse error, which can take a hundred
//! times the document's size. [`Scanner`] stores only a few attributes of the current tag.

use std::collections::BTreeMap;

use html5gum::emitters::callback::{Callback, CallbackEmitter, CallbackEvent};
use html5gum::{Span, Tokenizer};

use super::imports::{self, ImportMap};

/// The attributes that decide what a tag loads.
const ATTRIBUTES: [&str; 6] = ["crossorigin", "href", "nomodule", "rel", "src", "type"];

/// What a browser uses an asset as.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Destination {
    Script,
    Module,
    Style,
}

/// The cross-origin mode of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Mode {
    NoCors,
    Cors,
    CorsWithCredentials,
}

/// How a browser loads an asset, which decides the response headers that it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Loading {
    pub(super) destination: Destination,
    pub(super) mode: Mode,
}

impl Loading {
    pub(super) const MODULE: Self = Self {
        destination: Destination::Module,
        mode: Mode::Cors,
    };
}

/// A URL as the document spells it.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reference {
    /// The document's base, which applies to the assets after it.
    Base(String),
    Asset(String, Loading),
    /// A module that a script is expected to import.
    Preload(String),
}

/// Returns the first `limit` references, in the document's order.
pub(super) fn references(html: &str, limit: usize) -> Vec<Reference> {
    let mut emitter = CallbackEmitter::new(Scanner::default());
    // Markup in an inline script would otherwise count as tags.
    emitter.naively_switch_states(true);
    let found = Tokenizer::new_with_emitter(html, emitter).flatten();
    found.flatten().take(limit).collect()
}

/// Turns the tokenizer's events into references.
#[derive(Default)]
struct Scanner {
    tag: Tag,
    /// The attribute that the next value belongs to, unless that value is ignored.
    open_attribute: Option<&'static str>,
    open_templates: usize,
    has_base: bool,
    /// Whether the next text is the content of an inline script.
    is_in_script: bool,
    import_map: ImportMap,
}

impl Callback<Vec<Reference>, ()> for Scanner {
    fn handle_event(&mut self, event: CallbackEvent<'_>, _: Span<()>) -> Option<Vec<Reference>> {
        match event {
            CallbackEvent::OpenStartTag { name } => {
                name.clone_into(&mut self.tag.name);
                self.tag.attributes.clear();
            }
            CallbackEvent::AttributeName { name } => {
                self.open_attribute = self.tag.add_attribute(name);
            }
            CallbackEvent::AttributeValue { value } => {
                let name = self.open_attribute.take()?;
                let value = String::from_utf8_lossy(value.trim_ascii());
                self.tag.attributes.insert(name, value.into_owned());
            }
            CallbackEvent::CloseStartTag { .. } => return Some(vec![self.finish_tag()?]),
            CallbackEvent::String { value } if self.is_in_script => {
                return Some(self.inline_script(value));
            }
            CallbackEvent::EndTag { name: b"template" } => {
                self.open_templates = self.open_templates.saturating_sub(1);
            }
            CallbackEvent::EndTag { .. } => self.is_in_script = false,
            CallbackEvent::String { .. }
            | CallbackEvent::Comment { .. }
            | CallbackEvent::Doctype { .. }
            | CallbackEvent::ProcessingInstruction { .. }
            | CallbackEvent::Error(_) => {}
        }
        None
    }
}

impl Scanner {
    /// Returns the modules that an inline script imports.
    fn inline_script(&mut self, source: &[u8]) -> Vec<Reference> {
        if self.tag.value("type").eq_ignore_ascii_case("importmap") {
            self.import_map.add(source);
        }
        if !self.tag.is_executed() {
            return Vec::new();
        }

        let urls = imports::specifiers(source)
            .into_iter()
            .filter_map(|specifier| self.import_map.resolve(specifier));
        urls.map(|url| Reference::Asset(url, Loading::MODULE))
            .collect()
    }

    /// Returns the reference of the start tag that has just ended.
    fn finish_tag(&mut self) -> Option<Reference> {
        let tag = &self.tag;
        let url = |name: &str| tag.attributes.get(name).cloned();
        self.open_templates += usize::from(tag.name == b"template");
        self.is_in_script = tag.name == b"script"
            && self.open_templates == 0
            && !tag.attributes.contains_key("src");

        match tag.name.as_slice() {
            _ if self.open_templates > 0 => None,
            b"base" if !self.has_base => {
                let href = url("href")?;
                self.has_base = true;
                Some(Reference::Base(href))
            }
            b"script" if tag.is_executed() => Some(Reference::Asset(url("src")?, tag.loading())),
            b"link" if tag.has_relation("stylesheet") => {
                Some(Reference::Asset(url("href")?, tag.loading()))
            }
            b"link" if tag.has_relation("modulepreload") => url("href").map(Reference::Preload),
            _ => None,
        }
    }
}

/// A start tag with its [`ATTRIBUTES`].
#[derive(Default)]
struct Tag {
    name: Vec<u8>,
    attributes: BTreeMap<&'static str, String>,
}

impl Tag {
    /// Adds an empty attribute and returns its name. Returns `None` if the attribute does not
    /// matter or is repeated, because browsers use the first.
    fn add_attribute(&mut self, name: &[u8]) -> Option<&'static str> {
        let name = ATTRIBUTES
            .into_iter()
            .find(|known| known.as_bytes() == name)?;
        if self.attributes.contains_key(name) {
            return None;
        }
        self.attributes.insert(name, String::new());
        Some(name)
    }

    fn value(&self, name: &str) -> &str {
        self.attributes.get(name).map_or("", String::as_str)
    }

    fn is_executed(&self) -> bool {
        let kind = self.value("type").to_ascii_lowercase();
        let is_classic =
            kind.is_empty() || kind.ends_with("javascript") || kind.ends_with("ecmascript");
        kind == "module" || (is_classic && !self.attributes.contains_key("nomodule"))
    }

    fn loading(&self) -> Loading {
        let destination = if self.name == b"link" {
            Destination::Style
        } else if self.value("type").eq_ignore_ascii_case("module") {
            Destination::Module
        } else {
            Destination::Script
        };
        let mode = match self.attributes.get("crossorigin") {
            Some(value) if value.eq_ignore_ascii_case("use-credentials") => {
                Mode::CorsWithCredentials
            }
            None if destination != Destination::Module => Mode::NoCors,
            Some(_) | None => Mode::Cors,
        };
        Loading { destination, mode }
    }

    fn has_relation(&self, wanted: &str) -> bool {
        let mut relations = self.value("rel").split_ascii_whitespace();
        relations.any(|relation| relation.eq_ignore_ascii_case(wanted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values follow the HTML standard, §13.2.2 "Parse errors".
    #[test]
    fn recovers_from_parse_errors_as_browsers_do() {
        for (html, expected) in [
            ("<script SRC=a src=b></script>", vec!["a"]),
            ("<script src src=b></script>", vec![""]),
            ("<script src title=b></script>", vec![""]),
            ("<script src=a'b></script>", vec!["a'b"]),
            ("<a b=x'''><link/rel='stylesheet'href=a>", vec!["a"]),
            ("</p src=a><script></script src=b>", vec![]),
            ("<script nomodule src=a></script><script src=b>", vec!["b"]),
            ("<script src=a", vec![]),
        ] {
            let urls = references(html, 9).into_iter().map(|reference| {
                let Reference::Asset(url, _) = reference else {
                    panic!("{reference:?}")
                };
                url
            });
            assert_eq!(Vec::from_iter(urls), expected, "{html}");
        }
    }
}
