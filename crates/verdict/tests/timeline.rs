//! Simulates an outage and checks that the timeline in `docs/reference/verdicts.md` matches it.

use std::fmt::Write as _;

use model::verdict::Verdict;
use model::{Failure, Outcome, Phase, Reason, Step};
use parallax_verdict::{Evaluator, Mesh, Ms, Policy, ProbeResult, SelfTest, Witness};

const DOCS: &str = include_str!("../../../docs/reference/verdicts.md");
const AGENTS: [&str; 4] = ["eu-a", "us-b", "ap-c", "sa-d"];
const INTERVAL: Ms = 60_000;
/// The target refuses connections from this time until the end of the timeline.
const OUTAGE_START: Ms = 178_000;
const END: Ms = OUTAGE_START + 14_000;
/// Time per character of the timeline.
const STEP: Ms = 250;
/// Time that a message takes between an agent and the coordinator.
const DELIVERY_TIME: Ms = 50;
const REFUSAL_TIME: Ms = 100;
const SELF_TEST_TIME: Ms = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Begins,
    Result { began: Ms },
    SelfTest { of: u64 },
}

struct Timeline {
    mesh: Mesh,
    evaluator: Evaluator,
    events: Vec<(Ms, usize, Event)>,
    rows: [String; 6],
}

impl Timeline {
    /// Extends every row with its current state up to `until`.
    fn draw(&mut self, until: Ms) {
        let width = usize::try_from(until.saturating_sub(OUTAGE_START) / STEP)
            .expect("the timeline is short");
        let is_outage = self.evaluator.standing().verdict == Verdict::Outage;
        let states = [self.evaluator.suspected_since().is_some(), is_outage];
        for (index, row) in self.rows.iter_mut().enumerate() {
            let mark = match index.checked_sub(AGENTS.len()) {
                Some(state) if states[state] => '━',
                Some(_) => ' ',
                None => '·',
            };
            let drawn = row.chars().count();
            row.extend(std::iter::repeat_n(mark, width.saturating_sub(drawn)));
        }
    }

    fn handle(&mut self, now: Ms, agent: usize, event: Event) {
        let name = AGENTS[agent];
        match event {
            Event::Begins => {
                self.events.push((
                    now + REFUSAL_TIME + DELIVERY_TIME,
                    agent,
                    Event::Result { began: now },
                ));
                if now >= OUTAGE_START {
                    self.draw(now);
                    self.rows[agent].push('×');
                }
            }
            Event::Result { began } => {
                let refused = Failure {
                    step: Step::Initialize,
                    phase: Phase::Connect,
                    reason: Reason::TcpRefused,
                };
                let is_outage = began >= OUTAGE_START;
                let seen = ProbeResult {
                    began,
                    seq: now,
                    took: REFUSAL_TIME,
                    outcome: if is_outage {
                        Outcome::of_failure(refused)
                    } else {
                        Outcome::Ok
                    },
                    ..ProbeResult::default()
                };
                self.mesh.handle_heard(name, now);
                self.evaluator.handle_outcome(name, &seen, &self.mesh, now);
                if is_outage {
                    self.events
                        .push((now + SELF_TEST_TIME, agent, Event::SelfTest { of: now }));
                }
            }
            Event::SelfTest { of } => {
                let test = SelfTest {
                    asked: 0b1_1111,
                    answered: 0b1_1111,
                    ..SelfTest::default()
                };
                let attested = self.mesh.attest(name, &test, now);
                self.evaluator
                    .handle_attestation(name, of, attested, &self.mesh, now);
            }
        }
    }

    fn run(&mut self) {
        loop {
            let next = self.events.iter().min().copied();
            let timer = self.evaluator.poll_timeout();
            let now = next.map_or(timer, |next| next.0.min(timer));
            if now > END {
                return self.draw(END);
            }
            self.draw(now);
            match next.filter(|next| next.0 <= now) {
                Some(next) => {
                    self.events.retain(|other| *other != next);
                    self.handle(now, next.1, next.2);
                }
                None => self.evaluator.handle_timeout(&self.mesh, now),
            }
            while let Some(ask) = self.evaluator.poll_ask() {
                let agent = AGENTS.iter().position(|name| *name == ask.agent);
                let agent = agent.expect("only assigned agents are asked");
                self.events
                    .push((now + DELIVERY_TIME, agent, Event::Begins));
            }
        }
    }
}

#[test]
fn documented_outage_timeline_matches_the_evaluator() {
    let witness = |name: &&str| Witness {
        agent: (*name).to_owned(),
        region: name[..2].to_owned(),
        provider: name[3..].to_owned(),
        ..Witness::default()
    };
    let mut evaluator = Evaluator::new(Policy::new(INTERVAL, 10_000), 0);
    evaluator.assign(AGENTS.iter().map(witness).collect::<Vec<_>>(), 0);
    let slots = (0..4).flat_map(|round| (0..AGENTS.len()).map(move |agent| (round, agent)));
    let slot = |(round, agent)| {
        (
            round * INTERVAL + agent as Ms * 15_000,
            agent,
            Event::Begins,
        )
    };
    let mut timeline = Timeline {
        mesh: Mesh::default(),
        evaluator,
        events: slots.map(slot).collect(),
        rows: Default::default(),
    };
    timeline.run();
    let mut drawn = String::from("           ");
    for second in (0..=12).step_by(2) {
        write!(drawn, "{:<8}", format!("{second} s")).unwrap();
    }
    let names = AGENTS.iter().chain(&["suspected", "outage"]);
    for (name, row) in names.zip(&timeline.rows) {
        write!(drawn, "\n{name:<11}{row}").unwrap();
    }
    let drawn: Vec<&str> = drawn.lines().map(str::trim_end).collect();
    let drawn = drawn.join("\n");
    assert!(
        DOCS.contains(&drawn),
        "docs/reference/verdicts.md does not contain:\n{drawn}"
    );
}
