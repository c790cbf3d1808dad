//! Validates the tool list and retains the definitions needed for tool calls.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use model::{CheckId, Client, Era, Reason, Step, json_schema};
use serde_json::Value;

use super::pages::{Pages, TYPESCRIPT_PAGES, pagination_loop};
use super::schema;
use crate::findings::Findings;
use crate::json_text::JsonText;
use crate::limits::{MAX_BODY_BYTES, MAX_READ_ONLY_CALLS, MAX_TOOLS};
use crate::param::{self, HeaderMirror};
use crate::reply::Fault;
use crate::valid_schemas::Schemas;

/// The number of tools beyond the first page that a finding names.
const MAX_LATER_NAMES: usize = 5;

/// The state of a tool list whose pages are being read.
#[derive(Debug, Default)]
pub(crate) struct Tools {
    /// The names of the tools that will be called.
    wanted: BTreeSet<String>,
    /// Whether to select read-only tools to call automatically.
    seeks_read_only: bool,
    /// The read-only tools selected so far.
    pub(crate) read_only: Vec<String>,
    /// The names of all listed tools.
    pub(crate) names: BTreeSet<String>,
    pub(crate) count: usize,
    definitions: BTreeMap<String, Definition>,
    name_bytes: usize,
    /// The [`order_hash`] of the first page.
    pub(crate) first_page: Option<u64>,
    /// The number of tools that are not on the first page.
    later_count: usize,
    /// The names of the first of them, for display.
    later_names: Vec<String>,
    pages: Pages,
}

/// The parts of a tool's definition that are needed to call it.
#[derive(Debug)]
pub(crate) struct Definition {
    /// The arguments to mirror into headers, or the reason that clients must ignore the tool.
    pub(crate) mirror: Result<HeaderMirror, String>,
    /// Whether the tool can only be called as a task (2025-11-25 basic/utilities/tasks).
    pub(crate) requires_task: bool,
    /// Whether the server marks it as read-only or idempotent.
    pub(crate) is_idempotent: bool,
    pub(crate) output_schema: Option<JsonText>,
}

/// Hashes the tool names on a page in order. Two different orders collide with a probability of 1
/// in 2⁶⁴.
pub(crate) fn order_hash(result: &Value) -> Option<u64> {
    let tools = result.get("tools")?.as_array()?;
    let mut hasher = DefaultHasher::new();
    for tool in tools {
        tool.get("name").and_then(Value::as_str).hash(&mut hasher);
    }
    Some(hasher.finish())
}

impl Tools {
    /// Creates an empty list that will retain the definitions of the `wanted` tools.
    pub(crate) fn new(wanted: impl IntoIterator<Item = String>, seeks_read_only: bool) -> Self {
        Self {
            wanted: wanted.into_iter().collect(),
            seeks_read_only,
            ..Self::default()
        }
    }

    /// Discards the pages, so that the list can be read again.
    pub(crate) fn restart(&mut self) {
        *self = Self::new(std::mem::take(&mut self.wanted), self.seeks_read_only);
    }

    /// Returns the definition of a tool that will be called, if it was listed.
    pub(crate) fn definition(&self, name: &str) -> Option<&Definition> {
        self.definitions.get(name)
    }

    /// Validates a page of `tools/list` and returns the cursor of the next one.
    pub(crate) fn page(
        &mut self,
        result: &Value,
        era: Era,
        findings: &mut Findings,
    ) -> Result<Option<String>, Fault> {
        let step = Step::ToolsList;
        self.pages.begin(step, result, era, findings)?;
        let Some(tools) = result.get("tools").and_then(Value::as_array) else {
            return Err(schema(
                CheckId::ListToolsArray,
                "the result has no `tools` array",
            ));
        };
        let tools = self.pages.items_to_add(tools);
        for tool in tools {
            self.tool(tool, era, findings)?;
        }
        self.first_page = self.first_page.or_else(|| order_hash(result));
        findings.pass(CheckId::ListToolsArray);
        findings.pass(CheckId::ListNames);
        self.pages.next(step, result, tools, era, findings)
    }

    /// Returns whether the latest page only repeated earlier tools, and so is not part of the list.
    pub(crate) const fn is_page_repeated(&self) -> bool {
        self.pages.is_repeat
    }

    /// Describes the tools that an application lacks if it reads only the first page.
    pub(crate) fn describe_later_tools(&self) -> Option<String> {
        let mut names = self.later_names.join(", ");
        match self.later_count - self.later_names.len() {
            _ if self.later_count == 0 => return None,
            0 => {}
            more => names = format!("{names} and {more} more"),
        }

        let mut detail = format!(
            "Codex reads only the first page of tools in the legacy era, and so lacks {names}; \
             return all tools on one page"
        );
        if self.pages.count > TYPESCRIPT_PAGES {
            detail =
                format!("{detail}; TypeScript 2.x clients give up after {TYPESCRIPT_PAGES} pages");
        }
        Some(detail)
    }

