//! Renders a server's tools and their results.

use model::expect::Assertion;
use model::{ErrorResult, written_assertion};

use crate::results::{ListedTool, ShownResult, ToolDetails};
use crate::shell;
use crate::style::Canvas;
use crate::table::{aligned, join, prose, text};
use crate::wrap::hanging;

/// Renders the list and the results that the user asked for, and the results that are errors.
pub(crate) fn render(details: &ToolDetails, canvas: Canvas) -> String {
    let mut sections = Vec::from_iter(details.listed_tools.as_deref().map(list));
    if details.is_list_missing {
        sections.push(paragraph(
            "No tools are shown, because the probe did not get a complete list.",
            canvas,
        ));
    }
    let results = details.call_results.iter().flatten();
    sections.extend(results.map(|shown| result(shown, canvas)));
    sections.extend(
        details
            .errors
            .iter()
            .map(|error| error_advice(error, canvas)),
    );
    sections.extend(details.slow_call.iter().map(|note| paragraph(note, canvas)));

    sections
        .iter()
        .flat_map(|section| ["\n", section])
        .collect()
}

fn list(tools: &[ListedTool]) -> String {
    if tools.is_empty() {
        return " The server lists no tools.\n".to_owned();
    }

    let mut rows = vec![[" TOOL", "READ-ONLY", "REQUIRED ARGUMENTS"].map(str::to_owned)];
    for tool in tools {
        let mark = if tool.read_only { "yes" } else { "no" };
        rows.push([
            format!(" {}", text(&tool.name)),
            mark.to_owned(),
            prose(&join(&tool.required, ", ")),
        ]);
    }
    aligned(&rows)
}

fn result(shown: &ShownResult, canvas: Canvas) -> String {
    let content = if shown.text.is_empty() {
        " no text."
    } else {
        ":"
    };
    let mut out = paragraph(&format!("{} returned{content}", text(&shown.tool)), canvas);

    // Every row has the margin, so that a result cannot imitate the advice.
    for mut line in shown.text.lines() {
        while !line.is_empty() {
            let (row, rest) =
                line.split_at(crate::wrap::fitting(line, canvas.width.saturating_sub(6)));
            out += &format!("   | {row}\n");
            line = rest;
        }
    }

    for offer in &shown.offers {
        if let Some(option) = assert_option(&offer.assertion) {
            let purpose = format!("To fail unless the result {}, add:", text(&offer.label));
            out += &pasteable(&purpose, &option, canvas);
        }
    }
    out
}

fn error_advice(error: &ErrorResult, canvas: Canvas) -> String {
    let problem = format!(
        "A monitor only warns about this error from {}.",
        text(&error.tool)
    );
    pasteable(
        &format!("{problem} To fail and page, add:"),
        "--fail-on-error-result",
        canvas,
    )
}

pub(super) fn assert_option(assertion: &Assertion) -> Option<String> {
    shell::option("assert", &written_assertion(assertion))
}

pub(crate) fn paragraph(text: &str, canvas: Canvas) -> String {
    hanging(" ", text, canvas.width)
}

/// Renders words for a shell below their purpose. They are not wrapped, so that they can be copied.
pub(super) fn pasteable(purpose: &str, words: &str, canvas: Canvas) -> String {
    format!("{}   {words}\n", paragraph(purpose, canvas))
}
