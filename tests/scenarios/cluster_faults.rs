//! `make cluster-faults`: injects faults into a cluster of three replicas on PostgreSQL. Each run is
//! appended to a ledger, and the runs that have passed are not repeated.

#![allow(clippy::print_stdout, reason = "a terminal program")]

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum as _};
use serde_json::{Value, json};
use store_postgres::testing::Server;
use support::cluster::Binaries;
use support::cluster::faults::{self, Fault};
use support::ledger::{Ledger, catch_panic, table};
use support::processes::wall_ms;

/// Inject faults into a cluster, and check that no result is lost or counted twice, that there is no
/// false page, and that a real outage causes one incident
#[derive(Parser)]
struct Args {
    /// Directory for the ledger and the logs. Processes that run different faults can share it
    directory: PathBuf,
    /// The faults to inject [default: all]
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// Number of runs of each fault. The victim is the leader in runs 1, 3, 5 and so on
    #[arg(long, default_value_t = 5)]
    runs: u32,
    /// Directory of parallax-coordinator and parallax-agent [default: this program's]
    #[arg(long)]
    bin: Option<PathBuf>,
    /// Directory of a parallax-agent from another revision. Use a separate ledger directory for it
    #[arg(long)]
    agent_bin: Option<PathBuf>,
}

fn name(fault: Fault) -> String {
    json!(fault).as_str().unwrap_or_default().to_owned()
}

fn has_passed(ledger: &Ledger, fault: Fault, run: u32) -> bool {
    let is_run = |row: &Value| row["fault"] == name(fault) && row["run"] == run;
    let mut rows = ledger.rows().into_iter();
    rows.any(|row| is_run(&row) && !row["measured"].is_null())
}

fn main() -> io::Result<ExitCode> {
    let mut args = Args::parse();
    if args.faults.is_empty() {
        args.faults = Fault::value_variants().to_vec();
    }
    let binaries = Binaries {
        all: args.bin,
        agent: args.agent_bin,
    };
    let ledger = Ledger::open(&args.directory);
    let mut has_failed = false;
    for run in 1..=args.runs {
        for &fault in &args.faults {
            if has_passed(&ledger, fault, run) {
                continue;
            }
            let (at_ms, hits_leader) = (wall_ms(), run % 2 == 1);
            let label = format!("{}-{run}-{at_ms}", name(fault));
            let folder = args.directory.join(label);
            std::fs::create_dir(&folder)?;
            println!("{}, run {run}: logs in {}", name(fault), folder.display());
            let (binaries, postgres) = (binaries.clone(), Server::start()?);
            let measured = catch_panic(move || async move {
                faults::run(&folder, &binaries, postgres, fault, hits_leader).await
            });
            has_failed |= measured.is_none();
            let row = json!({
                "fault": fault, "run": run, "at_ms": at_ms, "seconds": (wall_ms() - at_ms) / 1000,
                "hits_leader": hits_leader, "measured": measured,
            });
            println!("{row}");
            ledger.add(&row);
        }
    }
    print_totals(&ledger.rows());
    Ok(ExitCode::from(u8::from(has_failed)))
}

/// Prints a row for each fault. Failed runs stay in the table after they have been repeated.
fn print_totals(rows: &[Value]) {
    let head = [
        "fault",
        "passed",
        "failed",
        "results",
        "longest delay of a result",
        "longest time without a status",
        "target",
        "runs within the target",
        "longest time to the page",
    ];
    let seconds = |ms: Option<u64>| {
        let tenths = ms.map(|ms| ms.div_ceil(100));
        tenths.map_or("-".to_owned(), |it| format!("{}.{} s", it / 10, it % 10))
    };
    let cells = Fault::value_variants().iter().map(|&fault| {
        let runs = rows.iter().filter(|row| row["fault"] == name(fault));
        let (failed, passed): (Vec<&Value>, Vec<&Value>) = runs
            .map(|row| &row["measured"])
            .partition(|it| it.is_null());
        let values = |field: &'static str| passed.iter().filter_map(move |it| it[field].as_u64());
        let within = fault.target_ms().map(|target| {
            let both = values("results_delay_ms").zip(values("status_gap_ms"));
            both.filter(|(delay, gap)| *delay.max(gap) <= target)
                .count()
        });
        vec![
            name(fault),
            passed.len().to_string(),
            failed.len().to_string(),
            values("produced").sum::<u64>().to_string(),
            seconds(values("results_delay_ms").max()),
            seconds(values("status_gap_ms").max()),
            seconds(fault.target_ms()),
            within.map_or("-".to_owned(), |count| count.to_string()),
            seconds(values("page_delay_ms").max()),
        ]
    });
    table(&head, cells);
}
