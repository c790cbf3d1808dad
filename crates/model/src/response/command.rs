//! Writes the `parallax probe` command that repeats a monitor's probe.

use serde_json::Value;

use crate::expect::assertion::written_assertion;
use crate::monitor::CallSpec;
use crate::{MonitorDefinition, TargetUrl, text};

/// Maximum size of a command. Options that do not fit are left out.
const MAX_COMMAND_BYTES: usize = 800;
/// Maximum size of a URL in a command.
const MAX_URL_BYTES: usize = 300;

/// The fields whose values, or items, are the values of an option.
const OPTIONS: [(&str, &str); 20] = [
    ("/era", "--era"),
    ("/connect_to", "--connect-to"),
    ("/sni", "--sni"),
    ("/host_header", "--host"),
    ("/total_timeout", "--timeout"),
    ("/step_timeout", "--step-timeout"),
    ("/call_timeout", "--call-timeout"),
    ("/lists", "--list"),
    ("/profile", "--profile"),
    ("/idle_stream", "--idle-stream"),
    ("/expect/tools", "--expect-tool"),
    ("/expect/server_name", "--expect-server-name"),
    ("/expect/server_version", "--expect-server-version"),
    ("/expect/era", "--expect-era"),
    ("/expect/protocol_version", "--expect-protocol-version"),
    ("/expect/origin/accepted", "--expect-origin-accepted"),
    ("/expect/origin/refused", "--expect-origin-refused"),
    ("/expect/max_total", "--max-total"),
    ("/expect/max_ttfb", "--max-ttfb"),
    ("/expect/max_response_bytes", "--max-response-bytes"),
];

/// Returns whether text looks like a generated key.
pub(crate) fn is_random(text: &str) -> bool {
    let has = |is: fn(&u8) -> bool| text.as_bytes().iter().any(is);
    text.len() >= 16 && has(u8::is_ascii_digit) && has(u8::is_ascii_alphabetic)
}

/// Returns the parts of a URL that may be credentials.
#[must_use]
pub fn url_secrets(url: &TargetUrl) -> Vec<String> {
    let pairs = url.as_url().query_pairs();
    let pairs = pairs.filter(|(name, it)| crate::header::is_credential(name) || is_random(it));
    let segments = url.as_url().path().split('/').filter(|it| is_random(it));
    let values = pairs.map(|(_, value)| value.into_owned());
    values.chain(segments.map(str::to_owned)).collect()
}

/// Returns a command for a POSIX shell that probes like the monitor, and calls `tool` if it is given.
/// Environment variables stand for header values, tool arguments and a URL that may hold a secret.
#[must_use]
pub fn probe_command(spec: &MonitorDefinition, tool: Option<&str>) -> String {
    let url = spec.url.to_string();
    let is_private = spec.url.as_url().query().is_some() || !url_secrets(&spec.url).is_empty();
    let mut command = if is_private || url.len() > MAX_URL_BYTES {
        "parallax probe \"$MCP_URL\"".to_owned()
    } else {
        format!("parallax probe {}", quote(&url))
    };
    let call = spec
        .calls
        .iter()
        .find(|call| Some(call.name.as_str()) == tool);
    let assertions = call.iter().flat_map(|call| &call.expect.assertions);
    let assertions = assertions.map(|assertion| option("--assert", &written_assertion(assertion)));
    let all = private_options(spec, call).into_iter().chain(assertions);
    for option in all.chain(options(spec)) {
        if command.len() + option.len() < MAX_COMMAND_BYTES {
            command = command + " " + &option;
        }
    }
    command
}

fn private_options(spec: &MonitorDefinition, call: Option<&CallSpec>) -> Vec<String> {
    let mut options = Vec::new();
    if let Some(call) = call {
        options.push(option("--call", &call.name));
        for name in call.arguments.keys() {
            let start = option("--arg", &format!("{name}="));
            options.push(format!("{start}\"${}\"", variable("ARG", name)));
        }
    }
    for name in spec.headers.keys() {
        let header = format!("{name}: ${{{}}}", variable("HEADER", name));
        options.push(option("--header", &header));
    }
    if spec.authorization.is_some() {
        options.push(option("--header", "Authorization: Bearer ${MCP_TOKEN}"));
    }
    if spec.ca.is_some() {
        options.push("--ca-file \"$CA_FILE\"".to_owned());
    }
    if spec.client_cert.is_some() {
        options.push("--client-cert \"$CERT_FILE\" --client-key \"$KEY_FILE\"".to_owned());
    }
    options
}

