//! The options of a status page.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::monitor::FieldChange;
use schemars::Schema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use url::Url;

use super::{Options, take};
use crate::checks::Checks;

/// The names and descriptions of the options.
const PAGE: [(&str, &str); 4] = [
    (
        "description",
        "Text below the title: one line of at most 500 characters.",
    ),
    ("link", "The `http` or `https` URL of your website."),
    (
        "logo",
        "A PNG, JPEG or WebP image of at most 32 KiB, as a base64 `data:` URL.",
    ),
    (
        "frame_ancestors",
        "The origins that may embed the page, such as `https://www.example.com`. Default: none.",
    ),
];
const COMPONENT: [(&str, &str); 2] = [
    (
        "description",
        "Text below the name: one line of at most 200 characters.",
    ),
    ("group", "The heading under which the component is listed."),
];

/// Keeps the response header within the 4 KiB that proxies commonly allow.
const MAX_ANCESTORS: usize = 16;
const MAX_ORIGIN_BYTES: usize = 128;

/// The options of a component.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ComponentOptions {
    /// The text below its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The heading under which it is listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

/// An image in a format that cannot contain a script.
#[derive(Debug, Clone)]
pub struct Logo {
    /// The type that the content shows, whatever type was declared.
    pub media_type: &'static str,
    /// The file.
    pub bytes: Vec<u8>,
}

impl Logo {
    /// The largest size. The encoded image must fit into a request together with its page.
    pub const MAX_BYTES: usize = 32 << 10;

    /// Checks the format and the size of a file.
    ///
    /// # Errors
    /// Returns the problem and its fix.
    pub fn new(bytes: Vec<u8>) -> Result<Self, &'static str> {
        // The signatures are those of the WHATWG MIME Sniffing standard, section 6.1.
        let media_type = if bytes.starts_with(b"\x89PNG\r\n\x1a\n") {
            "image/png"
        } else if bytes.starts_with(b"\xff\xd8\xff") {
            "image/jpeg"
        } else if bytes.starts_with(b"RIFF") && bytes.get(8..14) == Some(b"WEBPVP") {
            "image/webp"
        } else {
            return Err(
                "must be a PNG, JPEG or WebP image; export an SVG as PNG, because SVG can contain scripts",
            );
        };
        if bytes.len() > Self::MAX_BYTES {
            return Err("is larger than 32 KiB; scale it to a height of 80 pixels");
        }
        Ok(Self { media_type, bytes })
    }

    /// Decodes a `data:` URL.
    ///
    /// # Errors
    /// Returns the problem and its fix.
    pub fn from_url(url: &str) -> Result<Self, &'static str> {
        let encoded = url
            .strip_prefix("data:")
            .and_then(|it| it.split_once(";base64,"));
        let bytes =
            encoded.and_then(|(_, it)| STANDARD.decode(it.replace(char::is_whitespace, "")).ok());
        Self::new(bytes.ok_or("must contain the image itself; write `data:image/png;base64,` and then the output of `base64 logo.png`")?)
    }

    /// Returns the image as a `data:` URL.
    #[must_use]
    pub fn to_url(&self) -> String {
        format!(
            "data:{};base64,{}",
            self.media_type,
            STANDARD.encode(&self.bytes)
        )
    }
}

pub(super) fn take_options(fields: &mut Value) -> Map<String, Value> {
    let mut options = take(fields, &PAGE.map(|it| it.0));
    let components = fields
        .get_mut("components")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten();
    let components = Vec::from_iter(components.map(|it| take(it, &COMPONENT.map(|it| it.0))));
    if components.iter().any(|it| !it.is_empty()) {
        options.insert("components".to_owned(), components.into());
    }
    options
}

/// Adds the options to the valid fields in an error.
pub(crate) fn suggest_options(error: model::fields::Error) -> model::fields::Error {
    if error.pointer().starts_with("/components/") {
        error.with_valid_fields(&COMPONENT.map(|it| it.0))
    } else {
        error.with_valid_fields(&PAGE.map(|it| it.0))
    }
}

