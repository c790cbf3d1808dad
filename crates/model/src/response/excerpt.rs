//! Finds the server's words in an error body.

use serde_json::Value;

use super::{MAX_EXCERPT_CHARS, line};

/// The members that hold the message of a JSON error, most specific first.
const MESSAGES: [&str; 11] = [
    "message",
    "Message",
    "errorMessage",
    "error_description",
    "detail",
    "msg",
    "text",
    "error",
    "errors",
    "content",
    "title",
];
/// Titles that frameworks give to every error page.
const GENERIC_TITLES: [&str; 3] = ["", "error", "errors"];

/// Returns the [`words`] of a body as a printable line of at most 200 characters.
#[must_use]
pub fn excerpt(body: &str) -> String {
    line(&words(body), MAX_EXCERPT_CHARS)
}

/// Returns the message of a JSON error, the title or text of a page, or else the whole body, with
/// single spaces. The body may have been cut.
#[must_use]
pub fn words(body: &str) -> String {
    let body = body.trim_start_matches('\u{feff}').trim();
    let json = crate::json::parse(body.as_bytes()).ok();
    let text = json.as_ref().and_then(message).unwrap_or(body).trim();
    let mut text = if is_markup(text) {
        page_words(text)
    } else {
        without_stack(text).to_owned()
    };
    // A JSON-RPC error's message is often only "Internal error".
    let data = json.as_ref().and_then(|it| it.pointer("/error/data"));
    if let Some(data) = data.filter(|it| !it.is_null() && it.to_string().len() > 2) {
        let cause = cause_in(data).map_or_else(|| data.to_string(), str::to_owned);
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the line that follows the frames of a stack trace, where Python and Java put the cause.
/// Any other text is returned whole.
fn without_stack(text: &str) -> &str {
    let is_frame = |line: &str| {
        ["File \"", "at "]
            .iter()
            .any(|it| line.trim_start().starts_with(it))
    };
    let is_cause = |line: &&str| {
        line.starts_with(char::is_alphabetic)
            && !is_frame(line)
            && (line.contains(": ") || line.ends_with("Error"))
    };
    let after_frames = text.lines().skip_while(|it| !is_frame(it));
    let lines = after_frames.clone().zip(after_frames.skip(1));
    let starts = lines.filter(|(before, _)| before.starts_with([' ', '\t']) || is_frame(before));
    starts
        .map(|it| it.1)
        .filter(is_cause)
        .last()
        .unwrap_or(text)
}

/// Returns whether a body has a zero byte, or more than a tenth of it is not text.
#[must_use]
pub fn is_binary(body: &[u8]) -> bool {
    let is_odd = |c: &char| *c == '\u{fffd}' || (c.is_control() && !"\t\r\n\x1b".contains(*c));
    body.contains(&0)
        || String::from_utf8_lossy(body).chars().filter(is_odd).count() * 10 > body.len()
}

/// Returns the start of a body, or the cause in its stack trace, as a line of `max` characters. A body
/// that is not text gets a label.
#[must_use]
pub fn quote(body: &[u8], max: usize) -> String {
    let body = body.trim_ascii();
    if is_binary(&body[..body.len().min(max)]) {
        return "(binary data)".to_owned();
    }
    let text = body
        .first()
        .filter(|it| it.is_ascii_alphabetic())
        .and_then(|_| str::from_utf8(body).ok());
    crate::mask::line_of_bytes(text.map_or(body, |it| without_stack(it).as_bytes()), max)
}

/// Returns the text in the `data` of a JSON-RPC error, if it has any.
#[must_use]
pub fn cause_in(data: &Value) -> Option<&str> {
    message(data).map(without_stack)
}

fn message(value: &Value) -> Option<&str> {
    match value {
        Value::String(text) => Some(text.as_str()).filter(|text| !text.trim().is_empty()),
        Value::Array(items) => items.iter().find_map(message),
        Value::Object(members) => {
            let mut names = MESSAGES.into_iter().chain(["result"]);
            names.find_map(|name| message(members.get(name)?))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    }
}

/// Returns whether a text starts with a tag.
fn is_markup(text: &str) -> bool {
    let is_tag = |c: char| c.is_ascii_alphabetic() || c == '!' || c == '?';
    let has_end = text.contains("</") || text.to_ascii_lowercase().contains("html");
    has_end
        && text
            .strip_prefix('<')
            .is_some_and(|it| it.starts_with(is_tag))
}

/// Returns the title of a page, or its visible text if the title says nothing.
fn page_words(page: &str) -> String {
    let lower = page.to_ascii_lowercase();
    let after = |from: usize, end: &str| {
        let found = lower[from..].find(end);
        found.map_or(page.len(), |at| from + at + end.len())
    };
    let (mut title, mut text, mut at) = (None, String::new(), 0);
    while let Some(tag) = lower[at..].find('<').map(|offset| at + offset) {
        text = text + &page[at..tag] + " ";
        let mut hidden = ["script", "style", "title"].into_iter();
        at = match hidden.find(|name| lower[tag + 1..].starts_with(name)) {
            Some(name) => {
                let start = after(tag, ">");
                let end = lower[start..].find(&format!("</{name}"));
                let end = end.map_or(page.len(), |offset| start + offset);
                title = title.or((name == "title").then(|| page[start..end].trim()));
                after(end, ">")
            }
            None if lower[tag..].starts_with("<!--") => after(tag, "-->"),
            None => after(tag, ">"),
        };
    }
    text += &page[at..];
    let title = title.unwrap_or_default();
    let is_generic = GENERIC_TITLES.contains(&title.to_ascii_lowercase().as_str());
    let has_text = !text.trim().is_empty();
    let chosen = if is_generic && has_text { &text } else { title };
    html_escape::decode_html_entities(chosen).into_owned()
}

/// Returns whether the start of a body shows a JSON-RPC result, which can be private. An error such as
/// `{"result": "error"}` is none, because the result of every MCP request is an object.
#[must_use]
pub fn has_result(body: &str) -> bool {
    let is_json_rpc = body.contains("\"jsonrpc\"");
    let mut values = body.split("\"result\"").skip(1);
    values.any(|value| is_json_rpc || value.trim_start_matches([':', ' ']).starts_with('{'))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_a_json_rpc_result_counts_as_one() {
        for (body, expected) in [
            (r#"{"result": {"content": [{"text": "pay"#, true),
            (r#"{"jsonrpc":"2.0","id":1,"result":"pay"}"#, true),
            (r#"{"result":"error","message":"maintenance"}"#, false),
            (r#"{"jsonrpc":"2.0","id":1}"#, false),
        ] {
            assert_eq!(has_result(body), expected, "{body}");
        }
    }

    #[test]
    fn finds_the_words_in_common_error_bodies() {
        for (body, expected) in [
            (
                "<html>\r\n<head><title>502 Bad Gateway</title></head>\r\n<body>\r\n\
                 <center><h1>502 Bad Gateway</h1></center><hr><center>nginx</center></body></html>",
                "502 Bad Gateway",
            ),
            (
                "<!DOCTYPE html><html><head><title>Error</title><style>a>b{}</style></head>\
                 <body><!-- a > b --><pre>Error: pool &lt;main&gt;<br> &nbsp;is full</pre></body>",
                "Error: pool <main> is full",
            ),
            ("<HTML><TITLE>Down for mainten", "Down for mainten"),
            (
                "<h1>No</h1><script>if (a<b) x()</script><p>slots",
                "No slots",
            ),
            (
                r#"{"jsonrpc":"2.0","id":1,"error":{"code":-32603,"message":"db\nis down"}}"#,
                "db is down",
            ),
            (
                r#"{"result":{"content":[{"type":"text","text":"no quota"}],"isError":true}}"#,
                "no quota",
            ),
            (r#"{"title":"Bad","detail":"no slots"}"#, "no slots"),
            (
                r#"{"error":"invalid_token","error_description":"expired"}"#,
                "expired",
            ),
            (
                r#"{"error":{"code":-32603,"message":"Internal error","data":"no slots"}}"#,
                "Internal error: no slots",
            ),
            (
                r#"{"error":{"message":"Failed","data":{"cause":"db"}}}"#,
                r#"Failed: {"cause":"db"}"#,
            ),
            (
                "Traceback (most recent call last):\n  File \"a.py\", line 1\n    f()\nOSError: full\nHINT: x",
                "OSError: full",
            ),
            (
                "a.Wrapped: x\n\tat a.B.c(B.java:1)\nCaused by: a.Sql: down\n\t... 3 more",
                "Caused by: a.Sql: down",
            ),
            (
                "Error: boom\n    at f (a.js:1)",
                "Error: boom at f (a.js:1)",
            ),
            (r#"{"ok":false}"#, r#"{"ok":false}"#),
            ("<nil> pointer", "<nil> pointer"),
            ("a \x1b[31m", "a \\u{1b}[31m"),
        ] {
            assert_eq!(excerpt(body), expected);
        }
    }

    proptest! {
        #[test]
        fn any_page_gives_a_short_line(page in "<html>(<|>|</|title|script|<!--|&|İ|é| |a{90}){0,40}") {
            prop_assert!(excerpt(&page).chars().count() <= MAX_EXCERPT_CHARS);
        }
    }
}
