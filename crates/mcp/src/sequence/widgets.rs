//! Reads the widgets (MCP Apps) that the tools name. The driver evaluates their content.

use std::collections::BTreeMap;
use std::time::Instant;

use model::target::MAX_URL_BYTES;
use model::{Class, ListKind, MAX_WIDGETS, Reason, Step, Transport};
use serde_json::Value;

use super::Sequence;
use super::depth::Depth;
use super::reads::Read;
use crate::json_text::JsonText;
use crate::reply::Fault;

/// A widget as the server returned it. All text is untrusted.
#[derive(Debug)]
pub struct WidgetResource {
    /// The first tool, by name, that names the widget. Empty for a previous URI.
    pub tool: String,
    /// How the tools name the widget.
    pub naming: WidgetNaming,
    /// The URI of the resource.
    pub uri: String,
    /// The result of `resources/read`.
    pub read: WidgetRead,
    /// `_meta.ui` of the content, or else of the entry in `resources/list`. It is null if the
    /// server declares none, and `None` if the list was needed but could not be read.
    pub ui: Option<JsonText>,
    /// `_meta["openai/widgetCSP"]`, from the same places.
    pub openai_csp: Option<JsonText>,
}

/// How tools name a widget. The order decides which widgets are read if there are too many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WidgetNaming {
    /// With the key of MCP Apps.
    Standard,
    /// Only with `openai/outputTemplate`.
    OpenAi,
    /// With `openai/outputTemplate`, beside a standard widget for other hosts.
    OpenAiVariant,
    /// No tool names it any longer.
    Previous,
}

/// The result of reading a widget.
#[derive(Debug)]
pub enum WidgetRead {
    /// The URI does not start with `ui://`.
    WrongScheme,
    /// The session ended first, or the URI is too long.
    Unread,
    /// The request failed for this reason, with this HTTP status.
    Failed(Reason, Option<u16>),
    /// The server returned this media type and body.
    Content(String, WidgetBody),
}

/// The HTML of a widget.
#[derive(Debug)]
pub enum WidgetBody {
    /// As text.
    Text(String),
    /// In Base64.
    Blob(String),
}

#[derive(Debug, Default)]
pub(super) struct Widgets {
    /// The first tool that names each URI, while the tools are being listed.
    tools: BTreeMap<String, (WidgetNaming, String)>,
    /// `None` until the tool list is complete.
    resources: Option<Vec<WidgetResource>>,
    omitted: u32,
}

/// Returns the URIs of the widgets that a tool's definition names.
pub fn widget_uris(tool: &Value) -> impl Iterator<Item = (WidgetNaming, &str)> {
    let meta = &tool["_meta"];
    let standard = meta["ui"]["resourceUri"]
        .as_str()
        .or_else(|| meta["ui/resourceUri"].as_str());
    let openai = if standard.is_some() {
        WidgetNaming::OpenAiVariant
    } else {
        WidgetNaming::OpenAi
    };

    [
        (WidgetNaming::Standard, standard),
        (openai, meta["openai/outputTemplate"].as_str()),
    ]
    .into_iter()
    .filter_map(|(naming, uri)| Some((naming, uri?)))
}

/// Returns the widgets of a finished sequence, and the number of those beyond the limit. Returns
/// `None` if the tools were not listed.
pub fn take_widgets(sequence: &mut Sequence) -> Option<(Vec<WidgetResource>, u32)> {
    let mut resources = sequence.widgets.resources.take()?;
    if !sequence.announced.resources || sequence.findings.lists.contains_key(&ListKind::Resources) {
        for resource in &mut resources {
            resource
                .ui
                .get_or_insert_with(|| JsonText::new(&Value::Null));
        }
    }
    Some((resources, sequence.widgets.omitted))
}

impl WidgetResource {
    /// Takes the metadata that is still missing from a content or a list entry.
    fn add_metadata(&mut self, item: &Value) {
        for (field, key) in [
            (&mut self.ui, "ui"),
            (&mut self.openai_csp, "openai/widgetCSP"),
        ] {
            let value = &item["_meta"][key];
            if field.is_none() && value.is_object() {
                *field = Some(JsonText::new(value));
            }
        }
    }
}

