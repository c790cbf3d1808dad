//! The rules, each with its source. A rule about an application needs a source from its maker.

use std::collections::BTreeMap;

use model::internal::ToolFinding;
use model::text::line;
use model::{Application, Severity};
use serde_json::Value;

use super::{Found, hidden, schemas};
use crate::surface::name;

pub(super) struct Rule {
    pub(super) id: &'static str,
    application: Option<Application>,
    pub(super) effect: &'static str,
    source: &'static str,
    /// When an application's source was read.
    read_on: Option<&'static str>,
    pub(super) test: Test,
}

pub(super) enum Test {
    Tool(fn(&Value, Found<'_>)),
    List(fn(&[Value], Found<'_>)),
}

pub(super) const HIDDEN_TEXT: &str = "tools.hidden_text";

pub(super) const RULES: &[Rule] = &[
    Rule {
        id: HIDDEN_TEXT,
        application: None,
        effect: "A model reads text that people cannot see",
        source: "docs/reference/tool-findings.md",
        read_on: None,
        test: Test::Tool(hidden::search),
    },
    Rule {
        id: "claude.root_combinator",
        application: Some(Application::Claude),
        effect: "The Claude API rejects the request, unless the client rewrites the schema",
        source: "https://code.claude.com/docs/en/mcp#tool-input-schemas-with-a-root-level-combinator",
        read_on: Some("2026-12-28"),
        test: Test::Tool(root_combinator),
    },
    Rule {
        id: "claude.name_length",
        application: Some(Application::Claude),
        effect: "Claude Desktop cannot use the tools",
        source: "https://github.com/anthropics/claude-code/issues/34960",
        read_on: Some("2026-12-28"),
        test: Test::Tool(long_name),
    },
    Rule {
        id: "claude.parameter_name",
        application: Some(Application::Claude),
        effect: "The Claude API rejects the request, and Claude Code omits the tool",
        source: "https://code.claude.com/docs/en/mcp#tools-with-invalid-input-schemas",
        read_on: Some("2026-12-28"),
        test: Test::Tool(parameter_names),
    },
    Rule {
        id: "claude.invalid_schema",
        application: Some(Application::Claude),
        effect: "The Claude API rejects the request, and Claude Code omits the tool",
        source: "https://code.claude.com/docs/en/mcp#tools-with-invalid-input-schemas",
        read_on: Some("2026-12-28"),
        test: Test::Tool(schemas::invalid_for_claude),
    },
    Rule {
        id: "vscode.array_items",
        application: Some(Application::VsCode),
        effect: "VS Code fails every request that includes the tool",
        source: "https://github.com/microsoft/vscode/blob/1e35be9c32be/extensions/copilot/src/extension/tools/common/toolSchemaNormalizer.ts",
        read_on: Some("2026-12-28"),
        test: Test::Tool(schemas::arrays_without_items),
    },
    Rule {
        id: "vscode.invalid_schema",
        application: Some(Application::VsCode),
        effect: "VS Code omits the tool",
        source: "https://github.com/microsoft/vscode/blob/0052d689f910/src/vs/workbench/contrib/mcp/common/mcpServer.ts",
        read_on: Some("2026-12-28"),
        test: Test::Tool(schemas::invalid_for_vscode),
    },
    Rule {
        id: "vscode.name_collision",
        application: Some(Application::VsCode),
        effect: "VS Code gives two tools the same ID",
        source: "https://github.com/microsoft/vscode/blob/0052d689f910/src/vs/workbench/contrib/mcp/common/mcpServer.ts",
        read_on: Some("2026-12-28"),
        test: Test::List(name_collisions),
    },
    Rule {
        id: "gemini.tool_count",
        application: Some(Application::Gemini),
        effect: "The Gemini API rejects the request",
        source: "https://github.com/google-gemini/gemini-cli/issues/19083",
        read_on: Some("2026-12-28"),
        test: Test::List(too_many_tools),
    },
    Rule {
        id: "openai.name",
        application: Some(Application::OpenAi),
        effect: "The OpenAI API rejects the request, unless the client renames the tools",
        source: "https://github.com/openai/openai-python/blob/e43b422412a9/src/openai/types/shared_params/function_definition.py",
        read_on: Some("2026-12-28"),
        test: Test::List(function_names),
    },
];

/// Its limit depends on the monitor, so [`super::with_requirements`] tests it.
pub(super) const SIZE: Rule = Rule {
    id: "tools.size",
    application: None,
    effect: "The tools take too much of a model's context",
    source: "docs/reference/tool-findings.md",
    read_on: None,
    test: Test::List(|_, _| {}),
};

impl Rule {
    /// Returns a note without places.
    pub(super) fn finding(&self) -> ToolFinding {
        let date = self.read_on.map(|it| format!(" (read {it})"));
        ToolFinding {
            rule: self.id.to_owned(),
            application: self.application,
            severity: Severity::Note,
            effect: self.effect.to_owned(),
            source: format!("{}{}", self.source, date.unwrap_or_default()),
            count: 0,
            places: Vec::new(),
        }
    }
}

fn is_identifier(text: &str, punctuation: &str) -> bool {
    (1..=64).contains(&text.len())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

fn root_combinator(tool: &Value, found: Found<'_>) {
    if let Some(keyword) = schemas::COMBINATORS
        .into_iter()
        .find(|it| tool["inputSchema"].get(it).is_some())
    {
        found(
            "/inputSchema",
            format!("has `{keyword}` at the top (move it into a parameter)"),
        );
    }
}

fn long_name(tool: &Value, found: Found<'_>) {
    let length = name(tool).chars().count();
    if length > 64 {
        found(
            "/name",
            format!("has {length} characters (the limit is 64)"),
        );
    }
}

fn parameter_names(tool: &Value, found: Found<'_>) {
    let parameters = tool["inputSchema"]["properties"]
        .as_object()
        .into_iter()
        .flatten();
    for (name, _) in parameters.filter(|it| !is_identifier(it.0, "_.-")) {
        found(
            "/inputSchema/properties",
            format!(
                "has the name `{}` (use up to 64 of A-Z a-z 0-9 _ . -)",
                line(name, 70)
            ),
        );
    }
}

fn name_collisions(tools: &[Value], found: Found<'_>) {
    let mut ids = BTreeMap::new();
    for name in tools
        .iter()
        .filter(|it| schemas::is_for_models(it))
        .map(name)
    {
        let id = name.chars().take(60).map(|c| {
            if c.is_ascii_alphanumeric() || c == '-' {
                c
            } else {
                '_'
            }
        });
        if let Some(other) = ids
            .insert(String::from_iter(id), name)
            .filter(|it| *it != name)
        {
            found(
                "",
                format!(
                    "`{}` and `{}` (rename one)",
                    line(other, 70),
                    line(name, 70)
                ),
            );
        }
    }
}

fn too_many_tools(tools: &[Value], found: Found<'_>) {
    if tools.len() > 512 {
        found("", format!("{} tools (the limit is 512)", tools.len()));
    }
}

/// Reports only the first name, so that a server with dotted names can add tools.
fn function_names(tools: &[Value], found: Found<'_>) {
    if let Some(name) = tools.iter().map(name).find(|it| !is_identifier(it, "_-")) {
        found(
            "",
            format!(
                "names such as `{}` (use up to 64 of A-Z a-z 0-9 _ -)",
                line(name, 70)
            ),
        );
    }
}
