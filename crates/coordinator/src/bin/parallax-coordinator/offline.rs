//! Commands that do one job and exit, instead of running the coordinator.

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Parser;
use store_postgres::Migration;
use tokio::runtime::Runtime;

use crate::cluster::DatabaseArgs;

/// The commands that only a build with the embedded store has.
const EMBEDDED_COMMANDS: [&str; 3] = ["rotate-key", "restore", "import"];

/// Maintain a coordinator's data directory or database
#[derive(Debug, Parser)]
#[command(name = "parallax-coordinator", version)]
enum Offline {
    /// Create or upgrade the schema of a PostgreSQL database. Coordinators can keep running
    Migrate {
        #[command(flatten)]
        database: DatabaseArgs,
    },
    #[cfg(feature = "rocksdb")]
    #[command(flatten)]
    Embedded(crate::embedded::Command),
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
    if command != "migrate" && !needs_embedded_store {
        return None;
    }
    if needs_embedded_store && !cfg!(feature = "rocksdb") {
        let fix = "use a build with the `rocksdb` feature, such as a release";
        eprintln!("parallax-coordinator: {command}: this build has no embedded store; {fix}");
        return Some(ExitCode::FAILURE);
    }
    let result = match settings::flags::parse::<Offline>(args) {
        Ok(Offline::Migrate { database }) => migrate(&database),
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
    let migration = runtime()?.block_on(store_postgres::migrate(&url));
    Ok(match migration.context("database-url")? {
        Migration { from: 0, to } => format!("Created schema version {to} in {url}."),
        Migration { from, to } if from == to => {
            format!("{url} already has schema version {to}; nothing was changed.")
        }
        Migration { from, to } => format!("Migrated {url} from schema version {from} to {to}."),
    })
}
