//! Plays a story of the table of pairs, and records what people were told.

use api_types::{Availability, Outage};

use super::{Event, TICK, World};
use crate::destinations::{Content, Notice, Service};
use crate::history::{Destination, History, Setup, Step, Target};
use crate::hosts::{Breakage, Trouble};
use crate::public::Uptime;
use crate::truth::Obstacle;
use crate::{Ms, SECOND, START};

/// One thing that happens in a story. Unless it names a monitor, it is about the first.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Act {
    Step(Step),
    /// An agent gets a trouble.
    Trouble(usize, Trouble),
    /// The server cannot be reached any more.
    Break(Breakage),
    Repair,
    Obstruct(Obstacle),
    /// The monitor gets a span of this many seconds.
    Span(u64),
    /// All monitors watch one host.
    ShareHost,
    /// The monitor's URL is `http`.
    PlainHttp,
}

/// A message about the first monitor. Times are seconds since the start of the story.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) at: u64,
    pub(crate) content: Content,
}

/// What people were told about the first monitor.
#[derive(Debug, Clone, Default)]
pub(crate) struct Account {
    /// Each message that put its outage into a critical alert which nobody had acknowledged.
    pub(crate) pages: Vec<Message>,
    /// The chat's alerts, each with the time at which it ended and the headline of that message.
    pub(crate) alerts: Vec<(Message, Option<(u64, String)>)>,
    /// The outages and the figures in its report.
    pub(crate) outages: Vec<Outage>,
    pub(crate) availability: Option<Availability>,
    /// Its history on the public page.
    pub(crate) uptime: Option<Uptime>,
    /// The seconds that each incident on the public page has lasted.
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "only the stories in tests read it")
    )]
    pub(crate) public_durations: Vec<u64>,
    pub(crate) trace: Vec<String>,
}

fn is_about_first(content: &Content) -> bool {
    (content.monitors | content.unseen) & 1 == 1
}

impl Account {
    /// Reads what the team's pager and the chat have received.
    pub(super) fn read(&mut self, services: &mut [Service], now: Ms) {
        let at = (now - START) / SECOND;
        let message = |content| Message { at, content };

        let pager = &mut services[Destination::PagerDuty(0).index()];
        let mut news = Vec::new();
        for notice in pager.notices.drain(..) {
            if let Notice::Notified(content) = notice {
                news.push(content);
            }
        }
        for alert in &mut pager.alerts {
            let updates = std::mem::take(&mut alert.updates);
            if !alert.is_acknowledged && alert.silenced_at.is_none() {
                news.extend(updates);
            }
        }
        news.retain(|content| content.is_critical && content.monitors & 1 == 1);
        self.pages.extend(news.into_iter().map(message));

        for notice in services[Destination::Slack(0).index()].notices.drain(..) {
            match notice {
                Notice::Notified(content) if is_about_first(&content) => {
                    self.alerts.push((message(content), None));
                }
                Notice::Notified(_) => {}
                Notice::Closed(alert, headline) => {
                    for (opening, end) in &mut self.alerts {
                        if opening.content.incident == alert.content.incident {
                            end.get_or_insert((at, headline.clone()));
                        }
                    }
                }
            }
        }
    }
}

/// Plays acts, each at its second, until the second `end`.
pub(crate) fn tell(setup: Setup, acts: &[(u64, Act)], end: u64, is_traced: bool) -> Account {
    let history = History {
        setup,
        steps: Vec::new(),
    };
    let mut world = World::new(&history, is_traced.then(Vec::new));
    world.account = Some(Account::default());

    let mut acts = acts.to_vec();
    acts.sort_by_key(|(second, _)| *second);
    for (second, act) in acts {
        world.advance_to(second);
        world.coordinator.note(world.now, || format!("ACT {act:?}"));
        world.act(act);
        world.settle().expect("no oracle checks a story");
    }
    world.advance_to(end);

    world.coordinator.poll_page(world.now);
    let name = &world.truth.monitors[0].name;
    let (outages, availability) = world.coordinator.report(name, world.now);
    Account {
        outages,
        availability: Some(availability),
        uptime: world.coordinator.figures(world.now).0.first().copied(),
        public_durations: world.coordinator.public_durations(world.now),
        trace: world.coordinator.log.unwrap_or_default(),
        ..world.account.unwrap_or_default()
    }
}

impl World {
    fn advance_to(&mut self, second: u64) {
        let duration = START + second * SECOND - self.now;
        self.advance(duration).expect("no oracle checks a story");
    }

    pub(super) fn tick_story(&mut self) {
        self.schedule(TICK, Event::Tick);
        if self.truth.is_running {
            self.coordinator.tick(&self.truth, self.now);
            self.coordinator.track_gaps(self.now);
        }
    }

    fn step(&mut self, step: Step) {
        self.change(step).expect("a story has no gates");
    }

    fn act(&mut self, act: Act) {
        match act {
            Act::Step(step) => self.step(step),
            Act::Trouble(agent, trouble) => self.start_trouble(agent, trouble),
            Act::Break(breakage) => {
                self.truth.monitors[0].breakage = Some(breakage);
                self.set_target(0, Target::Stopped);
                self.set_uplink(breakage != Breakage::SiteCutOff);
            }
            Act::Repair => {
                self.truth.monitors[0].breakage = None;
                self.set_target(0, Target::Healthy);
                self.set_uplink(true);
            }
            Act::Obstruct(obstacle) => self.truth.monitors[0].obstacle = Some(obstacle),
            Act::Span(seconds) => {
                self.truth.monitors[0].span = seconds * SECOND;
                self.step(Step::Edit(0));
            }
            Act::PlainHttp => self.truth.monitors[0].has_tls = false,
            Act::ShareHost => self.truth.shares_host = true,
        }
    }

    fn start_trouble(&mut self, agent: usize, trouble: Trouble) {
        self.truth.hosts[agent].trouble = Some(trouble);
        if trouble == Trouble::Stopped {
            self.step(Step::StopAgent(agent));
        } else if trouble == Trouble::Disconnected {
            self.step(Step::Disconnect(agent));
        } else if trouble == Trouble::Quarantined {
            self.coordinator.quarantine(agent, self.now);
        }
    }

    /// Connects or disconnects the agents in the server's own network.
    fn set_uplink(&mut self, works: bool) {
        for agent in 0..self.truth.agents.len() {
            let host = &mut self.truth.hosts[agent];
            if !host.has(Trouble::Inside) || host.cut_off_since.is_none() == works {
                continue;
            }

            host.cut_off_since = (!works).then_some(self.now);
            self.step(if works {
                Step::Return(agent)
            } else {
                Step::Disconnect(agent)
            });
        }
    }
}
