//! Hides the credentials among a monitor's tool arguments, and restores them in an edited spec.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::secret::HIDDEN;
use super::{CallSpec, FieldError, MonitorDefinition};
use crate::argument_secrets::located_secrets;

/// A credential in the arguments or answers of a call.
pub struct CallSecret<'a> {
    /// The name of the tool.
    pub tool: &'a str,
    /// The JSON Pointer within the spec.
    pub pointer: String,
    /// The credential, or the redaction marker. Do not log or display it.
    pub value: &'a str,
}

/// Returns each credential of a call with its JSON Pointer within the call.
fn secrets_of(call: &CallSpec) -> Vec<(String, &str)> {
    let mut secrets = Vec::new();
    for (field, members) in [("arguments", &call.arguments), ("answers", &call.answers)] {
        let located = located_secrets(members).into_iter();
        secrets.extend(located.map(|(pointer, secret)| (format!("/{field}{pointer}"), secret)));
    }
    secrets
}

/// Replaces each credential of a call for which `replacement` returns a value. It receives the JSON
/// Pointer within the call, and the current value.
fn replace(call: &mut CallSpec, mut replacement: impl FnMut(&str, &str) -> Option<String>) {
    let secrets = secrets_of(call).into_iter();
    let new = secrets.filter_map(|(at, secret)| Some((replacement(&at, secret)?, at)));
    let new = Vec::from_iter(new);

    for (field, members) in [
        ("/arguments", &mut call.arguments),
        ("/answers", &mut call.answers),
    ] {
        let mut root = Value::Object(std::mem::take(members));
        for (value, pointer) in &new {
            let inner = pointer.strip_prefix(field);
            if let Some(secret) = inner.and_then(|inner| root.pointer_mut(inner)) {
                *secret = value.as_str().into();
            }
        }
        if let Value::Object(root) = root {
            *members = root;
        }
    }
}

/// Returns a call's arguments without their credentials.
fn other_arguments(call: &CallSpec) -> Map<String, Value> {
    let mut call = call.clone();
    replace(&mut call, |_, _| Some(HIDDEN.to_owned()));
    call.arguments
}

impl MonitorDefinition {
    /// Returns the credentials in the arguments and answers of the calls.
    #[must_use]
    pub fn call_secrets(&self) -> Vec<CallSecret<'_>> {
        let mut all = Vec::new();
        for (index, call) in self.calls.iter().enumerate() {
            let secrets = secrets_of(call).into_iter();
            all.extend(secrets.map(|(pointer, value)| CallSecret {
                tool: &call.name,
                pointer: format!("/calls/{index}{pointer}"),
                value,
            }));
        }
        all
    }

    /// Replaces each credential of the calls that `is_selected` accepts with `(hidden)`.
    pub fn hide_call_secrets(&mut self, mut is_selected: impl FnMut(&str) -> bool) {
        for call in &mut self.calls {
            replace(call, |_, secret| {
                is_selected(secret).then(|| HIDDEN.to_owned())
            });
        }
    }

    /// Replaces each `(hidden)` credential with that of the stored call of the same tool. Several
    /// calls of one tool are matched by their other arguments, or else in their order.
    pub(super) fn keep_call_secrets(&mut self, stored: Option<&Self>) -> Vec<FieldError> {
        let moved = stored.and_then(|stored| self.changed_destination(stored));
        let mut unmatched = Vec::from_iter(stored.iter().flat_map(|stored| &stored.calls));

        let mut problems = Vec::new();
        for (index, call) in self.calls.iter_mut().enumerate() {
            let is_same_tool = |old: &&CallSpec| old.name == call.name;
            let arguments = other_arguments(call);
            let is_same_call = |old| is_same_tool(old) && other_arguments(old) == arguments;
            let position = unmatched.iter().position(is_same_call);
            let position = position.or_else(|| unmatched.iter().position(is_same_tool));
            let old = position.map(|position| secrets_of(unmatched.remove(position)));
            let old = BTreeMap::from_iter(old.unwrap_or_default());

            replace(call, |pointer, secret| {
                if secret != HIDDEN {
                    return None;
                }
                match super::stored_secrets::kept(old.get(pointer), moved) {
                    Ok(old) => Some((*old).to_owned()),
                    Err(detail) => {
                        problems.push(FieldError::new(format!("/calls/{index}{pointer}"), detail));
                        None
                    }
                }
            });
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn spec(url: &str, calls: &[(&str, &str)]) -> MonitorDefinition {
        let calls = calls.iter().map(|(tool, secret)| {
            json!({ "name": tool, "arguments": { "login": [{ "password": secret }], "q": "a" },
                "answers": { "1": { "action": "accept", "content": { "token": secret } } } })
        });
        serde_json::from_value(json!({ "url": url, "calls": Vec::from_iter(calls) })).unwrap()
    }

    #[test]
    fn a_hidden_argument_keeps_the_one_of_the_same_tool() {
        let stored = spec("https://x/", &[("a", "1"), ("b", "2"), ("a", "3")]);
        let mut edited = spec("https://x/", &[("b", "x"), ("a", "x"), ("a", "new")]);
        edited.hide_call_secrets(|secret| secret == "x");

        assert_eq!(edited.keep_call_secrets(Some(&stored)), []);
        let expected = spec("https://x/", &[("b", "2"), ("a", "1"), ("a", "new")]);
        assert_eq!(edited, expected);
    }

    #[test]
    fn calls_of_one_tool_keep_their_secrets_when_they_are_swapped() {
        let mut stored = spec("https://x/", &[("a", "1"), ("a", "2")]);
        stored.calls[1].arguments["q"] = "b".into();
        let mut swapped = stored.clone();
        swapped.calls.reverse();

        let mut edited = swapped.clone();
        edited.hide_call_secrets(|_| true);
        assert_eq!(edited.keep_call_secrets(Some(&stored)), []);
        assert_eq!(edited, swapped);
    }

    #[test]
    fn a_stored_argument_goes_to_no_other_server_or_tool() {
        let stored = spec("https://x/", &[("a", "1")]);
        for (url, tool) in [("https://y/", "a"), ("https://x/", "b")] {
            let problems = spec(url, &[(tool, HIDDEN)]).keep_call_secrets(Some(&stored));
            assert_eq!(problems[0].pointer, "/calls/0/arguments/login/0/password");
        }
    }
}
