//! Readable default names.

use model::{MonitorId, TargetUrl};

/// Parts of a URL that do not tell one server from another.
const GENERIC_WORDS: [&str; 6] = ["api", "mcp", "sse", "www", "v1", "v2"];

/// Returns `base`, `base-2`, `base-3` and so on.
pub fn numbered(base: &str) -> impl Iterator<Item = String> + use<> {
    let base = base.to_owned();
    std::iter::once(base.clone()).chain((2_u32..).map(move |n| format!("{base}-{n}")))
}

/// Returns a monitor name from one word of the URL's host and one of its path, such as `example-search`
/// for `https://mcp.example.com/search/mcp`.
#[must_use]
pub fn short_name(url: &TargetUrl) -> String {
    let domain = url.as_url().domain().unwrap_or_default();
    let host = domain
        .rsplit_once('.')
        .map_or(domain, |(rest, _)| rest)
        .split('.')
        .find(|it| is_word(it));
    let path = url.as_url().path().rsplit('/').find(|it| is_word(it));
    let words = Vec::from_iter(host.into_iter().chain(path)).join("-");
    if words.is_empty() {
        "server".to_owned()
    } else {
        words
    }
}

/// Some services put a token into the URL, so text that looks random is not a word.
fn is_word(text: &str) -> bool {
    (2..=20).contains(&text.len())
        && !GENERIC_WORDS.contains(&text)
        && text.parse::<MonitorId>().is_ok()
        && text.matches(char::is_numeric).count() <= 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_and_without_tokens() {
        for (url, name) in [
            ("https://mcp.example.com/search/mcp", "example-search"),
            ("https://docs.example.com/mcp", "docs"),
            (
                "https://mcp.example.com/s/9f86d081884c/mcp?key=abc",
                "example",
            ),
            ("https://mcp.example.com/ZmFrZXRva/mcp", "example"),
            ("http://[::1]:8080/mcp", "server"),
        ] {
            assert_eq!(short_name(&url.parse().unwrap()), name);
        }
    }
}
