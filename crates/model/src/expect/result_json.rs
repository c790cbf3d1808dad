//! Finds the JSON in a tool's result that a `json_path` reads.

use std::cell::OnceCell;

use serde_json::Value;

use super::JsonPath;
use super::budget::{Meter, OverLimit};
use super::large_text::LargeText;
use super::path::Json;
use crate::json::{self, Refused};
use crate::tool_result::wrapped_text;

/// A result whose text is parsed at most once, for all its assertions.
pub(super) struct ResultJson<'r> {
    pub(super) result: &'r Value,
    wrapped_text: Option<&'r str>,
    parsed: OnceCell<Option<Parsed<'r>>>,
}

enum Parsed<'r> {
    Tree(Value),
    Large(LargeText<'r>),
}

impl<'r> ResultJson<'r> {
    pub(super) fn new(result: &'r Value) -> Self {
        Self {
            result,
            wrapped_text: wrapped_text(result),
            parsed: OnceCell::new(),
        }
    }

    /// Returns the structured content, or else the first text that is JSON. If the structured content
    /// only wraps the text, returns the text's JSON, unless `path` selects a value only in the wrapper.
    pub(super) fn document(
        &self,
        path: &JsonPath,
        meter: &Meter,
    ) -> Result<Option<Json<'_, 'r>>, OverLimit> {
        let structured = &self.result["structuredContent"];
        if structured.is_null() {
            return Ok(self.json_of_text());
        }
        let structured = Json::Tree(structured);
        if self.wrapped_text.is_none() {
            return Ok(Some(structured));
        }

        let inner = self.json_of_text();
        if !structured.has(path, meter)? {
            return Ok(inner);
        }
        match inner {
            Some(inner) if inner.has(path, meter)? => Ok(Some(inner)),
            Some(_) | None => Ok(Some(structured)),
        }
    }

    fn json_of_text(&self) -> Option<Json<'_, 'r>> {
        match self.parsed.get_or_init(|| self.parse_text()).as_ref()? {
            Parsed::Tree(tree) => Some(Json::Tree(tree)),
            Parsed::Large(text) => Some(Json::Text(text)),
        }
    }

    fn parse_text(&self) -> Option<Parsed<'r>> {
        // The result stays in memory, so both trees share one budget.
        let budget = json::BUDGET.saturating_sub(json::weight(self.result).0);
        let blocks = self.result["content"].as_array().into_iter().flatten();
        let texts = blocks.filter_map(|block| block["text"].as_str());
        let candidates = self.wrapped_text.map_or(usize::MAX, |_| 1);

        // Broken JSON must fail its assertions even if it is too large to parse.
        for text in texts.take(candidates).filter(|text| json::is_whole(text)) {
            match json::parse_within(text.as_bytes(), budget) {
                Ok(tree) => return Some(Parsed::Tree(tree)),
                Err(Refused::TooLarge) => return Some(Parsed::Large(LargeText::new(text, budget))),
                Err(Refused::Syntax) => {}
            }
        }
        None
    }
}
