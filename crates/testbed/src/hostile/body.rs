//! Invalid, endless and oversized response bodies.

use super::Behaviour;
use super::reply::{OPEN_JSON, Reply, correct_response, json, response};
use super::request::Request;

pub(super) const LIST: [Behaviour; 24] = [
    Behaviour::modern("endless-json", "an endless JSON array", |_| {
        Reply::flood(format!("{OPEN_JSON}["), "{\"\":0},".repeat(1000))
    }),
    Behaviour::modern(
        "slow-body",
        "an endless body of spaces, sent one byte at a time",
        |_| Reply::drip(OPEN_JSON, " "),
    ),
    Behaviour::modern("nesting-bomb", "100,000 nested arrays", |_| {
        Reply::of(json("[".repeat(100_000) + &"]".repeat(100_000)))
    }),
    Behaviour::modern(
        "nested-objects",
        "a result nested 10,000 objects deep",
        |request| {
            let deep = "{\"a\":".repeat(10_000) + "1" + &"}".repeat(10_000);
            Reply::of(json(result(request, &deep)))
        },
    ),
    Behaviour::modern("value-bomb", "500,000 empty objects", |_| {
        Reply::of(json(format!("[{}{{}}]", "{},".repeat(500_000))))
    }),
    Behaviour::modern("batch-bomb", "a batch of 50,000 messages", |_| {
        let message = r#"{"jsonrpc":"2.0","method":"n"},"#.repeat(50_000);
        Reply::of(json(format!("[{message}{{}}]")))
    }),
    Behaviour::modern("long-number", "a number with 100,000 digits", |request| {
        Reply::of(json(result(request, "9".repeat(100_000))))
    }),
    Behaviour::modern("duplicate-keys", "a response with two IDs", |request| {
        let correct = correct_response(request).to_string();
        let open = correct.strip_suffix('}').unwrap_or_default();
        Reply::of(json(format!("{open},\"id\":99}}")))
    }),
    Behaviour::modern("invalid-utf8", "JSON that is not UTF-8", |request| {
        Reply::of(json(result(request, b"{\"a\":\"\xff\xfe\"}")))
    }),
    Behaviour::modern(
        "lone-surrogate",
        "a string with an unpaired surrogate",
        |request| Reply::of(json(result(request, r#"{"a":"\ud800"}"#))),
    ),
    Behaviour::modern(
        "byte-order-mark",
        "a byte order mark before each response",
        |request| Reply::of(json(format!("\u{feff}{}", correct_response(request)))),
    ),
    Behaviour::modern("zeros", "a body of null bytes", |_| {
        Reply::of(json([0; 4096]))
    }),
    Behaviour::modern("empty-body", "an empty body", |_| Reply::of(json(""))),
    Behaviour::modern("no-content", "204", |_| {
        Reply::of("HTTP/1.1 204 No Content\r\n\r\n")
    }),
    Behaviour::modern("accepted-only", "202 without a response", |_| {
        Reply::of(response(202, "", ""))
    }),
    Behaviour::modern("html", "an HTML page", |_| {
        Reply::of(response(
            200,
            "content-type: text/html\r\n",
            "<!DOCTYPE html><title>Welcome</title>",
        ))
    }),
    Behaviour::modern("html-as-json", "an HTML page labelled as JSON", |_| {
        Reply::of(json("<html><form action=\"/login\">"))
    }),
    Behaviour::modern("login-page", "a login page", |_| {
        let page =
            "<!doctype html><form method=\"post\" action=\"/login\"><input type=\"password\">";
        Reply::of(response(
            200,
            "content-type: text/html; charset=utf-8\r\n",
            page,
        ))
    }),
    Behaviour::modern(
        "text-as-json",
        "a JSON response labelled as text/plain",
        |request| correct_body_with_headers(request, "content-type: text/plain\r\n"),
    ),
    Behaviour::modern(
        "no-content-type",
        "a response without Content-Type",
        |request| correct_body_with_headers(request, ""),
    ),
    Behaviour::modern("other-json", "JSON that is not JSON-RPC", |_| {
        Reply::of(json(r#"{"status":"ok","version":"1.2.3"}"#))
    }),
    Behaviour::modern(
        "result-and-error",
        "a response with both result and error",
        |_| {
            Reply::of(json(
                r#"{"jsonrpc":"2.0","id":1,"result":{},"error":{"code":1,"message":""}}"#,
            ))
        },
    ),
    Behaviour::modern(
        "neither",
        "a response with neither result nor error",
        |_| Reply::of(json(r#"{"jsonrpc":"2.0","id":1}"#)),
    ),
    Behaviour::modern("only-requests", "requests instead of a response", |_| {
        Reply::of(json(
            r#"[{"jsonrpc":"2.0","id":1,"method":"sampling/createMessage","params":{}}]"#,
        ))
    }),
];

fn result(request: &Request, value: impl AsRef<[u8]>) -> Vec<u8> {
    let id = &request.body["id"];
    let start = format!(r#"{{"jsonrpc":"2.0","id":{id},"result":"#);
    [start.as_bytes(), value.as_ref(), b"}"].concat()
}

fn correct_body_with_headers(request: &Request, header_lines: &str) -> Reply {
    Reply::of(response(
        200,
        header_lines,
        correct_response(request).to_string(),
    ))
}
