//! Reads a recorded scenario from `NAME.jsonl.gz`, `NAME.oracle.jsonl.gz` and
//! `NAME.labels.jsonl.gz`.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Context as _;
use model::verdict::Verdict;
use serde_json::Value;

use super::scenario::{AgentFault, Event, Meta, Recorded, Sample, SelfTest};
use super::score::Change;

impl Recorded {
    /// Reads a scenario from a directory. A scenario without labels can be replayed but not scored.
    pub(crate) fn read(folder: &Path, name: &str) -> anyhow::Result<Self> {
        let path = |ending: &str| folder.join(format!("{name}{ending}"));
        let mut events = lines(&path(".jsonl.gz"))?.into_iter();
        let head = events
            .next()
            .with_context(|| format!("{name}: the event file is empty"))?;
        let mut meta: Meta = serde_json::from_value(head).with_context(|| name.to_owned())?;
        meta.name = name.to_owned();
        anyhow::ensure!(meta.canaries < 64, "{name}: more than 63 canaries");
        let mut scenario = Self {
            meta,
            ..Self::default()
        };
        for line in events {
            let event = scenario
                .event(&line)
                .with_context(|| format!("{name}: {line}"))?;
            scenario.events.extend(event);
        }
        for line in lines(&path(".oracle.jsonl.gz"))? {
            scenario.truth(line).with_context(|| name.to_owned())?;
        }
        if path(".labels.jsonl.gz").exists() {
            let labels = lines(&path(".labels.jsonl.gz"))?.into_iter().skip(1);
            let labels = labels.map(serde_json::from_value);
            scenario.labels = labels.collect::<Result<_, _>>()?;
        }
        Ok(scenario)
    }

    /// Reads another engine's target verdicts for this scenario from `NAME.verdicts.jsonl.gz`.
    pub(crate) fn verdicts(&self, folder: &Path, name: &str) -> anyhow::Result<Vec<Change>> {
        let lines = lines(&folder.join(format!("{name}.verdicts.jsonl.gz")))?;
        let of_targets = lines.iter().filter(|line| line["x"].is_string());
        let changes = of_targets.map(|line| {
            let state: Verdict = text(&line["state"]).parse()?;
            Ok(Change::Target(
                number(&line["t"]),
                self.target(line)?,
                state.as_str(),
            ))
        });
        changes.collect()
    }

    fn agent(&self, line: &Value) -> anyhow::Result<usize> {
        let known = |agent: &super::scenario::Agent| line["a"] == agent.id.as_str();
        let at = self.meta.agents.iter().position(known);
        at.context("the agent is not listed in the file's header")
    }

    fn target(&self, line: &Value) -> anyhow::Result<usize> {
        let known = |target: &super::scenario::Target| line["x"] == target.id.as_str();
        let at = self.meta.targets.iter().position(known);
        at.context("the target is not listed in the file's header")
    }

    fn event(&self, line: &Value) -> anyhow::Result<Option<(u64, Event)>> {
        let at = number(&line["t"]);
        let sent = line["ts"].as_i64().unwrap_or_default();
        Ok(match line["k"].as_str() {
            Some("h") => Some((
                at,
                Event::Heartbeat(self.agent(line)?, sent, self.test(line)),
            )),
            Some("r") => {
                let sample = Sample {
                    agent: self.agent(line)?,
                    target: self.target(line)?,
                    sent,
                    ms: number(&line["ms"]),
                    round_trip: None,
                    failure: (line["ok"] != true)
                        .then(|| (text(&line["step"]), text(&line["err"]))),
                    edge: line["edge"].as_str().map(str::to_owned),
                    test: self.test(line),
                };
                Some((at, Event::Result(sample)))
            }
            _ => None,
        })
    }

    fn test(&self, line: &Value) -> SelfTest {
        let healthy = self.healthy();
        let Some(canaries) = line["ref"].as_str() else {
            return healthy;
        };
        let bits = canaries.bytes().take(63).enumerate();
        let answered = bits.filter(|(_, bit)| *bit == b'1');
        let peers = line["peer"].as_str().and_then(|peers| {
            let (ok, all) = peers.split_once('/')?;
            Some((ok.parse().ok()?, all.parse().ok()?))
        });
        SelfTest {
            canaries: answered.fold(0, |set, (bit, _)| set | 1 << bit),
            peers: peers.unwrap_or(healthy.peers),
            lag: number(&line["lag"]),
        }
    }

    fn truth(&mut self, line: Value) -> anyhow::Result<()> {
        match line["k"].as_str() {
            Some("ob") => {
                let path = (self.agent(&line)?, self.target(&line)?);
                self.baseline
                    .insert(path, line["ms"].as_u64().unwrap_or(100));
            }
            Some("o") => {
                let path = (self.agent(&line)?, self.target(&line)?);
                let answer = serde_json::from_value(line)?;
                self.answers.entry(path).or_default().push(answer);
            }
            Some("oa") => {
                let fault = AgentFault {
                    from: number(&line["from"]),
                    to: number(&line["to"]),
                    is_dead: line["mode"] == "dead",
                };
                self.agent_faults
                    .entry(self.agent(&line)?)
                    .or_default()
                    .push(fault);
            }
            Some("os") => {
                let (from, to) = (number(&line["from"]), number(&line["to"]));
                let test = (from, to, self.test(&line));
                self.tests.entry(self.agent(&line)?).or_default().push(test);
            }
            _ => {}
        }
        Ok(())
    }
}

/// Returns the sorted names of the scenarios in a directory.
pub(crate) fn names(folder: &Path) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder).with_context(|| format!("{}", folder.display()))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if let Some(name) = name.strip_suffix(".oracle.jsonl.gz") {
            names.push(name.to_owned());
        }
    }
    names.sort();
    Ok(names)
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn lines(path: &Path) -> anyhow::Result<Vec<Value>> {
    let shown = || format!("{}", path.display());
    let mut gzip = Command::new("gzip");
    let gzip = gzip.arg("-dc").arg(path).stdin(Stdio::null());
    let output = gzip.output().context("gzip")?;
    anyhow::ensure!(output.status.success(), "{}: gzip failed", shown());
    let text = String::from_utf8(output.stdout).with_context(shown)?;
    let lines = text.lines().map(serde_json::from_str);
    lines.collect::<Result<_, _>>().with_context(shown)
}
