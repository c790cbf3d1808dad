//! Sessions that are lost, have unusual IDs or cannot be closed.

use super::Behaviour;
use super::reply::{Reply, correct, correct_response, except, response};
use super::request::Request;

pub(super) const LIST: [Behaviour; 10] = [
    Behaviour::legacy(
        "session-lost",
        "404 for every request after initialize",
        |request| {
            if request.rpc() == "initialize" {
                return correct(request);
            }
            Reply::of(response(404, "", "Session not found"))
        },
    ),
    Behaviour::legacy(
        "session-on-error",
        "a session ID in an error response",
        |_| Reply::of(response(500, "mcp-session-id: never-opened\r\n", "")),
    ),
    Behaviour::legacy(
        "session-not-ascii",
        "a session ID that is not ASCII",
        |request| with_session_id(request, b"s\xc3\xa9ance"),
    ),
    Behaviour::legacy("session-spaces", "a session ID with spaces", |request| {
        with_session_id(request, b"a session of mine")
    }),
    Behaviour::legacy("session-giant", "a 20 KiB session ID", |request| {
        with_session_id(request, &[b's'; 20 << 10])
    }),
    Behaviour::legacy("session-empty", "an empty session ID", |request| {
        with_session_id(request, b"")
    }),
    Behaviour::legacy(
        "session-changes",
        "a different session ID after initialize",
        |request| {
            let mut reply = correct(request);
            if request.rpc() != "initialize" {
                let after_status = reply
                    .bytes
                    .iter()
                    .position(|byte| *byte == b'\n')
                    .map_or(0, |at| at + 1);
                let mut head = reply.bytes[..after_status].to_vec();
                head.extend(b"mcp-session-id: another\r\n");
                head.extend(&reply.bytes[after_status..]);
                reply.bytes = head;
            }
            reply
        },
    ),
    Behaviour::legacy(
        "session-then-no",
        "a session ID with an empty initialize result",
        |request| {
            except(request, "initialize", |_| {
                let id = &request.body["id"];
                let body = format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{{}}}}"#);
                let fields =
                    "content-type: application/json\r\nmcp-session-id: hostile-session\r\n";
                Reply::of(response(200, fields, body))
            })
        },
    ),
    Behaviour::legacy("session-kept", "DELETE is never answered", |request| {
        if request.method == "DELETE" {
            return Reply::stalling("");
        }
        correct(request)
    }),
    Behaviour::legacy(
        "session-end-fails",
        "500 in response to DELETE",
        |request| {
            if request.method == "DELETE" {
                return Reply::of(response(500, "", ""));
            }
            correct(request)
        },
    ),
];

/// Responds correctly, but with the session ID `id`.
fn with_session_id(request: &Request, id: &[u8]) -> Reply {
    except(request, "initialize", |request| {
        let body = correct_response(request).to_string();
        let head = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nmcp-session-id: ";
        let length = format!("\r\ncontent-length: {}\r\n\r\n", body.len());
        Reply::of([head, id, length.as_bytes(), body.as_bytes()].concat())
    })
}
