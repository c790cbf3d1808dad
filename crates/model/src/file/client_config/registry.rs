//! The `server.json` that a server publishes to the official MCP registry, and the registry's
//! responses that contain such documents.

use super::placeholders::{Placeholders, escape};
use super::server::in_header;
use super::{Remote, Server, Skip};
use crate::fields::Node;

/// Names that say nothing without their namespace, as in `com.example/mcp`.
const GENERIC_NAMES: [&str; 3] = ["mcp", "server", "mcp-server"];

/// Returns a server for each remote, or `None` if `root` is not a document of the registry.
pub(super) fn servers(
    root: &Node,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Option<Vec<Server>> {
    let listed = root.get("servers").map_or(&[][..], Node::items);
    let documents = std::iter::once(root).chain(listed);
    let documents = documents.map(|document| document.get("server").unwrap_or(document));
    let servers = documents.filter_map(|document| read(document, Placeholders::new(variable)));
    let servers: Vec<Server> = servers.flatten().collect();
    (!servers.is_empty()).then_some(servers)
}

fn read(document: &Node, placeholders: Placeholders<'_>) -> Option<Vec<Server>> {
    let full_name = document.get("name")?.written()?;
    let (_, name) = full_name.rsplit_once('/').unwrap_or(("", &full_name));
    let name = if GENERIC_NAMES.contains(&name) {
        &full_name
    } else {
        name
    };
    let mut remotes: Vec<&Node> = document
        .get("remotes")
        .map_or(&[][..], Node::items)
        .iter()
        .collect();
    if remotes.is_empty() {
        // `package-lock.json` also has a name and packages, but they are not a list.
        document.get("packages")?.items().first()?;
        return Some(vec![(name.to_owned(), Err(Skip::local()))]);
    }
    // The first remote with the current transport gets the plain name.
    let is_sse =
        |remote: &Node| remote.get("type").and_then(Node::written).as_deref() == Some("sse");
    remotes.sort_by_key(|remote| is_sse(remote));
    let first_sse = remotes.iter().position(|remote| is_sse(remote));
    let server = |(n, node): (usize, &&Node)| {
        let name = match n {
            0 => name.to_owned(),
            n if Some(n) == first_sse => format!("{name}-sse"),
            n => format!("{name}-{}", n + 1),
        };
        (name, remote(node, placeholders))
    };
    Some(remotes.iter().enumerate().map(server).collect())
}

fn remote(remote: &Node, placeholders: Placeholders<'_>) -> Result<Remote, Skip> {
    if let Some(error) = remote.find_duplicate() {
        return Err(Skip::Problem(error.to_string()));
    }
    let required = |node: &Node, field: &str, owner: &str| {
        let value = node.get(field).and_then(Node::written);
        value.ok_or_else(|| Skip::Problem(format!("each {owner} needs a `{field}`")))
    };
    let url = template(&required(remote, "url", "remote")?, remote, placeholders)?;
    let mut headers = Vec::new();
    for header in remote.get("headers").map_or(&[][..], Node::items) {
        let name = required(header, "name", "header")?;
        let value = match header.get("value").and_then(Node::written) {
            Some(value) => template(&value, header, placeholders),
            None => placeholders.input(&name, header.get("default")),
        };
        let is_required = header
            .get("isRequired")
            .or_else(|| header.get("is_required"));
        match value {
            Ok(value) => headers.push((name, value)),
            Err(skip) if matches!(is_required, Some(Node::Bool(true, _))) => {
                return Err(in_header(&name, skip));
            }
            Err(_) => {}
        }
    }
    Ok(Remote {
        omitted: Vec::new(),
        login_check: None,
        url,
        headers,
    })
}

/// Replaces each `{name}` in `text`. `owner` has the definitions of these variables.
fn template(text: &str, owner: &Node, placeholders: Placeholders<'_>) -> Result<String, Skip> {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{')
        && let Some((name, after)) = after.split_once('}')
        && out.len() <= crate::file::MAX_MONITOR_BYTES
    {
        let definition = owner.at(&["variables", name]);
        out.push_str(before.trim_end_matches('$'));
        out.push_str(
            &match definition.and_then(|variable| variable.get("value")?.written()) {
                Some(fixed) => escape(&fixed),
                None => placeholders.input(
                    name,
                    definition.and_then(|variable| variable.get("default")),
                )?,
            },
        );
        rest = after;
    }
    Ok(out + &escape(rest))
}
