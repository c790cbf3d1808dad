//! The files of MCP clients. Each example follows that client's documentation.

use super::*;

/// Returns one line for each monitor and each skipped entry.
fn import(files: &[(&str, &str)]) -> Vec<String> {
    let sources = files.iter().map(|(name, text)| Source {
        name,
        text,
        format: Format::of_name(name).unwrap(),
    });
    let lookup = |name: &str| variable(name.strip_prefix("PARALLAX_INPUT_").unwrap_or(name));
    let file = parse_all(&sources.collect::<Vec<_>>(), &lookup).unwrap();
    let monitors = file.monitors.iter().map(|(id, spec)| {
        let headers = spec.headers.iter();
        let headers = headers.map(|(name, value)| format!(" {name}={}", value.expose()));
        format!("{id} {}{}", spec.url, headers.collect::<String>())
    });
    let skipped = file
        .skipped
        .iter()
        .map(|s| format!("{}: {}", s.name, s.why));
    monitors.chain(skipped).collect()
}

/// Checks that each line of the result is the expected one, or starts with it if that ends in `…`.
#[track_caller]
fn check(name: &str, text: &str, expected: &[&str]) {
    let found = import(&[(name, text)]);
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (line, expected) in found.iter().zip(expected) {
        let is_start = expected
            .strip_suffix('…')
            .is_some_and(|start| line.starts_with(start));
        assert!(is_start || line == expected, "{expected}: {found:#?}");
    }
}

#[test]
fn reads_vs_code() {
    let servers = r#"{
      "inputs": [{"type": "promptString", "id": "zone", "default": "eu"}],
      "servers": {
        "a": {"type": "http", "url": "https://a/${input:zone}", "headers": {"k": "${input:token}"}},
        "b": {"type": "sse", "url": "https://b/", "headers": {"k": "${input:b-key}"}}, // asks
        "c": {"type": "http", "url": "unix:///tmp/server.sock"},
      },
    }"#;
    let expected = [
        "a https://a/eu k=s3cret",
        "b: cannot be imported: /headers/k: the client asks its user for the input `b-key`; set \
         the variable PARALLAX_INPUT_B_KEY to its value",
        "c: the transport unix:// is not supported…",
    ];
    check("mcp.json", servers, &expected);
    let settings = format!(r#"{{"editor.tabSize": 2, "editor.tabSize": 4, "mcp": {servers}}}"#);
    check("settings.json", &settings, &expected);
    check(
        "a.code-workspace",
        &format!(r#"{{"settings": {settings}}}"#),
        &expected,
    );
}

#[test]
fn reads_cursor_and_windsurf() {
    let text = r#"{"mcpServers": {
      "a": {"url": "https://a/", "headers": {"k": "Bearer ${env:TOKEN}", "v": 2, "w": "$TOKEN"}},
      "b": {"serverUrl": "https://${env:HOST}/mcp", "disabled": false},
      "c": {"serverUrl": "https://c/", "headers": {"k": "${file:~/key}"}},
      "d": {"type": "Streamable_HTTP", "url": "https://d/"}}}"#;
    let expected = [
        "a https://a/ k=Bearer s3cret v=2 w=$TOKEN",
        "b https://mcp.example.com/mcp",
        "d https://d/",
        "c: cannot be imported: /headers/k: only the client can fill in a `file:` placeholder…",
    ];
    check("mcp_config.json", text, &expected);
}

#[test]
fn reads_the_projects_of_claude_code() {
    let text = r#"{"numStartups": 3, "mcpServers": {"a": {"type": "http", "url": "https://a/"}},
      "projects": {
        "/src/one": {"mcpServers": {"a": {"type": "http", "url": "https://a/"},
                                    "b": {"type": "http", "url": "${BASE:-https://b}/mcp"}}},
        "/src/three": {"history": []},
        "C:\\src\\two": {"mcpServers": {"a": {"url": "https://other/"}, "c": {"url": "https://c/"}},
                         "disabledMcpServers": ["c"]}}}"#;
    let expected = [
        "a https://a/",
        "b https://b/mcp",
        "a-two https://other/",
        "c: the entry is disabled",
    ];
    check(".claude.json", text, &expected);
}

