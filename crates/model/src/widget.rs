//! The result of checking a server's widgets (MCP Apps).

use std::cmp::Reverse;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Application;

/// Maximum number of widgets that one check reads.
pub const MAX_WIDGETS: usize = 16;
/// The reason of an incident about a broken widget.
pub const WIDGET_BROKEN: &str = "widget_broken";
const MAX_JSON_BYTES: usize = 10 << 10;

/// The state of a widget, from best to worst.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum WidgetState {
    /// The check found no fault.
    #[default]
    Ok,
    /// A refusal, a limit or a fault of the prober prevented the check.
    Unchecked,
    /// An agent has found a fault, but has not confirmed it yet.
    Suspected,
    /// The widget or one of its assets does not load.
    Broken,
}

impl WidgetState {
    /// Returns the serialized name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Unchecked => "unchecked",
            Self::Suspected => "suspected",
            Self::Broken => "broken",
        }
    }
}

/// One widget, with its worst fault.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Widget {
    /// The first tool, by name, that names the widget.
    pub tool: String,
    /// The URI of the widget's resource.
    pub uri: String,
    /// The result of the check.
    pub state: WidgetState,
    /// The script or style sheet that has the problem, without user, query and fragment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// What is wrong, and how to fix it. If the state is `ok`, this is only a note.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub problem: String,
    /// Whether the fault may end by itself, as a timeout may.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_transient: bool,
    /// Whether the tool named this URI before a deploy. Hosts with a cached tool list still read it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_previous: bool,
    /// Whether the widget depends on the `openai/` keys or their media type, which other hosts ignore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_chatgpt_only: bool,
    /// Whether the widget's only fault is that a required client cannot show it.
    #[serde(skip)]
    pub is_unsupported: bool,
    /// Whether the fault is in the response of an origin other than the server's, such as a CDN.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_external: bool,
    /// An opaque hash of the assets that the widget loads from other origins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_assets: Option<String>,
}

impl Widget {
    /// Returns the tool, the URL and the problem (or else the state), without a full stop.
    #[must_use]
    pub fn sentence(&self) -> String {
        let location = self.url.as_ref().unwrap_or(&self.uri);
        let problem = if self.problem.is_empty() {
            self.state.as_str()
        } else {
            self.problem.as_str()
        };
        let kind = if self.is_previous {
            "previous widget"
        } else {
            "widget"
        };
        let hosts = if self.is_chatgpt_only {
            ", ChatGPT only"
        } else {
            ""
        };
        format!(
            "The {kind} of tool {} ({location}{hosts}): {problem}",
            self.tool
        )
    }
}

/// A fault that at most half of the agents find.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RegionalWidgetFault {
    /// The regions of those agents.
    pub regions: Vec<String>,
    /// The worst of the widgets that they report.
    pub widget: Widget,
}

/// The widgets of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct WidgetReport {
    /// One entry for each distinct URI, sorted by tool.
    pub items: Vec<Widget>,
    /// The number of widgets beyond the limits, which are not listed.
    pub omitted: u32,
    /// The version that the server reported during the check.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub server_version: String,
    /// A fault that `items` does not show, because most agents do not find it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub regional: Option<RegionalWidgetFault>,
    /// The regions of the monitor that have no current report.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchecked_regions: Vec<String>,
}

impl WidgetReport {
    /// Returns the worst state, or `Ok` if there are no widgets.
    #[must_use]
    pub fn worst(&self) -> WidgetState {
        self.items
            .iter()
            .map(|widget| widget.state)
            .max()
            .unwrap_or(WidgetState::Ok)
    }

    /// Returns the broken widgets.
    pub fn broken(&self) -> impl Iterator<Item = &Widget> {
        self.items
            .iter()
            .filter(|widget| widget.state == WidgetState::Broken)
    }

    /// Marks the widgets as broken that one of the required `clients` cannot show.
    #[must_use]
    pub fn requiring(mut self, clients: &BTreeSet<Application>) -> Self {
        if !clients.contains(&Application::Claude) {
            return self;
        }

        for widget in &mut self.items {
            if widget.is_chatgpt_only
                && !widget.is_previous
                && widget.state < WidgetState::Suspected
            {
                widget.state = WidgetState::Broken;
                widget.url = None;
                widget.is_unsupported = true;
                widget.is_external = false;
                "Claude cannot show it; use _meta.ui.resourceUri, _meta.ui.csp and the type text/html;profile=mcp-app".clone_into(&mut widget.problem);
            }
        }
        self
    }

    /// Escapes all text, and limits its length and the number of widgets. This is idempotent.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        for widget in &mut self.items {
            widget.tool = bounded_line(&widget.tool, 64);
            widget.uri = bounded_line(&widget.uri, 128);
            widget.url = widget.url.as_deref().map(|url| bounded_line(url, 160));
            widget.problem = bounded_line(&crate::mask::start(&widget.problem), 160);
            widget.external_assets = widget
                .external_assets
                .as_deref()
                .map(|hash| bounded_line(hash, 16));
        }
        self.server_version = bounded_line(&self.server_version, 128);
        // Only the coordinator compares regions.
        self.regional = None;
        self.unchecked_regions.clear();
        self.retain_worst(MAX_WIDGETS);
        self
    }

    /// Returns at most 10 KiB of JSON. The widgets in the best state are omitted first.
    #[must_use]
    pub fn to_json(&self) -> String {
        let mut report = self.clone();
        loop {
            let json = serde_json::to_string(&report).unwrap_or_default();
            if json.len() <= MAX_JSON_BYTES {
                return json;
            }
            report.retain_worst(report.items.len() - 1);
        }
    }

    /// Parses an untrusted report. Returns `None` if it is invalid.
    #[must_use]
    pub fn from_json(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok().map(Self::bounded)
    }

    fn retain_worst(&mut self, count: usize) {
        let excess = u32::try_from(self.items.len().saturating_sub(count));
        self.omitted = self.omitted.saturating_add(excess.unwrap_or(u32::MAX));
        self.items
            .sort_by_key(|widget| (Reverse(widget.state), widget.is_previous));
        self.items.truncate(count);
        self.items.sort_by(|a, b| a.tool.cmp(&b.tool));
    }
}

fn bounded_line(text: &str, max_bytes: usize) -> String {
    let mut line = crate::text::line(text, max_bytes);
    if line.len() > max_bytes {
        line.truncate(line.floor_char_boundary(max_bytes - '…'.len_utf8()));
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_omit_the_broken_widget_last() {
        for text in ["\"", "界", "\u{1b}"].map(|piece| piece.repeat(500)) {
            let widget = Widget {
                tool: text.clone(),
                uri: text.clone(),
                state: WidgetState::Ok,
                url: Some(text.clone()),
                problem: text,
                ..Widget::default()
            };
            let mut items = vec![widget; 20];
            items[19].state = WidgetState::Broken;
            let report = WidgetReport {
                items,
                ..WidgetReport::default()
            }
            .bounded();
            assert_eq!(report.clone().bounded(), report);
            assert_eq!(report.omitted, 4);
            assert!(report.items[0].tool.len() <= 64);
            let json = report.to_json();
            assert!(json.len() <= 10_240);
            let read = WidgetReport::from_json(&json).unwrap();
            assert_eq!(read.broken().count(), 1);
            assert_eq!(read.items.len() + read.omitted as usize, 20);
        }
    }
}
