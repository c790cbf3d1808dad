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
    let text = if is_markup(text) {
        page_words(text)
    } else {
        text.to_owned()
    };
    text.split_whitespace().collect::<Vec<_>>().join(" ")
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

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
