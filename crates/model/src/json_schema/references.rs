//! Resolves `$ref` within one schema document.

use std::collections::BTreeMap;

use serde_json::Value;

use super::is_data;

/// The targets that references in a schema can have.
pub(super) struct References<'a> {
    root: &'a Value,
    /// The subschemas that have an anchor or an `$id`, by `#anchor` or by the last path segment of
    /// the `$id`. It is built on first use, because few schemas need it.
    named: Option<BTreeMap<String, &'a Value>>,
}

impl<'a> References<'a> {
    pub(super) const fn new(root: &'a Value) -> Self {
        Self { root, named: None }
    }

    /// Returns the target of a reference, or `None` if the target may exist but is not followed.
    /// Fails if the reference certainly leads nowhere.
    pub(super) fn resolve(&mut self, to: &str) -> Result<Option<&'a Value>, ()> {
        let (document, fragment) = to.split_once('#').unwrap_or((to, ""));
        let (root, pointer) = (self.root, percent_decode(fragment));
        let pointer = if pointer == "/" { "" } else { &pointer };
        if let Some(target) = document.is_empty().then(|| root.pointer(pointer)).flatten() {
            return Ok(Some(target));
        }
        let named = self.named.get_or_insert_with(|| {
            let mut named = BTreeMap::new();
            collect_names(root, root, &mut named);
            named
        });
        if !pointer.is_empty() && !pointer.starts_with('/') {
            return named
                .get(&format!("#{pointer}"))
                .copied()
                .map(Some)
                .ok_or(());
        }
        let base = named.get(last_segment(document)).ok_or(())?;
        // Inside an embedded document, a pointer is relative to that document.
        if document.is_empty() {
            return Ok(None);
        }
        base.pointer(pointer).map(Some).ok_or(())
    }
}

/// Adds the named subschemas of `schema` to `named`. Any embedded document is also added under the
/// empty name.
fn collect_names<'a>(schema: &'a Value, root: &Value, named: &mut BTreeMap<String, &'a Value>) {
    for item in schema.as_array().into_iter().flatten() {
        collect_names(item, root, named);
    }
    for (key, inner) in schema.as_object().into_iter().flatten() {
        match (key.as_str(), inner.as_str()) {
            ("$anchor" | "$dynamicAnchor", Some(name)) => {
                named.insert(format!("#{name}"), schema);
            }
            ("$id", Some(id)) if id.starts_with('#') => {
                named.insert(id.to_owned(), schema);
            }
            ("$id", Some(id)) => {
                named.insert(last_segment(id.trim_end_matches('#')).to_owned(), schema);
                if !std::ptr::eq(schema, root) {
                    named.insert(String::new(), schema);
                }
            }
            _ if is_data(key) => {}
            _ => collect_names(inner, root, named),
        }
    }
}

fn last_segment(uri: &str) -> &str {
    uri.rsplit('/').next().unwrap_or(uri)
}

fn percent_decode(text: &str) -> String {
    let decoded = percent_encoding::percent_decode_str(text);
    decoded.decode_utf8_lossy().into_owned()
}
