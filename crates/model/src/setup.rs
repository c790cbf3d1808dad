//! What the web UI and the command line need to set up monitors and agents.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::fields::Node;
use crate::monitor::validation::MAX_CALLS;
use crate::tool_result::ResultPreview;
use crate::{CheckId, MonitorDefinition, Report, fields, file};

/// A report cannot gain a field, so the tools are the detail of a check that passed.
const TOOLS_MARK: &str = "read-only tools: ";
const ARGUMENTS_MARK: &str = "(…)";
const MAX_TOOLS: usize = 24;

/// Maximum size of the definitions in [`TrialTools`].
const MAX_TRIAL_TOOLS_BYTES: usize = 96 << 10;

/// The members that an agent adds to the JSON of an on-demand report, for a form's fields.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct TrialTools {
    /// The name, the annotations and the input schema of each tool, as in `tools/list`.
    pub tool_definitions: Vec<Value>,
    /// The results of the calls, in order. Agents up to release 0.6.0 send none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub call_results: Vec<ResultPreview>,
}

impl TrialTools {
    /// Takes as many tools as fit, starting with the read-only ones. Names take precedence over schemas.
    #[must_use]
    pub fn new(tools: &[Value]) -> Self {
        let is_read_only = |tool: &Value| tool["annotations"]["readOnlyHint"] == true;
        let mut tools = Vec::from_iter(tools);
        tools.retain(|tool| tool["execution"]["taskSupport"] != "required");
        tools.sort_by_key(|tool| !is_read_only(tool));
        let mut remaining = MAX_TRIAL_TOOLS_BYTES;
        let mut fits = |value: &Value| {
            let rest = remaining.checked_sub(value.to_string().len());
            remaining = rest.unwrap_or(remaining);
            rest.is_some()
        };
        let named = tools.iter().map(|tool| json!({ "name": tool["name"], "annotations": { "readOnlyHint": is_read_only(tool) } }));
        let mut tool_definitions = Vec::from_iter(named.take_while(&mut fits));
        for (definition, tool) in tool_definitions.iter_mut().zip(tools) {
            if fits(&tool["inputSchema"]) {
                definition["inputSchema"] = tool["inputSchema"].clone();
            }
        }
        Self {
            tool_definitions,
            ..Self::default()
        }
    }

    /// Returns the tools that the report of an agent before 0.6.0 names.
    #[must_use]
    pub fn named_in(report: &Report) -> Self {
        let names = read_only_tools(report).into_iter().flatten();
        let tools =
            names.map(|(name, _)| json!({ "name": name, "annotations": { "readOnlyHint": true } }));
        Self {
            tool_definitions: tools.collect(),
            ..Self::default()
        }
    }
}

/// Names the read-only tools of a server's list in its report.
pub fn name_read_only_tools(report: &mut Report, tools: &[Value]) {
    let names = tools.iter().filter_map(|tool| {
        let name = tool["name"].as_str()?;
        let is_plain = name.len() <= 128 && name.bytes().all(|it| it.is_ascii_graphic());
        let is_callable = tool["annotations"]["readOnlyHint"] == true
            && tool["execution"]["taskSupport"] != "required";
        let mark = tool["inputSchema"]["required"]
            .get(0)
            .map_or("", |_| ARGUMENTS_MARK);
        (is_plain && is_callable).then(|| (mark, format!("{name}{mark}")))
    });
    let names = std::collections::BTreeSet::from_iter(names).into_iter();
    let names = Vec::from_iter(names.take(MAX_TOOLS).map(|it| it.1));
    let check = report
        .checks
        .iter_mut()
        .find(|it| it.id == CheckId::ListToolsArray && it.passed);
    if let Some(check) = check.filter(|_| !names.is_empty()) {
        check.detail = Some(format!("{TOOLS_MARK}{}", names.join(" ")));
    }
}

/// Returns those tools, each with whether it needs arguments.
fn read_only_tools(report: &Report) -> Option<Vec<(&str, bool)>> {
    let check = report
        .checks
        .iter()
        .find(|it| it.id == CheckId::ListToolsArray)?;
    let names = check
        .detail
        .as_deref()?
        .strip_prefix(TOOLS_MARK)?
        .split(' ');
    Some(
        names
            .map(|it| {
                it.strip_suffix(ARGUMENTS_MARK)
                    .map_or((it, false), |it| (it, true))
            })
            .collect(),
    )
}

/// Returns the shell command that starts a new agent.
#[must_use]
pub fn agent_command(name: &str, token: &str) -> String {
    let folder = format!("parallax-{name}");
    let [token, folder] = [token, &folder].map(|it| shlex::try_quote(it).unwrap_or_default());
    format!("PARALLAX_TOKEN={token} parallax-agent --state-dir {folder}")
}

/// Reads one monitor's fields as a monitor file would, but without variables and within the limits of
/// a request.
///
/// # Errors
/// Returns the syntax error, the exceeded limit or the first invalid field.
pub fn read_yaml_spec(text: &str) -> Result<MonitorDefinition, fields::Error> {
    let node = file::tree::read_yaml_request(text)?;
    if let Node::Map(spec) = &node
        && let Some(Node::List(calls)) = spec.get("calls")
        && calls.len() > MAX_CALLS
    {
        return Err(fields::Error::new(format!(
            "/calls: has {} entries; the limit is {MAX_CALLS}, so move some to another monitor",
            calls.len()
        )));
    }
    fields::read_node(node)
}
