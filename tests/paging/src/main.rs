//! Runs the histories of a range of seeds, and prints a short history for each kind of violation.
//!
//! Usage: `simulate-paging [--digests | --messages] COUNT [FIRST_SEED]`. With a count of 1, it also prints the trace.
//! `--digests` prints only a hash of each history's output, which a refactoring must not change.
//! `--messages` prints only the messages, each after its seed.
//!
//! `simulate-paging --pairs TEXT` plays the pairs whose names contain `TEXT`, and prints those that fail.
//! If only one matches, it also prints its trace.

use std::collections::BTreeMap;
use std::process::ExitCode;

use paging_simulation::{Finding, Pair, Table, digest, generate, messages, run, shrink, trace};

/// Number of histories that are shrunk for each kind of violation.
const EXAMPLES: u64 = 3;
/// Fewer than one in this many histories may have a failure that is not about safety.
const HISTORIES_PER_FAILURE: u64 = 200;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1).peekable();
    if arguments.next_if_eq("--pairs").is_some() {
        return check_pairs(&arguments.next().unwrap_or_default());
    }
    let wants_digests = arguments.next_if_eq("--digests").is_some();
    let wants_messages = arguments.next_if_eq("--messages").is_some();
    let arguments = arguments.map(|text| text.parse::<u64>());
    let (count, first) = match arguments.collect::<Result<Vec<_>, _>>().as_deref() {
        Ok(&[count]) => (count, 0),
        Ok(&[count, first]) => (count, first),
        Ok(_) | Err(_) => {
            eprintln!(
                "usage: simulate-paging [--digests | --messages] COUNT [FIRST_SEED], or --pairs [TEXT]"
            );
            return ExitCode::from(2);
        }
    };

    if !wants_digests && !wants_messages {
        return check(first, count);
    }
    for seed in first..first.saturating_add(count) {
        let history = generate(seed);
        if wants_digests {
            println!("{seed} {:016x}", digest(&history));
            continue;
        }
        for message in messages(&history) {
            println!("{seed} {message}");
        }
    }
    ExitCode::SUCCESS
}

fn check_pairs(text: &str) -> ExitCode {
    let mut pairs = Pair::all();
    pairs.retain(|pair| pair.to_string().contains(text));
    if let [only] = &pairs[..] {
        println!("{}", only.trace().join("\n"));
    }

    let mut table = Table::default();
    let (mut failures, mut surprises) = (0, 0);
    for pair in &pairs {
        let finding = table.check(pair);
        if finding != Finding::Holds {
            println!("{pair}: {finding}");
        }
        failures += usize::from(finding != Finding::Holds);
        surprises += usize::from(finding.is_surprise());
    }
    println!(
        "{failures} of {} pairs do not hold, {surprises} of them unexpectedly",
        pairs.len()
    );
    ExitCode::from(u8::from(surprises > 0))
}

fn check(first: u64, count: u64) -> ExitCode {
    let (mut seconds, mut counts) = (0, [0; 4]);
    let mut failures = BTreeMap::new();
    for seed in first..first.saturating_add(count) {
        let history = generate(seed);
        match run(&history) {
            Ok(report) => {
                seconds += report.seconds;
                let own = [
                    report.alerts_due,
                    report.public_incidents,
                    report.promotions,
                    report.rollbacks,
                ];
                for (count, own) in counts.iter_mut().zip(own) {
                    *count += u64::from(own);
                }
            }
            Err(violation) => {
                let seen: &mut u64 = failures
                    .entry((
                        violation.is_safety_failure,
                        violation.promise,
                        violation.rule,
                    ))
                    .or_default();
                *seen += 1;
                if *seen <= EXAMPLES {
                    let (history, violation) = shrink(history, violation);
                    println!("seed {seed}: {violation}\n    {history}");
                    if count == 1 {
                        println!("{}", trace(&history).join("\n"));
                    }
                } else {
                    println!("seed {seed}: {violation}");
                }
            }
        }
    }
    let (mut safety_failures, mut others) = (0, 0);
    for ((is_safety_failure, promise, rule), count) in failures {
        let (total, class) = if is_safety_failure {
            (&mut safety_failures, "safety")
        } else {
            (&mut others, "other")
        };
        *total += count;
        println!("{count:7} {class:6} {promise:?}: {rule}");
    }
    let hours = seconds / 3600;
    let [alerts_due, published, promoted, rolled_back] = counts;
    println!(
        "The histories without a failure lasted {hours} hours, in which \
         {alerts_due} alerts were due, {published} incidents were published, {promoted} releases \
         were promoted and {rolled_back} rolled back."
    );
    println!("{safety_failures} safety failures, {others} others, in {count} histories");
    ExitCode::from(u8::from(
        safety_failures > 0 || others * HISTORIES_PER_FAILURE >= count.max(1),
    ))
}