impl Sequence {
    /// Records the widgets that a page of tools names.
    pub(super) fn collect_widgets(&mut self, page: &Value) {
        if self.depth != Depth::Widgets {
            return;
        }
        for tool in page["tools"].as_array().into_iter().flatten() {
            let Some(name) = tool["name"].as_str() else {
                continue;
            };
            for (naming, uri) in widget_uris(tool) {
                let user = (naming, name.to_owned());
                if self
                    .widgets
                    .tools
                    .get(uri)
                    .is_none_or(|first| user < *first)
                {
                    self.widgets.tools.insert(uri.to_owned(), user);
                }
            }
        }
    }

    /// Adds a request for each widget, once the tool list is complete. The reads that the driver
    /// has set are the URIs of earlier checks.
    pub(super) fn plan_widget_reads(&mut self) {
        if self.depth != Depth::Widgets {
            return;
        }

        let omitted = self.widgets.tools.len().saturating_sub(MAX_WIDGETS);
        for read in std::mem::take(&mut self.plan.reads) {
            if let Some(uri) = read.params.get("uri").and_then(Value::as_str) {
                self.widgets
                    .tools
                    .entry(uri.to_owned())
                    .or_insert((WidgetNaming::Previous, String::new()));
            }
        }

        let mut named = Vec::from_iter(std::mem::take(&mut self.widgets.tools));
        named.sort_by(|a, b| a.1.cmp(&b.1));
        self.widgets.omitted = u32::try_from(omitted).unwrap_or(u32::MAX);
        let resources = self.widgets.resources.insert(Vec::new());
        for (uri, (naming, tool)) in named.into_iter().take(MAX_WIDGETS) {
            let mut read = WidgetRead::Unread;
            if naming == WidgetNaming::Standard && !uri.starts_with("ui://") {
                read = WidgetRead::WrongScheme;
            } else if uri.len() <= MAX_URL_BYTES {
                self.plan.reads.push(Read::resource(&uri));
            }
            resources.push(WidgetResource {
                tool,
                uri,
                read,
                naming,
                ui: None,
                openai_csp: None,
            });
        }
    }

    /// Returns the widget that the current step reads.
    fn current_widget(&mut self) -> Option<&mut WidgetResource> {
        let resources = self.widgets.resources.as_mut()?;
        let uri = self.plan.reads.get(self.reads_done)?.params.get("uri")?;
        resources.iter_mut().find(|resource| *uri == resource.uri)
    }

    /// Records a valid result of `resources/read`, if it belongs to a widget.
    pub(super) fn record_widget(&mut self, result: &Value) {
        let Some(widget) = self.current_widget() else {
            return;
        };
        let mut contents = result["contents"].as_array().into_iter().flatten();
        let content = contents.find(|content| content["uri"] == widget.uri);
        let content = content.unwrap_or(&result["contents"][0]);
        let member = |name: &str| content[name].as_str().unwrap_or_default().to_owned();
        let body = if content["text"].is_string() {
            WidgetBody::Text(member("text"))
        } else {
            WidgetBody::Blob(member("blob"))
        };
        widget.read = WidgetRead::Content(member("mimeType"), body);
        widget.add_metadata(content);
        if widget.ui.is_none() {
            self.plan.lists.insert(ListKind::Resources);
        }
    }

    /// Takes the policies that the contents lacked from a page of resources.
    pub(super) fn collect_widget_metadata(&mut self, page: &Value) {
        let widgets = self.widgets.resources.iter_mut().flatten();
        for widget in widgets.filter(|widget| widget.ui.is_none()) {
            let mut entries = page["resources"].as_array().into_iter().flatten();
            if let Some(entry) = entries.find(|entry| entry["uri"] == widget.uri) {
                widget.add_metadata(entry);
            }
        }
    }

    /// Records a failed read of a widget. Returns `true` if the session continues with the next step.
    pub(super) fn tolerate_failed_widget(&mut self, fault: &Fault, now: Instant) -> bool {
        if now >= self.deadline {
            return false;
        }
        let status = self
            .running
            .as_ref()
            .and_then(|running| running.http_status);
        let Some(widget) = self.current_widget() else {
            return false;
        };
        let reason = fault.reason;
        widget.read = WidgetRead::Failed(reason, status);
        let has_lost_stream = self.protocol.transport == Transport::HttpSse
            && (self.stream.is_none() || reason == Reason::HttpBodyTooLarge);
        if has_lost_stream
            || reason == Reason::McpSessionLost
            || matches!(reason.class(), Class::Ours | Class::Refused)
        {
            return false;
        }
        self.end_step(Some(reason), Some(fault.detail.clone()), now);
        self.reads_done += 1;
        self.advance(Step::ResourcesList, now);
        true
    }
}
