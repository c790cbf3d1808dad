//! The failure reason of a violation that leaves no client working.

use model::{CheckId, Reason};

/// Returns the failure reason for a violation of `id` that breaks the last working client.
pub(super) fn breakage_reason(id: CheckId) -> Reason {
    const REASONS: [(CheckId, Reason); 14] = [
        (CheckId::HttpStatus, Reason::HttpProtocol),
        (CheckId::HttpRedirect, Reason::HttpRedirect),
        (CheckId::HttpContentType, Reason::McpWrongContentType),
        (CheckId::HttpEncoding, Reason::HttpProtocol),
        (CheckId::SseParse, Reason::McpSseMalformed),
        (CheckId::SseResume, Reason::McpSseNoResponse),
        (CheckId::SseIdle, Reason::McpSseStalled),
        (CheckId::RpcEnvelope, Reason::McpRpcInvalid),
        (CheckId::RpcId, Reason::McpIdMismatch),
        (CheckId::RpcNoBatch, Reason::McpRpcInvalid),
        (CheckId::InitVersionEcho, Reason::McpInitRejected),
        (CheckId::SessStable, Reason::McpSessionLost),
        (CheckId::ListPagination, Reason::McpPaginationLoop),
        (CheckId::CallOutputSchema, Reason::ToolOutputInvalid),
    ];
    let listed = REASONS.iter().find(|(check, _)| *check == id);
    listed.map_or(Reason::McpSchemaViolation, |(_, reason)| *reason)
}
