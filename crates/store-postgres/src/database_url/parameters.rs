//! The parameters of libpq, apart from the hosts. Each is honoured, accepted because it changes
//! nothing, or rejected because ignoring it would weaken the connection.

use std::path::PathBuf;
use std::time::Duration;

use tokio_postgres::config::ChannelBinding;

use super::{DatabaseUrl, invalid};
use crate::OpenError;

/// The values of `require_auth`.
const METHODS: [&str; 7] = [
    "password",
    "md5",
    "gss",
    "sspi",
    "scram-sha-256",
    "oauth",
    "none",
];
/// The values of `ssl_min_protocol_version` and `ssl_max_protocol_version`, by minor version.
const TLS_VERSIONS: [&str; 4] = ["tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3"];
/// A host that does not respond must not block a failover for longer than this many seconds.
const MAX_CONNECT_TIMEOUT: u32 = 60;

impl DatabaseUrl {
    /// Applies a parameter. Returns `false` if libpq does not know its name.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<bool, OpenError> {
        match name {
            "user" => _ = self.config.user(value),
            "password" => _ = self.config.password(value),
            "dbname" if value.is_empty() => {}
            "dbname" => _ = self.config.dbname(value),
            "options" => _ = self.config.options(value),
            "application_name" => _ = self.config.application_name(value),
            "require_auth" => self.forbidden_methods = forbidden_methods(value)?,
            "channel_binding" => {
                use ChannelBinding::{Disable, Prefer, Require};
                let index = choose(name, value, &["disable", "prefer", "require"])?;
                (self.config).channel_binding([Disable, Prefer, Require][index]);
            }
            _ => {
                return Ok(self.set_tcp(name, value)?
                    || self.set_tls(name, value)?
                    || check_unused(name, value)?);
            }
        }
        Ok(true)
    }

    fn set_tcp(&mut self, name: &str, value: &str) -> Result<bool, OpenError> {
        let seconds = |count: u32| Duration::from_secs(count.into());
        let keepalive = self.keepalive.clone();
        match name {
            "connect_timeout" => {
                let limit = positive(name, value)?.unwrap_or(MAX_CONNECT_TIMEOUT);
                self.connect_timeout = seconds(limit.min(MAX_CONNECT_TIMEOUT));
            }
            "tcp_user_timeout" => {
                let limit = positive(name, value)?;
                self.tcp_user_timeout = limit.map(|ms| Duration::from_millis(ms.into()));
            }
            "keepalives" => self.has_keepalives = positive(name, value)?.is_some(),
            "keepalives_idle" | "keepalives_interval" | "keepalives_count" => {
                self.keepalive = match (name, positive(name, value)?) {
                    (_, None) => keepalive,
                    ("keepalives_idle", Some(count)) => keepalive.with_time(seconds(count)),
                    ("keepalives_interval", Some(count)) => keepalive.with_interval(seconds(count)),
                    (_, Some(count)) => keepalive.with_retries(count),
                };
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn set_tls(&mut self, name: &str, value: &str) -> Result<bool, OpenError> {
        let tls = &mut self.tls;
        let path = (!value.is_empty()).then(|| PathBuf::from(value));
        let version = || choose(name, &value.to_ascii_lowercase(), &TLS_VERSIONS);
        match name {
            "sslmode" => tls.mode = Some(value.parse()?),
            "ssl" => {
                choose(name, value, &["true"])?;
                tls.require();
            }
            "requiressl" if value == "1" => tls.require(),
            "requiressl" => _ = choose(name, value, &["0", "1"])?,
            "sslrootcert" => tls.roots = path,
            "sslcert" => tls.certificate = path,
            "sslkey" => tls.key = path,
            "sslcertmode" => {
                tls.omits_certificate = choose(name, value, &["allow", "disable"])? == 1
            }
            "sslnegotiation" => tls.is_direct = choose(name, value, &["postgres", "direct"])? == 1,
            "sslsni" => tls.omits_name = choose(name, value, &["1", "0"])? == 1,
            "ssl_min_protocol_version" | "ssl_max_protocol_version" if value.is_empty() => {}
            "ssl_min_protocol_version" => tls.min_version = Some(version()?),
            "ssl_max_protocol_version" => tls.max_version = Some(version()?),
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// Checks a parameter that has no effect. Returns `false` if libpq does not know its name.
fn check_unused(name: &str, value: &str) -> Result<bool, OpenError> {
    let harmless: &[&str] = match name {
        // The store always uses UTF-8, names itself, and reads only unencrypted keys. The others
        // apply to features that it never uses.
        "client_encoding"
        | "fallback_application_name"
        | "sslpassword"
        | "sslcompression"
        | "sslkeylogfile"
        | "krbsrvname"
        | "gsslib"
        | "gssdelegation"
        | "oauth_issuer"
        | "oauth_client_id"
        | "oauth_client_secret"
        | "oauth_scope" => return Ok(true),
        // The store always uses the one host that accepts writes.
        "target_session_attrs" => &["read-write", "primary", "any", "prefer-standby"],
        "load_balance_hosts" => &["disable", "random"],
        "gssencmode" => &["disable", "prefer"],
        "replication" => &["false", "off", "no", "0"],
        "min_protocol_version" => &["3.0"],
        "max_protocol_version" => &["3.0", "3.2", "latest"],
        "sslcrl" | "sslcrldir" | "requirepeer" | "passfile" | "service" | "scram_client_key"
        | "scram_server_key" => {
            if value.is_empty() {
                return Ok(true);
            }
            return Err(invalid(format_args!(
                "the coordinator cannot honour {name}; remove it, and give the user, password \
                 and sslmode in the URL"
            )));
        }
        _ => return Ok(false),
    };
    choose(name, value, harmless).map(|_| true)
}

/// Returns the index of `value` in `choices`.
fn choose(name: &str, value: &str, choices: &[&str]) -> Result<usize, OpenError> {
    let index = choices.iter().position(|choice| *choice == value);
    index.ok_or_else(|| invalid(format_args!("{name} must be {}", choices.join(" or "))))
}

/// Parses an integer. Returns `None` unless it is positive, which in libpq selects a default.
fn positive(name: &str, value: &str) -> Result<Option<u32>, OpenError> {
    let number = value.trim().parse::<i32>();
    let number = number.map_err(|_| invalid(format_args!("{name} must be a whole number")))?;
    Ok(u32::try_from(number).ok().filter(|number| *number > 0))
}

/// Parses `require_auth`, which lists either the allowed methods, or the others after a `!`.
fn forbidden_methods(value: &str) -> Result<Vec<&'static str>, OpenError> {
    if value.is_empty() {
        return Ok(Vec::new());
    }
    let is_negated = value.starts_with('!');
    let mut listed = Vec::new();
    for item in value.split(',') {
        if item.starts_with('!') != is_negated {
            return Err(invalid(
                "require_auth must negate all of its methods or none",
            ));
        }
        let method = item.strip_prefix('!').unwrap_or(item);
        listed.push(METHODS[choose("require_auth", method, &METHODS)?]);
    }
    let is_forbidden = |method: &&str| listed.contains(method) == is_negated;
    Ok(METHODS.into_iter().filter(is_forbidden).collect())
}
