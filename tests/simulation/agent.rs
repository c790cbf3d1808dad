//! An agent of the world: it probes, keeps, and hands in; and it can be killed.

use std::path::Path;

use agent::simulation::{Medium, Reporter};
use fastrand::Rng;
use model::{Failure, Outcome, Phase, Reason, Step};
use rpc::v1::record::Kind;
use rpc::{convert, v1};

use crate::network::{Message, Network, StreamId};
use crate::oracle::{Name, Oracle, Spool};
use crate::weather::Weather;
use crate::world::{LANES, Moment, Watched};

/// How long an agent believes in a stream over which nothing comes.
const SILENCE_MS: u64 = 30_000;
/// The longest pause before it tries again.
const AGAIN_MS: u64 = 10_000;

/// References that every agent reaches, whatever becomes of targets.
const REFERENCES: [&str; 3] = ["a.example:443", "b.example:443", "c.example:443"];

/// What a target says that is out.
fn failed() -> Outcome {
    Outcome::of_failure(Failure {
        step: Step::Discover,
        phase: Phase::Connect,
        reason: Reason::TcpRefused,
    })
}

/// What an agent meets in a step.
pub(crate) struct Around<'a> {
    pub(crate) now: Moment,
    pub(crate) dice: &'a mut Rng,
    pub(crate) network: &'a mut Network,
    pub(crate) weather: &'a Weather,
    pub(crate) oracle: &'a mut Oracle,
    pub(crate) watched: &'a [Watched],
    /// Whether slots are due.
    pub(crate) is_probing: bool,
    /// Whether the target of the first monitor is out, and that of the second for the first agent.
    pub(crate) is_out: bool,
    /// The coordinator's clock, seconds since the Unix epoch.
    pub(crate) wall: u64,
    /// Where the key of what is sealed lies.
    pub(crate) folder: &'a Path,
}

#[derive(Debug, Clone, Copy)]
enum Link {
    Down {
        again_at: u64,
    },
    /// Asked for, or open; and when something last came over it.
    Up {
        stream: StreamId,
        heard: u64,
    },
}

/// One agent.
pub(crate) struct Agent {
    number: usize,
    pub(crate) medium: Medium,
    pub(crate) most_bytes: u64,
    reporter: Option<Reporter>,
    link: Link,
    /// What came while it stood still.
    unread: Vec<(StreamId, Message)>,
    /// Which of its spools it has now, and how many there were.
    spool: Spool,
    spools: u32,
    /// The one on its disk.
    on_disk: Spool,
    /// An older state of its disk.
    snapshot: Option<Vec<u8>>,
    lives: u32,
    started_at: u64,
    /// The coordinator's clock when the world began, as it was last told: it numbers the slots.
    epoch: u64,
    /// It does nothing before.
    pub(crate) idle_until: u64,
    /// How many steps the disk takes for its work.
    pub(crate) disk_steps: u64,
}

impl Agent {
    pub(crate) fn new(number: usize, dice: &mut Rng) -> Self {
        Self {
            number,
            medium: Medium::default(),
            most_bytes: *dice.choice(&[12_000, 60_000, 4 << 20]).unwrap(),
            reporter: None,
            link: Link::Down { again_at: 0 },
            unread: Vec::new(),
            spool: (number, 0),
            spools: 0,
            on_disk: (number, 0),
            snapshot: None,
            lives: 0,
            started_at: 0,
            epoch: 0,
            idle_until: 0,
            disk_steps: dice.u64(1..4),
        }
    }

    fn start(&mut self, around: &mut Around<'_>) -> Reporter {
        self.lives += 1;
        self.started_at = around.now.ms;
        self.link = Link::Down {
            again_at: around.now.ms,
        };
        let boot_id = format!("{}-{}", self.number, self.lives);
        let (most, folder) = (self.most_bytes, around.folder);
        let reporter = Reporter::start(&boot_id, most, &self.medium, folder);
        self.spool = self.on_disk;
        if !reporter.has_disk() {
            self.begin_spool();
        }
        self.tell(&reporter, around);
        reporter
    }

    fn begin_spool(&mut self) {
        self.spools += 1;
        self.spool = (self.number, self.spools);
    }

