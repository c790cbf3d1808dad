//! Commands that do one job and exit, instead of running the coordinator.

use std::ffi::OsString;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Parser;
use store_postgres::{Migration, migrate_and_repair};
use tokio::runtime::Runtime;

use crate::cluster::DatabaseArgs;

/// The commands that only a build with the embedded store has.
const EMBEDDED_COMMANDS: [&str; 3] = ["restore", "downgrade", "import"];

/// Maintain a coordinator's data directory or database
#[derive(Debug, Parser)]
#[command(name = "parallax-coordinator", version)]
enum Offline {
    /// Create or upgrade the schema of a PostgreSQL database. Coordinators can keep running
    Migrate {
        #[command(flatten)]
        database: DatabaseArgs,
    },
    /// Replace the key that encrypts the secrets in a data directory or a database. All secrets are
    /// re-encrypted, so the old key no longer decrypts them. If the command is interrupted, run it
    /// again to resume
    RotateKey(crate::rotate_key::Args),
    #[cfg(feature = "rocksdb")]
    #[command(flatten)]
    Embedded(crate::embedded::Command),
}

#[derive(Debug, clap::Args)]
pub(super) struct DataDirArgs {
    /// The coordinator's data directory. Under systemd, defaults to the unit's state directory
    #[arg(long, env = "PARALLAX_DATA_DIR")]
    pub(super) data_dir: Option<PathBuf>,
    /// File containing the key that encrypts stored secrets. Defaults to secrets.key in the data
    /// directory
    #[arg(long, env = "PARALLAX_SECRETS_KEY_FILE", value_name = "FILE")]
    pub(super) secrets_key_file: Option<PathBuf>,
}

/// Runs the offline command in `args` and returns its exit status, or `None` if there is no such
/// command.
#[expect(clippy::print_stderr, reason = "these commands report to the terminal")]
pub(crate) fn run(args: impl Iterator<Item = OsString>) -> Option<ExitCode> {
    let args: Vec<OsString> = args.collect();
    if let Err(problem) = crate::cluster::reject_misplaced_url(&args) {
        eprintln!("parallax-coordinator: {problem}");
        return Some(ExitCode::from(2));
    }
    let command = args.get(1)?.to_str()?;
    let needs_embedded_store = EMBEDDED_COMMANDS.contains(&command);
    if !["migrate", "rotate-key"].contains(&command) && !needs_embedded_store {
        return None;
    }
    if needs_embedded_store && !cfg!(feature = "rocksdb") {
        let fix = "use a build with the `rocksdb` feature, such as a release";
        eprintln!("parallax-coordinator: {command}: this build has no embedded store; {fix}");
        return Some(ExitCode::FAILURE);
    }
    let result = match settings::flags::parse::<Offline>(args) {
        Ok(Offline::Migrate { database }) => migrate(&database),
        Ok(Offline::RotateKey(args)) => args.run(),
        #[cfg(feature = "rocksdb")]
        Ok(Offline::Embedded(command)) => command.run(),
        Err(error) => {
            // If printing fails, there is nowhere left to report it.
            let _ = error.print();
            return Some(ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2)));
        }
    };
    Some(match result {
        Ok(message) => {
            // The command has succeeded, even if nothing reads its output any more.
            let _ = writeln!(std::io::stdout(), "{message}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("parallax-coordinator: {error:#}");
            ExitCode::FAILURE
        }
    })
}

/// Returns a runtime on the current thread.
pub(super) fn runtime() -> std::io::Result<Runtime> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
}

fn migrate(database: &DatabaseArgs) -> anyhow::Result<String> {
    let url = database.required_url()?;
    let migration = runtime()?.block_on(migrate_and_repair(&url));
    let (migration, has_added_keys) = migration.context("database-url")?;
    Ok(match migration {
        Migration { from: 0, to } => format!("Created schema version {to} in {url}."),
        Migration { from, to } if from == to && has_added_keys => {
            format!("{url} already has schema version {to}; added two missing primary keys.")
        }
        Migration { from, to } if from == to => {
            format!("{url} already has schema version {to}; nothing was changed.")
        }
        Migration { from, to } => format!("Migrated {url} from schema version {from} to {to}."),
    })
}
