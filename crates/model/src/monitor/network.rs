//! Validates the connection settings of a spec.

use url::{Host, Url};

use super::{FieldError, HttpVersions, MonitorDefinition};

/// Maximum number of `connect_to` rules per monitor.
const MAX_RULES: usize = 16;
/// Maximum size of the CA certificates, which are sent to every agent with the schedule.
const MAX_CA_BYTES: usize = 16 << 10;

impl MonitorDefinition {
    pub(super) fn network_problems(&self, problems: &mut Vec<FieldError>) {
        let mut problem = |pointer: &str, detail: &str| {
            problems.push(FieldError::new(pointer, detail));
        };
        if self.connect_to.len() > MAX_RULES {
            problem("/connect_to", "has too many entries; the limit is 16");
        }
        if self.sni.as_ref().is_some_and(|name| !is_server_name(name)) {
            problem(
                "/sni",
                "is not a valid TLS server name; use a name such as mcp.example.com",
            );
        }
        if self.host_header.as_ref().is_some_and(|host| !is_host(host)) {
            problem(
                "/host_header",
                "is not a valid host; use a value such as mcp.example.com or \
                 mcp.example.com:8443",
            );
        }
        if self.http == HttpVersions::Http3 && !self.url.is_https() {
            problem(
                "/http",
                "HTTP/3 requires an https:// target URL; change the URL, or remove this \
                 setting",
            );
        }
        let Some(ca) = &self.ca else {
            return;
        };
        if ca.len() > MAX_CA_BYTES {
            problem(
                "/ca",
                "is longer than 16 KiB; include only the CA that issued the server's \
                 certificate",
            );
        }
        if ca.contains("PRIVATE KEY-----") {
            problem(
                "/ca",
                "contains a private key; send only certificates, and replace the exposed key",
            );
        } else if !ca.contains("-----BEGIN CERTIFICATE-----") {
            problem(
                "/ca",
                "contains no certificate; provide CA certificates in PEM format",
            );
        }
    }
}

/// Returns whether `text` is a valid TLS server name: a host name (RFC 6066 §3) or an IP address.
fn is_server_name(text: &str) -> bool {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.' | b':');
    match Host::parse(text) {
        Ok(Host::Domain(_)) => {
            text.len() <= 253 && text.bytes().all(is_allowed) && !text.starts_with('.')
        }
        Ok(Host::Ipv4(_)) => true,
        Ok(Host::Ipv6(_)) => false,
        Err(_) => text.parse::<std::net::Ipv6Addr>().is_ok(),
    }
}

/// Returns whether `text` is a host with an optional port (RFC 9110 §7.2).
fn is_host(text: &str) -> bool {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_.:[]".contains(&b);
    !text.is_empty()
        && text.len() <= 300
        && text.bytes().all(is_allowed)
        && Url::parse(&format!("http://{text}/")).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pointers(change: impl FnOnce(&mut MonitorDefinition)) -> Vec<String> {
        let mut spec = MonitorDefinition::new("https://mcp.example.com/mcp".parse().unwrap());
        change(&mut spec);
        let problems = spec.problems().into_iter();
        problems.map(|problem| problem.pointer).collect()
    }

    #[test]
    fn reports_each_invalid_field() {
        let cert = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        let key = "-----BEGIN EC PRIVATE KEY-----\n";
        let none: [&str; 0] = [];
        assert_eq!(
            pointers(|spec| {
                spec.connect_to = vec!["::203.0.113.7".parse().unwrap()];
                spec.sni = Some("blue.example.com".to_owned());
                spec.host_header = Some("[2001:db8::7]:8443".to_owned());
                spec.ca = Some(cert.to_owned());
            }),
            none
        );
        for sni in ["", "a b", "a/b", ".a", "[::1]", "a\u{202e}b"] {
            assert_eq!(
                pointers(|spec| spec.sni = Some(sni.to_owned())),
                ["/sni"],
                "{sni}"
            );
        }
        for host in ["", "a b", "user@a", "a/b", "a:x", "a\r\nX: y"] {
            let found = pointers(|spec| spec.host_header = Some(host.to_owned()));
            assert_eq!(found, ["/host_header"], "{host:?}");
        }
        for ca in ["", "PEM", &format!("{cert}{key}"), &cert.repeat(400)] {
            assert_eq!(pointers(|spec| spec.ca = Some(ca.to_owned())), ["/ca"]);
        }
        let rule: crate::ConnectTo = "::203.0.113.7".parse().unwrap();
        assert_eq!(
            pointers(|spec| spec.connect_to = vec![rule; 17]),
            ["/connect_to"]
        );
    }
}
