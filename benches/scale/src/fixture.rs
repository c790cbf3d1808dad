//! The messages of the MCP server that the benchmarks probe or simulate.

use serde_json::{Value, json};

pub(crate) const PROTOCOL_VERSION: &str = "2026-07-28";
pub(crate) const SERVER_NAME: &str = "scale-bench";
pub(crate) const SERVER_VERSION: &str = "1.0.0";

/// Returns the request with which the agent starts a probe.
pub(crate) fn discover_request() -> Value {
    json!({"id": 1, "jsonrpc": "2.0", "method": "server/discover", "params": {"_meta": {
        "io.modelcontextprotocol/clientCapabilities": {},
        "io.modelcontextprotocol/clientInfo": {"name": "parallax", "version": "0.1.0"},
        "io.modelcontextprotocol/protocolVersion": PROTOCOL_VERSION,
    }}})
}

/// Returns the response to `server/discover`. A probe ends there if the server has no tools.
pub(crate) fn discover_response(has_tools: bool) -> String {
    let capabilities = if has_tools {
        json!({"tools": {}})
    } else {
        json!({})
    };
    let result = json!({"supportedVersions": [PROTOCOL_VERSION], "capabilities": capabilities});
    response(result)
}

/// Returns the response to `tools/list`.
pub(crate) fn tools_response() -> String {
    response(json!({"tools": tools(SERVER_NAME)}))
}

/// Returns five tools whose descriptions mention `owner`.
pub(crate) fn tools(owner: &str) -> [Value; 5] {
    ["create", "delete", "fetch", "search", "update"].map(|name| {
        json!({
            "name": name,
            "description": format!("Runs the {name} operation on the documents of {owner}."),
            "inputSchema": {"type": "object", "properties": {"query": {"type": "string"}}},
        })
    })
}

/// Returns a response in which nginx replaces `$rpc_id` with the ID of the request.
fn response(mut result: Value) -> String {
    let server = json!({"name": SERVER_NAME, "version": SERVER_VERSION});
    result["resultType"] = json!("complete");
    result["ttlMs"] = json!(0);
    result["cacheScope"] = json!("public");
    result["_meta"] = json!({"io.modelcontextprotocol/serverInfo": server});
    format!(r#"{{"id":$rpc_id,"jsonrpc":"2.0","result":{result}}}"#)
}
