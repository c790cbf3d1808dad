//! Mirrors tool arguments into `Mcp-Param-*` headers (2026-07-28 transports/streamable-http,
//! "Custom Headers from Tool Parameters").

use std::collections::BTreeSet;
use std::sync::Arc;

use http::{HeaderName, HeaderValue};
use serde_json::{Map, Value};

use crate::header;

/// The schema keyword that names the header for a property.
const ANNOTATION: &str = "x-mcp-header";
/// Maximum number of mirrored headers per call, chosen to fit the common 16 KiB limit on request
/// headers.
const MAX_HEADERS: usize = 64;
/// Maximum length of the header name in an annotation.
const MAX_NAME_BYTES: usize = 128;

/// The arguments of a tool that must also be sent as headers.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct HeaderMirror {
    /// Each header's name and the property path of its argument. Paths share their segments, which
    /// can be as long as the response.
    headers: Vec<(HeaderName, Vec<Arc<str>>)>,
}

/// Collects the `x-mcp-header` annotations of an input schema. Returns an error that describes the
/// first invalid annotation; clients must ignore such a tool.
pub(crate) fn mirror(input_schema: &Value) -> Result<HeaderMirror, String> {
    let mut walker = SchemaWalker::default();
    walker.schema(input_schema, &mut Vec::new(), true)?;
    Ok(walker.found)
}

impl HeaderMirror {
    /// Returns the headers for a call with these arguments. Arguments that are absent, null, arrays
    /// or objects produce no header.
    pub(crate) fn headers(&self, arguments: &Map<String, Value>) -> Vec<(HeaderName, HeaderValue)> {
        let value_of = |path: &[Arc<str>]| {
            let (first, rest) = path.split_first()?;
            let start = arguments.get(&**first)?;
            let value = rest
                .iter()
                .try_fold(start, |value, key| value.get(&**key))?;
            let text = match value {
                Value::String(text) => header::encode(text),
                Value::Bool(flag) => flag.to_string(),
                Value::Number(number) => number.to_string(),
                Value::Null | Value::Array(_) | Value::Object(_) => return None,
            };
            model::header::value(&text).ok()
        };
        let headers = self.headers.iter();
        headers
            .filter_map(|(name, path)| Some((name.clone(), value_of(path)?)))
            .collect()
    }
}

#[derive(Default)]
struct SchemaWalker {
    found: HeaderMirror,
    names: BTreeSet<String>,
}

impl SchemaWalker {
    /// Visits a schema recursively. `only_properties` is true if it was reached through
    /// `properties` keywords alone. The JSON parser's nesting limit bounds the recursion.
    fn schema(
        &mut self,
        schema: &Value,
        path: &mut Vec<Arc<str>>,
        only_properties: bool,
    ) -> Result<(), String> {
        let Value::Object(members) = schema else {
            return Ok(());
        };
        if let Some(annotation) = members.get(ANNOTATION) {
            self.annotation(annotation, schema, path, only_properties)?;
        }
        for (keyword, inner) in members {
            match keyword.as_str() {
                "properties" => {
                    for (name, property) in inner.as_object().into_iter().flatten() {
                        path.push(name.as_str().into());
                        self.schema(property, path, only_properties)?;
                        path.pop();
                    }
                }
                // The keys of these maps are names and must not be read as keywords.
                "patternProperties" | "$defs" | "definitions" | "dependentSchemas" => {
                    for property in inner.as_object().into_iter().flat_map(Map::values) {
                        self.schema(property, path, false)?;
                    }
                }
                // These keywords hold data rather than subschemas.
                "default" | "const" | "enum" | "examples" | ANNOTATION => {}
                _ => match inner {
                    Value::Array(items) => {
                        for item in items {
                            self.schema(item, path, false)?;
                        }
                    }
                    Value::Object(_) => self.schema(inner, path, false)?,
                    Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
                },
            }
        }
        Ok(())
    }

