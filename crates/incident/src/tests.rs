//! A harness that runs the engine in virtual time and stores its writes.

mod access;
mod attention;
mod audiences;
mod burns;
mod changes;
mod endings;
mod expiries;
mod grouping;
mod joiners;
mod lifecycle;
mod paths;
mod places;
mod properties;
mod storms;
mod teams;
mod titles;

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::Time;
use api_types::incidents::{
    Incident, IncidentEvidence, IncidentSeverity, IncidentWitness, WitnessState,
};
use model::verdict::Verdict;
use model::{Reason, Step};

use crate::{
    Author, Engine, Entry, Header, Member, MonitorInfo, Ms, Record, Subject, Team, Track,
    VerdictChange, Write,
};

const START: Ms = 1_800_000_000_000;

/// The rows that a store would have.
#[derive(Debug, Default, Clone, PartialEq)]
struct Rows {
    headers: BTreeMap<u64, Header>,
    members: BTreeMap<u64, BTreeMap<String, Member>>,
    entries: BTreeMap<u64, BTreeMap<u64, Entry>>,
    tracks: BTreeMap<Subject, Track>,
}

impl Rows {
    fn record(&self, id: u64) -> Record {
        Record {
            header: self.headers[&id].clone(),
            members: self.members.get(&id).cloned().unwrap_or_default(),
            timeline: self.entries[&id].clone(),
        }
    }
}

#[derive(Debug, Default)]
struct World {
    engine: Engine,
    rows: Rows,
    elapsed: Ms,
    /// The channels of each monitor that has any.
    teams: BTreeMap<String, Team>,
    /// How often a critical incident has asked for attention.
    pages: usize,
    groups_storms: bool,
    /// The revision of the newest incident that users have last been told of.
    seen_revision: Option<u64>,
}

impl World {
    const fn now(&self) -> Ms {
        START + self.elapsed
    }

    /// Stores the engine's writes, and returns their number.
    fn commit(&mut self) -> usize {
        let writes = self.engine.take_writes();
        let (count, rows) = (writes.len(), &mut self.rows);
        for write in writes {
            match write {
                Write::Header { header, .. } => {
                    let before = rows.headers.get(&header.id).map(|known| known.raised_at);
                    let is_critical = header.severity == IncidentSeverity::Critical;
                    self.pages += usize::from(is_critical && before < Some(header.raised_at));
                    rows.headers.insert(header.id, *header);
                }
                Write::Member(id, name, member) => {
                    rows.members.entry(id).or_default().insert(name, *member);
                }
                Write::Entry(id, number, Some(entry)) => {
                    rows.entries.entry(id).or_default().insert(number, entry);
                }
                Write::Entry(id, number, None) => {
                    rows.entries.entry(id).or_default().remove(&number);
                }
                Write::Track(subject, Some(track)) => drop(rows.tracks.insert(subject, track)),
                Write::Track(subject, None) => drop(rows.tracks.remove(&subject)),
            }
        }
        count
    }

    fn restart(&mut self) {
        self.engine = Engine::new(self.engine.last_id());
        self.engine.set_storm_grouping(self.groups_storms);
        for header in self.rows.headers.values().filter(|h| !h.is_final) {
            self.engine.restore(self.rows.record(header.id));
        }
        for (subject, track) in self.rows.tracks.clone() {
            self.engine.restore_track(subject, track);
        }
        let (teams, now) = (self.teams.clone(), self.now());
        let team = move |name: &str| teams.get(name).cloned().unwrap_or_default();
        self.engine
            .set_teams(Arc::new(move |_, name, _| team(name)), now);
        self.commit();
    }

    fn wait(&mut self, seconds: u64) {
        self.elapsed += seconds * 1000;
        while let Some(due) = self.engine.poll_timeout().filter(|due| *due <= self.now()) {
            self.engine.handle_timeout(due);
            self.commit();
        }
    }