#[test]
fn ignores_the_prompt_history_of_claude_code() {
    // JavaScript writes half of a surrogate pair if a text is cut inside an emoji.
    for prompt in [
        "x".repeat(MAX_FILE_BYTES),
        r#"\"history\": [ \ud83d"#.to_owned(),
    ] {
        let history = format!(r#""history": [{{"display": "{prompt}", "id": 1}}]"#);
        let servers = r#""mcpServers": {"history": {"url": "https://a/", "headers": {"v": 2.10}}}"#;
        let text = format!(r#"{{"projects": {{"/src": {{{history}, {servers}}}}}}}"#);
        check(".claude.json", &text, &["history https://a/ v=2.10"]);
    }
}

#[test]
fn reads_a_plugin_of_claude_code() {
    let text = r#"{"a": {"type": "http", "url": "https://a/", "headers": {"k": "${TOKEN}"}},
      "b": {"command": "${CLAUDE_PLUGIN_ROOT}/server"}}"#;
    let expected = ["a https://a/ k=s3cret", "b: the entry runs a local…"];
    check(".mcp.json", text, &expected);
    let problem = read(text, Format::Json).unwrap_err();
    assert!(problem.contains("defines no monitors"), "{problem}");
}

#[test]
fn reads_gemini_cli() {
    let text = r#"{"mcp": {"allowed": ["a", "b", "d"], "excluded": ["b"]}, "mcpServers": {
      "a": {"httpUrl": "https://a/mcp", "url": "https://a/sse", "headers": {"k": "$TOKEN", "p": "a$b"}},
      "b": {"url": "https://b/"},
      "c": {"url": "https://c/"},
      "d": {"url": "https://d/", "headers": {"k": "Bearer $NO_TOKEN"}}}}"#;
    let expected = [
        "a https://a/mcp k=s3cret p=a$b",
        "b: the entry is disabled",
        "c: the entry is disabled",
        "d: cannot be imported: /headers/k: the variable NO_TOKEN is not set…",
    ];
    check("settings.json", text, &expected);
}

#[test]
fn reads_codex() {
    let text = r#"
      model = "m"
      [projects."/src/one"]
      trust_level = "trusted"
      [mcp_servers.a]
      url = "https://a/"
      bearer_token_env_var = "TOKEN"
      http_headers = { "X-Region" = "eu" }
      env_http_headers = { "X-Host" = "HOST" }
      [mcp_servers.b]
      url = "https://b/"
      enabled = false
      [mcp_servers.c]
      url = "https://c/"
      bearer_token_env_var = "ghp_s3cret""#;
    let expected = [
        "a https://a/ Authorization=Bearer s3cret X-Host=mcp.example.com X-Region=eu",
        "b: the entry is disabled",
        "c: cannot be imported: /bearer_token_env_var: must be the name of an environment \
         variable that is set",
    ];
    check("config.toml", text, &expected);
}

#[test]
fn reads_zed() {
    let text = r#"// Zed settings
      {"context_servers": {
        "a": {"url": "https://a/", "headers": {"k": "v"}},
        "b": {"command": {"path": "npx", "args": ["-y", "mcp-remote", "https://b/"], "env": null}},
        "c": {"source": "extension", "settings": {"token": "s3cret"}},
        "d": {"enabled": false, "url": "https://d/"},
      }}"#;
    let expected = [
        "a https://a/ k=v",
        "b https://b/",
        "c: the entry runs a local…",
        "d: the entry is disabled",
    ];
    check("settings.json", text, &expected);
}

