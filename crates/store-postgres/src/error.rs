//! Errors, and how PostgreSQL's error codes map to them.

use std::error::Error as _;
use std::fmt;

use store::StoreError;
use tokio_postgres::error::DbError;

/// The SQLSTATE with which `parallax.check_fences` rejects a stale fence.
const FENCED: &str = "PX001";
/// The SQLSTATE with which `parallax.advance_rollups` rejects a stale position.
pub(crate) const ALREADY_ROLLED_UP: &str = "PX002";

/// An error in connecting to the database or migrating it. The database is left unchanged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The URL, or a file that it names, is invalid.
    #[error("invalid PostgreSQL URL: {0}")]
    Url(String),
    /// The secrets key file cannot be loaded.
    #[error(transparent)]
    Key(#[from] vault::OpenError),
    /// No host accepts writes at the moment.
    #[error("{0}; check the host and port in the URL, and that the primary server is running")]
    Unavailable(String),
    /// The server rejected the connection or a statement.
    #[error("{problem}; {fix}")]
    Rejected {
        /// What failed.
        problem: String,
        /// How to fix it.
        fix: &'static str,
    },
    /// The tables belong to another role.
    #[error(
        "the database role lacks privileges on the schema `parallax`, which belongs to {owner}; \
         connect as that role, or run `GRANT {owner} TO {role}`"
    )]
    NotOwner {
        /// The role that owns the tables.
        owner: String,
        /// The role in the URL.
        role: String,
    },
    /// The database's secrets are encrypted with another key.
    #[error(
        "the secrets in the database are encrypted with key {needed}, but the secrets key file \
         holds key {given}; give every coordinator the key file that the database was set up with, \
         or the new one after a rotation"
    )]
    OtherKey {
        /// The ID of the key in the file.
        given: String,
        /// The ID of the database's key.
        needed: String,
    },
    /// A key rotation is in progress, and one of its two keys is missing.
    #[error(
        "a key rotation is unfinished, so the database needs key {needed}, but the key files hold \
         key {given}; run `rotate-key` again, or pass the other key with --next-secrets-key-file"
    )]
    UnfinishedRotation {
        /// The IDs of the keys in the files.
        given: String,
        /// The IDs of the database's new and old key.
        needed: String,
    },
    /// A newer release has changed the schema in a way that this one cannot use.
    #[error(
        "the database schema has version {found} and needs a release that supports at least \
         version {needed}, but this release supports version {supported}; upgrade this coordinator"
    )]
    SchemaTooNew {
        /// The schema's version.
        found: u32,
        /// The lowest version that a program must support.
        needed: u32,
        /// The version that this program supports.
        supported: u32,
    },
    /// The schema needs a migration, and migrations are turned off.
    #[error(
        "the database schema has version {found}, but this release needs version {needed}; run \
         the migration first, or allow the coordinator to migrate at start-up"
    )]
    SchemaTooOld {
        /// The schema's version, or 0 for an empty database.
        found: u32,
        /// The version that this program needs.
        needed: u32,
    },
}

impl OpenError {
    /// Returns `true` if the database is unreachable or is starting, so that a retry may succeed.
    #[must_use]
    pub const fn is_retryable(&self) -> bool {
        matches!(self, Self::Unavailable(_))
    }
}

/// A failed exchange with the database. The message never contains a password or a parameter.
#[derive(Debug, Clone)]
pub(crate) struct SqlError {
    pub(crate) message: String,
    cause: Cause,
}

#[derive(Debug, Clone)]
enum Cause {
    /// The server is unreachable, or the connection broke or timed out.
    Network,
    /// The TLS handshake failed.
    Tls,
    /// The server cannot be verified, which a URL without `sslmode` requires.
    DefaultTls,
    /// The client cannot continue, for example because the server requires a password.
    Client,
    /// The result does not fit the statement, because the schema was modified.
    Result,
    /// The server reported an error.
    Server(Box<DbError>),
}

impl SqlError {
    pub(crate) fn network(message: impl fmt::Display) -> Self {
        Self {
            message: message.to_string(),
            cause: Cause::Network,
        }
    }

    pub(crate) fn tls(message: impl fmt::Display) -> Self {
        Self {
            message: message.to_string(),
            cause: Cause::Tls,
        }
    }

    pub(crate) fn default_tls(message: impl fmt::Display) -> Self {
        Self {
            message: message.to_string(),
            cause: Cause::DefaultTls,
        }
    }

    pub(crate) fn client(message: impl fmt::Display) -> Self {
        Self {
            message: message.to_string(),
            cause: Cause::Client,
        }
    }

    /// Returns the error for a result that has other rows or columns than the statement selects.
    pub(crate) fn unexpected_result(problem: impl fmt::Display) -> Self {
        Self {
            message: format!("unexpected result: {problem}"),
            cause: Cause::Result,
        }
    }

    /// Returns the SQLSTATE, if the server reported the error.
    pub(crate) fn code(&self) -> Option<&str> {
        match &self.cause {
            Cause::Server(error) => Some(error.code().code()),
            Cause::Network | Cause::Tls | Cause::DefaultTls | Cause::Client | Cause::Result => None,
        }
    }

