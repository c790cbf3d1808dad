//! The settings of a coordinator that is one replica of a cluster.

use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;

use anyhow::Context as _;
use clap::Args;
use parallax_coordinator::{Cluster, Config};
use store_postgres::DatabaseUrl;

#[derive(Debug, Clone, Args)]
pub(super) struct DatabaseArgs {
    /// PostgreSQL database to use instead of the embedded store, such as
    /// `postgres://parallax@db.example.com/parallax`. All coordinators that use the same database
    /// form a cluster, and each needs --secrets-key-file and --admin-key-file. Without `sslmode`,
    /// the server's certificate is verified, except on loopback or a Unix socket
    #[arg(
        long,
        env = "PARALLAX_DATABASE_URL",
        value_name = "URL",
        hide_env_values = true
    )]
    #[arg(help_heading = "Cluster")]
    database_url: Option<String>,
    /// File containing the value of --database-url, so that its password does not appear in the
    /// process list
    #[arg(
        long,
        env = "PARALLAX_DATABASE_URL_FILE",
        value_name = "FILE",
        help_heading = "Cluster"
    )]
    database_url_file: Option<OsString>,
}

impl DatabaseArgs {
    /// Parses the URL. Returns `None` if neither flag is set.
    pub(super) fn url(&self) -> Result<Option<DatabaseUrl>, String> {
        let url = self.database_url.clone().filter(|url| !url.is_empty());
        let file = self
            .database_url_file
            .as_ref()
            .filter(|path| !path.is_empty());
        let (setting, text) = match (url, file) {
            (None, None) => return Ok(None),
            (Some(url), None) => ("database-url".to_owned(), url),
            (None, Some(path)) if may_hold_password(path) => {
                return Err("database-url-file: is a URL, not a path; use database-url".to_owned());
            }
            (None, Some(path)) => {
                let setting = format!("database-url-file: {}", path.display());
                let text =
                    input::file::secret(path).map_err(|error| format!("{setting}: {error}"))?;
                (setting, text)
            }
            (Some(_), Some(_)) => {
                return Err(
                    "database-url-file: cannot be used with database-url; set only one".to_owned(),
                );
            }
        };
        let url: DatabaseUrl = text
            .parse()
            .map_err(|error| format!("{setting}: {error}"))?;
        Ok(Some(match file {
            Some(path) => url.with_file(path),
            None => url,
        }))
    }

    /// Parses the URL, for a command that needs one.
    pub(super) fn required_url(&self) -> anyhow::Result<DatabaseUrl> {
        let url = self.url().map_err(anyhow::Error::msg)?;
        url.context("database-url: is not set; pass --database-url or --database-url-file")
    }
}

/// Returns `true` for a PostgreSQL URL, or a part of a connection string that has a password.
fn may_hold_password(text: &OsStr) -> bool {
    let text = text.to_string_lossy();
    let is_url = text.contains("postgres://") || text.contains("postgresql://");
    is_url || text.split(' ').any(|word| word.starts_with("password="))
}

/// Fails if a database URL is not the value of `--database-url`. The error of the argument parser
/// would repeat it with its password.
pub(super) fn reject_misplaced_url(args: &[OsString]) -> Result<(), String> {
    for (previous, arg) in args.iter().zip(args.iter().skip(1)) {
        let is_value =
            previous == "--database-url" || arg.as_encoded_bytes().starts_with(b"--database-url=");
        if !is_value && may_hold_password(arg) {
            return Err(
                "an argument looks like a database URL or password, but is not the value of \
                 --database-url; use --database-url postgres://USER:PASSWORD@HOST:PORT/DATABASE, \
                 or write that URL to a file and pass its path with --database-url-file"
                    .to_owned(),
            );
        }
    }
    Ok(())
}

#[derive(Debug, Clone, Args)]
pub(super) struct ClusterArgs {
    #[command(flatten)]
    pub(super) database: DatabaseArgs,
    /// Do not create or upgrade the database schema at start-up. Run `parallax-coordinator migrate`
    /// instead
    #[arg(long, env = "PARALLAX_NO_MIGRATE", help_heading = "Cluster")]
    no_migrate: bool,
    /// File containing a second key, to which `parallax-coordinator rotate-key` can then switch the
    /// database while this replica is running. Only used with a database
    #[arg(long, env = "PARALLAX_NEXT_SECRETS_KEY_FILE", value_name = "FILE")]
    #[arg(help_heading = "Cluster")]
    next_secrets_key_file: Option<OsString>,
    /// Address on which to accept connections from the other replicas, which use mutual TLS. Only
    /// used with a database
    #[arg(
        long,
        env = "PARALLAX_CLUSTER_LISTEN",
        value_name = "ADDR",
        default_value = "127.0.0.1:7445"
    )]
    #[arg(help_heading = "Cluster")]
    cluster_listen: SocketAddr,
    /// Address at which the other replicas reach this one. Defaults to the --cluster-listen address
    #[arg(long, env = "PARALLAX_CLUSTER_ADVERTISE", value_name = "HOST:PORT")]
    #[arg(help_heading = "Cluster")]
    cluster_advertise: Option<String>,
}

impl ClusterArgs {
    /// Validates the settings. Returns `None` if no database is set.
    pub(super) fn check(&self, config: &Config) -> Result<Option<Cluster>, String> {
        let Some(url) = self.database.url()? else {
            return Ok(None);
        };
        let mut cluster = Cluster::new(url, self.cluster_listen);
        cluster.advertise = self
            .cluster_advertise
            .clone()
            .filter(|text| !text.is_empty());
        cluster.migrate = !self.no_migrate;
        let next_key = self.next_secrets_key_file.clone();
        cluster.next_secrets_key_file = next_key.filter(|path| !path.is_empty()).map(Into::into);
        cluster.check(config).map(Some)
    }
}
