//! Helps a user choose a tool to call.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Map, Value};

use crate::{Report, Step};

/// A trial call that takes this long gets a note.
const SLOW_CALL: Duration = Duration::from_secs(2);
const MAX_SUGGESTIONS: usize = 3;
/// Words in the names of tools that usually answer without their back end.
const LOCAL_WORDS: [&str; 10] = [
    "config",
    "configuration",
    "connections",
    "contexts",
    "echo",
    "help",
    "instructions",
    "ping",
    "settings",
    "version",
];

/// What a user needs to know about a listed tool. All text is untrusted and not yet escaped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ToolChoice {
    /// Name of the tool.
    pub name: String,
    /// Whether the server marks it with `readOnlyHint`.
    pub is_read_only: bool,
    /// The names of its required arguments.
    pub required: Vec<String>,
    /// A value for each of those whose schema has a default, an example or a list of values.
    pub example: Map<String, Value>,
}

impl ToolChoice {
    /// Reads an item of `tools/list`. Returns `None` if it has no name.
    #[must_use]
    pub fn of(tool: &Value) -> Option<Self> {
        let schema = &tool["inputSchema"];
        let required = schema["required"].as_array().into_iter().flatten();
        // A repeated name would copy its default each time.
        let mut seen = BTreeSet::new();
        let required = required
            .filter_map(Value::as_str)
            .filter(|name| seen.insert(*name));
        let required = Vec::from_iter(required.map(str::to_owned));
        let example = required.iter().filter_map(|name| {
            let value = ["/const", "/default", "/examples/0", "/enum/0"]
                .into_iter()
                .find_map(|pointer| schema["properties"][name].pointer(pointer))?;
            Some((name.clone(), value.clone()))
        });

        Some(Self {
            name: tool["name"].as_str()?.to_owned(),
            is_read_only: tool["annotations"]["readOnlyHint"] == true,
            example: example.collect(),
            required,
        })
    }

    /// Returns up to three read-only tools, starting with those that are easiest to call.
    #[must_use]
    pub fn suggest(tools: &[Value]) -> Vec<Self> {
        let callable = tools
            .iter()
            .filter(|tool| tool["execution"]["taskSupport"] != "required");
        let mut choices = Vec::from_iter(callable.filter_map(Self::of));
        choices.retain(|choice| choice.is_read_only);
        choices.sort_by_key(|choice| {
            let unknown = choice.required.len() - choice.example.len();
            (!choice.required.is_empty(), choice.seems_local(), unknown)
        });
        choices.truncate(MAX_SUGGESTIONS);
        choices
    }

    fn seems_local(&self) -> bool {
        let mut words = self.name.split(['_', '-', '.']);
        words.any(|word| LOCAL_WORDS.contains(&word))
    }
}

/// Returns a note about the slowest call of a trial, if a monitor should perhaps not repeat it.
#[must_use]
pub fn slow_call(report: &Report) -> Option<String> {
    let calls = report
        .steps
        .iter()
        .filter(|step| step.step == Step::ToolsCall);
    let slowest = calls.max_by_key(|step| step.total_us)?;
    let (tool, took) = (
        slowest.tool.as_ref()?,
        Duration::from_micros(slowest.total_us),
    );

    (took >= SLOW_CALL).then(|| {
        format!(
            "The call of {} took {:.1} s, so it may be costly for the server. Every agent repeats it in every probe; prefer a faster tool.",
            crate::text::line(tool, 64),
            took.as_secs_f64()
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn suggests_read_only_tools_that_are_easy_to_call() {
        let tool = |name, is_read_only, required: &[&str]| {
            json!({
                "name": name, "annotations": { "readOnlyHint": is_read_only },
                "inputSchema": { "required": required, "properties": { "kind": { "enum": ["table"] } } },
            })
        };
        let suggested = ToolChoice::suggest(&[
            tool("purge", false, &[]),
            tool("search", true, &["query"]),
            tool("describe", true, &["kind", "kind"]),
            tool("configuration_view", true, &[]),
            tool("pods_list", true, &[]),
        ]);

        let names = Vec::from_iter(suggested.iter().map(|choice| &choice.name));
        assert_eq!(names, ["pods_list", "configuration_view", "describe"]);
        assert_eq!(suggested[2].required, ["kind"]);
        assert_eq!(json!(suggested[2].example), json!({ "kind": "table" }));
    }
}
