//! The flags that set the same [`MonitorOptions`] in a probe and in a monitor.

use model::monitor::PromptSpec;
use model::{Application, MonitorOptions};
use serde_json::{Value, json};

use crate::monitor_file;

#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct OptionArgs {
    /// Fail for every result that reads like an error, or with =false for none. By default, a result that is
    /// only degraded or has the asserted content passes, and a monitor fails only once its call has worked
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true, help_heading = "Expectations")]
    fail_on_error_result: Option<bool>,
    /// Check that a new user can begin a login. Without a credential, a 401 is then expected. With =false, a
    /// monitor without a credential does not check its login
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true, help_heading = "Expectations")]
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
    require_client: Vec<Application>,
    /// Report the server as degraded if its tools take more tokens than this
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Expectations")]
    max_tool_tokens: Option<u32>,
    /// Read this resource. Repeatable
    #[arg(long, value_name = "URI", value_parser = clap::builder::NonEmptyStringValueParser::new(), help_heading = "Expectations")]
    read_resource: Vec<String>,
    /// Get this prompt: `NAME` or `NAME={"argument":"text"}`. Repeatable
    #[arg(long, value_name = "PROMPT", value_parser = prompt, help_heading = "Expectations")]
    get_prompt: Vec<PromptSpec>,
    /// Check the widgets (MCP Apps) that the tools name, and their scripts and style sheets
    #[arg(long, help_heading = "Expectations")]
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
    pub(crate) fn options(&self) -> MonitorOptions {
        let mut options = MonitorOptions::default();
        (options.login_check, options.max_tool_tokens) = (self.login_check, self.max_tool_tokens);
        options.required_clients.extend(&self.require_client);
        options.read_resources.clone_from(&self.read_resource);
        options.get_prompts.clone_from(&self.get_prompt);
        options.widgets = self.widgets;
        options.fail_on_error_result = self.fail_on_error_result;
        options
    }

    /// Writes the options that are given into a monitor's fields.
    pub(crate) fn apply(&self, fields: &mut Value) {
        for (name, mut value) in self.options().written() {
            monitor_file::escape(&mut value);
            fields[name] = value;
        }
    }
}