#[test]
fn reads_opencode() {
    let servers = r#"{
      "a": {"type": "remote", "url": "https://a/", "headers": {"k": "Bearer {env:TOKEN}"}},
      "b": {"type": "local", "command": ["npx", "mcp-remote", "https://b/", "--header", "k:${K}"],
            "environment": {"K": "{env:TOKEN}"}},
      "c": {"type": "local", "command": ["bun", "x", "server"]},
      "d": {"type": "remote", "url": "https://d/", "enabled": false}}"#;
    let expected = [
        "a https://a/ k=Bearer s3cret",
        "b https://b/ k=s3cret",
        "c: the entry runs a local…",
        "d: the entry is disabled",
    ];
    check(
        "opencode.json",
        &format!(r#"{{"mcp": {servers}}}"#),
        &expected,
    );
    check(
        "opencode.jsonc",
        &format!(r#"{{"mcp": {{"servers": {servers}}}}}"#),
        &expected,
    );
}

#[test]
fn reads_bridges() {
    let table = [
        (
            r#""npx", "args": ["-y", "mcp-remote@0.1.29", "https://a/", "9696"]"#,
            "a https://a/",
        ),
        (
            r#""cmd", "args": ["/c", "npx", "mcp-remote", "--resource", "https://r/", "https://a/"]"#,
            "a https://a/",
        ),
        (
            r#""npx", "args": ["mcp-remote", "https://a/", "--header", "Authorization:${H}",
               "--header", "k: ${TOKEN}"], "env": {"H": "Bearer 12ab"}"#,
            "a https://a/ Authorization=Bearer 12ab k=s3cret",
        ),
        (
            r#""C:\\Program Files\\npm\\mcp-remote.cmd", "args": ["https://a/"]"#,
            "a https://a/",
        ),
        (
            r#""sh", "args": ["-c", "npx mcp-remote https://a/ --header \"k: $TOKEN\""]"#,
            "a https://a/ k=s3cret",
        ),
        (
            r#""uvx", "args": ["mcp-proxy", "-H", "k", "v", "https://a/"]"#,
            "a https://a/ k=v",
        ),
        (
            r#""npx", "args": ["fetch-server", "https://a/"]"#,
            "a: the entry runs a local…",
        ),
        (
            r#""npx", "args": ["files", "/src/mcp-remote"]"#,
            "a: the entry runs a local…",
        ),
    ];
    for (command, expected) in table {
        let text = format!(r#"{{"mcpServers": {{"a": {{"command": {command}}}}}}}"#);
        check("claude_desktop_config.json", &text, &[expected]);
    }
}

#[test]
fn reads_the_registry() {
    let text = r#"{"name": "com.example/notes", "version": "1.0.0", "remotes": [
      {"type": "sse", "url": "https://a/sse", "headers": [{"name": "X-Optional"}]},
      {"type": "streamable-http", "url": "https://a/{zone}/mcp", "variables": {"zone": {"default": "eu"}},
       "headers": [{"name": "Authorization", "value": "Bearer {token}", "isRequired": true}]},
      {"type": "streamable-http", "url": "https://b/", "headers": [{"name": "X-Key", "isRequired": true}]}]}"#;
    let expected = [
        "notes https://a/eu/mcp Authorization=Bearer s3cret",
        "notes-sse https://a/sse",
        "notes-2: cannot be imported: /headers/X-Key: the client asks its user for the input \
         `X-Key`; set the variable PARALLAX_INPUT_X_KEY to its value",
    ];
    check("server.json", text, &expected);
    check(
        "a.json",
        &format!(r#"{{"servers": [{{"server": {text}}}]}}"#),
        &expected,
    );
    let local = r#"{"name": "com.example/mcp", "packages": [{"registryType": "npm"}]}"#;
    check(
        "server.json",
        local,
        &["com.example/mcp: the entry runs a local…"],
    );
}

