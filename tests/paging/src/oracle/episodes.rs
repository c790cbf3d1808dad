//! Checks the start, the duration and the end of each outage that stands alone, and counts warnings.

use std::collections::BTreeSet;

use super::watch::detection;
use super::{Oracle, Promise, Violation, has_lasted};
use crate::destinations::{Content, Notice};
use crate::history::{Channel, Destination, Target};
use crate::truth::{Link, Truth};
use crate::{MINUTE, Ms, SECOND};

/// An outage that follows another problem within this time can share its alert.
const APART: Ms = 25 * MINUTE;
/// How long a recovery may take to settle and to be sent.
const SETTLING: Ms = 2 * MINUTE;
/// Failures by chance can pause for long enough to warn again, at most this often.
const CHANCE: Ms = 10 * MINUTE;

#[derive(Debug, Default)]
pub(super) struct Episodes {
    outage: Option<Outage>,
    /// The server's behaviour, and whether it blocks an agent, is disallowed or is in maintenance.
    state: Option<(Target, [bool; 3])>,
    /// The monitor's generation, the connected agents, and the times of the latest actions of people.
    surroundings: [u64; 5],
    /// When anything but a healthy server in a steady mesh was last seen.
    unsettled_at: Ms,
    /// The number of warnings that are justified, and when it last grew.
    causes: (usize, Ms),
    warnings: BTreeSet<Option<u64>>,
}

/// An outage that every agent could see from its start.
#[derive(Debug, Clone, Copy)]
struct Outage {
    start: Ms,
    end: Option<Ms>,
    /// Whether the chat has had its alert.
    is_told: bool,
}

const fn is_down(target: Target) -> bool {
    matches!(
        target,
        Target::Stopped | Target::Hanging | Target::Erroring | Target::Unavailable
    )
}

/// Reads a duration such as `after 5 min 40 s)`.
fn stated_duration(headline: &str) -> Option<Ms> {
    let words = Vec::from_iter(
        headline
            .rsplit_once(" after ")?
            .1
            .trim_end_matches(')')
            .split(' '),
    );
    let unit = |word| match word {
        "s" => Some(SECOND),
        "min" => Some(MINUTE),
        "h" => Some(60 * MINUTE),
        _ => None,
    };
    words
        .chunks(2)
        .map(|it| Some(it[0].parse::<Ms>().ok()? * unit(*it.get(1)?)?))
        .sum()
}

impl Oracle {
    pub(super) fn update_episodes(&mut self, truth: &Truth, now: Ms) {
        let connected = truth
            .agents
            .iter()
            .filter(|it| **it == Link::Connected)
            .count();
        let has_chat = truth
            .destination(Channel::Chat)
            .is_some_and(|it| self.reachable_since(it) <= now);
        for (index, (monitor, own)) in truth.watched().iter().zip(&mut self.episodes).enumerate() {
            let (watch, target) = (&self.watches[index], monitor.target);
            let state = (
                target,
                [
                    monitor.is_blocked,
                    monitor.is_disallowed,
                    monitor.in_maintenance,
                ],
            );
            let surroundings = [
                monitor.generation,
                connected as u64,
                self.configured_at,
                watch.resolved_at,
                monitor.flaw_since,
            ];
            let before = own.state.replace(state);
            let has_moved = std::mem::replace(&mut own.surroundings, surroundings) != surroundings
                && before.is_some();
            let is_by_chance = matches!(
                target,
                Target::Failing(_) | Target::Refusing(_) | Target::LegacyFailing(..100)
            );
            if has_moved
                || before != Some(state) && !(before.is_none() && monitor.can_succeed())
                || is_by_chance && now > own.causes.1 + CHANCE
            {
                own.causes = (own.causes.0 + 1, now);
            }
            // A monitor at the same hosting provider can join the incident, and keep it open.
            let mut others = self.watches.iter().enumerate().filter(|it| it.0 != index);
            let is_alone = others.all(|(_, it)| it.harmed_at + APART < now);
            let is_plain = is_alone
                && has_chat
                && !has_moved
                && connected == truth.agents.len()
                && monitor.is_probed()
                && !monitor.is_blocked
                && !monitor.is_disallowed;
            let is_served = target.serves()
                || target == Target::Slow
                || target == Target::Regional && connected > 1;
            own.outage = match own.outage {
                _ if !is_plain => None,
                None if is_down(target) && now > own.unsettled_at + APART => Some(Outage {
                    start: now,
                    end: None,
                    is_told: false,
                }),
                Some(_) if monitor.in_maintenance && !is_down(target) => None,
                Some(it) if before.map(|it| it.0) == Some(target) => Some(it),
                Some(it) if is_served && it.end.is_none() => Some(Outage {
                    end: Some(now),
                    ..it
                }),
                Some(_) | None => None,
            };
            if target != Target::Healthy || !is_plain {
                own.unsettled_at = now;
            }
        }
    }

