//! Parses libpq's connection URLs. No error repeats a part of the URL that could be a password.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslMode, TargetSessionAttrs};

use crate::OpenError;
use crate::tls::{Mode, TlsSettings};

const FORMAT: &str = "use postgres://USER:PASSWORD@HOST:PORT/DATABASE";
const ESCAPE: &str =
    "percent-encode characters such as @, /, ? and % in the password and in parameters";
const PARAMETERS: &str = "application_name, channel_binding, connect_timeout, dbname, host, options, password, port, sslcert, sslkey, sslmode, sslrootcert, target_session_attrs and user";
const DEFAULT_PORT: u16 = 5432;
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// A PostgreSQL URL in libpq's format: `postgres://user:password@host:port,host:port/database`.
///
/// The store connects to the host that accepts writes. `Display` and `Debug` omit the password and
/// the parameters.
#[derive(Clone)]
pub struct DatabaseUrl {
    /// The settings that all hosts share.
    config: Config,
    /// Names, addresses or socket directories, each with its port.
    hosts: Vec<(String, Option<u16>)>,
    default_port: u16,
    pub(crate) tls: TlsSettings,
    /// The time limit for connecting to one host, including TLS and authentication.
    pub(crate) connect_timeout: Duration,
}

impl DatabaseUrl {
    /// Returns the name and the connection settings of each host.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = (String, Config)> {
        self.hosts.iter().map(|(host, port)| {
            let port = port.unwrap_or(self.default_port);
            let mode = if host.starts_with('/') {
                Mode::Disable
            } else {
                self.tls.mode()
            };
            let mut config = self.config.clone();
            config.host(host).port(port).ssl_mode(match mode {
                Mode::Disable => SslMode::Disable,
                Mode::Prefer => SslMode::Prefer,
                Mode::Require | Mode::VerifyCa | Mode::VerifyFull => SslMode::Require,
            });
            let name = if host.contains(':') {
                format!("[{host}]:{port}")
            } else {
                format!("{host}:{port}")
            };
            (name, config)
        })
    }

    /// Applies a parameter. Returns `false` if its name is unknown.
    fn set(&mut self, name: &str, value: String) -> Result<bool, OpenError> {
        match name {
            "user" => _ = self.config.user(value),
            "password" => _ = self.config.password(value),
            "dbname" => _ = self.config.dbname(value),
            "options" => _ = self.config.options(value),
            "application_name" => _ = self.config.application_name(value),
            "host" => {
                self.hosts = value
                    .split(',')
                    .map(|host| (host.to_owned(), None))
                    .collect()
            }
            "port" => self.default_port = parse_port(&value)?,
            "sslmode" => self.tls.mode = Some(value.parse()?),
            "sslrootcert" => self.tls.roots = Some(PathBuf::from(value)),
            "sslcert" => self.tls.certificate = Some(PathBuf::from(value)),
            "sslkey" => self.tls.key = Some(PathBuf::from(value)),
            "connect_timeout" => {
                let seconds = value
                    .parse()
                    .ok()
                    .filter(|seconds| (1..=60).contains(seconds));
                let seconds =
                    seconds.ok_or_else(|| invalid("connect_timeout must be 1 to 60 seconds"))?;
                self.connect_timeout = Duration::from_secs(seconds);
            }
            "channel_binding" => {
                self.config.channel_binding(match value.as_str() {
                    "disable" => ChannelBinding::Disable,
                    "prefer" => ChannelBinding::Prefer,
                    "require" => ChannelBinding::Require,
                    _ => {
                        return Err(invalid(
                            "channel_binding must be disable, prefer or require",
                        ));
                    }
                });
            }
            "target_session_attrs" => {
                if !matches!(value.as_str(), "read-write" | "primary" | "any") {
                    return Err(invalid(
                        "target_session_attrs must be read-write, because the coordinator writes",
                    ));
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn set_all(&mut self, query: &str) -> Result<(), OpenError> {
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            if !self.set(name, decode(value)?)? {
                // After an unescaped `&`, the name would be the rest of the password.
                let name = if query.contains("password=") {
                    String::new()
                } else {
                    format!(" `{name}`")
                };
                return Err(invalid(format_args!(
                    "unknown parameter{name}; the supported ones are {PARAMETERS}"
                )));
            }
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
        let (credentials, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        if credentials.contains(['/', '?']) {
            return Err(invalid(ESCAPE));
        }
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, database) = rest.split_once('/').unwrap_or((rest, ""));
        let hosts = hosts.split(',').filter(|host| !host.is_empty());
        let mut url = Self {
            config: Config::new(),
            hosts: hosts.map(parse_host).collect::<Result<_, _>>()?,
            default_port: DEFAULT_PORT,
            tls: TlsSettings::default(),
            connect_timeout: DEFAULT_CONNECT_TIMEOUT,
        };
        url.config
            .application_name("parallax")
            .target_session_attrs(TargetSessionAttrs::ReadWrite);
        // Keepalives stop a NAT gateway from dropping the idle connections of the pool.
        url.config.keepalives_idle(Duration::from_secs(30));
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        for (name, value) in [("user", user), ("password", password), ("dbname", database)] {
            if !value.is_empty() {
                url.set(name, decode(value)?)?;
            }
        }
        url.set_all(query)?;
        if url.hosts.is_empty() || url.hosts.iter().any(|(host, _)| host.is_empty()) {
            return Err(invalid(format_args!("it has no host; {FORMAT}")));
        }
        if url.config.get_user().is_none() {
            return Err(invalid(format_args!("it has no user; {FORMAT}")));
        }
        url.tls.check()?;
        Ok(url)
    }
}

impl fmt::Display for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts: Vec<String> = self.hosts().map(|(name, _)| name).collect();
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
                "postgres://me:s3cret@db?ssl=true",
                "unknown parameter `ssl`",
            ),
            ("postgres://me:s3cret@db?sslmode=yes", "sslmode must be"),
            (
                "postgres://me:s3cret@db?sslmode=verify-ca",
                "needs sslrootcert",
            ),
            ("postgres://me:s3cret@db?sslcert=a.pem", "sslkey"),
            ("postgres://me:s3cret@db?connect_timeout=0", "1 to 60"),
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
