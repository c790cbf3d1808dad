//! Helps a user choose a tool to call.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Map, Value};

use crate::{Report, Step};

/// A trial call that takes this long gets a note.
const SLOW_CALL: Duration = Duration::from_secs(2);
const MAX_SUGGESTIONS: usize = 3;
/// Words in the names of tools that usually answer without their back end, or that start a browser.
const LOCAL_WORDS: [&str; 34] = [
    "about",
    "browser",
    "capabilities",
    "config",
    "configuration",
    "connections",
    "contexts",
    "doc",
    "docs",
    "documentation",
    "echo",
    "example",
    "examples",
    "formats",
    "guide",
    "guidelines",
    "help",
    "info",
    "instructions",
    "options",
    "ping",
    "prompts",
    "readme",
    "reference",
    "screenshot",
    "settings",
    "supported",
    "syntax",
    "time",
    "tools",
    "toolsets",
    "types",
    "usage",
    "version",
];
/// Phrases in the first sentence of such a tool's description.
const LOCAL_PHRASES: [&str; 8] = [
    "built-in",
    "documentation",
    "help text",
    "how to",
    "list of supported",
    "list supported",
    "static",
    "this mcp server",
];
/// Verbs of tools that need a query, even if their schema does not require one.
const SEARCH_WORDS: [&str; 4] = ["find", "lookup", "query", "search"];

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

    /// Returns up to three read-only tools, starting with those that read data and are easy to call.
    #[must_use]
    pub fn suggest(tools: &[Value]) -> Vec<Self> {
        let callable = tools
            .iter()
            .filter(|tool| tool["execution"]["taskSupport"] != "required");
        let choices = callable.filter_map(|tool| Some((Self::of(tool)?, Purpose::of(tool))));
        let mut choices = Vec::from_iter(choices.filter(|(choice, _)| choice.is_read_only));

        choices.sort_by_key(|(choice, purpose)| {
            let unknown = choice.required.len() - choice.example.len();
            (
                *purpose == Purpose::Local,
                unknown,
                !choice.required.is_empty(),
                *purpose,
            )
        });
        let best = choices.into_iter().take(MAX_SUGGESTIONS);
        best.map(|(choice, _)| choice).collect()
    }
}

/// What a tool seems to do. The kinds that are best for a monitor come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    List,
    Other,
    Search,
    /// It returns help, settings or a fixed list.
    Local,
}

impl Purpose {
    fn of(tool: &Value) -> Self {
        let words = words_of(tool["name"].as_str().unwrap_or_default());
        let has_any = |known: &[&str]| words.split(' ').any(|word| known.contains(&word));
        let description = tool["description"]
            .as_str()
            .unwrap_or_default()
            .trim_start();
        let summary = description
            .split(['.', '\n'])
            .next()
            .unwrap_or_default()
            .to_lowercase();
        let is_local =
            has_any(&LOCAL_WORDS) || LOCAL_PHRASES.iter().any(|phrase| summary.contains(phrase));

        // Documentation is the data of a server that searches it.
        if has_any(&SEARCH_WORDS) && !has_any(&["browser", "tools"]) {
            Self::Search
        } else if is_local {
            Self::Local
        } else if has_any(&["list"]) {
            Self::List
        } else {
            Self::Other
        }
    }
}

/// Returns the words of a name in snake, kebab or camel case, in lower case and separated by spaces.
fn words_of(name: &str) -> String {
    let mut words = String::new();
    let mut follows_lower_case = false;
    for letter in name.chars() {
        if letter.is_uppercase() && follows_lower_case {
            words.push(' ');
        }
        words.push(if letter.is_alphanumeric() {
            letter.to_ascii_lowercase()
        } else {
            ' '
        });
        follows_lower_case = letter.is_lowercase();
    }
    words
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
        assert_eq!(names, ["pods_list", "describe", "search"]);
        assert_eq!(suggested[1].required, ["kind"]);
        assert_eq!(json!(suggested[1].example), json!({ "kind": "table" }));
    }

    #[test]
    fn prefers_a_tool_that_reads_data() {
        for (worse, description, better) in [
            ("tools_documentation", "", "n8n_list_workflows"),
            ("getServerInfo", "", "getOrders"),
            ("search_repositories", "", "list_namespaces"),
            (
                "list_regions",
                "Returns the list of supported regions.",
                "count_users",
            ),
            ("list_types", "", "search_docs"),
            ("browser_find", "", "get_status"),
        ] {
            let tools = [(worse, description), (better, "Reads. See the documentation.")].map(|(name, text)| {
                json!({ "name": name, "description": text, "annotations": { "readOnlyHint": true } })
            });
            assert_eq!(ToolChoice::suggest(&tools)[0].name, better);
        }
    }
}
