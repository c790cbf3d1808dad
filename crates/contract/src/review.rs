//! Finds what applications reject in a valid tool list, the text that people cannot see, and its size.

mod hidden;
pub(crate) mod identity;
mod names;
mod rules;
mod schemas;
mod validity;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::contract::{Change, ChangeClass, Drift};
use model::text::line;
use model::{Severity, ToolFinding, ToolReview, ToolRules, ToolSize};
use serde_json::Value;

use crate::limits::{MAX_CHANGES, MAX_POINTER_CHARS, MAX_WHAT_CHARS};
use crate::surface::{self, Surface};
use rules::{HIDDEN_TEXT, Impact, RULES, Rule, SIZE, Test};

/// Without `max_tool_tokens`, more tokens than this are noted: a quarter of a context of 200,000.
const NOTABLE_TOKENS: u32 = 50_000;
const MAX_PLACES: usize = 10;
const MAX_LARGEST: usize = 3;

/// Receives the JSON Pointer and the description of each place that breaks a rule.
type Found<'a> = &'a mut dyn FnMut(&str, String);

/// Reviews a tool list. The result depends only on its fingerprint, and [`with_requirements`]
/// completes it. `tokens` estimates the size of a text.
#[must_use]
pub fn review(surface: &Surface, tokens: impl Fn(&str) -> u32) -> ToolReview {
    let mut sizes = Vec::from_iter(
        surface
            .tools()
            .iter()
            .map(|it| (Reverse(tokens(&visible_text(it))), surface::name(it))),
    );
    sizes.sort_unstable();
    let largest = sizes
        .iter()
        .take(MAX_LARGEST)
        .map(|(tokens, name)| ToolSize {
            name: line(name, 64),
            tokens: tokens.0,
        });
    let findings = RULES.iter().filter_map(|rule| {
        let mut finding = rule.finding();
        search(rule, surface, &mut |tool, pointer, detail| {
            finding.count += 1;
            if finding.places.len() < MAX_PLACES {
                let parts = [
                    line(tool.unwrap_or_default(), 64),
                    line(pointer, MAX_POINTER_CHARS),
                    detail,
                ];
                finding
                    .places
                    .push(Vec::from_iter(parts.into_iter().filter(|it| !it.is_empty())).join(" "));
            }
        });
        (finding.count > 0).then_some(finding)
    });
    ToolReview {
        fingerprint: surface.fingerprint().to_owned(),
        tokens: sizes.iter().map(|(tokens, _)| tokens.0).sum(),
        largest: largest.collect(),
        findings: findings.collect(),
    }
}

/// Returns a tool as JSON, without the members that never reach a model.
fn visible_text(tool: &Value) -> String {
    let members = tool.as_object().into_iter().flatten();
    let visible = members.filter(|(name, _)| !matches!(name.as_str(), "icons" | "_meta"));
    serde_json::to_string(&BTreeMap::from_iter(visible)).unwrap_or_default()
}

/// Applies a monitor's `required_clients` and `max_tool_tokens` to the result of [`review`].
#[must_use]
pub fn with_requirements(mut review: ToolReview, tool_rules: &ToolRules) -> ToolReview {
    let required = &tool_rules.required_clients;
    for finding in &mut review.findings {
        if finding
            .application
            .map_or(!required.is_empty(), |it| required.contains(&it))
        {
            finding.severity = Severity::Degrade;
        }
    }
    let is_omitted = |id: &str| {
        RULES
            .iter()
            .any(|it| it.id == id && it.by_default == Impact::Omitted)
    };
    review
        .findings
        .retain(|it| it.severity != Severity::Note || !is_omitted(&it.rule));
    review.findings.extend(oversize(review.tokens, tool_rules));
    review
}

fn oversize(tokens: u32, tool_rules: &ToolRules) -> Option<ToolFinding> {
    let limit = tool_rules.max_tool_tokens.unwrap_or(NOTABLE_TOKENS);
    (tokens > limit).then(|| ToolFinding {
        severity: tool_rules
            .max_tool_tokens
            .map_or(Severity::Note, |_| Severity::Degrade),
        count: 1,
        places: vec![format!(
            "the list has about {tokens} tokens (the limit is {limit})"
        )],
        ..SIZE.finding()
    })
}

/// Like [`crate::diff()`], with a breaking change for each finding that only `new` has. If a monitor
/// names its clients, the findings of other applications do not count.
#[must_use]
pub fn diff_with_findings(old: &Surface, new: &Surface, tool_rules: &ToolRules) -> Drift {
    diff_with_findings_without(old, new, tool_rules, |_| false)
}

