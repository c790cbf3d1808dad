//! Finds the credentials among the arguments of a tool call.

use serde_json::{Map, Value};

use crate::monitor::diff::child;

/// Names of credentials, in lower case and without separators. With a prefix they can name
/// something else, as in `page_token`.
const NAMES: [&str; 10] = [
    "auth",
    "authorization",
    "bearer",
    "cookie",
    "credential",
    "credentials",
    "jwt",
    "pwd",
    "token",
    "xtoken",
];

/// Names of credentials that can also follow the name of their owner, as in `openai_api_key`.
const ENDINGS: [&str; 26] = [
    "accesskey",
    "accesstoken",
    "apikey",
    "apikeys",
    "apitoken",
    "authkey",
    "authtoken",
    "bearertoken",
    "bottoken",
    "githubtoken",
    "gitlabtoken",
    "hftoken",
    "idtoken",
    "jwttoken",
    "licensekey",
    "passphrase",
    "passwd",
    "password",
    "privatekey",
    "privatetoken",
    "refreshtoken",
    "secret",
    "secretkey",
    "sessiontoken",
    "slacktoken",
    "subscriptionkey",
];

/// Returns whether the whole of `name` is the name of a credential. `max_tokens`, `issue_key` and
/// `secret_name` are not.
pub(crate) fn is_credential_name(name: &str) -> bool {
    let letters = name.chars().filter(|c| !matches!(c, '_' | '-' | '.' | ' '));
    let name = String::from_iter(letters).to_ascii_lowercase();
    NAMES.contains(&name.as_str()) || ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// Returns whether `text` is an Amazon Resource Name, which identifies a resource but grants nothing.
pub(crate) fn is_arn(text: &str) -> bool {
    text.starts_with("arn:") && text.split(':').count() >= 6
}

/// Returns the value of each string argument, at any depth, whose whole name is a credential's.
/// An empty string, an ARN and a string that inserts a captured value are not secrets.
#[must_use]
pub fn argument_secrets(arguments: &Map<String, Value>) -> Vec<&str> {
    let located = located_secrets(arguments).into_iter();
    located.map(|(_, secret)| secret).collect()
}

/// Returns the values of [`argument_secrets`], each with its JSON Pointer within `arguments`.
#[must_use]
pub(crate) fn located_secrets(arguments: &Map<String, Value>) -> Vec<(String, &str)> {
    let mut found = Vec::new();
    collect_members(arguments, &mut String::new(), &mut found);
    found
}

fn collect_members<'a>(
    members: &'a Map<String, Value>,
    pointer: &mut String,
    found: &mut Vec<(String, &'a str)>,
) {
    let parent_len = pointer.len();
    for (name, value) in members {
        pointer.push_str(&child("", name));
        collect(value, is_credential_name(name), pointer, found);
        pointer.truncate(parent_len);
    }
}

fn collect<'a>(
    value: &'a Value,
    is_credential: bool,
    pointer: &mut String,
    found: &mut Vec<(String, &'a str)>,
) {
    match value {
        Value::String(text) if is_credential && is_secret(text) => {
            found.push((pointer.clone(), text));
        }
        Value::Array(items) => {
            let parent_len = pointer.len();
            for (index, item) in items.iter().enumerate() {
                pointer.push_str(&child("", &index.to_string()));
                collect(item, is_credential, pointer, found);
                pointer.truncate(parent_len);
            }
        }
        Value::Object(members) => collect_members(members, pointer, found),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn is_secret(text: &str) -> bool {
    !text.is_empty() && !is_arn(text) && !crate::flow::has_placeholder(text)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn finds_strings_with_the_name_of_a_credential_at_any_depth() {
        let arguments = json!({
            "a/b": [{ "db_password": "1" }],
            "apiKey": "2",
            "api_keys": ["3"],
            "headers": { "Authorization": "4", "X-API-Key": "5" },
            "token": "6",
        });
        let arguments = arguments.as_object().unwrap();

        assert_eq!(argument_secrets(arguments), ["1", "2", "3", "4", "5", "6"]);
        assert_eq!(located_secrets(arguments)[0].0, "/a~1b/0/db_password");
    }

    #[test]
    fn ordinary_arguments_are_no_secrets() {
        let arguments = json!({
            "max_tokens": "100", "issue_key": "OPS-1", "key": "a", "page_token": "b",
            "secret_name": "c", "author": "d", "auth": { "user": "e" },
            "secret": "arn:aws:secretsmanager:eu-west-1:123456789012:secret:db",
            "token": "Bearer {{login}}", "password": "", "api_key": 7,
        });

        assert_eq!(argument_secrets(arguments.as_object().unwrap()), [""; 0]);
    }
}