fn options(spec: &MonitorDefinition) -> Vec<String> {
    let (written, mut options) = (Value::Object(spec.written()), Vec::new());
    let plain = |value: &Value| value.as_str().map_or(value.to_string(), str::to_owned);
    for (pointer, flag) in OPTIONS {
        match written.pointer(pointer) {
            Some(Value::Array(items)) => {
                options.extend(items.iter().map(|item| option(flag, &plain(item))));
            }
            Some(Value::Null) | None => {}
            Some(value) => options.push(option(flag, &plain(value))),
        }
    }
    for (step, limit) in &spec.expect.max_step {
        options.push(option("--max-step", &format!("{step}={limit}")));
    }
    for (check, severity) in &spec.severities {
        options.push(option("--severity", &format!("{check}={severity}")));
    }
    let switches = [
        (spec.subscribe, "--subscribe"),
        (written["family"] == "ipv4", "--ipv4"),
        (written["family"] == "ipv6", "--ipv6"),
        (spec.http == crate::monitor::HttpVersions::Http1, "--http1"),
        (spec.http == crate::monitor::HttpVersions::Http3, "--http3"),
    ];
    let set = switches.into_iter().filter(|(is_set, _)| *is_set);
    options.extend(set.map(|(_, flag)| flag.to_owned()));
    options
}

fn option(flag: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("{flag}{separator}{}", quote(value))
}

/// Quotes a word. Single quotes also stop the history expansion of interactive shells.
fn quote(word: &str) -> String {
    let word = text::line(word, MAX_COMMAND_BYTES);
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.,:/=".contains(c);
    if word.starts_with(|c| c != '=') && word.chars().all(is_plain) {
        return word;
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

fn variable(prefix: &str, name: &str) -> String {
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    format!("{prefix}_{}", name.to_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn command(spec: Value, tool: Option<&str>) -> String {
        probe_command(&serde_json::from_value(spec).unwrap(), tool)
    }

    #[test]
    fn variables_stand_for_secrets_and_arguments() {
        let spec = json!({ "url": "https://x/mcp", "headers": { "x-api-key": "s3cret" },
            "era": "legacy", "family": "ipv6", "expect": { "tools": ["a"] },
            "calls": [{ "name": "other" }, { "name": "find", "arguments": { "q": "private" } }] });
        assert_eq!(
            command(spec, Some("find")),
            "parallax probe https://x/mcp --call find --arg q=\"$ARG_Q\" \
             --header 'x-api-key: ${HEADER_X_API_KEY}' --era legacy --expect-tool a --ipv6"
        );
        for url in ["https://x/mcp?k=hunter2", "https://x/0123456789abcdef/mcp"] {
            let shown = command(json!({ "url": url }), None);
            assert_eq!(shown, "parallax probe \"$MCP_URL\"");
        }
    }

    #[test]
    fn repeats_the_assertions_of_the_call() {
        let assertion = json!({ "json_path": "$.a", "not_contains": "it's" });
        let calls = json!([{ "name": "find", "expect": { "assert": [assertion] } }]);
        let spec = json!({ "url": "https://x/", "calls": calls });

        let words = shlex::split(&command(spec, Some("find"))).unwrap();
        assert_eq!(
            words[3..],
            ["--call", "find", "--assert", &assertion.to_string()]
        );
    }

    #[test]
    fn a_shell_reads_each_value_as_one_word() {
        let name = "-a'; $(b) `c` !d \"e\\";
        let spec = json!({ "url": "https://x/a;b&c'$d", "calls": [{ "name": name }] });
        let words = shlex::split(&command(spec, Some(name))).unwrap();
        let call = format!("--call={name}");
        assert_eq!(words, ["parallax", "probe", "https://x/a;b&c'$d", &call]);
    }
}
