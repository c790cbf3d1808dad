//! The configuration files of MCP clients, and the `server.json` of the MCP registry.
//!
//! A server's URL, headers and use of OAuth are imported. These files belong to other programs, so unknown
//! fields are ignored, and an entry that cannot be imported does not affect the others.

mod bridge;
mod history;
mod placeholders;
mod registry;
mod server;

use std::collections::BTreeMap;

use super::Entry;
use crate::MonitorId;
use crate::fields::{Map, Node};
pub(super) use history::without_history;
use placeholders::Placeholders;

/// Maximum length of a monitor name.
const MAX_NAME_LEN: usize = 63;

/// The places in which clients keep a map from names to servers.
const LOCATIONS: [&[&str]; 8] = [
    &["mcpServers"],                 // Claude, Cursor, Windsurf, Gemini CLI
    &["servers"],                    // VS Code's mcp.json
    &["mcp", "servers"],             // VS Code's settings.json, opencode 2
    &["mcp.servers"],                // VS Code's settings.json
    &["settings", "mcp", "servers"], // VS Code's workspace file
    &["customizations", "vscode", "mcp", "servers"], // devcontainer.json
    &["mcp_servers"],                // Codex, LiteLLM
    &["context_servers"],            // Zed
];

/// The reason why an entry does not become a monitor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Skip {
    /// There is nothing to monitor, for example because the entry is disabled.
    Expected(String),
    /// The entry should be monitored, but the user must fix something first.
    Problem(String),
}

impl Skip {
    fn disabled() -> Self {
        Self::Expected("the entry is disabled".to_owned())
    }

    fn local() -> Self {
        let why = "the entry runs a local program; only servers with a URL can be probed";
        Self::Expected(why.to_owned())
    }
}

/// A remote server. The values have placeholders in the syntax of monitor files.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Remote {
    url: String,
    headers: Vec<(String, String)>,
    /// The fields that may hold a credential or headers, and were not imported.
    omitted: Vec<String>,
    /// The monitor's `login_check`, if the entry decides it.
    login_check: Option<bool>,
}

/// A server's name in the file, and its entry or the reason why it has none.
pub(super) type Import = (String, Result<Entry, Skip>);
type Server = (String, Result<Remote, Skip>);

