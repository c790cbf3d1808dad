//! Selects the HTTP proxy for a request. No proxy is used unless the user asks for one.

use dial::{Proxy, ProxyError, proxy_variable};
use model::TargetUrl;

use crate::exit;

/// An invalid proxy setting. The message omits the value, which may contain a password.
#[derive(Debug, thiserror::Error)]
#[error("{field}: {problem}")]
pub(crate) struct ProxySettingError {
    /// Name of the flag or environment variable.
    field: String,
    pub(crate) problem: ProxyError,
}

impl ProxySettingError {
    pub(crate) fn exit_code(&self) -> u8 {
        if self.field.starts_with("--") {
            exit::USAGE
        } else {
            exit::CONFIG
        }
    }
}

/// Returns the proxy for `target`. `setting` is `none`, `env` or a proxy URL.
pub(crate) fn choose(
    setting: &str,
    target: &TargetUrl,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<Proxy>, ProxySettingError> {
    let (field, text) = match setting {
        "none" | "" => return Ok(None),
        "env" => match proxy_variable(target, variable) {
            Some((name, text)) => (name.to_owned(), text),
            None => return Ok(None),
        },
        url => ("--proxy".to_owned(), url.to_owned()),
    };
    let parsed: Result<Proxy, ProxyError> = text.parse();
    parsed
        .map(Some)
        .map_err(|problem| ProxySettingError { field, problem })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(setting: &str, target: &str, set: &[(&str, &str)]) -> Result<Option<String>, String> {
        let variable = |name: &str| {
            let found = set.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        let proxy = choose(setting, &target.parse().unwrap(), variable);
        let shown = proxy.map_err(|error| format!("{}: {error}", error.exit_code()))?;
        Ok(shown.map(|proxy| proxy.to_string()))
    }

    #[test]
    fn reads_variables_only_for_env_and_by_scheme() {
        let set = [
            ("HTTPS_PROXY", "http://s:1"),
            ("http_proxy", "http://h:2"),
            ("HTTP_PROXY", "http://untrusted:3"),
            ("ALL_PROXY", "http://a:4"),
        ];
        let (https, http) = ("https://x.example/mcp", "http://x.example/mcp");
        let table = [
            ("none", https, &set[..], None),
            ("env", https, &set[..], Some("s:1")),
            ("env", http, &set[..], Some("h:2")),
            ("env", http, &set[2..], Some("a:4")),
            ("env", http, &set[2..3], None),
            ("env", https, &[("https_proxy", " "), set[3]], Some("a:4")),
            (
                "env",
                https,
                &[("https_proxy", "http://l:5"), set[0]],
                Some("l:5"),
            ),
            ("env", https, &[], None),
            ("http://u:p@own:9", https, &set[..], Some("own:9")),
        ];
        for (setting, target, set, proxy) in table {
            let found = chosen(setting, target, set);
            assert_eq!(found, Ok(proxy.map(str::to_owned)), "{setting} {target}");
        }
    }

    #[test]
    fn no_proxy_matches_hosts_and_networks() {
        let table = [
            ("*", "https://x.example/", true),
            ("example", "https://x.example/", true),
            (".x.example", "https://x.example/", true),
            ("*.x.example", "https://a.x.example/", true),
            ("a, X.Example ,b", "https://y.x.example/", true),
            ("x.example.", "https://x.example./", true),
            ("x.example", "https://notx.example/", false),
            ("y.x.example", "https://x.example/", false),
            ("x.example:443", "https://x.example/", true),
            ("x.example:8443", "https://x.example/", false),
            (".", "https://x.example/", false),
            (",,", "https://x.example/", false),
            ("localhost", "http://localhost:3000/", true),
            ("10.1.2.3", "http://10.1.2.3/", true),
            ("10.1.0.0/16", "http://10.1.2.3/", true),
            ("10.1.0.0/16:8443", "http://10.1.2.3:8443/", true),
            ("10.2.0.0/16", "http://10.1.2.3/", false),
            ("2.3", "http://10.1.2.3/", false),
            ("::1", "http://[::1]:3000/", true),
            ("[::1]:3000", "http://[::1]:3000/", true),
            ("[::1]:3001", "http://[::1]:3000/", false),
            ("fd00::/8", "http://[fd12::1]/", true),
            ("10.0.0.0/8", "http://[::ffff:10.0.0.1]/", true),
        ];
        for (list, target, excluded) in table {
            let set = [("all_proxy", "http://p:1"), ("NO_PROXY", list)];
            let found = chosen("env", target, &set).unwrap();
            assert_eq!(found.is_none(), excluded, "{list} {target}");
        }
        // `NO_PROXY` does not apply to an explicit proxy URL.
        let found = chosen("http://p:1", "https://x.example/", &[("no_proxy", "*")]);
        assert_eq!(found, Ok(Some("p:1".to_owned())));
    }

    #[test]
    fn errors_name_the_setting_and_hide_the_password() {
        let target = "https://x.example/";
        let table = [
            ("https://u:hunter2@p:1", "2: --proxy: https:// proxies"),
            ("socks5://u:hunter2@p:1", "2: --proxy: SOCKS proxies"),
            (
                "u:hunter2@p:1/x",
                "2: --proxy: invalid proxy URL: it has a path",
            ),
        ];
        for (text, message) in table {
            let error = chosen(text, target, &[]).unwrap_err();
            assert!(error.starts_with(message), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
            let error = chosen("env", target, &[("ALL_PROXY", text)]).unwrap_err();
            let message = message.replace("2: --proxy", "7: ALL_PROXY");
            assert!(error.starts_with(&message), "{error}");
        }
    }
}
