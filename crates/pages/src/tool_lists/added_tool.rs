//! Shows everything that a model would read about a new tool.

use askama::Template;
use askama::filters::HtmlSafe;
use model::ToolFinding;
use serde_json::Value;

use super::text_diff::shown;
use crate::format::Text as _;

/// The whole definition has any further inputs.
const MAX_INPUTS: usize = 50;

#[derive(Template)]
#[template(path = "parts/added_tool.html")]
pub(crate) struct AddedTool<'a> {
    pub(super) tool: &'a Value,
    pub(super) findings: &'a [ToolFinding],
}

impl HtmlSafe for AddedTool<'_> {}

fn text(value: &Value) -> String {
    shown(&Vec::from_iter(
        value.as_str().unwrap_or_default().split_ascii_whitespace(),
    ))
}

impl AddedTool<'_> {
    fn description(&self) -> String {
        text(&self.tool["description"])
    }

    /// Returns the name of each input, its type and whether it is required, and its description.
    fn inputs(&self) -> Vec<(String, String, String)> {
        let schema = &self.tool["inputSchema"];
        let required = schema["required"].as_array().map_or(&[][..], Vec::as_slice);
        let inputs = schema["properties"].as_object().into_iter().flatten();
        let inputs = inputs.take(MAX_INPUTS).map(|(name, input)| {
            let need = if required.iter().any(|it| it == name) {
                "required"
            } else {
                "optional"
            };
            let kind = format!("{need} {}", text(&input["type"]));
            (name.cut(128), kind, text(&input["description"]))
        });
        inputs.collect()
    }

    fn definition(&self) -> String {
        shown(&[&self.tool.to_string()])
    }
}