    /// Returns a transition. `monitor` is `NAME` or
    /// `NAME@HOSTING`. `state` is a verdict, followed by `!` if it pages, and then by its reason,
    /// or by its scope if it is regional or starts with `tool`. A final `+` marks a fault of the whole hosting provider.
    /// `REASON in SCOPE` gives both.
    fn change(&self, monitor: &str, state: &str) -> VerdictChange {
        let (name, hosting) = monitor.split_once('@').unwrap_or((monitor, monitor));
        let (is_hosting_failing, state) = (state.ends_with('+'), state.trim_end_matches('+'));
        let (word, detail) = state.split_once(' ').unwrap_or((state, ""));
        let (detail, scope) = detail
            .split_once(" in ")
            .map_or((detail, None), |(it, scope)| (it, Some(scope.to_owned())));
        let verdict: Verdict = word.trim_end_matches('!').parse().unwrap();
        let detail = Some(detail.to_owned()).filter(|detail| !detail.is_empty());
        let witness = IncidentWitness {
            agent: "eu-a".to_owned(),
            region: "eu".to_owned(),
            provider: "a".to_owned(),
            state: WitnessState::Failing.into(),
            step: Some(Step::Initialize.into()),
            reason: Some(Reason::TcpRefused.into()),
        };
        VerdictChange {
            monitor: MonitorInfo {
                server: format!("{name}.{hosting}:443"),
                hosting: hosting.to_owned(),
                ..MonitorInfo::default()
            },
            at: self.now(),
            since: self.now(),
            verdict,
            scope: detail
                .clone()
                .filter(|it| verdict == Verdict::Regional || it.starts_with("tool"))
                .or(scope),
            reason: detail,
            page: word.ends_with('!'),
            is_hosting_failing,
            evidence: IncidentEvidence {
                monitor: name.to_owned(),
                at: Time::from_unix_ms(self.now()),
                verdict: verdict.into(),
                why: format!("The verdict is {state}"),
                independent: 4,
                independent_failing: 1,
                independent_ok: 0,
                witnesses: vec![witness],
            },
        }
    }

    /// Applies a [transition](Self::change), and returns the number of writes.
    fn set(&mut self, monitor: &str, state: &str) -> usize {
        for observation in self.change(monitor, state).observations() {
            self.engine.handle(observation.into(), self.now());
        }
        self.commit()
    }

    fn incident(&self, id: u64) -> Incident {
        self.rows.record(id).render(|_| true)
    }

    fn incidents(&self) -> Vec<Incident> {
        self.rows
            .headers
            .keys()
            .map(|id| self.incident(*id))
            .collect()
    }

    /// Returns the severity of each incident, or its state unless that is `open`.
    fn outline(&self) -> String {
        let word = |incident: &Incident| match incident.state.to_string() {
            state if state == "open" => incident.severity.to_string(),
            state => state,
        };
        let words: Vec<String> = self.incidents().iter().map(word).collect();
        words.join(" ")
    }

    /// Runs steps that are separated by `;`: `MONITOR STATE`, a number of seconds, `ack`,
    /// `resolve`, `snooze SECONDS`, `route MONITOR CHANNEL...`, `= OUTLINE`, `pages COUNT`, `tell` or
    /// `group-storms`. After `tell`, users know only what had happened by then. The engine is restarted after each step.
    fn run(script: &str) -> Self {
        let mut world = Self::default();
        for step in script.split(';').map(str::trim) {
            let (now, last) = (world.now(), world.engine.last_id());
            let author = Author {
                seen_revision: world.seen_revision,
                ..Author::unrestricted("ops")
            };
            if let Some(expected) = step.strip_prefix('=') {
                let elapsed = world.elapsed;
                assert_eq!(
                    world.outline(),
                    expected.trim(),
                    "at {elapsed} ms of: {script}"
                );
            } else if let Ok(seconds) = step.parse() {
                world.wait(seconds);
            } else if let Some(count) = step.strip_prefix("pages ") {
                let (pages, elapsed) = (world.pages.to_string(), world.elapsed);
                assert_eq!(pages, count, "pages at {elapsed} ms of: {script}");
            } else if let Some(seconds) = step.strip_prefix("snooze ") {
                let snooze = seconds.parse::<Ms>().unwrap() * 1000;
                world
                    .engine
                    .resolve(last, None, author, Some(snooze), now)
                    .unwrap();
            } else if let Some(route) = step.strip_prefix("route ") {
                let mut words = route.split(' ').map(str::to_owned);
                world.teams.insert(words.next().unwrap(), words.collect());
            } else if let Some((monitor, state)) = step.split_once(' ') {
                world.set(monitor, state);
            } else if step == "tell" {
                world.seen_revision = Some(world.incident(last).revision);
            } else if step == "group-storms" {
                world.groups_storms = true;
            } else if step == "ack" {
                world.engine.acknowledge(last, None, author, now).unwrap();
            } else {
                assert_eq!(step, "resolve");
                world.engine.resolve(last, None, author, None, now).unwrap();
            }
            world.commit();
            world.restart();
        }
        world
    }
}
