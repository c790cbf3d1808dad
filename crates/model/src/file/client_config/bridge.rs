//! Finds the remote server behind a bridge: a local program that forwards stdio to a URL.

use super::placeholders::Placeholders;
use super::server::{MAX_OMITTED, in_header, may_be_credential};
use super::{Remote, Skip};
use crate::fields::Node;

/// The packages that are bridges.
const BRIDGES: [&str; 3] = ["mcp-remote", "mcp-proxy", "supergateway"];
/// Options whose value may look like a URL but is not the server's.
const OTHER_URL_OPTIONS: [&str; 6] = [
    "--resource",
    "--host",
    "--token-url",
    "--baseUrl",
    "--static-oauth-client-info",
    "--static-oauth-client-metadata",
];

/// Returns the remote server of an entry that has a `command`.
pub(super) fn read<'a>(
    server: &'a Node,
    mut placeholders: Placeholders<'a>,
) -> Result<Remote, Skip> {
    // Older versions of Zed nest the program's fields under `command`.
    let nested = server.get("command").filter(|node| node.as_map().is_some());
    let program = nested.unwrap_or(server);
    let mut words: Vec<String> = Vec::new();
    for node in ["command", "path", "args"]
        .iter()
        .filter_map(|name| program.get(name))
    {
        words.extend(node.written());
        words.extend(node.items().iter().filter_map(Node::written));
    }
    // One word may be a whole command line, as after `sh -c`.
    let is_script = |word: &String| word.contains(' ') && word.split(' ').any(is_bridge);
    let script = words
        .iter()
        .position(is_script)
        .filter(|at| !is_bridge(&words[*at]));
    if let Some(at) = script {
        let split = shlex::split(&words[at]).unwrap_or_default();
        words.splice(at..=at, split);
        placeholders.has_bare_names = true;
    }
    let Some(start) = words.iter().position(|word| is_bridge(word)) else {
        return Err(Skip::local());
    };
    placeholders.environment = program.get("env").or_else(|| program.get("environment"));
    let (url, headers) = arguments(&words[start + 1..])?;
    let Some(url) = url else {
        return Err(if words[start].starts_with("mcp-remote") {
            Skip::Problem("mcp-remote has no argument that starts with https://".to_owned())
        } else {
            Skip::local()
        });
    };
    let translate = |(name, value): (String, String)| {
        let value = placeholders.translate(value.trim());
        let value = value.map_err(|skip| in_header(&name, skip))?;
        Ok((name, value))
    };
    Ok(Remote {
        login_check: super::server::login_check(server),
        omitted: omitted(server, placeholders.environment, &words),
        url: placeholders.translate(&url)?,
        headers: headers
            .into_iter()
            .map(translate)
            .collect::<Result<_, _>>()?,
    })
}

/// Names the fields, variables and options of a bridge that may hold a credential and are not imported.
fn omitted(server: &Node, environment: Option<&Node>, words: &[String]) -> Vec<String> {
    let fields = server.as_map().into_iter().flatten();
    let fields = fields.filter(|(name, value)| {
        !matches!(name.as_str(), "env" | "environment" | "command")
            && may_be_credential(name, value)
    });
    let variables = environment.and_then(Node::as_map).into_iter().flatten();
    let variables = variables.filter(|(name, value)| {
        may_be_credential(name, value) && !words.iter().any(|it| it.contains(*name))
    });
    let options = words
        .iter()
        .filter_map(|it| it.strip_prefix("--")?.split(['=', ' ']).next());
    let options = options.filter(|it| {
        !matches!(*it, "header" | "headers" | "oauth2Bearer" | "auth-timeout")
            && may_be_credential(it, &Node::Text("set".to_owned()))
    });
    let all = fields
        .map(|it| ("", it.0.as_str()))
        .chain(variables.map(|it| ("/env", it.0.as_str())))
        .chain(options.map(|it| ("/args", it)));
    all.take(MAX_OMITTED)
        .map(|(parent, name)| format!("{parent}{}", crate::file::pointer_to(name)))
        .collect()
}

/// Returns whether `word` names a bridge's package, with an optional version, or a path inside it.
fn is_bridge(word: &str) -> bool {
    let is_package = |part: &str| {
        let name = part.split(['@', '.']).next().unwrap_or_default();
        BRIDGES.contains(&name) && !part.contains(' ')
    };
    !word.contains("://") && word.split(['/', '\\']).any(is_package)
}

type Headers = Vec<(String, String)>;

/// Returns the URL and the headers among the arguments of a bridge.
fn arguments(words: &[String]) -> Result<(Option<String>, Headers), Skip> {
    // A header's value may be a secret, so the message does not quote the argument.
    let invalid = || Skip::Problem("the bridge's --header must be `Name: value`".to_owned());
    let (mut url, mut headers) = (None, Vec::new());
    let mut words = words.iter().map(String::as_str);
    while let Some(word) = words.next() {
        let joined = word.split_once('=').filter(|_| word.starts_with("--"));
        let (option, mut joined) = joined.map_or((word, None), |(name, value)| (name, Some(value)));
        let mut value = || joined.take().or_else(|| words.next()).ok_or_else(invalid);
        match option {
            "--header" | "--headers" | "-H" => {
                let first = value()?;
                let (name, value) = match first.split_once(':') {
                    Some(header) => header,
                    // mcp-proxy takes the name and the value as two arguments.
                    None if option != "--header" => (first, value()?),
                    None => return Err(invalid()),
                };
                if !crate::header::is_name(name.trim()) {
                    return Err(invalid());
                }
                headers.push((name.trim().to_owned(), value.to_owned()));
            }
            "--oauth2Bearer" => {
                headers.push(("Authorization".to_owned(), format!("Bearer {}", value()?)));
            }
            "--header-file" => {
                let why = "the bridge's --header-file is not read; pass each header with --header";
                return Err(Skip::Problem(why.to_owned()));
            }
            "--sse" | "--streamableHttp" => url = value().ok().map(str::to_owned),
            option if OTHER_URL_OPTIONS.contains(&option) => drop(value()),
            _ if url.is_none() && is_url(word) => url = Some(word.to_owned()),
            _ => {}
        }
    }
    Ok((url, headers))
}

fn is_url(word: &str) -> bool {
    let word = input::text::trim(word).to_ascii_lowercase();
    ["http://", "https://", "$", "{env:"]
        .iter()
        .any(|start| word.starts_with(start))
}
