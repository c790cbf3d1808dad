//! Parses libpq's connection URLs. No error repeats a part of the URL that could be a password.

mod file;
mod parameters;

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use socket2::TcpKeepalive;
use tokio_postgres::Config;

use crate::OpenError;
use crate::tls::TlsSettings;

const FORMAT: &str = "use postgres://USER:PASSWORD@HOST:PORT/DATABASE";
const ESCAPE: &str =
    "percent-encode characters such as @, /, ? and % in the password and in parameters";
const DEFAULT_PORT: u16 = 5432;
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Keepalives stop a NAT gateway from dropping the idle connections of the pool.
const DEFAULT_KEEPALIVE: Duration = Duration::from_secs(30);

/// A PostgreSQL URL in libpq's format: `postgres://user:password@host:port,host:port/database`.
///
/// The store connects to the host that accepts writes. `Display` and `Debug` omit the password and
/// the parameters.
#[derive(Clone)]
pub struct DatabaseUrl {
    /// The settings of the start-up message and of authentication.
    pub(crate) config: Config,
    pub(crate) hosts: Vec<Host>,
    pub(crate) tls: TlsSettings,
    /// The time limit for connecting to one address, including TLS and authentication.
    pub(crate) connect_timeout: Duration,
    pub(crate) has_keepalives: bool,
    pub(crate) keepalive: TcpKeepalive,
    pub(crate) tcp_user_timeout: Option<Duration>,
    /// The authentication methods that `require_auth` does not allow.
    pub(crate) forbidden_methods: Vec<&'static str>,
    file: Option<Arc<file::UrlFile>>,
}

/// One server of a URL.
#[derive(Clone)]
pub(crate) struct Host {
    /// A name, an address or a socket directory.
    pub(crate) name: String,
    /// The address to use instead of resolving the name.
    pub(crate) address: Option<IpAddr>,
    pub(crate) port: u16,
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port, .. } = self;
        if name.contains(':') {
            write!(f, "[{name}]:{port}")
        } else {
            write!(f, "{name}:{port}")
        }
    }
}

/// The lists `host`, `hostaddr` and `port`, whose items correspond.
#[derive(Default)]
struct HostLists {
    names: Vec<String>,
    addresses: Vec<Option<IpAddr>>,
    ports: Vec<Option<u16>>,
    default_port: Option<u16>,
}