#[test]
fn a_broken_entry_is_reported_without_secrets_and_stops_no_other() {
    let table = [
        (r#""s3cret""#, "must be a map"),
        (r#"{"URL": "https://b/"}"#, "rename `URL` to `url`"),
        (r#"{"type": "http", "url": ""}"#, "set it to the URL"),
        (r#"{"url": "b.example/?key=s3cret"}"#, "has no scheme"),
        (
            r#"{"url": "https://b/", "url": "https://c/"}"#,
            "duplicate key `url`",
        ),
        (
            r#"{"url": "https://b/", "headers": ["k: s3cret"]}"#,
            "/headers: must be a map",
        ),
        (
            r#"{"url": "https://b/", "headers": {"x-key": "YOUR_KEY"}}"#,
            "looks like a placeholder",
        ),
        (r#"{"url": "${TOKEN}"}"#, "the value is hidden"),
        (
            r#"{"command": "mcp-remote", "args": ["https://b/", "--header", "s3cret"]}"#,
            "`Name: value`",
        ),
        (
            r#"{"command": "mcp-remote", "args": ["b.example"]}"#,
            "starts with https://",
        ),
    ];
    for (entry, expected) in table {
        let text = format!(r#"{{"mcpServers": {{"B x": {entry}, "a": {{"url": "https://a/"}}}}}}"#);
        let file = read(&text, Format::Json).unwrap();
        assert_eq!(
            (file.monitors.len(), file.has_problems()),
            (1, true),
            "{entry}"
        );
        let skipped = &file.skipped[0];
        assert!(
            skipped.why.contains(expected) && !skipped.why.contains("s3cret"),
            "{skipped:?}"
        );
        assert_eq!(skipped.monitor_id().unwrap().as_str(), "b-x");
    }
}

#[test]
fn a_monitor_file_keeps_a_name_that_a_bridge_also_has() {
    let client = r#"{"mcpServers": {"a": {"command": "mcp-remote", "args": ["https://b/"]}}}"#;
    let native = "monitors: {a: {url: 'https://a/'}}";
    let expected = [
        "a https://a/",
        "a: cannot be imported: /name: a is also defined in b.yaml; names must be unique across \
         files",
    ];
    assert_eq!(import(&[("a.json", client), ("b.yaml", native)]), expected);
    assert_eq!(import(&[("b.yaml", native), ("a.json", client)]), expected);
}

#[test]
fn an_entry_of_another_type_needs_no_url() {
    let text = r#"{"mcpServers": {"a": {"type": "sdk", "name": "a"}}}"#;
    check("mcp.json", text, &["a: the type sdk is not supported"]);
    let problem = read(&text.replace("sdk", "HTTP"), Format::Json).unwrap_err();
    assert!(problem.contains("/url: is required"), "{problem}");
}

#[test]
fn a_name_is_imported_once() {
    let text = r#"{"mcpServers": {"A b": {"url": "https://a/"}, "a-b": {"url": "https://b/"}}}"#;
    let clash = "a-b: cannot be imported: /name: duplicate name a-b in this file…";
    check("mcp.json", text, &["a-b https://a/", clash]);
    let twice = read(
        r#"{"mcpServers": {}, "servers": {}, "servers": {}}"#,
        Format::Json,
    );
    assert!(
        twice
            .unwrap_err()
            .contains("/servers: must be a map from names to servers, and occur once")
    );
    let text = r#"{"servers": {"a": {"url": "https://a/"}}}"#;
    let expected = [
        "a https://a/",
        "a: the same server is already defined in one.json",
    ];
    assert_eq!(import(&[("one.json", text), ("two.json", text)]), expected);
}

#[test]
fn imports_a_credential_or_names_its_field() {
    let servers = "
mcp_servers:
  a: {url: 'https://a/', auth_type: bearer_token, auth_value: os.environ/TOKEN}
  b: {url: 'https://b/', auth_type: none, static_headers: {x-tenant: north}}
  c: {url: 'https://c/', auth_type: oauth2, requestInit: {headers: {k: v}}, oauth: false}
  d: {command: mcp-proxy, args: ['https://d/', --client-secret=x], env: {API_ACCESS_TOKEN: abc, DEBUG: '1'}}";
    let expected = [
        "a https://a/ Authorization=Bearer s3cret",
        "b https://b/ x-tenant=north",
        "c https://c/",
        "d https://d/",
        "c/auth_type: this field is not imported…",
        "c/requestInit: this field is not imported…",
        "d/env/API_ACCESS_TOKEN: this field is not imported…",
        "d/args/client-secret: this field is not imported…",
    ];
    check("config.yaml", servers, &expected);
}

#[test]
fn names_a_server_after_its_host_if_its_own_name_is_lost() {
    let servers = r#"{"mcpServers": {"Café": {"url": "https://a/"},
        "地图MCP": {"url": "https://b/1"}, "天气MCP": {"url": "https://b/2"}, "订单": {"url": "https://c/"}}}"#;
    check(
        "mcp.json",
        servers,
        &["caf https://a/", "b-…", "b-…", "c-…"],
    );
}