    /// Returns `true` if other connections to the same server are probably unusable too.
    pub(crate) fn is_server_lost(&self) -> bool {
        // The proxies of hosted databases report their own faults as XX000.
        let is_lost = |code: &str| {
            matches!(code, "25006" | "XX000") || code.starts_with("08") || code.starts_with("57P")
        };
        matches!(self.cause, Cause::Network) || self.code().is_some_and(is_lost)
    }

    /// Returns `true` if the error can clear without a change to the configuration.
    pub(crate) fn is_transient(&self) -> bool {
        // 25P03 is the idle-in-transaction timeout, 23514 is an insert into a partition that has
        // just been dropped, and class 58 is a disk error.
        let is_transient = |code: &str| {
            matches!(code, "25P03" | "23514")
                || matches!(code.get(..2), Some("40" | "53" | "55" | "57" | "58"))
        };
        self.is_server_lost() || self.code().is_some_and(is_transient)
    }

    /// Returns `true` if the statement or its data is at fault, so that it would fail again even
    /// after an operator has repaired credentials, privileges or the schema.
    fn is_permanent(&self) -> bool {
        // The classes are data exceptions, constraint violations, size limits and the store's own.
        let is_own_fault = |code: &str| matches!(code.get(..2), Some("22" | "23" | "54" | "PX"));
        matches!(self.cause, Cause::Result)
            || (self.code().is_some_and(is_own_fault) && !self.is_transient())
    }

    /// Returns advice for an error that an operator must fix.
    pub(crate) fn fix(&self) -> Option<&'static str> {
        const CREDENTIALS: &str =
            "check the user and password in the URL, and the server's pg_hba.conf";
        match &self.cause {
            Cause::Network | Cause::Result => None,
            Cause::Tls => {
                Some("check sslmode and sslrootcert in the URL, and the server's certificate")
            }
            Cause::DefaultTls => Some(
                "a URL without sslmode requires verified TLS, except on loopback; either give the \
                 server a certificate for this host name and set sslrootcert in the URL to the file \
                 of its CA, or skip the verification with sslmode=require (encrypted) or \
                 sslmode=disable (plain text)",
            ),
            Cause::Client => Some(CREDENTIALS),
            Cause::Server(error) => match error.code().code() {
                "28000" | "28P01" => Some(CREDENTIALS),
                "3D000" => Some(
                    "correct the name in the URL, or run `CREATE DATABASE <name> OWNER <user>`",
                ),
                "42501" => Some(
                    "run `GRANT CONNECT, CREATE ON DATABASE <name> TO <user>`, or create a schema \
                     `parallax` that the user owns",
                ),
                // PgBouncer reports a wrong password or database as a protocol violation.
                "08P01"
                    if ["authentication", "no such"]
                        .iter()
                        .any(|text| error.message().contains(text)) =>
                {
                    Some(
                        "check the user, password and database in the URL and in the connection pooler",
                    )
                }
                "08P01" if error.message().contains("statement pooling") => {
                    Some("set PgBouncer's pool_mode to `transaction` or `session`")
                }
                _ => None,
            },
        }
    }

    /// Returns the error for a stale fence, if that is what the server reported.
    pub(crate) fn fenced(&self) -> Option<StoreError> {
        let Cause::Server(error) = &self.cause else {
            return None;
        };
        let detail = error.detail().filter(|_| self.code() == Some(FENCED));
        let (shard, fence) = detail?.split_once(' ')?;
        Some(StoreError::Fenced {
            shard: shard.parse().ok()?,
            fence: fence.parse().ok()?,
        })
    }
}

impl From<tokio_postgres::Error> for SqlError {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(reported) = error.as_db_error() {
            // The other fields can quote the values of a row.
            return Self {
                message: reported.message().to_owned(),
                cause: Cause::Server(Box::new(reported.clone())),
            };
        }
        let summary = error.to_string();
        // The client library exposes the kind of an error only in its text.
        let cause = if summary.contains("authentication") || summary.contains("configuration") {
            Cause::Client
        } else {
            Cause::Network
        };
        let message = match error.source() {
            Some(source) => format!("{summary}: {source}"),
            None => summary,
        };
        Self { message, cause }
    }
}

impl From<SqlError> for StoreError {
    fn from(error: SqlError) -> Self {
        if let Some(fenced) = error.fenced() {
            return fenced;
        }
        if error.is_permanent() {
            return Self::permanent(format_args!("PostgreSQL: {}", error.message));
        }
        Self::retryable(format_args!("PostgreSQL: {}", error.message))
    }
}

impl From<SqlError> for OpenError {
    fn from(error: SqlError) -> Self {
        let problem = format!("PostgreSQL: {}", error.message);
        match error.fix() {
            None if error.is_transient() => Self::Unavailable(problem),
            fix => Self::Rejected {
                problem,
                fix: fix.unwrap_or("see the server's log; Parallax needs PostgreSQL 14 or newer and a schema `parallax` that nothing else uses"),
            },
        }
    }
}

/// Returns the error for a stored value that cannot be decoded.
pub(crate) fn corrupt(what: impl fmt::Display) -> StoreError {
    StoreError::permanent(format_args!(
        "{what} in the database is corrupt; restore a backup"
    ))
}
