//! The rules, grouped by kind of defect, with one for each application that rejects it.

use model::ToolFinding;

use model::{Application, Severity, ToolRules};
use serde_json::Value;

use super::{Found, hidden, names, schemas, validity};

pub(super) struct Rule {
    pub(super) id: &'static str,
    application: Option<Application>,
    /// Starts with an article or with the name of a product.
    effect: &'static str,
    source: &'static str,
    basis: Basis,
    /// The impact if the monitor names no clients.
    pub(super) by_default: Impact,
    pub(super) test: Test,
}

/// The kind of a rule's source, with the date on which it was read.
enum Basis {
    Own,
    /// The code or documentation of the application's maker.
    Maker(&'static str),
    /// Only users' reports.
    Reports(&'static str),
}

#[derive(PartialEq, Eq)]
pub(super) enum Impact {
    /// A new finding is a breaking change.
    Breaking,
    /// Ordinary lists have the defect, or only some clients reject it.
    Note,
    /// The protocol allows it, and only one of the application's clients rejects it. It is never a breaking change.
    Advisory,
    /// Ordinary lists have the defect, and the maker's own clients repair it.
    Omitted,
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
        basis: Basis::Own,
        by_default: Impact::Breaking,
        test: Test::Tool(hidden::search),
    },
    // An invalid input schema
    Rule {
        id: "claude.invalid_schema",
        application: Some(Application::Claude),
        effect: "The Claude API rejects the request, and Claude Code omits the tool",
        source: "https://code.claude.com/docs/en/mcp#tools-with-invalid-input-schemas",
        basis: Basis::Maker("2026-12-28"),
        by_default: Impact::Breaking,
        test: Test::Tool(validity::for_claude),
    },
    Rule {
        id: "claude.older_draft",
        application: Some(Application::Claude),
        effect: "The Claude API rejects the request",
        source: "https://github.com/hyperdxio/hyperdx/pull/2925",
        basis: Basis::Reports("2026-12-30"),
        by_default: Impact::Note,
        test: Test::Tool(validity::older_draft),
    },
    Rule {
        id: "vscode.invalid_schema",
        application: Some(Application::VsCode),
        effect: "VS Code omits the tool",
        source: "https://github.com/microsoft/vscode/blob/0052d689f910/src/vs/workbench/contrib/mcp/common/mcpServer.ts",
        basis: Basis::Maker("2026-12-28"),
        by_default: Impact::Breaking,
        test: Test::Tool(validity::for_vscode),
    },
    Rule {
        id: "openai.tuple",
        application: Some(Application::OpenAi),
        effect: "ChatGPT rejects the connector",
        source: "https://github.com/oomkapwn/enquire-mcp/issues/354",
        basis: Basis::Reports("2026-12-30"),
        by_default: Impact::Note,
        test: Test::Tool(schemas::tuples),
    },
    // An array without `items`
    Rule {
        id: "vscode.array_items",
        application: Some(Application::VsCode),
        effect: "VS Code fails every request that includes the tool",
        source: "https://github.com/microsoft/vscode/blob/1e35be9c32be/extensions/copilot/src/extension/tools/common/toolSchemaNormalizer.ts",
        basis: Basis::Maker("2026-12-28"),
        by_default: Impact::Breaking,
        test: Test::Tool(schemas::arrays_for_vscode),
    },
    Rule {
        id: "openai.array_items",
        application: Some(Application::OpenAi),
        effect: "The OpenAI API rejects the request, unless the client rewrites the schema",
        source: "https://github.com/garrytan/gbrain/issues/806",
        basis: Basis::Reports("2026-12-30"),
        by_default: Impact::Note,
        test: Test::Tool(schemas::arrays_for_apis),
    },
    Rule {
        id: "gemini.array_items",
        application: Some(Application::Gemini),
        effect: "The Gemini API rejects the request, unless the client rewrites the schema",
        source: "https://github.com/NousResearch/hermes-agent/pull/77623",
        basis: Basis::Reports("2026-12-30"),
        by_default: Impact::Note,
        test: Test::Tool(schemas::arrays_for_apis),
    },
    // The top of an input schema
    Rule {
        id: "claude.root_combinator",
        application: Some(Application::Claude),
        effect: "The Claude API rejects the request, unless the client rewrites the schema",
        source: "https://code.claude.com/docs/en/mcp#tool-input-schemas-with-a-root-level-combinator",
        basis: Basis::Maker("2026-12-28"),
        by_default: Impact::Breaking,
        test: Test::Tool(|tool, found| schemas::root_keyword(tool, &[], found)),
    },
    Rule {
        id: "openai.root_combinator",
        application: Some(Application::OpenAi),
        effect: "OpenAI's Chat Completions API rejects the request",
        source: "https://github.com/langchain-ai/langchainjs/issues/9804",
        basis: Basis::Reports("2026-12-30"),
        by_default: Impact::Note,
        test: Test::Tool(|tool, found| {
            schemas::root_keyword(tool, &["enum", "const", "not"], found)
        }),
    },
    Rule {
        id: "openai.no_properties",
        application: Some(Application::OpenAi),
        effect: "The OpenAI API rejects the request, unless the client rewrites the schema",
        source: "https://github.com/openai/openai-agents-python/pull/454",
        basis: Basis::Maker("2026-12-30"),
        by_default: Impact::Omitted,
        test: Test::Tool(schemas::no_properties),
    },
    // An empty string in an `enum`
    Rule {
        id: "gemini.empty_enum",
        application: Some(Application::Gemini),
        effect: "The Gemini API rejects the request, unless the client rewrites the schema",
        source: "https://github.com/sbroenne/mcp-server-excel/issues/607",
        basis: Basis::Reports("2026-12-30"),
        by_default: Impact::Note,
        test: Test::Tool(schemas::empty_enum_values),
    },
    // Names
    Rule {
        id: "claude.name",
        application: Some(Application::Claude),
        effect: "Claude Desktop cannot use the tools",
        source: "https://github.com/evoila/meho/issues/2745",
        basis: Basis::Reports("2026-12-30"),
        by_default: Impact::Advisory,
        test: Test::List(names::characters),
    },
    Rule {
        id: "claude.name_length",
        application: Some(Application::Claude),
        effect: "Claude Desktop cannot use the tools",
        source: "https://github.com/anthropics/claude-code/issues/34960",
        basis: Basis::Reports("2026-12-28"),
        by_default: Impact::Breaking,
        test: Test::Tool(names::length),
    },
    Rule {
        id: "claude.parameter_name",
        application: Some(Application::Claude),
        effect: "The Claude API rejects the request, and Claude Code omits the tool",
        source: "https://code.claude.com/docs/en/mcp#tools-with-invalid-input-schemas",
        basis: Basis::Maker("2026-12-28"),
        by_default: Impact::Breaking,
        test: Test::Tool(names::parameters),
    },
    Rule {
        id: "vscode.name_collision",
        application: Some(Application::VsCode),
        effect: "VS Code gives two tools the same ID",
        source: "https://github.com/microsoft/vscode/blob/0052d689f910/src/vs/workbench/contrib/mcp/common/mcpServer.ts",
        basis: Basis::Maker("2026-12-28"),
        by_default: Impact::Breaking,
        test: Test::List(names::collisions),
    },
    Rule {
        id: "vscode.name_truncation",
        application: Some(Application::VsCode),
        effect: "VS Code gives two tools the same ID if the server has a long name",
        source: "https://github.com/microsoft/vscode/blob/0052d689f910/src/vs/workbench/contrib/mcp/common/mcpServer.ts",
        basis: Basis::Maker("2026-12-30"),
        by_default: Impact::Note,
        test: Test::List(names::truncations),
    },
    Rule {
        id: "openai.name",
        application: Some(Application::OpenAi),
        effect: "The OpenAI API rejects the request, unless the client renames the tools",
        source: "https://github.com/openai/openai-python/blob/e43b422412a9/src/openai/types/shared_params/function_definition.py",
        basis: Basis::Maker("2026-12-28"),
        by_default: Impact::Breaking,
        test: Test::List(names::functions),
    },
    // Too many tools
    Rule {
        id: "openai.tool_count",
        application: Some(Application::OpenAi),
        effect: "OpenAI's Chat Completions API rejects the request",
        source: "https://github.com/zed-industries/zed/issues/42393",
        basis: Basis::Reports("2026-12-30"),
        by_default: Impact::Note,
        test: Test::List(|tools, found| too_many_tools(tools, 128, found)),
    },
    Rule {
        id: "gemini.tool_count",
        application: Some(Application::Gemini),
        effect: "The Gemini API rejects the request",
        source: "https://pypi.org/project/google-genai/3.12.0/",
        basis: Basis::Maker("2026-12-30"),
        by_default: Impact::Breaking,
        test: Test::List(|tools, found| too_many_tools(tools, 512, found)),
    },
];

/// Its limit depends on the monitor, so [`super::with_requirements`] tests it.
pub(super) const SIZE: Rule = Rule {
    id: "tools.size",
    application: None,
    effect: "The tools take too much of a model's context",
    source: "docs/reference/tool-findings.md",
    basis: Basis::Own,
    by_default: Impact::Breaking,
    test: Test::List(|_, _| {}),
};

impl Rule {
    /// Returns whether a new finding is a breaking change for a monitor with these rules.
    pub(super) fn is_breaking(&self, tool_rules: &ToolRules) -> bool {
        let required = &tool_rules.required_clients;
        match self.application.filter(|_| !required.is_empty()) {
            Some(application) => {
                required.contains(&application) && self.by_default != Impact::Advisory
            }
            None => self.by_default == Impact::Breaking,
        }
    }

    /// Returns a note without places.
    pub(super) fn finding(&self) -> ToolFinding {
        let (date, caveat) = match self.basis {
            Basis::Own => (None, ""),
            Basis::Maker(date) => (Some(date), ""),
            Basis::Reports(date) => (Some(date), " (as users report)"),
        };
        let date = date.map(|it| format!(" (read {it})"));
        ToolFinding {
            rule: self.id.to_owned(),
            application: self.application,
            severity: Severity::Note,
            effect: format!("{}{caveat}", self.effect),
            source: format!("{}{}", self.source, date.unwrap_or_default()),
            count: 0,
            places: Vec::new(),
        }
    }
}

fn too_many_tools(tools: &[Value], limit: usize, found: Found<'_>) {
    if tools.len() > limit {
        found(
            "",
            format!("the list has {} tools (the limit is {limit})", tools.len()),
        );
    }
}