    /// The process is killed, and with it the machine, where writes are lost too.
    pub(crate) fn crash(&mut self, loses_writes: bool, dice: &mut Rng, oracle: &mut Oracle) {
        // What ends writes no more: so the machine stops first.
        self.medium.crash(|| !loses_writes || dice.bool());
        self.unread.clear();
        if let Some(reporter) = self.reporter.take() {
            oracle.crashed(self.spool, reporter.has_disk());
        }
    }

    /// A snapshot of its disk is taken, or it is set back to the last one: then what the disk had got since
    /// is gone, and what it has may have been handed in.
    pub(crate) fn restore(&mut self, dice: &mut Rng, oracle: &mut Oracle) {
        let Some(snapshot) = self.snapshot.take() else {
            self.snapshot = Some(self.medium.snapshot());
            return;
        };
        self.crash(false, dice, oracle);
        self.medium.restore(snapshot);
        oracle.crashed(self.on_disk, false);
        self.begin_spool();
        self.on_disk = self.spool;
    }

    /// Nothing waits in it, and what it would leave in memory is nothing.
    pub(crate) fn is_done(&self) -> bool {
        let reporter = self.reporter.as_ref();
        reporter.is_some_and(|reporter| reporter.waiting() == 0 && reporter.has_disk())
    }

    /// The spool that it has now.
    pub(crate) const fn spool(&self) -> Spool {
        self.spool
    }

    /// How many records of its spool it takes for lost; none while it is gone.
    pub(crate) fn lost(&self) -> Option<u64> {
        self.reporter.as_ref().map(Reporter::lost)
    }

    /// An operator has freed the disk, and starts an agent anew that left it, once nothing waits there.
    pub(crate) fn repair(&mut self, around: &mut Around<'_>) {
        let left = |reporter: &Reporter| reporter.waiting() == 0 && !reporter.has_disk();
        if self.reporter.as_ref().is_some_and(left) {
            self.crash(false, around.dice, around.oracle);
        }
    }

    /// A second of its life.
    pub(crate) fn step(&mut self, around: &mut Around<'_>) {
        if around.now.ms < self.idle_until {
            return;
        }
        self.read(around);
        let mut reporter = match self.reporter.take() {
            Some(reporter) => reporter,
            None => self.start(around),
        };
        if around.is_probing {
            self.probe(&mut reporter, around);
        }
        if (around.now.ms / 1000).is_multiple_of(self.disk_steps) {
            reporter.write();
        }
        // What the disk says may wait, and then a crash comes before it is heard.
        if around.dice.u8(..) < 200
            && let Some(firsts) = reporter.hear(around.now.at)
        {
            let from = self.spool;
            self.begin_spool();
            around.oracle.moved(from, self.spool, &firsts);
            self.link = Link::Down {
                again_at: around.now.ms,
            };
        }
        self.look_after_link(&mut reporter, around);
        self.send(&mut reporter, around);
        self.tell(&reporter, around);
        self.reporter = Some(reporter);
    }

    /// The slots that are due: each monitor has one every ten seconds.
    fn probe(&self, reporter: &mut Reporter, around: &mut Around<'_>) {
        let second = around.now.ms / 1000;
        for (n, watched) in around.watched.iter().enumerate() {
            let phase = (n * 7 + self.number * 3) as u64;
            if !(second + phase).is_multiple_of(10) {
                continue;
            }
            // No two of a monitor take as long: so each is known, whatever numbers slots have.
            let total_us = 20_000 + second;
            let mut outcome = v1::ProbeOutcome {
                monitor_id: watched.id.to_string(),
                generation: watched.generation,
                slot: (self.epoch + second + phase) / 10,
                started_at_us: self.clock_us(around),
                total_us,
                ..Default::default()
            };
            let is_out = around.is_out && (n == 0 || (n, self.number) == (1, 0));
            let found = if is_out { failed() } else { Outcome::Ok };
            convert::outcome_into(&found, &mut outcome);
            let name = (self.number, watched.id.to_string(), total_us);
            let seq = self.push(
                reporter,
                watched.lane,
                Kind::Outcome(outcome),
                Some(name),
                around,
            );
            if is_out {
                let attestation = v1::Attestation {
                    of_seq: seq,
                    canaries_asked: 0b111,
                    canaries_ok: 0b111,
                    monitor_id: watched.id.to_string(),
                    ..Default::default()
                };
                let vouched = Kind::Attestation(attestation);
                self.push(reporter, watched.lane, vouched, None, around);
            }
        }
    }

