//! Reads one server of a client's configuration. The field names of different clients do not
//! conflict, so every entry is read by the same rules.

use input::text::trim;

use super::placeholders::Placeholders;
use super::{Remote, Skip, bridge};
use crate::fields::Node;
use crate::text::line;

/// The names of the URL. Gemini CLI prefers `httpUrl` to `url`, and Windsurf uses `serverUrl`.
const URL_FIELDS: [&str; 4] = ["httpUrl", "url", "serverUrl", "serverURL"];
/// The URL schemes that clients support and Parallax does not.
const OTHER_SCHEMES: [&str; 4] = ["ws", "wss", "unix", "pipe"];

/// The fields that always become headers.
const HEADER_FIELDS: [&str; 6] = [
    "headers",
    "http_headers",
    "env_http_headers",
    "static_headers",
    "bearer_token",
    "bearer_token_env_var",
];
/// A credential's type, and the two names of its value.
const AUTH_FIELDS: [&str; 3] = ["auth_type", "authentication_token", "auth_value"];
/// Maximum number of an entry's fields that are reported as not imported.
pub(super) const MAX_OMITTED: usize = 8;

/// Returns the remote server of an entry.
pub(super) fn read(server: &Node, placeholders: Placeholders<'_>) -> Result<Remote, Skip> {
    let word = |name: &str| Some(trim(&server.get(name)?.written()?).to_ascii_lowercase());
    if word("disabled").as_deref() == Some("true") || word("enabled").as_deref() == Some("false") {
        return Err(Skip::disabled());
    }
    if *server == Node::Duplicate {
        let why = "the file has two entries with this name; remove one of them";
        return Err(Skip::Problem(why.to_owned()));
    }
    let Some(fields) = server.as_map() else {
        return Err(Skip::Problem(
            "must be a map of fields, such as `url`".to_owned(),
        ));
    };
    if let Some(error) = server.find_duplicate() {
        return Err(Skip::Problem(error.to_string()));
    }
    let kind = word("type");
    let is_local = matches!(kind.as_deref(), Some("stdio" | "local"));
    let url = URL_FIELDS.iter().find_map(|name| {
        let url = server.get(name)?;
        (url.written().as_deref() != Some("")).then_some((*name, url))
    });
    if server.get("command").is_some() && (is_local || url.is_none()) {
        return bridge::read(server, placeholders);
    }
    let Some((field, url)) = url else {
        // Zed's extensions have only settings.
        if is_local
            || word("source").as_deref() == Some("extension")
            || fields.contains_key("settings")
        {
            return Err(Skip::local());
        }
        if let Some(kind) = kind.filter(|kind| !needs_url(kind)) {
            let kind = line(&kind, 32);
            return Err(Skip::Expected(format!("the type {kind} is not supported")));
        }
        let near = fields
            .keys()
            .filter(|name| !URL_FIELDS.contains(&name.as_str()))
            .find(|name| input::suggest::nearest(name, &URL_FIELDS).is_some());
        let fix = near.map_or_else(
            || "set it to the URL of the MCP server".to_owned(),
            |name| format!("rename `{}` to `url`", line(name, 64)),
        );
        return Err(Skip::Problem(format!("/url: is required; {fix}")));
    };
    let url = placeholders.translate(&text(&format!("/{field}"), url)?)?;
    let scheme = trim(&url)
        .split_once("://")
        .map(|(s, _)| s.to_ascii_lowercase());
    if let Some(scheme) = scheme.filter(|scheme| OTHER_SCHEMES.contains(&scheme.as_str())) {
        return Err(Skip::Expected(format!(
            "the transport {scheme}:// is not supported; only http:// and https:// can be probed"
        )));
    }
    let headers = headers(server, placeholders)?;
    Ok(Remote {
        url,
        headers,
        omitted: omitted(server),
        login_check: login_check(server),
    })
}

/// Returns the entry's own `login_check`, or `true` if it has OAuth settings that rely on discovery
/// and no headers.
pub(super) fn login_check(server: &Node) -> Option<bool> {
    let word = |path: &[&str]| Some(trim(&server.at(path)?.written()?).to_ascii_lowercase());
    if let Some(choice) = word(&["login_check"]) {
        return Some(choice == "true");
    }
    if HEADER_FIELDS.iter().any(|it| server.get(it).is_some()) {
        return None;
    }
    let settings = server.get("oauth").and_then(Node::as_map);
    // A client that is given its endpoints needs no metadata, so the server may have none.
    let is_endpoint =
        |name: &String| ["authorizationUrl", "authServerMetadataUrl"].contains(&name.as_str());
    let has_oauth = settings.is_some_and(|it| !it.keys().any(is_endpoint))
        && word(&["oauth", "enabled"]).as_deref() != Some("false")
        || word(&["oauth"]).as_deref() == Some("true")
        || word(&["auth"]).as_deref() == Some("oauth")
        || server.at(&["auth", "CLIENT_ID"]).is_some();
    has_oauth.then_some(true)
}

