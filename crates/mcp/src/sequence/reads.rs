//! Reads named resources and gets named prompts.
//!
//! Each request is one more step of its list's kind, under which rollups and metrics count it. Its
//! report names the item, as that of a tool call does.

use model::{CheckId, ListKind, MonitorDefinition, Reason, Step};
use serde_json::{Map, Value, json};

use super::Sequence;
use crate::reply::Fault;

/// A request for one resource or prompt.
#[derive(Debug, Clone)]
pub struct Read {
    list: ListKind,
    /// What reports call the item.
    pub(super) name: String,
    /// The values that a failing response must not repeat.
    pub(super) secrets: Value,
    pub(super) params: Map<String, Value>,
}

impl Read {
    /// Returns a monitor's requests, in the order of their steps.
    #[must_use]
    pub fn all(definition: &MonitorDefinition) -> Vec<Self> {
        let resources = definition
            .read_resources
            .iter()
            .map(|uri| Self::resource(uri));
        let prompts = definition.get_prompts.iter().map(|it| {
            let params = json!({ "name": it.name, "arguments": it.arguments });
            Self {
                list: ListKind::Prompts,
                name: it.name.clone(),
                secrets: json!(it.arguments),
                params: params.as_object().cloned().unwrap_or_default(),
            }
        });
        resources.chain(prompts).collect()
    }

    /// Returns the request for one resource.
    #[must_use]
    pub fn resource(uri: &str) -> Self {
        let (name, secrets) = split_secrets(uri);
        Self {
            list: ListKind::Resources,
            name,
            secrets: json!(secrets),
            params: Map::from_iter([("uri".to_owned(), json!(uri))]),
        }
    }

    pub(super) fn method(&self) -> &'static str {
        self.list.step().method_for_item().unwrap_or_default()
    }

    /// Checks the members that every client needs. The fault never quotes the content.
    pub(super) fn check(&self, result: &Value) -> Result<(), Fault> {
        if result["resultType"] == "input_required" {
            let detail = format!(
                "{} asks for input; choose an item that needs none",
                self.method()
            );
            return Err(Fault::new(
                Reason::McpInputRequired,
                CheckId::RpcNoError,
                detail,
            ));
        }
        let is_content = |it: &Value| {
            it["uri"].is_string() && (it["text"].is_string() || it["blob"].is_string())
        };
        let is_message = |it: &Value| {
            (it["role"] == "user" || it["role"] == "assistant") && it["content"]["type"].is_string()
        };
        let (is_valid, expected) = if self.list == ListKind::Resources {
            let contents = result["contents"].as_array().filter(|it| !it.is_empty());
            (
                contents.is_some_and(|it| it.iter().all(is_content)),
                "`contents`, each with a `uri` and a `text` or `blob`",
            )
        } else {
            let messages = result["messages"].as_array();
            (
                messages.is_some_and(|it| it.iter().all(is_message)),
                "`messages`, each with a `role` and a `content` block",
            )
        };
        let detail = || format!("the {} result must have {expected}", self.method());
        is_valid
            .then_some(())
            .ok_or_else(|| Fault::new(Reason::McpSchemaViolation, CheckId::ResSchema, detail()))
    }
}

/// Separates a URI from its user information, query and fragment, which may be credentials.
fn split_secrets(uri: &str) -> (String, Vec<&str>) {
    let (start, query) = uri.split_once(['?', '#']).unwrap_or((uri, ""));
    let authority = start.split_once("//").and_then(|it| it.1.split('/').next());
    let user = authority.and_then(|it| Some(it.rsplit_once('@')?.0));
    let name = user.map_or(start.to_owned(), |it| {
        start.replacen(&format!("{it}@"), "", 1)
    });
    let values = query
        .split(['&', '#'])
        .map(|it| it.split_once('=').map_or(it, |pair| pair.1));
    let secrets = values.chain(user.into_iter().flat_map(|it| it.split(':')));
    (name, secrets.filter(|it| !it.is_empty()).collect())
}

impl Sequence {
    /// Returns the request that `step` makes next. They precede the list itself.
    pub(super) fn next_read(&self, step: Step) -> Option<&Read> {
        self.plan
            .reads
            .get(self.reads_done)
            .filter(|it| it.list.step() == step)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_resource_is_named_without_its_credentials() {
        for (uri, name, secrets) in [
            (
                "postgres://u:pw@db/t?sig=a=&b#c",
                "postgres://db/t",
                vec!["a=", "b", "c", "u", "pw"],
            ),
            (
                "npm://packages/@scope/name",
                "npm://packages/@scope/name",
                vec![],
            ),
        ] {
            assert_eq!(super::split_secrets(uri), (name.to_owned(), secrets));
        }
    }
}
