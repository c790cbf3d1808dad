//! Scores the selected scenarios and prints the results.

use std::fs;
use std::io::Write as _;

use verdict::Ms;

use super::baseline::{self, RULES};
use super::generate::{KINDS, SMALL_FLEETS};
use super::options::Options;
use super::replay::{self, Replay};
use super::scenario::{Label, Recorded, Source};
use super::score::Score;
use super::sim::Scenario;
use super::table::Table;

/// The values of `span` that `--curve` compares, in milliseconds.
const SPANS: [Ms; 7] = [4000, 5000, 6000, 7000, 8000, 9000, 10_000];

/// Accumulates scores over a set of scenarios.
struct Suite<'a> {
    options: &'a Options,
    /// One score per table row: the engine (once per span with `--curve`), then the baseline rules.
    scores: Vec<(String, Score)>,
}

/// Scores the scenarios and prints the tables. Returns `false` if `--check` is given and a
/// threshold is missed.
pub(crate) fn run(options: &Options) -> anyhow::Result<bool> {
    let mut out = std::io::stdout();
    if let Some(folder) = &options.out {
        fs::create_dir_all(folder)?;
    }
    let mut is_good = true;
    for folder in &options.folders {
        let mut suite = Suite::new(options);
        for name in options.names(folder)? {
            let scenario = Recorded::read(folder, &name)?;
            suite.scenario(|| scenario.play(), &scenario.labels)?;
        }
        writeln!(out, "{}", Table(&suite.scores))?;
        is_good &= suite.finish()?;
    }
    let mut suite = Suite::new(options);
    for kind in KINDS
        .iter()
        .filter(|kind| kind.0.starts_with(&options.only))
    {
        for seed in options.seeds.clone() {
            let scenario = Scenario::of(kind, seed);
            suite.scenario(|| scenario.play(), &scenario.labels)?;
        }
    }
    if !suite.is_empty() {
        writeln!(out, "{}", Table(&suite.scores))?;
        is_good &= suite.finish()?;
    }
    score_small_fleets(options)?;
    Ok(is_good || !options.is_check)
}

/// Prints one table for each small fleet. The thresholds of `--check` do not apply to them.
fn score_small_fleets(options: &Options) -> anyhow::Result<()> {
    for fleet in &SMALL_FLEETS {
        let mut suite = Suite::new(options);
        let scenarios = options.seeds.clone().flat_map(|seed| fleet.scenarios(seed));
        for scenario in scenarios.filter(|it| it.meta.name.starts_with(&options.only)) {
            suite.scenario(|| scenario.play(), &scenario.labels)?;
        }
        if !suite.is_empty() {
            let table = Table(&suite.scores);
            writeln!(std::io::stdout(), "{}: {table}", fleet.name)?;
            suite.print_remarks()?;
        }
    }
    Ok(())
}

impl<'a> Suite<'a> {
    fn new(options: &'a Options) -> Self {
        let mut names = vec!["parallax".to_owned()];
        if options.is_curve {
            names = SPANS.map(|span| format!("span {} s", span / 1000)).to_vec();
        } else if !options.is_check {
            names.extend(RULES.map(|(name, _)| name.to_owned()));
        }
        let scores = names.into_iter().map(|name| (name, Score::default()));
        Self {
            options,
            scores: scores.collect(),
        }
    }