/// Like [`diff_with_findings`], without the tools whose names `is_ignored` selects.
#[must_use]
pub fn diff_with_findings_without(
    old: &Surface,
    new: &Surface,
    tool_rules: &ToolRules,
    is_ignored: impl Fn(&str) -> bool,
) -> Drift {
    let mut drift =
        crate::diff::diff_without(old, new, tool_rules.ignore_instructions, &is_ignored);
    for rule in RULES.iter().rev().filter(|it| it.is_breaking(tool_rules)) {
        // A pointer changes when a schema is rearranged, so places are only counted for each tool.
        let text = |detail: &str| (rule.id == HIDDEN_TEXT).then(|| detail.to_owned());
        let mut known = BTreeMap::<_, u32>::new();
        search(rule, old, &mut |tool, _, detail| {
            *known.entry((tool, text(&detail))).or_default() += 1
        });
        search(
            rule,
            new,
            &mut |tool, pointer, detail| match known.get_mut(&(tool, text(&detail))) {
                _ if tool.is_some_and(&is_ignored) => {}
                Some(count @ 1..) => *count -= 1,
                Some(0) | None => add_breaking(
                    &mut drift,
                    tool,
                    pointer,
                    &rule.finding().caused_by(&cause(rule, pointer, &detail)),
                ),
            },
        );
    }
    drift
}

/// Adds a subject to the description of a place, because a change shows its pointer separately.
fn cause(rule: &Rule, pointer: &str, detail: &str) -> String {
    let subject = match pointer {
        "/name" => "the name ",
        _ if rule.id == HIDDEN_TEXT => "the text ",
        "" => "",
        _ => "the schema ",
    };
    format!("{subject}{detail}")
}

/// Adds a breaking change if only the `new` number of tokens exceeds the monitor's limit. The default
/// limit is not the operator's choice, so a list must also grow by a quarter to break it.
pub fn add_growth(drift: &mut Drift, old: u32, new: u32, tool_rules: &ToolRules) {
    if let (None, Some(finding)) = (oversize(old, tool_rules), oversize(new, tool_rules))
        && (tool_rules.max_tool_tokens.is_some() || new - old > old / 4)
    {
        add_breaking(drift, None, "", &finding.sentence(1));
    }
}

/// Lists the change first, because messages show only the first few.
fn add_breaking(drift: &mut Drift, tool: Option<&str>, pointer: &str, what: &str) {
    drift.breaking = drift.breaking.saturating_add(1);
    if drift.breaking as usize <= MAX_CHANGES {
        let change = Change {
            class: ChangeClass::Breaking,
            tool: tool.map(|it| line(it, 128)),
            pointer: line(pointer, MAX_POINTER_CHARS),
            what: line(what, MAX_WHAT_CHARS),
        };
        drift.changes.insert(0, change);
    }
}

/// Returns the ID of a known rule as a static string.
#[must_use]
pub fn rule_id(id: &str) -> Option<&'static str> {
    RULES
        .iter()
        .chain([&SIZE])
        .map(|it| it.id)
        .find(|it| *it == id)
}

/// Calls `found` with the tool, the pointer and the description of each place that breaks a rule.
fn search<'a>(
    rule: &Rule,
    surface: &'a Surface,
    found: &mut dyn FnMut(Option<&'a str>, &str, String),
) {
    match rule.test {
        Test::Tool(test) => {
            for tool in surface.tools() {
                test(tool, &mut |pointer, detail| {
                    found(Some(surface::name(tool)), pointer, detail)
                });
            }
        }
        Test::List(test) => test(surface.tools(), &mut |pointer, detail| {
            found(None, pointer, detail)
        }),
    }
    let instructions = surface.instructions().filter(|_| rule.id == HIDDEN_TEXT);
    if let Some(detail) = instructions.and_then(hidden::describe) {
        found(None, "/instructions", detail);
    }
}

/// Runs `visit` with a member appended to a JSON Pointer.
fn descend(pointer: &mut String, member: &str, visit: impl FnOnce(&mut String)) {
    let length = pointer.len();
    pointer.push('/');
    for c in member.chars().take(MAX_POINTER_CHARS) {
        match c {
            '~' => pointer.push_str("~0"),
            '/' => pointer.push_str("~1"),
            c => pointer.push(c),
        }
    }
    visit(pointer);
    pointer.truncate(length);
}

#[cfg(test)]
mod tests;