    pub(super) fn check_episode(
        &mut self,
        truth: &Truth,
        destination: Destination,
        notice: &Notice,
        now: Ms,
    ) -> Result<(), Violation> {
        let (content, ending) = match notice {
            Notice::Notified(it) => (it, None),
            Notice::Closed(it, headline) => (&it.content, Some(headline.as_str())),
        };
        if self.watches.is_empty() || content.monitors.count_ones() != 1 || content.is_about_slo() {
            return Ok(());
        }
        let own = &mut self.episodes[content.monitors.trailing_zeros() as usize];
        let is_chat = truth.destination(Channel::Chat) == Some(destination);
        let Some((promise, rule)) = own.check(truth, content, ending, is_chat) else {
            return Ok(());
        };
        Err(self.violation(
            promise,
            rule,
            ending.unwrap_or(&content.headline).to_owned(),
            now,
        ))
    }

    pub(super) fn check_endings(&self, truth: &Truth, now: Ms) -> Result<(), Violation> {
        let is_late = |it: Outage| {
            it.is_told
                && it
                    .end
                    .is_some_and(|end| has_lasted(end, detection(truth) + SETTLING, now))
        };
        let Some(index) = self
            .episodes
            .iter()
            .position(|it| it.outage.is_some_and(is_late))
        else {
            return Ok(());
        };
        let rule = "the chat is not told that an outage is over";
        Err(self.violation(
            Promise::ClosedWhereOpened,
            rule,
            truth.monitors[index].name.clone(),
            now,
        ))
    }
}

impl Episodes {
    fn check(
        &mut self,
        truth: &Truth,
        content: &Content,
        ending: Option<&str>,
        is_chat: bool,
    ) -> Option<(Promise, &'static str)> {
        if is_chat && ending.is_none() && content.headline.starts_with("WARNING") {
            self.warnings.insert(content.incident);
            return (self.warnings.len() > self.causes.0)
                .then_some((Promise::NoNoise, "there are more warnings than causes"));
        }
        let outage = self.outage.as_mut().filter(|_| content.is_critical)?;
        let Some(headline) = ending else {
            outage.is_told |= is_chat;
            let is_wrong = !(outage.start - SECOND..=outage.start + truth.interval() + SECOND)
                .contains(&content.start?);
            return is_wrong.then_some((
                Promise::WorseIsAnnounced,
                "an outage does not start with its first failed probe",
            ));
        };
        let outage = self.outage.take_if(|_| is_chat)?;
        let lasted = outage.end? - outage.start;
        // A long duration is stated in whole minutes.
        let least = lasted
            .saturating_sub(truth.interval() + if lasted < 10 * MINUTE { SECOND } else { MINUTE });
        let is_right = stated_duration(headline)
            .is_some_and(|it| (least..=lasted + detection(truth)).contains(&it));
        (!is_right).then_some((
            Promise::ResolvedMeansRecovered,
            "a resolution misstates the duration of its outage",
        ))
    }
}