    fn scenario<S: Source>(
        &mut self,
        play: impl Fn() -> S,
        labels: &[Label],
    ) -> anyhow::Result<()> {
        let engines = if self.options.is_curve {
            SPANS.len()
        } else {
            1
        };
        for (n, (_, score)) in self.scores.iter_mut().enumerate() {
            let mut source = play();
            let meta = source.meta().clone();
            if n >= engines {
                let changes = baseline::run(RULES[n - engines].1, &mut source);
                score.add(&meta, labels, &changes);
                continue;
            }
            let span = self.options.is_curve.then(|| SPANS[n]);
            let options = replay::Options { span, shift: None };
            let outcomes = Replay::new(&mut source, options).run();
            score.confirmations += outcomes.confirmations;
            score.scheduled += outcomes.scheduled;
            score.add(&meta, labels, &outcomes.changes);
            if let Some(folder) = &self.options.out {
                let path = folder.join(format!("{}.verdicts.jsonl", meta.name));
                fs::write(path, outcomes.lines.join("\n") + "\n")?;
            }
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.scores.iter().all(|(_, score)| score.target_ms == 0)
    }

    /// Prints the wrong verdicts if requested.
    fn print_remarks(&self) -> anyhow::Result<()> {
        let engine = self.scores.first().filter(|_| self.options.has_remarks);
        for remark in engine.iter().flat_map(|(_, score)| &score.remarks) {
            writeln!(std::io::stdout(), "{remark}")?;
        }
        Ok(())
    }

    /// Prints the wrong verdicts and missed thresholds if requested. Returns `true` if all
    /// thresholds are met.
    fn finish(&self) -> anyhow::Result<bool> {
        let Some((_, score)) = self.scores.first() else {
            return Ok(true);
        };
        let mut out = std::io::stdout();
        self.print_remarks()?;
        let broken = super::table::missed_thresholds(score);
        if self.options.is_check {
            for threshold in &broken {
                writeln!(out, "threshold missed: {threshold}")?;
            }
        }
        Ok(broken.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the thresholds on two scenarios of each kind.
    #[test]
    fn generated_scenarios_meet_the_thresholds() {
        assert_thresholds(1..2);
    }

    #[test]
    fn generated_scenarios_meet_the_thresholds_at_full_size() {
        assert_thresholds(1..3);
    }

    fn assert_thresholds(seeds: std::ops::Range<u64>) {
        let mut score = Score::default();
        for kind in &KINDS {
            for seed in seeds.clone() {
                let scenario = Scenario::of(kind, seed);
                let outcomes = Replay::new(&mut scenario.play(), replay::Options::default()).run();
                score.confirmations += outcomes.confirmations;
                score.scheduled += outcomes.scheduled;
                score.add(&scenario.meta, &scenario.labels, &outcomes.changes);
            }
        }
        let broken = super::super::table::missed_thresholds(&score);
        assert!(broken.is_empty(), "{broken:#?}: {:#?}", score.remarks);
    }

    /// The limits leave room above the rates in `README.md`.
    #[test]
    fn small_fleets_page_for_outages_and_rarely_otherwise() {
        for fleet in &SMALL_FLEETS {
            let mut score = Score::default();
            for scenario in (1..3).flat_map(|seed| fleet.scenarios(seed)) {
                let outcomes = Replay::new(&mut scenario.play(), replay::Options::default()).run();
                score.add(&scenario.meta, &scenario.labels, &outcomes.changes);
            }
            let (missed, outages) = score.missed(60_000..);
            let context = format!("{}: {:#?}", fleet.name, score.remarks);
            assert!(outages > 50 && missed * 20 <= outages, "{context}");
            assert!(score.false_count() * 20 <= outages, "{context}");
        }
    }

    #[test]
    fn slowdowns_within_the_timeout_never_page() {
        let mut score = Score::default();
        let large = KINDS
            .iter()
            .flat_map(|kind| (1..5).map(|seed| Scenario::of(kind, seed)));
        let small = SMALL_FLEETS
            .iter()
            .flat_map(|fleet| (1..5).flat_map(|seed| fleet.scenarios(seed)));
        for scenario in large
            .chain(small)
            .filter(|it| it.meta.name.contains("slowdowns"))
        {
            let outcomes = Replay::new(&mut scenario.play(), replay::Options::default()).run();
            score.add(&scenario.meta, &scenario.labels, &outcomes.changes);
        }
        assert!(
            score.target_ms > 0 && score.false_count() == 0,
            "{:#?}",
            score.remarks
        );
    }

    #[test]
    fn the_seed_determines_the_scenario() {
        let scenario = |seed| format!("{:?}", Scenario::of(&KINDS[0], seed));
        assert_eq!(scenario(1), scenario(1));
        assert_ne!(scenario(1), scenario(2));
    }
}
