//! Replays round-trip traces through the verdict engine, and scores its warnings about slow and lossy paths.
//!
//! Usage: `path_quality FILE`. The file is a CSV, plain or gzipped, whose header starts with
//! `trace,unix_s,rtt_ms`. A round trip of -3 is a timeout, and other negative values are ignored.
//! Each trace is the path of one agent, beside a second agent whose path never changes.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Command, ExitCode};

use anyhow::{Context as _, ensure};
use model::{Failure, Outcome, Phase, Reason, Step};
use verdict::{
    Attested, Evaluator, Mesh, Ms, Policy, ProbeResult, Timing, Witness, handle_result,
    is_path_finding,
};

const MINUTE: Ms = 60_000;
const MONTH: Ms = 30 * 24 * 60 * MINUTE;
const TIMEOUT_MARK: f64 = -3.0;
/// Steps start this far apart, which is not a multiple of a day or of a usual interval.
const STEP_PERIOD: Ms = 90_007_000;
const STEP_DURATION: Ms = 30 * MINUTE;
const STEP_MS: f64 = 250.0;
const MAX_WARNINGS_PER_MONTH: f64 = 0.3;
const MIN_FOUND: f64 = 0.99;

/// Times and round trips, oldest first.
type Trace = Vec<(Ms, f64)>;

fn read(path: &str) -> anyhow::Result<Vec<Trace>> {
    let output = Command::new("gzip")
        .args(["-dcf", "--", path])
        .output()
        .context("cannot run gzip")?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let text = String::from_utf8(output.stdout)?;
    ensure!(
        text.starts_with("trace,unix_s,rtt_ms"),
        "{path}: start with the header trace,unix_s,rtt_ms"
    );
    let mut traces = BTreeMap::<_, Trace>::new();
    for (line, number) in text.lines().zip(1..).skip(1).filter(|it| !it.0.is_empty()) {
        let mut fields = line.split(',');
        let mut parse = || {
            Some((
                fields.next()?,
                fields.next()?.parse::<u32>().ok()?,
                fields.next()?.parse().ok()?,
            ))
        };
        let (name, seconds, rtt) = parse().with_context(|| {
            format!("{path}:{number}: write a name, whole seconds and milliseconds")
        })?;
        if rtt > 0.0 || rtt == TIMEOUT_MARK {
            traces
                .entry(name)
                .or_default()
                .push((Ms::from(seconds) * 1000, rtt));
        }
    }
    traces.values_mut().for_each(|it| it.sort_by_key(|it| it.0));
    Ok(traces.into_values().filter(|it| it.len() > 1).collect())
}

/// Returns the starts of the warnings, with a step added at each of `steps`.
fn replay(trace: &Trace, steps: &[Ms]) -> Vec<Ms> {
    let mut gaps: Vec<_> = trace.windows(2).map(|it| it[1].0 - it[0].0).collect();
    gaps.sort_unstable();
    let mut evaluator = Evaluator::new(Policy::new(gaps[gaps.len() / 2], 30_000), trace[0].0);
    let witness = |name: &str| Witness {
        agent: name.to_owned(),
        region: name.to_owned(),
        provider: name.to_owned(),
        ..Witness::default()
    };
    evaluator.assign(vec![witness("steady"), witness("traced")], trace[0].0);
    let (mut mesh, mut warnings, mut is_warning) = (Mesh::default(), Vec::new(), false);
    for (&(now, rtt), seq) in trace.iter().zip(1..) {
        let is_stepped = rtt > 0.0
            && steps
                .iter()
                .any(|it| (*it..it + STEP_DURATION).contains(&now));
        for (agent, rtt) in [
            ("steady", 20.0),
            ("traced", if is_stepped { rtt + STEP_MS } else { rtt }),
        ] {
            let mut seen = ProbeResult {
                began: now,
                seq,
                took: (5.0 * rtt) as Ms + 50,
                ..ProbeResult::default()
            };
            let round_trip_us = (rtt > 0.0).then_some((rtt * 1000.0) as u32);
            if round_trip_us.is_none() {
                seen.outcome = Outcome::of_failure(Failure {
                    step: Step::Initialize,
                    phase: Phase::Connect,
                    reason: Reason::TcpTimeout,
                });
            }
            mesh.handle_heard(agent, now);
            let result = ProbeResult {
                timing: Some(Timing {
                    round_trip_us,
                    ..Timing::default()
                }),
                ..seen
            };
            handle_result(&mut evaluator, &mut mesh, agent, result, now);
            if round_trip_us.is_none() {
                evaluator.handle_attestation(agent, seq, Attested::Full, &mesh, now);
            }
        }
        while let Some(change) = evaluator.poll_transition() {
            let was_warning = std::mem::replace(&mut is_warning, is_path_finding(&change.evidence));
            warnings.extend((is_warning && !was_warning).then_some(now));
        }
    }
    warnings
}

fn main() -> anyhow::Result<ExitCode> {
    let traces = read(
        &std::env::args()
            .nth(1)
            .context("usage: path_quality FILE")?,
    )?;
    let (mut months, mut warnings, mut injected, mut delays) = (0.0, 0, 0, Vec::new());
    for trace in &traces {
        let (start, end) = (trace[0].0, trace[trace.len() - 1].0);
        months += (end - start) as f64 / MONTH as f64;
        warnings += replay(trace, &[]).len();
        let steps = (start + STEP_PERIOD / 4..end.saturating_sub(STEP_DURATION))
            .step_by(STEP_PERIOD as usize);
        let steps: Vec<_> = steps.collect();
        let raised = replay(trace, &steps);
        let delay = |step: &Ms| raised.iter().find_map(|at| at.checked_sub(*step));
        delays.extend(
            steps
                .iter()
                .filter_map(delay)
                .filter(|it| *it < STEP_DURATION),
        );
        injected += steps.len();
    }
    ensure!(
        injected > 0,
        "no trace is long enough; supply at least 7 hours"
    );
    delays.sort_unstable();
    let (rate, found) = (
        warnings as f64 / months,
        delays.len() as f64 / injected as f64,
    );
    let median = delays
        .get(delays.len() / 2)
        .map_or(f64::NAN, |it| *it as f64 / MINUTE as f64);
    let mut out = std::io::stdout();
    writeln!(
        out,
        "{warnings} warnings in {months:.1} path-months: {rate:.2} each"
    )?;
    writeln!(
        out,
        "{} of {injected} steps found ({:.1}%), after {median:.1} minutes at p50",
        delays.len(),
        100.0 * found
    )?;
    Ok(ExitCode::from(u8::from(
        rate > MAX_WARNINGS_PER_MONTH || found < MIN_FOUND,
    )))
}
