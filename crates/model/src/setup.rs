//! What the web UI and the command line need to set up monitors and agents.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::fields::Node;
use crate::monitor::validation::MAX_CALLS;
use crate::tool_result::ResultPreview;
use crate::{MonitorDefinition, fields, file};

/// Maximum size of the definitions in [`TrialTools`].
const MAX_TRIAL_TOOLS_BYTES: usize = 96 << 10;

/// The members that an agent adds to the JSON of an on-demand report, for a form's fields.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct TrialTools {
    /// The name, the annotations and the input schema of each tool, as in `tools/list`.
    pub tool_definitions: Vec<Value>,
    /// The results of the calls, in order.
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