    fn tool(&mut self, tool: &Value, era: Era, findings: &mut Findings) -> Result<(), Fault> {
        let step = Step::ToolsList;
        let Some(name) = tool.get("name").and_then(Value::as_str) else {
            return Err(schema(CheckId::ListToolsArray, "a tool has no name"));
        };
        let shown = model::text::line(name, 64);
        if tool["inputSchema"]["type"] != "object" {
            let detail = format!("the inputSchema of tool {shown} does not have type `object`");
            return Err(schema(CheckId::ListToolsArray, detail));
        }
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
        if name.is_empty() || name.len() > 128 || !name.chars().all(is_allowed) {
            let detail =
                format!("tool name `{shown}` must be 1 to 128 letters, digits, `_`, `-` or `.`");
            findings.violate(CheckId::ListNames, step, detail);
        }
        self.count += 1;
        self.name_bytes += name.len();
        if self.count > MAX_TOOLS || self.name_bytes > MAX_BODY_BYTES {
            return Err(self.limit_fault());
        }
        if !self.names.insert(name.to_owned()) {
            let detail = format!("tool `{shown}` is listed more than once");
            findings.violate(CheckId::ListNames, step, detail);
        } else if self.pages.count > 1 {
            self.later_count += 1;
            if self.later_names.len() < MAX_LATER_NAMES {
                self.later_names.push(shown.clone());
            }
        }
        check_schemas(tool, &shown, era, findings);
        self.store_definition(name, tool, era, findings);
        Ok(())
    }

    /// Returns the fault for a list that exceeds the limits. If most entries are duplicates, the
    /// server is in a pagination loop. Otherwise the list may be legitimate and the server is not
    /// at fault.
    fn limit_fault(&self) -> Fault {
        if self.names.len() * 2 < self.count {
            return pagination_loop("the list keeps repeating the same tools".to_owned());
        }
        Fault {
            reason: Reason::BudgetExceeded,
            detail: format!(
                "the list exceeds the probe's limit of {MAX_TOOLS} tools or {} MiB of tool names",
                MAX_BODY_BYTES >> 20
            ),
            check: None,
            quote: None,
        }
    }

    /// Checks the tool's header annotations, which exist only in the modern era, and stores its
    /// definition if it will be called.
    fn store_definition(&mut self, name: &str, tool: &Value, era: Era, findings: &mut Findings) {
        let mirror = match era {
            Era::Modern => param::mirror(&tool["inputSchema"]),
            Era::Legacy => Ok(HeaderMirror::default()),
        };
        if era == Era::Modern {
            let shown = model::text::line(name, 64);
            let problem = mirror.as_ref().err().map_or("", String::as_str);
            let (id, detail) = (CheckId::ListXMcpHeader, format!("tool {shown}: {problem}"));
            findings.demand(mirror.is_ok(), id, Step::ToolsList, detail);
        }
        let is_selected = self.seeks_read_only
            && self.read_only.len() < MAX_READ_ONLY_CALLS
            && !self.wanted.contains(name)
            && mirror.is_ok()
            && is_safe_to_call(tool);
        if is_selected {
            self.read_only.push(name.to_owned());
            self.wanted.insert(name.to_owned());
        }
        if self.wanted.contains(name) {
            let definition = Definition {
                mirror,
                requires_task: era == Era::Legacy && requires_task(tool),
                is_idempotent: ["readOnlyHint", "idempotentHint"]
                    .into_iter()
                    .any(|hint| tool["annotations"][hint] == true),
                output_schema: tool
                    .get("outputSchema")
                    .filter(|schema| !schema.is_null())
                    .map(JsonText::new),
            };
            self.definitions.insert(name.to_owned(), definition);
        }
    }

    /// Returns the step's detail text, such as "4 tools, 2 pages".
    pub(crate) fn summary(&self) -> String {
        let plural = if self.count == 1 { "" } else { "s" };
        format!("{} tool{plural}{}", self.count, self.pages.summary())
    }
}

/// Returns `true` if the tool is annotated as read-only and requires neither arguments nor a task.
fn is_safe_to_call(tool: &Value) -> bool {
    let required = tool["inputSchema"]["required"].as_array();
    tool["annotations"]["readOnlyHint"] == true
        && required.is_none_or(Vec::is_empty)
        && !requires_task(tool)
}

fn requires_task(tool: &Value) -> bool {
    tool["execution"]["taskSupport"] == "required"
}

fn check_schemas(tool: &Value, shown: &str, era: Era, findings: &mut Findings) {
    let schemas = Schemas::of(tool);
    if schemas.are_known_valid() {
        return findings.pass(CheckId::ListSchemaValid);
    }
    let mut is_valid = tool.get("inputSchema").is_some();
    // TypeScript 1.x compiles every output schema when it lists the tools, so one schema that it
    // cannot compile costs the whole list.
    let output = &tool["outputSchema"];
    if let Some(problem) = json_schema::compile_error(output, Client::TypeScript, Era::Legacy) {
        is_valid = false;
        let cause = format!("the outputSchema of tool {shown} {problem}");
        let (id, step) = (CheckId::ListSchemaValid, Step::ToolsList);
        match era {
            Era::Legacy => findings.break_clients(&[Client::TypeScript], id, step, cause),
            // The server may also support the legacy era.
            Era::Modern => {
                let detail = format!("{cause}, so TypeScript 1.x clients would reject the list");
                findings.violate(id, step, detail);
            }
        }
    }
    for member in ["inputSchema", "outputSchema"] {
        let Some(schema) = tool.get(member) else {
            continue;
        };
        let problem = json_schema::problem(schema);
        let what = problem.as_deref().unwrap_or_default();
        let detail = format!("the {member} of tool {shown} {what}");
        let id = CheckId::ListSchemaValid;
        findings.demand(problem.is_none(), id, Step::ToolsList, detail);
        is_valid &= problem.is_none();
    }
    if is_valid {
        schemas.record_valid();
    }
}