pub(super) fn check(options: &Options, checks: &mut Checks) {
    let mut line = |pointer: &str, text: &Option<String>, max| {
        if let Some(text) = text {
            checks.line(pointer, text, max);
        }
    };
    line("/description", &options.description, 500);
    line("/link", &options.link, 500);
    for (n, component) in options.components.iter().enumerate() {
        line(
            &format!("/components/{n}/description"),
            &component.description,
            200,
        );
        line(&format!("/components/{n}/group"), &component.group, 128);
    }
    let is_website =
        |url: Url| matches!(url.scheme(), "http" | "https") && !url.authority().contains('@');
    let is_valid = options
        .link
        .as_ref()
        .is_none_or(|it| Url::parse(it).is_ok_and(is_website));
    checks.require(
        is_valid,
        "/link",
        "must be an http or https URL without a login, such as https://example.com",
    );
    if let Some(Err(problem)) = options.logo.as_deref().map(Logo::from_url) {
        checks.add("/logo", problem);
    }
    let detail = format!(
        "has more than {MAX_ANCESTORS} origins; use a wildcard such as https://*.example.com"
    );
    checks.require(
        options.frame_ancestors.len() <= MAX_ANCESTORS,
        "/frame_ancestors",
        &detail,
    );
    for (n, origin) in options.frame_ancestors.iter().enumerate() {
        let detail = "must be an origin without a path, such as https://www.example.com or https://*.example.com";
        checks.require(is_origin(origin), &format!("/frame_ancestors/{n}"), detail);
    }
}

/// Accepts only a `host-source` of Content Security Policy, so that a value cannot add a directive.
fn is_origin(text: &str) -> bool {
    let Some(("http" | "https", rest)) = text.split_once("://") else {
        return false;
    };
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    let rest = rest.strip_prefix("*.").unwrap_or(rest);
    text.len() <= MAX_ORIGIN_BYTES
        && rest
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || ".-:".contains(c))
        && Url::parse(&format!("https://{rest}")).is_ok()
}

/// Keeps the encoded image out of a list of changes, which people read.
pub(super) fn hide_logo(changes: &mut [FieldChange]) {
    let values = changes
        .iter_mut()
        .filter(|it| it.pointer == "/logo")
        .flat_map(|it| [&mut it.before, &mut it.after]);
    values
        .filter(|it| it.is_string())
        .for_each(|it| *it = "(image)".into());
}

/// Adds the options to the schema of a page or a component.
pub(crate) fn describe(schema: &mut Schema) {
    if let Some(properties) = schema.get_mut("properties") {
        let own: &[_] = if properties["title"].is_null() {
            &COMPONENT
        } else {
            &PAGE
        };
        for (name, description) in own {
            properties[name] = json!({ "type": ["string", "null"], "description": description });
        }
        if let Some(origins) = properties.get_mut("frame_ancestors") {
            origins["type"] = "array".into();
            origins["items"] = json!({ "type": "string" });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kind;

    #[test]
    fn rejects_what_could_run_a_script_or_is_too_large() {
        let as_png = |bytes: &[u8]| format!("data:image/png;base64,{}", STANDARD.encode(bytes));
        for (field, value) in [
            ("logo", as_png(b"<svg onload='alert(1)'/>")),
            ("logo", as_png(&b"\x89PNG\r\n\x1a\n".repeat(4097))),
            ("logo", "https://example.com/logo.png".to_owned()),
            ("link", "javascript:alert(1)".to_owned()),
            ("link", "https://user:secret@example.com".to_owned()),
        ] {
            let page = json!({ "title": "Status", "components": [{ "name": "API", "monitors": ["docs"] }], field: value });
            assert_eq!(
                Options::read(Kind::StatusPage, page).unwrap_err()[0].pointer,
                format!("/{field}")
            );
        }
    }

    #[test]
    fn an_ancestor_is_exactly_one_origin() {
        for good in [
            "https://a.example",
            "https://*.a.example/",
            "http://localhost:3000",
        ] {
            assert!(is_origin(good), "{good}");
        }
        for bad in [
            "*",
            "https://*",
            "https://",
            "a.example",
            "https://a.example/x",
            "https://a.example;sandbox",
            "https://a.example *",
            "https://a.example\n",
            "https://a:b",
        ] {
            assert!(!is_origin(bad), "{bad}");
        }
    }
}