impl HostLists {
    /// Applies a parameter. Returns `false` if it is not one of the lists.
    fn set(&mut self, name: &str, value: &str) -> Result<bool, OpenError> {
        let items = value.split(',').map(|it| (!it.is_empty()).then_some(it));
        match name {
            "host" => self.names = value.split(',').map(str::to_owned).collect(),
            "hostaddr" if value.is_empty() => self.addresses.clear(),
            "hostaddr" => {
                let addresses = items.map(|item| item.map(str::parse).transpose());
                self.addresses = (addresses.collect::<Result<_, _>>())
                    .map_err(|_| invalid("hostaddr must list IP addresses; put names in host"))?;
            }
            "port" => {
                let ports = items.map(|item| item.map(parse_port).transpose());
                match ports.collect::<Result<Vec<_>, _>>()?.as_slice() {
                    [port] => self.default_port = *port,
                    ports => self.ports = ports.to_vec(),
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn into_hosts(self) -> Result<Vec<Host>, OpenError> {
        let no_host = || invalid(format_args!("it has no host; {FORMAT}"));
        let count = self.names.len().max(self.addresses.len());
        if count == 0 {
            return Err(no_host());
        }
        let fits = |length: usize| length == 0 || length == count;
        let has_one_port = self.ports.len() == 1;
        if !(fits(self.names.len()) && fits(self.addresses.len()))
            || !(has_one_port || fits(self.ports.len()))
        {
            return Err(invalid(
                "the lists host, hostaddr and port differ in length; give one item for each host",
            ));
        }
        let host = |index: usize| {
            let address = self.addresses.get(index).copied().flatten();
            let name = self.names.get(index).filter(|name| !name.is_empty());
            let name = name.cloned().or_else(|| address.map(|it| it.to_string()));
            let port = self.ports.get(if has_one_port { 0 } else { index });
            let port = port.copied().flatten().or(self.default_port);
            Ok(Host {
                name: name.ok_or_else(no_host)?,
                address,
                port: port.unwrap_or(DEFAULT_PORT),
            })
        };
        (0..count).map(host).collect()
    }
}

impl DatabaseUrl {
    /// Applies the parameters. `may_hold_password` is set if their names must not be repeated.
    fn set_all(
        &mut self,
        lists: &mut HostLists,
        query: &str,
        may_hold_password: bool,
    ) -> Result<(), OpenError> {
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let (name, value) = (decode(name)?, decode(value)?);
            if lists.set(&name, &value)? || self.set(&name, &value)? {
                continue;
            }
            return Err(if may_hold_password {
                invalid(format_args!("unknown parameter; {ESCAPE}"))
            } else {
                invalid(format_args!(
                    "unknown parameter `{}`; remove it, or use the name that libpq has for it",
                    name.escape_debug()
                ))
            });
        }
        Ok(())
    }
}

impl FromStr for DatabaseUrl {
    type Err = OpenError;

    fn from_str(text: &str) -> Result<Self, OpenError> {
        let text = text.trim();
        let rest = text
            .strip_prefix("postgres://")
            .or_else(|| text.strip_prefix("postgresql://"));
        let rest = rest
            .ok_or_else(|| invalid(format_args!("it does not start with postgres://; {FORMAT}")))?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (credentials, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let hosts = hosts.split(',').filter(|host| !host.is_empty());
        let hosts: Result<(Vec<_>, Vec<_>), _> = hosts.map(parse_host).collect();
        // An unescaped `/` or `?` moves the rest of a password, and the `@` after it, to the right.
        if database.contains('@') || (hosts.is_err() && query.contains('@')) {
            return Err(invalid(ESCAPE));
        }
        let mut lists = HostLists::default();
        (lists.names, lists.ports) = hosts?;
        let mut url = Self {
            config: Config::new(),
            hosts: Vec::new(),
            tls: TlsSettings::default(),
            connect_timeout: DEFAULT_CONNECT_TIMEOUT,
            has_keepalives: true,
            keepalive: TcpKeepalive::new().with_time(DEFAULT_KEEPALIVE),
            tcp_user_timeout: None,
            forbidden_methods: Vec::new(),
            file: None,
        };
        url.config.application_name("parallax");
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        for (name, value) in [("user", user), ("password", password), ("dbname", database)] {
            if !value.is_empty() {
                url.set(name, &decode(value)?)?;
            }
        }
        // After an unescaped `&` or `?`, a parameter's name would be the rest of the password.
        let may_hold_password = query.contains("password=") || query.contains('@');
        url.set_all(&mut lists, query, may_hold_password)?;
        url.hosts = lists.into_hosts()?;
        if url.config.get_user().is_none() {
            return Err(invalid(format_args!("it has no user; {FORMAT}")));
        }
        url.tls.check()?;
        Ok(url)
    }
}

impl fmt::Display for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts: Vec<String> = self.hosts.iter().map(Host::to_string).collect();
        let user = self.config.get_user().unwrap_or_default();
        let database = self.config.get_dbname().unwrap_or(user);
        write!(f, "postgres://{user}@{}/{database}", hosts.join(","))
    }
}

impl fmt::Debug for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

pub(crate) fn invalid(problem: impl fmt::Display) -> OpenError {
    OpenError::Url(problem.to_string())
}

fn decode(text: &str) -> Result<String, OpenError> {
    let decoded = percent_decode_str(text).decode_utf8().ok();
    let decoded = decoded.filter(|decoded| !decoded.contains('\0'));
    decoded.map(String::from).ok_or_else(|| invalid(ESCAPE))
}

fn parse_port(text: &str) -> Result<u16, OpenError> {
    let port = text.parse().ok().filter(|port| *port > 0);
    port.ok_or_else(|| {
        invalid(format_args!(
            "the port is not a number from 1 to 65535; {FORMAT}"
        ))
    })
}

fn parse_host(text: &str) -> Result<(String, Option<u16>), OpenError> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') => (host, Some(parse_port(port)?)),
        Some(_) | None => (text, None),
    };
    let bracketed = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    if bracketed.is_none() && host.contains(':') {
        return Err(invalid(format_args!(
            "a host contains a colon; put an IPv6 address in brackets, and {FORMAT}"
        )));
    }
    Ok((decode(bracketed.unwrap_or(host))?, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_hosts_and_hides_the_password() {
        let table = [
            (
                "postgres://me:s3%2Fcret@db/app\n",
                "postgres://me@db:5432/app",
            ),
            (
                "postgresql://me:s3%2Fcret@a:1,[::1]:2,[::2]?port=9",
                "postgres://me@a:1,[::1]:2,[::2]:9/me",
            ),
            (
                "postgres:///app?host=/run/pg&user=me&password=s3/cret",
                "postgres://me@/run/pg:5432/app",
            ),
        ];
        for (text, shown) in table {
            let url: DatabaseUrl = text.parse().unwrap();
            assert_eq!(format!("{url} {url:?}"), format!("{shown} {shown}"));
            assert_eq!(url.config.get_password(), Some(&b"s3/cret"[..]));
        }
    }

    #[test]
    fn errors_give_the_fix_and_omit_the_password() {
        let table = [
            ("host=db password=s3cret", "does not start with"),
            ("postgres://me:a/s3cret@db/app", "percent-encode"),
            ("postgres://me:s3cret%ff@db/app", "percent-encode"),
            ("postgres://me:s3cret/app", "the port is not a number"),
            ("postgres://me:s3cret:5432/app", "contains a colon"),
            ("postgres://me:s3cret@/app", "no host"),
            ("postgres://db/app", "no user"),
            ("postgres://me@db?password=a&s3cret", "unknown parameter;"),
            (
                "postgres://me:s3cret@db?pgbouncer=true",
                "unknown parameter `pgbouncer`",
            ),
            ("postgres://me:a?s3cret@db/app", "percent-encode"),
            ("postgres://me:1?s3cret@db/app", "percent-encode"),
            ("postgres://me:a@b?s3cret@db/app", "percent-encode"),
            ("postgres://me:a@b/s3cret@db/app", "percent-encode"),
            ("postgres://me@a,b,c?port=1,2", "differ in length"),
            ("postgres://me@db?gssencmode=require", "gssencmode must be"),
            (
                "postgres://me@db?sslcertmode=require",
                "sslcertmode must be",
            ),
            ("postgres://me@db?sslcrl=a.pem", "cannot honour sslcrl"),
            (
                "postgres://me@db?requirepeer=me",
                "cannot honour requirepeer",
            ),
            ("postgres://me:s3cret@db?sslmode=yes", "sslmode must be"),
            (
                "postgres://me:s3cret@db?sslmode=verify-ca",
                "needs sslrootcert",
            ),
            ("postgres://me:s3cret@db?sslcert=a.pem", "sslkey"),
            ("postgres://me:s3cret@db?connect_timeout=3s", "whole number"),
            (
                "postgres://me@db?target_session_attrs=standby",
                "must be read-write",
            ),
        ];
        for (text, expected) in table {
            let message = text.parse::<DatabaseUrl>().unwrap_err().to_string();
            assert!(
                message.contains(expected) && !message.contains("s3cret"),
                "{text}: {message}"
            );
        }
    }
}
