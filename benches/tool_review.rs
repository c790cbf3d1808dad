//! Measures the CPU time of one review of 1,000 tools, with their token estimate.

use std::io::Write as _;

use anyhow::Context as _;
use contract::{Surface, review};
use serde_json::{Map, json};

const RUNS: u64 = 20;

fn main() -> anyhow::Result<()> {
    let mut lines = include_str!("README.md")
        .lines()
        .filter(|it| it.len() > 80)
        .cycle();
    let tools = Vec::from_iter((0..1000).map(|n| {
        let parameters = (0..10).zip(&mut lines).map(|(n, text)| {
            (
                format!("parameter_{n}"),
                json!({ "type": "array", "items": { "type": "string" }, "description": text }),
            )
        });
        let schema = json!({ "type": "object", "properties": Map::from_iter(parameters) });
        json!({ "name": format!("tool_{n}"), "description": lines.next(), "inputSchema": schema })
    }));
    let list = Surface::new(&tools, None)?;
    let (before, mut tokens) = (cpu_ns()?, 0);
    for _ in 0..RUNS {
        tokens = std::hint::black_box(review(&list, tokens::estimate)).tokens;
    }
    let millis = (cpu_ns()? - before) / RUNS / 1_000_000;
    Ok(writeln!(
        std::io::stdout(),
        "1,000 tools with {tokens} tokens: {millis} ms of CPU"
    )?)
}

fn cpu_ns() -> anyhow::Result<u64> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    Ok(text
        .split(' ')
        .next()
        .context("schedstat is empty")?
        .parse()?)
}