    fn annotation(
        &mut self,
        annotation: &Value,
        schema: &Value,
        path: &[Arc<str>],
        only_properties: bool,
    ) -> Result<(), String> {
        let at = model::text::line(&path.join("."), 60);
        let reject = |problem: &str| Err(format!("{ANNOTATION} of `{at}` {problem}"));
        let Some(name) = annotation.as_str() else {
            return reject("is not a string");
        };
        if !only_properties || path.is_empty() {
            return reject("must be on a property reached through `properties` alone");
        }
        // The name must be a token (RFC 9110 §5.6.2), which is exactly what `HeaderName` accepts.
        let header = HeaderName::from_bytes(format!("mcp-param-{name}").as_bytes());
        let Some(header) = header
            .ok()
            .filter(|_| !name.is_empty() && name.len() <= MAX_NAME_BYTES)
        else {
            return reject("is not a valid header name");
        };
        let is_primitive = |kind: &Value| {
            matches!(
                kind.as_str(),
                Some("string" | "integer" | "boolean" | "null")
            )
        };
        let kind = &schema["type"];
        let is_allowed_type = match kind {
            Value::String(_) => is_primitive(kind) && kind != "null",
            // A nullable primitive.
            Value::Array(kinds) => kinds.iter().all(is_primitive),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => {
                schema.get("type").is_none()
            }
        };
        if !is_allowed_type {
            return reject("is on a property that is not a string, integer or boolean");
        }
        if !self.names.insert(name.to_ascii_lowercase()) {
            return reject("uses the same header name as another property");
        }
        if self.found.headers.len() >= MAX_HEADERS {
            return reject(&format!("exceeds the limit of {MAX_HEADERS} headers"));
        }
        self.found.headers.push((header, path.to_vec()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    fn mirror_of(properties: &Value) -> Result<HeaderMirror, String> {
        mirror(&json!({ "type": "object", "properties": properties }))
    }

    fn header_pairs(mirror: &HeaderMirror, arguments: &Value) -> Vec<(String, String)> {
        let headers = mirror.headers(arguments.as_object().unwrap());
        let pair = |(name, value): (HeaderName, HeaderValue)| {
            (name.to_string(), value.to_str().unwrap().to_owned())
        };
        headers.into_iter().map(pair).collect()
    }

    /// 2026-07-28 transports/streamable-http, "Value Encoding".
    #[test]
    fn arguments_are_mirrored() {
        let mirror = mirror_of(&json!({
            "region": { "type": "string", "x-mcp-header": "Region" },
            "priority": { "type": "integer", "x-mcp-header": "Priority" },
            "dry": { "type": ["boolean", "null"], "x-mcp-header": "Dry" },
            "absent": { "type": "string", "x-mcp-header": "Absent" },
            "plain": { "type": "number" },
            "deep": { "type": "object", "properties": {
                "city": { "type": "string", "x-mcp-header": "City" } } },
        }))
        .unwrap();
        let arguments = json!({
            "region": " us-west1", "priority": 42, "dry": false, "plain": 1.5,
            "deep": { "city": "Zürich" },
        });
        let mut headers = header_pairs(&mirror, &arguments);
        headers.sort();
        let expected = [
            ("mcp-param-city", "=?base64?WsO8cmljaA==?="),
            ("mcp-param-dry", "false"),
            ("mcp-param-priority", "42"),
            ("mcp-param-region", "=?base64?IHVzLXdlc3Qx?="),
        ];
        assert_eq!(headers, expected.map(|(n, v)| (n.into(), v.into())));
        assert_eq!(header_pairs(&mirror, &json!({ "dry": null })), []);
    }

    /// The annotations that a client must reject, from the same section of the specification.
    #[test]
    fn invalid_annotations_drop_the_tool() {
        let table = [
            (
                json!({ "a": { "type": "string", "x-mcp-header": "" } }),
                "not a valid header name",
            ),
            (
                json!({ "a": { "type": "string", "x-mcp-header": "My Region" } }),
                "not a valid header name",
            ),
            (
                json!({ "a": { "type": "string", "x-mcp-header": "A:B" } }),
                "not a valid header name",
            ),
            (
                json!({ "a": { "type": "string", "x-mcp-header": "Région" } }),
                "not a valid header name",
            ),
            (
                json!({ "a": { "type": "string", "x-mcp-header": "A\t1" } }),
                "not a valid header name",
            ),
            (
                json!({ "a": { "type": "string", "x-mcp-header": 7 } }),
                "` is not a string",
            ),
            (
                json!({ "a": { "type": "number", "x-mcp-header": "A" } }),
                "not a string, integer or boolean",
            ),
            (
                json!({ "a": { "type": "object", "x-mcp-header": "A" } }),
                "not a string, integer or boolean",
            ),
            (
                json!({ "a": { "type": "array", "x-mcp-header": "A" } }),
                "not a string, integer or boolean",
            ),
            (
                json!({ "a": { "type": "null", "x-mcp-header": "A" } }),
                "not a string, integer or boolean",
            ),
            (
                json!({ "a": { "type": "string", "x-mcp-header": "Key" },
                        "b": { "type": "string", "x-mcp-header": "kEY" } }),
                "another property",
            ),
            (
                json!({ "a": { "type": "array",
                               "items": { "type": "string", "x-mcp-header": "A" } } }),
                "`properties` alone",
            ),
            (
                json!({ "a": { "anyOf": [{ "type": "string", "x-mcp-header": "A" }] } }),
                "`properties` alone",
            ),
        ];
        for (properties, problem) in table {
            let error = mirror_of(&properties).unwrap_err();
            assert!(error.contains(problem), "{properties}: {error}");
        }
    }

    #[test]
    fn property_or_default_named_like_the_keyword_is_not_an_annotation() {
        let properties = json!({
            "x-mcp-header": { "type": "array" },
            "a": { "type": "object", "default": { "x-mcp-header": "" } },
        });
        assert_eq!(mirror_of(&properties), Ok(HeaderMirror::default()));
    }

    proptest! {
        #[test]
        fn every_argument_becomes_a_valid_header(value: String) {
            let mirror = mirror_of(&json!({ "a": { "type": "string", "x-mcp-header": "A" } })).unwrap();
            prop_assert_eq!(header_pairs(&mirror, &json!({ "a": value })).len(), 1);
        }
    }
}
