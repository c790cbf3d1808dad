//! Selects the calls that a wait may repeat in every probe.

use mcp::Listing;
use model::monitor::CallSpec;
use serde_json::Value;

/// Returns, for each call, whether the server marks its tool as read-only or idempotent, and the same
/// holds for the calls that it needs. Returns `None` without a whole tool list.
pub(super) fn repeatable(calls: &[CallSpec], listing: Option<&Listing>) -> Option<Vec<bool>> {
    let Some(Listing::Whole { tools, .. }) = listing else {
        return None;
    };
    let is_marked = |tool: &Value| {
        let annotations = &tool["annotations"];
        annotations["readOnlyHint"] == true || annotations["idempotentHint"] == true
    };

    let mut calls = calls.to_vec();
    for call in &mut calls {
        let tool = tools.iter().find(|tool| tool["name"] == call.name);
        call.idempotent &= tool.is_some_and(is_marked);
    }
    Some(model::flow::repeatable(&calls))
}