/// Extracts the servers of a client's file. Returns `None` if `root` is not such a file.
///
/// # Errors
/// Returns the JSON Pointer of a list of servers that has the wrong type or occurs twice.
pub(super) fn entries(
    file: &str,
    root: &Node,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<Vec<Import>>, String> {
    let mut servers = registry::servers(root, variable);
    let mut invalid = None;
    for path in LOCATIONS {
        let mut parents = (1..=path.len()).map(|length| &path[..length]);
        if let Some(path) = parents.find(|path| root.at(path) == Some(&Node::Duplicate)) {
            return Err(format!("/{}", path.join("/")));
        }
        let Some(map) = root.at(path) else { continue };
        let Some(map) = map.as_map() else {
            invalid.get_or_insert_with(|| format!("/{}", path.join("/")));
            continue;
        };
        let parent = root.at(&path[..path.len() - 1]).unwrap_or(root);
        let placeholders = Placeholders {
            inputs: parent.get("inputs").map_or(&[], Node::items),
            has_bare_names: path == ["mcpServers"] && is_gemini(file, root),
            has_braces: path[0] == "mcp",
            ..Placeholders::new(variable)
        };
        let found = map.iter().map(|entry| read(entry, root, placeholders));
        servers.get_or_insert_default().extend(found);
    }
    // opencode 1 keeps its servers directly under `mcp`, where other clients keep their settings.
    let opencode = root.get("mcp").and_then(Node::as_map).into_iter().flatten();
    for entry in opencode.filter(|(name, node)| *name != "servers" && is_server(node)) {
        let placeholders = Placeholders {
            has_braces: true,
            ..Placeholders::new(variable)
        };
        servers
            .get_or_insert_default()
            .push(read(entry, root, placeholders));
    }
    add_projects(root, variable, &mut servers);
    if servers.is_none() && invalid.is_none() {
        servers = plugin_servers(file, root, variable);
    }
    match (servers, invalid) {
        (None, Some(pointer)) => Err(pointer),
        (servers, _) => Ok(servers.map(import_all)),
    }
}

fn is_server(node: &Node) -> bool {
    ["type", "url", "command"]
        .iter()
        .any(|name| node.get(name).is_some())
}

/// Reads the `.mcp.json` of a Claude Code plugin, which has its servers at the top level. The file
/// name is required, because a monitor file that lacks its `monitors` key has the same shape.
fn plugin_servers(
    file: &str,
    root: &Node,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Option<Vec<Server>> {
    let map = root.as_map()?;
    if !file.ends_with("mcp.json") || !map.values().any(is_server) {
        return None;
    }
    let entries = map.iter().filter(|(name, _)| *name != "$schema");
    let servers = entries.map(|entry| read(entry, root, Placeholders::new(variable)));
    Some(servers.collect())
}

/// Returns whether a file with `mcpServers` belongs to Gemini CLI.
fn is_gemini(file: &str, root: &Node) -> bool {
    let mut servers = root
        .get("mcpServers")
        .and_then(Node::as_map)
        .into_iter()
        .flatten();
    file.ends_with("settings.json") || servers.any(|(_, server)| server.get("httpUrl").is_some())
}

/// Reads one server. `settings` is the map whose lists of names may disable it.
fn read((name, node): (&String, &Node), settings: &Node, placeholders: Placeholders<'_>) -> Server {
    let is_listed = |path: &[&str]| {
        let names = settings.at(path)?.items();
        let is_name = |item: &Node| matches!(item, Node::Text(text) if text == name);
        (!names.is_empty()).then(|| names.iter().any(is_name))
    };
    let is_disabled = is_listed(&["mcp", "allowed"]) == Some(false)
        || is_listed(&["mcp", "excluded"]) == Some(true)
        || is_listed(&["disabledMcpServers"]) == Some(true);
    let remote = if is_disabled {
        Err(Skip::disabled())
    } else {
        server::read(node, placeholders)
    };
    (name.clone(), remote)
}

/// Adds the servers of each project in Claude Code's `~/.claude.json`. Projects often repeat a
/// server, which is imported once. A different server with a name that is taken gets the name of
/// the project's directory as a suffix.
fn add_projects(
    root: &Node,
    variable: &dyn Fn(&str) -> Option<String>,
    servers: &mut Option<Vec<Server>>,
) {
    for (path, project) in root
        .get("projects")
        .and_then(Node::as_map)
        .into_iter()
        .flatten()
    {
        let Some(map) = project.get("mcpServers").and_then(Node::as_map) else {
            continue;
        };
        let servers = servers.get_or_insert_default();
        let directory = path.rsplit(['/', '\\']).find(|part| !part.is_empty());
        // The search below is quadratic, and more servers than this are an error in any case.
        let room = (super::MAX_MONITORS + 1).saturating_sub(servers.len());
        for entry in map.iter().take(room) {
            let (mut name, remote) = read(entry, project, Placeholders::new(variable));
            if servers
                .iter()
                .any(|other| other.0 == name && other.1 == remote)
            {
                continue;
            }
            let is_watched = |remote: &Result<_, _>| !matches!(remote, Err(Skip::Expected(_)));
            if servers
                .iter()
                .any(|other| other.0 == name && is_watched(&other.1))
            {
                name = format!("{name}-{}", directory.unwrap_or("project"));
            }
            servers.push((name, remote));
        }
    }
}

fn import_all(servers: Vec<Server>) -> Vec<Import> {
    let mut uses = BTreeMap::<String, usize>::new();
    for (name, _) in servers
        .iter()
        .filter(|it| !matches!(it.1, Err(Skip::Expected(_))))
    {
        *uses.entry(slug(name)).or_default() += 1;
    }
    let mut imports = Vec::new();
    for (mut name, remote) in servers {
        if let Ok(remote) = &remote {
            let short = slug(&name);
            if !name.is_ascii() && (short.is_empty() || uses[&short] > 1) {
                name = name_from_url(&name, &remote.url);
            }
            imports.extend(remote.omitted.iter().map(|field| {
                let why = "this field is not imported; if the server needs it, add it to `headers` or give the monitor a credential";
                (format!("{name}{field}"), Err(Skip::Expected(why.to_owned())))
            }));
        }
        imports.push(import((name, remote)));
    }
    imports
}

/// Names an entry after its host, because the rest of a URL can hold a secret. A hash (FNV-1a) of the
/// entry's own name keeps apart the servers of one host, whatever other entries come and go.
fn name_from_url(name: &str, url: &str) -> String {
    let url = url::Url::parse(url).ok();
    let mut host = slug(
        url.as_ref()
            .and_then(url::Url::host_str)
            .unwrap_or("server"),
    );
    host.truncate(MAX_NAME_LEN - 7);
    let hash = name.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    format!("{host}-{:06x}", (hash >> 24) ^ (hash & 0xff_ffff))
}

fn import((name, remote): Server) -> Import {
    let entry = remote.and_then(|remote| {
        let Some(id) = monitor_id(&name) else {
            let why = "its name must contain an ASCII letter or digit; rename the entry";
            return Err(Skip::Problem(why.to_owned()));
        };
        let headers = remote.headers.into_iter();
        let headers = headers.map(|(name, value)| (name, Node::Text(value)));
        let mut fields = Map::from([
            ("url".to_owned(), Node::Text(remote.url)),
            ("headers".to_owned(), Node::Map(headers.collect())),
        ]);
        if let Some(choice) = remote.login_check {
            fields.insert("login_check".to_owned(), Node::Text(choice.to_string()));
        }
        Ok(Entry {
            label: name.clone(),
            name: Some(id.to_string()),
            fields,
        })
    });
    (name, entry)
}

/// Returns the name of the monitor for a server, or `None` if no name can be derived.
pub(super) fn monitor_id(name: &str) -> Option<MonitorId> {
    slug(name).parse().ok()
}

/// Converts a server name to a monitor name: lower case, with `-` replacing invalid characters.
fn slug(name: &str) -> String {
    if name.parse::<MonitorId>().is_ok() {
        return name.to_owned();
    }
    let sanitize = |c: char| {
        let c = c.to_ascii_lowercase();
        if c.is_ascii_lowercase() || c.is_ascii_digit() {
            c
        } else {
            '-'
        }
    };
    let slug: String = name.chars().map(sanitize).collect();
    let slug = slug.trim_matches('-');
    let truncated = &slug[..slug.len().min(MAX_NAME_LEN)];
    truncated.trim_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn converts_server_names_to_monitor_names() {
        let table = [
            ("docs", "docs"),
            ("My Docs (EU)", "my-docs--eu"),
            ("github.com/x", "github-com-x"),
            ("Ünïcode", "n-code"),
        ];
        for (name, expected) in table {
            assert_eq!(slug(name), expected);
        }
    }

    proptest! {
        /// A name has a valid slug if and only if it contains an ASCII letter or digit.
        #[test]
        fn slugs_are_valid_monitor_names(name: String) {
            let has_alphanumeric = name.chars().any(|c| c.is_ascii_alphanumeric());
            prop_assert_eq!(slug(&name).parse::<MonitorId>().is_ok(), has_alphanumeric);
        }
    }
}