/// Returns the JSON Pointers of the fields that may hold a credential and are not imported.
fn omitted(server: &Node) -> Vec<String> {
    let kind = server.get("auth_type").and_then(Node::written);
    let is_understood = kind.as_deref() == Some("none") || typed_credential(server).is_some();
    let is_read =
        |name: &str| HEADER_FIELDS.contains(&name) || is_understood && AUTH_FIELDS.contains(&name);
    let fields = server.as_map().into_iter().flatten();
    let omitted = fields.filter(|(name, value)| !is_read(name) && may_be_credential(name, value));
    omitted
        .take(MAX_OMITTED)
        .map(|(name, _)| crate::file::pointer_to(name))
        .collect()
}

/// Returns whether a field, or one inside it, has a value and a name that suggests a credential.
pub(super) fn may_be_credential(name: &str, value: &Node) -> bool {
    let name = name.to_ascii_lowercase();
    let words = [
        "auth",
        "token",
        "key",
        "secret",
        "passw",
        "credential",
        "bearer",
        "header",
        "cookie",
        "cert",
        "jwt",
    ];
    let is_named =
        words.iter().any(|it| name.contains(it)) && !matches!(&*name, "author" | "keywords");
    match value.as_map() {
        Some(map) => map
            .iter()
            .any(|(name, value)| is_named || may_be_credential(name, value)),
        None => {
            is_named
                && value.written().map_or(!value.items().is_empty(), |it| {
                    !matches!(&*it, "" | "false")
                })
        }
    }
}

/// Returns the header, its prefix and the value that `auth_type` and `auth_value` describe.
fn typed_credential(server: &Node) -> Option<(&'static str, &'static str, String)> {
    let (header, prefix) = match server.get("auth_type")?.written()?.as_str() {
        "bearer_token" => ("Authorization", "Bearer "),
        "authorization" => ("Authorization", ""),
        "api_key" => ("X-API-Key", ""),
        _ => return None,
    };
    Some((
        header,
        prefix,
        AUTH_FIELDS[1..]
            .iter()
            .find_map(|it| server.get(it))?
            .written()?,
    ))
}

/// Returns whether an entry's `type`, in lower case, stands for a server that is reached by HTTP.
fn needs_url(kind: &str) -> bool {
    kind.contains("http") || matches!(kind, "sse" | "remote")
}

fn text(pointer: &str, value: &Node) -> Result<String, Skip> {
    let text = value.written();
    text.ok_or_else(|| Skip::Problem(format!("{pointer}: must be a string")))
}

/// Returns the members of the map `field`, whose values must be text.
fn pairs(server: &Node, field: &str) -> Result<Vec<(String, String)>, Skip> {
    let Some(map) = server.get(field) else {
        return Ok(Vec::new());
    };
    let problem = || {
        Skip::Problem(format!(
            "/{field}: must be a map from header names to values"
        ))
    };
    let members = map.as_map().ok_or_else(problem)?.iter();
    let pair = |(name, value): (&String, &Node)| {
        let pointer = format!("/{field}{}", crate::file::pointer_to(name));
        Ok((name.clone(), text(&pointer, value)?))
    };
    members.map(pair).collect()
}

/// Collects the headers.
fn headers(server: &Node, placeholders: Placeholders<'_>) -> Result<Vec<(String, String)>, Skip> {
    let mut headers: Vec<(String, String)> = Vec::new();
    let mut set = |name: String, value: String| {
        headers.retain(|(other, _)| !other.eq_ignore_ascii_case(&name));
        headers.push((name, value));
    };
    let mut literal = pairs(server, "headers")?;
    for (name, value) in &mut literal {
        *value = placeholders
            .translate(value)
            .map_err(|skip| in_header(name, skip))?;
    }
    for (name, value) in [
        pairs(server, "http_headers")?,
        pairs(server, "static_headers")?,
    ]
    .concat()
    {
        set(name, placeholders.translate(&value)?);
    }
    if let Some((header, prefix, value)) = typed_credential(server) {
        set(
            header.to_owned(),
            format!("{prefix}{}", placeholders.translate(&value)?),
        );
    }
    for (name, variable) in pairs(server, "env_http_headers")? {
        set(name, placeholders.reference("env_http_headers", &variable)?);
    }
    if let Some(token) = server.get("bearer_token") {
        let token = placeholders.translate(&text("/bearer_token", token)?)?;
        set("Authorization".to_owned(), format!("Bearer {token}"));
    }
    if let Some(variable) = server.get("bearer_token_env_var") {
        let variable = text("/bearer_token_env_var", variable)?;
        let token = placeholders.reference("bearer_token_env_var", &variable)?;
        set("Authorization".to_owned(), format!("Bearer {token}"));
    }
    literal.retain(|(name, _)| {
        !headers
            .iter()
            .any(|(other, _)| other.eq_ignore_ascii_case(name))
    });
    literal.extend(headers);
    Ok(literal)
}

/// Adds the name of a header to the reason why its value cannot be imported.
pub(super) fn in_header(name: &str, skip: Skip) -> Skip {
    let (Skip::Expected(why) | Skip::Problem(why)) = skip;
    Skip::Problem(format!("/headers{}: {why}", crate::file::pointer_to(name)))
}
