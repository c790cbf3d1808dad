//! Evaluates the result of reading a widget's resource.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use mcp::{WIDGET_TYPE, WidgetBody, WidgetNaming, WidgetRead};
use model::{Class, Reason, phrase};

use super::finding::Finding;

/// Returns whether the resource has the media type that goes with `openai/outputTemplate`.
pub(super) fn has_openai_type(read: &WidgetRead) -> bool {
    matches!(read, WidgetRead::Content(media_type, _) if media_type.trim().eq_ignore_ascii_case("text/html+skybridge"))
}

/// Returns the HTML of a widget.
pub(super) fn html(read: WidgetRead, naming: WidgetNaming) -> Result<String, Finding> {
    let is_openai = has_openai_type(&read);
    let (media_type, body) = match read {
        WidgetRead::Content(media_type, body) => (media_type, body),
        WidgetRead::Failed(reason, status) => return Err(failed_read(reason, status, naming)),
        WidgetRead::WrongScheme => {
            return Err(Finding::broken(
                "the URI does not start with ui://; correct the tool's _meta.ui.resourceUri",
            ));
        }
        WidgetRead::Unread => {
            return Err(Finding::unchecked(
                "the session ended or reached a limit before the widget was read; check the other widgets and the total timeout",
            ));
        }
    };
    if !is_openai
        && !media_type
            .replace(' ', "")
            .eq_ignore_ascii_case(WIDGET_TYPE)
    {
        return Err(Finding::broken(format!(
            "the resource has the wrong type; set its mimeType to {WIDGET_TYPE}"
        )));
    }
    let html = match body {
        WidgetBody::Text(text) => text,
        WidgetBody::Blob(mut blob) => {
            // Browsers decode Base64 with white space, and without padding.
            blob.retain(|character| !character.is_ascii_whitespace());
            let Ok(bytes) = STANDARD_NO_PAD.decode(blob.trim_end_matches('=')) else {
                return Err(Finding::broken(
                    "the resource's blob is not Base64; return the HTML as text",
                ));
            };
            String::from_utf8_lossy(&bytes).into_owned()
        }
    };
    if html.trim().is_empty() {
        return Err(Finding::broken(
            "the resource is empty; include the built HTML in the deploy",
        ));
    }
    Ok(html)
}

fn failed_read(reason: Reason, status: Option<u16>, naming: WidgetNaming) -> Finding {
    let cause = phrase(reason, status);
    let is_transient = reason.is_timeout()
        || reason.class() == Class::Network
        || matches!(status, Some(408 | 500..))
        || matches!(
            reason,
            Reason::HttpConnClosed | Reason::HttpProtocol | Reason::McpSseNoResponse
        );
    if matches!(reason.class(), Class::Ours | Class::Refused)
        || matches!(reason, Reason::HttpBodyTooLarge | Reason::McpSessionLost)
    {
        Finding::unchecked(format!(
            "the resource was not read: {cause}; check the probe's access and size limits"
        ))
    } else if is_transient {
        Finding::transient(format!(
            "reading the resource failed: {cause}; check the server's log"
        ))
    } else if naming == WidgetNaming::Previous {
        Finding::broken(
            "the previous URI can no longer be read, but hosts with a cached tool list still use it; keep serving it",
        )
    } else {
        Finding::broken(format!(
            "reading the resource failed: {cause}; register it under this URI and deploy its HTML"
        ))
    }
}
