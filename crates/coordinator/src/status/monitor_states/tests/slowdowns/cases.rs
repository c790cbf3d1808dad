//! The shapes of a slowdown, and the events that can meet one. Times are seconds after its onset.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

pub(super) const MINUTE: i64 = 60;
/// How long a pause, a maintenance, a deploy and an outage last.
pub(super) const EVENT_DURATION: i64 = 3 * MINUTE;
pub(super) const GATE_DURATION: i64 = 7 * MINUTE;

/// The true parts of one probe, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Delays {
    pub(super) tls: u32,
    pub(super) server: u32,
    pub(super) tool: u32,
}

impl Delays {
    /// The lookup, the connection and the requests' round trips.
    pub(super) const NETWORK: u32 = 60;
    pub(super) const USUAL: Self = Self {
        tls: 40,
        server: 200,
        tool: 100,
    };

    pub(super) const fn total(self) -> u32 {
        Self::NETWORK + self.tls + self.server + self.tool
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// The server becomes 20 times slower, and stays so.
    Step,
    /// It becomes 2.4 times slower, which is usual after a while.
    SmallStep,
    /// It becomes 6 times slower within 20 minutes.
    Ramp,
    /// It is 20 times slower for 20 minutes.
    Passing,
    Tool,
    Handshake,
    OneRegion,
    /// This percentage of the probes is 10 times slower.
    Tail(u64),
    Jitter,
    /// The server becomes 30% slower.
    Shift,
    ColdStart,
    ThreeMinutes,
}

impl Shape {
    pub(super) const ALL: [Self; 15] = [
        Self::Step,
        Self::SmallStep,
        Self::Ramp,
        Self::Passing,
        Self::Tool,
        Self::Handshake,
        Self::OneRegion,
        Self::Tail(5),
        Self::Tail(20),
        Self::Tail(35),
        Self::Tail(50),
        Self::Jitter,
        Self::Shift,
        Self::ColdStart,
        Self::ThreeMinutes,
    ];

    pub(super) fn delays(self, agent: &str, second: i64) -> Delays {
        let mut hasher = DefaultHasher::new();
        (agent, second).hash(&mut hasher);
        let roll = hasher.finish() % 100;

        let usual = Delays::USUAL;
        let percent = match self {
            Self::Jitter => 60 + roll as u32,
            _ if second < 0 => 100,
            Self::Tool => {
                return Delays {
                    tool: 4000,
                    ..usual
                };
            }
            Self::Handshake => return Delays { tls: 3000, ..usual },
            Self::Step => 2000,
            Self::SmallStep => 240,
            Self::Ramp => 100 + 500 * second.min(20 * MINUTE) as u32 / (20 * MINUTE) as u32,
            Self::Passing if second < 20 * MINUTE => 2000,
            Self::OneRegion if agent == "eu" => 1000,
            Self::Tail(share) if roll < share => 1000,
            Self::Shift => 130,
            Self::ColdStart if second % (15 * MINUTE) < 10 => 1500,
            Self::ThreeMinutes if second < 3 * MINUTE => 2000,
            Self::Passing
            | Self::OneRegion
            | Self::Tail(_)
            | Self::ColdStart
            | Self::ThreeMinutes => 100,
        };
        let others = usual.total() - usual.server;
        let server = (usual.total() * percent / 100).saturating_sub(others);
        Delays { server, ..usual }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    Nothing,
    /// An edit that sets this field to this JSON. The probe does the same work afterwards.
    Edit(&'static str, &'static str),
    /// An edit after which the probe does other work.
    OtherWork(&'static str, &'static str),
    Pause,
    Maintenance,
    Deploy,
    Gate,
    Outage,
    Restart,
    /// An edit, and then a crash before the next checkpoint.
    EditAndCrash,
    AgentJoins,
    AgentLeaves,
    AgentReplaced,
}

impl Event {
    pub(super) const ALL: [Self; 19] = [
        Self::Nothing,
        Self::Edit("labels", r#"{"team": "docs"}"#),
        Self::Edit("total_timeout", r#""40s""#),
        Self::Edit("headers", r#"{"x-key": "rotated"}"#),
        Self::Edit(
            "calls",
            r#"[{"name": "search", "expect": {"assert": [{"path": "$.content", "exists": true}]}}]"#,
        ),
        Self::OtherWork("url", r#""https://b.example/mcp""#),
        Self::OtherWork("era", r#""legacy""#),
        Self::OtherWork(
            "calls",
            r#"[{"name": "search", "arguments": {"query": "all"}}]"#,
        ),
        Self::OtherWork("family", r#""ipv4""#),
        Self::Pause,
        Self::Maintenance,
        Self::Deploy,
        Self::Gate,
        Self::Outage,
        Self::Restart,
        Self::EditAndCrash,
        Self::AgentJoins,
        Self::AgentLeaves,
        Self::AgentReplaced,
    ];
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Case {
    pub(super) shape: Shape,
    pub(super) event: Event,
    pub(super) event_at: i64,
    pub(super) interval: i64,
}

impl Case {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        let pairs = Shape::ALL
            .into_iter()
            .flat_map(|shape| Event::ALL.map(|event| (shape, event)));
        let timings = [
            (-MINUTE, 10),
            (5 * MINUTE, 10),
            (-MINUTE, 60),
            (5 * MINUTE, 60),
        ];
        pairs.flat_map(move |(shape, event)| {
            timings.map(|(event_at, interval)| Self {
                shape,
                event,
                event_at,
                interval,
            })
        })
    }

    /// Returns how long a small slowdown takes to become usual.
    pub(super) fn acceptance(self) -> i64 {
        (60 * self.interval).max(30 * MINUTE)
    }

    pub(super) fn end(self) -> i64 {
        self.acceptance() + 12 * MINUTE
    }
}