    /// A record is to be handed in; its sequence.
    fn push(
        &self,
        reporter: &mut Reporter,
        lane: u16,
        kind: Kind,
        name: Option<Name>,
        around: &mut Around<'_>,
    ) -> u64 {
        let record = v1::Record {
            kind: Some(kind),
            ..Default::default()
        };
        let is_urgent = name.is_none() || around.dice.u8(..) < 20;
        let seq = reporter.push(lane, record, is_urgent, around.now.at);
        if let Some(name) = name {
            around.oracle.made(name, self.spool, lane, seq);
        }
        seq
    }

    /// Its monotonic clock, which began with the process.
    fn clock_us(&self, around: &Around<'_>) -> u64 {
        (around.now.ms - self.started_at) * 1000
    }

    fn look_after_link(&mut self, reporter: &mut Reporter, around: &mut Around<'_>) {
        let now = around.now.ms;
        match self.link {
            Link::Up { heard, .. } if now - heard > SILENCE_MS => self.lose_link(reporter, around),
            Link::Down { again_at } if again_at <= now => {
                let stream = around.network.open(self.number);
                self.link = Link::Up { stream, heard: now };
                let mut hello = reporter.hello();
                hello.references = REFERENCES.map(str::to_owned).to_vec();
                self.say(stream, Message::Hello(hello), around);
            }
            Link::Up { .. } | Link::Down { .. } => {}
        }
    }

    fn lose_link(&mut self, reporter: &mut Reporter, around: &mut Around<'_>) {
        reporter.handle_down();
        let again_at = around.now.ms + around.dice.u64(0..AGAIN_MS);
        self.link = Link::Down { again_at };
    }

    fn say(&self, stream: StreamId, message: Message, around: &mut Around<'_>) {
        let (now, weather) = (around.now.ms, around.weather);
        around
            .network
            .send(stream, message, now, weather, around.dice);
    }

    fn send(&self, reporter: &mut Reporter, around: &mut Around<'_>) {
        let Link::Up { stream, .. } = self.link else {
            return;
        };
        let sent_at_us = self.clock_us(around);
        while let Some(frame) = reporter.poll_frame(sent_at_us, around.now.at) {
            self.say(stream, Message::Frame(frame), around);
        }
    }

    /// Tells the truth how its lanes stand.
    fn tell(&self, reporter: &Reporter, around: &mut Around<'_>) {
        for lane in 0..LANES {
            for span in reporter.dropped(lane) {
                around.oracle.dropped(self.spool, lane, span);
            }
            let (released, durable) = (reporter.released(lane), reporter.durable_end(lane));
            around.oracle.stands(self.spool, lane, released, durable);
        }
    }

    /// Something came over a stream. It waits while the agent stands still.
    pub(crate) fn handle(&mut self, stream: StreamId, message: Message, around: &mut Around<'_>) {
        self.unread.push((stream, message));
        if around.now.ms >= self.idle_until {
            self.read(around);
        }
    }

    fn read(&mut self, around: &mut Around<'_>) {
        for (stream, message) in std::mem::take(&mut self.unread) {
            self.hear(stream, message, around);
        }
    }

    /// Over an old stream nothing is heard any more.
    fn hear(&mut self, stream: StreamId, message: Message, around: &mut Around<'_>) {
        let is_current = matches!(self.link, Link::Up { stream: of, .. } if of == stream);
        let Some(mut reporter) = self.reporter.take_if(|_| is_current) else {
            return;
        };
        self.link = Link::Up {
            stream,
            heard: around.now.ms,
        };
        match message {
            Message::Opened(opened) => {
                around.oracle.opened(self.spool, opened.epoch);
                self.epoch = around.wall - around.now.ms / 1000;
                reporter.handle_opened(opened, around.now.at);
            }
            Message::Ack(ack) => reporter.handle_ack(&ack),
            Message::Closed => self.lose_link(&mut reporter, around),
            Message::Hello(_) | Message::Frame(_) => panic!("agents are sent no evidence"),
        }
        self.tell(&reporter, around);
        self.reporter = Some(reporter);
    }
}
