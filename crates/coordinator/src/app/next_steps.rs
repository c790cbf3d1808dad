//! Logs the commands that lead from a new coordinator to its first verdict.

use std::net::SocketAddr;

use super::config::Config;

/// Logs the next steps. They name the admin key's file, and never contain the key.
pub(super) fn log(config: &Config, http: SocketAddr, has_local_agent: bool) {
    for step in steps(config, http, has_local_agent) {
        tracing::info!("{step}");
    }
}

fn steps(config: &Config, http: SocketAddr, has_local_agent: bool) -> Vec<String> {
    let Some(key_file) = &config.admin_key_file else {
        return Vec::new();
    };
    let key_file = std::path::absolute(key_file).unwrap_or_else(|_| key_file.clone());
    let key_file = shell_word(&key_file.to_string_lossy());
    let api = api_url(config, http);
    let mut commands = vec![format!("parallax login {api} --api-key-file {key_file}")];
    if !has_local_agent {
        let add = "parallax agents add --region REGION --provider PROVIDER";
        commands.push(format!(
            "{add}   # or restart this coordinator with --local-agent"
        ));
    }
    commands.push("parallax monitor add https://YOUR-SERVER/mcp".to_owned());
    commands.push("parallax status".to_owned());
    commands.push("parallax ui   # prints a link that logs in to the web UI".to_owned());
    let mut lines = vec!["this mesh has no monitors yet; next steps:".to_owned()];
    lines.extend(commands.iter().map(|command| format!("  {command}")));
    if has_local_agent && config.allow.is_empty() {
        let hint = "to monitor a server on this host, restart with --allow 127.0.0.1,::1";
        lines.push(hint.to_owned());
    }
    lines
}

/// Returns the URL of the API for a client on this host.
fn api_url(config: &Config, http: SocketAddr) -> String {
    let port = http.port();
    if config.http_tls.is_some() {
        if let Some(url) = &config.external_url {
            return url.as_str().trim_end_matches('/').to_owned();
        }
        // The host must be a name in the certificate, which is normally the one that agents use.
        let endpoint = config.endpoint.as_deref();
        let host = endpoint.and_then(|endpoint| endpoint.rsplit_once(':'));
        return format!("https://{}:{port}", host.map_or("HOST", |(host, _)| host));
    }
    if http.ip().is_unspecified() {
        return format!("http://127.0.0.1:{port}");
    }
    format!("http://{http}")
}

/// Quotes `text` for a POSIX shell, if necessary.
fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    if text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::config::Storage;

    #[test]
    fn login_command_works_as_it_is_printed() {
        let any: SocketAddr = "0.0.0.0:8443".parse().unwrap();
        let mut config = Config::new(any, any, Storage::Memory(store::MemoryStore::new(0)));
        config.admin_key_file = Some("/srv/my data/admin.key".into());
        assert_eq!(
            steps(&config, any, true)[1],
            "  parallax login http://127.0.0.1:8443 --api-key-file '/srv/my data/admin.key'"
        );
        config.http_tls = Some(("cert".into(), "key".into()));
        config.endpoint = Some("mesh.example.com:7443".to_owned());
        let lines = steps(&config, any, false);
        assert!(
            lines[1].contains(" https://mesh.example.com:8443 "),
            "{lines:?}"
        );
        assert!(lines[2].contains("parallax agents add"), "{lines:?}");
    }
}
