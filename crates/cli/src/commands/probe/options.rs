//! The flags that set the same options in a probe and in a monitor.

use model::monitor::PromptSpec;
use model::{Application, MonitorDefinition};
use serde_json::{Value, json};

use crate::monitor_file;

#[derive(Debug, Default, PartialEq, Eq, clap::Args, serde::Serialize)]
pub(crate) struct OptionArgs {
    /// Fail for every result that reads like an error, or with =false for none. By default, a result that is
    /// only degraded or has the asserted content passes, and a monitor fails only once its call has worked
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true, help_heading = "Expectations")]
    #[serde(skip_serializing_if = "Option::is_none")]
    fail_on_error_result: Option<bool>,
    /// Check that a new user can begin a login. Without a credential, a 401 is then expected. With =false, a
    /// monitor without a credential does not check its login
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true, help_heading = "Expectations")]
    #[serde(skip_serializing_if = "Option::is_none")]
    login_check: Option<bool>,
    /// Report the server as degraded if this application has a known problem with its tools: claude,
    /// gemini, openai or vscode. With claude, a public name must also work over IPv4 and have no private
    /// address. Repeatable
    #[arg(
        long,
        value_name = "NAME",
        value_delimiter = ',',
        help_heading = "Expectations"
    )]
    #[serde(rename = "required_clients", skip_serializing_if = "Vec::is_empty")]
    require_client: Vec<Application>,
    /// Report the server as degraded if its tools take more tokens than this
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Expectations")]
    #[serde(skip_serializing_if = "Option::is_none")]
    max_tool_tokens: Option<u32>,
    /// Read this resource. Repeatable
    #[arg(long, value_name = "URI", value_parser = clap::builder::NonEmptyStringValueParser::new(), help_heading = "Expectations")]
    #[serde(rename = "read_resources", skip_serializing_if = "Vec::is_empty")]
    read_resource: Vec<String>,
    /// Get this prompt: `NAME` or `NAME={"argument":"text"}`. Repeatable
    #[arg(long, value_name = "PROMPT", value_parser = prompt, help_heading = "Expectations")]
    #[serde(rename = "get_prompts", skip_serializing_if = "Vec::is_empty")]
    get_prompt: Vec<PromptSpec>,
    /// Check the widgets (MCP Apps) that the tools name, and their scripts and style sheets
    #[arg(long, help_heading = "Expectations")]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    widgets: bool,
}

fn prompt(text: &str) -> Result<PromptSpec, &'static str> {
    let (name, arguments) = text.split_once('=').unwrap_or((text, "{}"));
    let arguments = serde_json::from_str::<Value>(arguments)
        .ok()
        .filter(|_| !name.is_empty());
    let spec =
        arguments.and_then(|it| model::fields::read(json!({ "name": name, "arguments": it })).ok());
    spec.ok_or(r#"write NAME or NAME={"argument":"text"}"#)
}

impl OptionArgs {
    /// Sets the options of a new definition.
    pub(crate) fn set(&self, definition: &mut MonitorDefinition) {
        definition.login_check = self.login_check;
        definition.max_tool_tokens = self.max_tool_tokens;
        definition.required_clients.extend(&self.require_client);
        definition.read_resources.clone_from(&self.read_resource);
        definition.get_prompts.clone_from(&self.get_prompt);
        definition.widgets = self.widgets;
        definition.fail_on_error_result = self.fail_on_error_result;
    }

    /// Writes the options that are given into a monitor's fields.
    pub(crate) fn apply(&self, fields: &mut Value) {
        let mut given = json!(self);
        for (name, value) in given.as_object_mut().into_iter().flatten() {
            monitor_file::escape(value);
            fields[name] = value.take();
        }
    }
}
