//! Follows one monitor's real problems, and who has taken responsibility for them.

mod condition;

use condition::condition;
pub(super) use condition::{Condition, Scope};

use super::{has_lasted, is_escalated, is_fallback, is_routed};
use crate::history::{Channel, Destination, Login, Target};
use crate::truth::{Link, MAX_PROBE_GAP, PROBE_TIMEOUT, SHORT_RESTART, Truth};
use crate::{MINUTE, Ms, SECOND};

/// How long the mesh may take to notice that agents have left, and to let their votes expire.
const MESH_CHANGE: Ms = 2 * MINUTE;

/// How long the last success of an agent that has left still shows that the failures of the others
/// are regional. Those agents see no change when the server stops.
const REGIONAL_MEMORY: Ms = 5 * MINUTE;

/// A failure within this time after a recovery comes "just after" it, so the first alert may still
/// stand for it.
const JUST_AFTER: Ms = 2 * MINUTE;

/// How long the alert of a server that has failed repeatedly may stay open to limit noise. This
/// excuses no silence after an acknowledgement or a deploy.
pub(super) const FLAP_HOLD: Ms = 10 * MINUTE;

/// How long a server that fails a share of its probes may take to alert.
pub(super) const SHARE_DETECTION: Ms = 5 * MINUTE;

/// An agent that has been absent for this long no longer raises the quorum.
pub(super) const DEPARTURE: Ms = 5 * MINUTE;

/// Failures that are less than this far apart are repeated failures.
const REPEAT_WINDOW: Ms = 7 * MINUTE;

/// What is owed to one channel for one monitor.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Duty {
    /// The destination to which an outage is routed at once, and since when.
    pub(super) route: Option<(Destination, Ms)>,
    /// When the responsible person acknowledged the present problem.
    pub(super) acknowledged_at: Option<Ms>,
    /// When an alert was last both due and present, if nothing since then may close it.
    pub(super) held_at: Option<Ms>,
    /// Since when a check has failed. Messages about one change do not arrive all at once.
    pub(super) unmet_since: Option<Ms>,
}

#[derive(Debug, Default)]
pub(super) struct Watch {
    pub(super) condition: Condition,
    /// Since when Parallax has been able to see the condition. `Ms::MAX` while it cannot.
    pub(super) visible_since: Ms,
    /// The widest scope of the present problem, and when the problem reached it.
    pub(super) scope: Scope,
    pub(super) widened_at: Ms,
    /// The widest scope of the latest problem, even if it is over.
    last_scope: Scope,
    pub(super) snoozed_until: Ms,
    /// The scope and the end of that snooze. A wider failure that Parallax never saw leaves it in force.
    pub(super) snoozed: (Scope, Ms),
    /// When a person last resolved an incident of the monitor.
    pub(super) resolved_at: Ms,
    /// When the monitor was last probed, and last not probed.
    pub(super) probed_at: Ms,
    pub(super) unprobed_at: Ms,
    pub(super) duties: [Duty; 4],
    /// When any route last led to each destination.
    pub(super) routed_at: [Ms; Destination::COUNT],
    /// When each destination last paged for the monitor.
    pub(super) paged_at: [Ms; Destination::COUNT],
    /// The start of the latest recovery that each destination has been told about.
    pub(super) recovered_at: [Ms; Destination::COUNT],
    /// When the condition began.
    pub(super) since: Ms,
    /// When a failure that could open an incident was last seen, and last followed such a failure.
    failed_at: Ms,
    pub(super) flapped_at: Ms,
    is_repeated: bool,
    /// Whether Parallax must have seen the server healthy, so that it knows the usual answer.
    pub(super) has_worked: bool,
    /// Whether the author of the latest snooze had seen the server flap.
    is_flap_snoozed: bool,
    /// When the server last failed a share of its probes, or was slow.
    pub(super) unsteady_at: Ms,
    /// The monitor's generation and the connected agents, as bits.
    view: (u64, u8),
    /// Until when an earlier change can delay the verdict.
    obscured_until: Ms,
    /// Whether the first agent has been unable to connect since a regional fault.
    pub(super) is_cut_off: bool,
    /// Whether other agents have been served during the present block, which tells it from a lockout.
    is_block_known: bool,
    /// When the server last failed for one region, or blocked its agent.
    pub(super) regional_at: Ms,
    /// When users last had a problem. 0 for never.
    pub(super) harmed_at: Ms,
    /// When the first agent last had a fault that was not yet known to be its own.
    pub(super) unexplained_at: Ms,
    /// The server's behaviour, and since when it has had it.
    target: Option<Target>,
    pub(super) target_since: Ms,
}

/// Returns how long Parallax may take to reach a verdict and to send it.
pub(super) const fn detection(truth: &Truth) -> Ms {
    truth.interval() + PROBE_TIMEOUT + 30 * SECOND
}

/// Returns how much longer than an outage a lockout may take to show. Agents must not probe more often
/// after a 429, so that takes three scheduled probes.
const fn time_to_confirm_lockout(truth: &Truth, target: Target) -> Ms {
    30 * SECOND
        + if matches!(target, Target::LockedOut(429)) {
            2 * truth.interval()
        } else {
            0
        }
}

/// Returns whether enough agents are connected to confirm an outage: three, or any of a fleet of at
/// most three. Agents that have been absent for `departure` are not part of the fleet.
pub(super) fn can_confirm_after(truth: &Truth, departure: Ms) -> bool {
    let connected = truth.agents.iter().filter(|it| **it == Link::Connected);
    let departed = truth.absences.iter().filter(|it| **it > departure).count();
    connected.count()
        >= if truth.agents.len() - departed <= 3 {
            1
        } else {
            3
        }
}

pub(super) fn can_confirm(truth: &Truth) -> bool {
    can_confirm_after(truth, DEPARTURE)
}

impl Watch {
    pub(super) fn update(&mut self, truth: &Truth, index: usize, now: Ms) {
        let monitor = &truth.monitors[index];
        let links = truth.agents.iter().rev();
        let connected = links.fold(0, |all, link| all << 1 | u8::from(*link == Link::Connected));
        if self.is_over(truth, index, now) || !monitor.is_probed() {
            (self.scope, self.snoozed) = Default::default();
        }

        self.has_worked = monitor.exists
            && (self.has_worked || self.probed_at > 0 && self.has_recovered(truth, 0, now));
        let is_lockout = matches!(monitor.target, Target::LockedOut(_));
        let condition = if is_lockout && !self.has_worked {
            Condition::Impaired(Scope::Server)
        } else {
            condition(monitor.target, connected)
        };
        let condition = match condition {
            Condition::Healthy if monitor.is_blocked => Condition::Impaired(Scope::Nothing),
            Condition::Healthy | Condition::Down(_) | Condition::Impaired(_) => condition,
        };
        if condition != self.condition {
            let is_forgotten =
                self.has_recovered(truth, REPEAT_WINDOW, now) && !self.is_flapping(truth, now);
            self.is_repeated = self.failed_at > 0 && !is_forgotten;
            (self.condition, self.since, self.visible_since) = (condition, now, Ms::MAX);
        }
        self.update_flaps(monitor.target, now);
        if let Condition::Down(scope) | Condition::Impaired(scope) = condition
            && scope > self.scope
            && monitor.is_probed()
        {
            (self.scope, self.widened_at, self.snoozed_until) = (scope, now, 0);
            self.last_scope = scope;
            for duty in &mut self.duties {
                duty.acknowledged_at = None;
            }
        }

        self.update_target(monitor.target, monitor.login == Login::Tokens, now);
        if matches!(monitor.target, Target::Failing(_)) && self.target_since == now {
            self.visible_since = Ms::MAX;
        }
        self.update_visibility(truth, index, connected, now);
        self.update_routes(truth, index, now);
    }

    fn update_visibility(&mut self, truth: &Truth, index: usize, connected: u8, now: Ms) {
        let monitor = &truth.monitors[index];
        let is_lockout = matches!(monitor.target, Target::LockedOut(_));
        if monitor.target == Target::Regional || monitor.is_blocked {
            self.regional_at = now;
        }
        // An agent that never reached the server sees no change when it stops.
        self.is_cut_off = monitor.target == Target::Regional
            || self.is_cut_off && matches!(monitor.target, Target::Stopped);
        let is_served = monitor.target == Target::Healthy
            && connected & 1 == 1
            && connected > 1
            && has_lasted(
                self.visible_since.max(self.target_since),
                5 * truth.interval() + MINUTE,
                now,
            );
        self.is_block_known = monitor.is_blocked && (self.is_block_known || is_served);
        if self.regional_at == now && !self.is_block_known {
            self.unexplained_at = now;
        }
        if monitor.is_blocked && connected == 1 && !self.is_block_known {
            self.harmed_at = now;
        }
        let is_blind = monitor.is_disallowed
            || connected == 1 && truth.agents.len() > 1 && (monitor.is_blocked || self.is_cut_off);
        let is_visible =
            !is_blind && monitor.is_probed() && !monitor.in_maintenance && can_confirm(truth);
        if (is_lockout || monitor.target == Target::LoginFailing)
            && (self.target_since == now || !is_visible)
        {
            self.obscured_until = self
                .obscured_until
                .max(now + time_to_confirm_lockout(truth, monitor.target));
        }
        if monitor.target == Target::RateLimiting {
            // Each agent can pause by itself, and then be asked to pause for the others.
            let pause = (2 * truth.retry_after).min(MAX_PROBE_GAP);
            self.obscured_until = self.obscured_until.max(now + pause);
        }
        let before = std::mem::replace(&mut self.view, (monitor.generation, connected));
        if before.1 & !connected != 0 && truth.is_running {
            self.obscured_until = self
                .obscured_until
                .max((now + MESH_CHANGE).max(self.regional_at + REGIONAL_MEMORY));
        }
        self.visible_since = match is_visible && now >= self.obscured_until {
            true if before == self.view => self.visible_since.min(now),
            true => now,
            false => Ms::MAX,
        };
        if monitor.is_probed() {
            self.probed_at = now;
        } else {
            self.unprobed_at = now;
        }
    }

    pub(super) fn is_snoozed(&self, now: Ms) -> bool {
        let (Condition::Down(scope) | Condition::Impaired(scope)) = self.condition else {
            return false;
        };
        now < self.snoozed_until || scope <= self.snoozed.0 && now < self.snoozed.1
    }

    pub(super) fn has_recovered(&self, truth: &Truth, duration: Ms, now: Ms) -> bool {
        self.condition == Condition::Healthy
            && has_lasted(self.visible_since, duration + detection(truth), now)
    }

    /// Returns whether the alert may still be held open for a further flap.
    pub(super) fn is_flapping(&self, truth: &Truth, now: Ms) -> bool {
        self.flapped_at > 0
            && self.flapped_at == self.failed_at
            && !self.has_recovered(truth, FLAP_HOLD + MINUTE, now)
    }

    /// Returns whether a further failure would have to notify a person again.
    fn is_over(&self, truth: &Truth, index: usize, now: Ms) -> bool {
        // A later page has already ended an acknowledgement or a snooze.
        let paged_at = self.paged_at[..Destination::Slack(0).index()]
            .iter()
            .max()
            .copied();
        let is_snoozed = now < self.snoozed_until && Some(self.resolved_at) >= paged_at;
        let is_silenced = is_snoozed || self.duties.iter().any(|it| it.acknowledged_at >= paged_at);
        if is_snoozed && self.is_flap_snoozed && self.is_flapping(truth, now) {
            return false;
        }
        let deploy = truth.monitors[index].deploys.last();
        deploy.is_some_and(|at| self.has_recovered(truth, 0, *at))
            || self.has_recovered(truth, JUST_AFTER, now)
                && (is_silenced || !self.is_flapping(truth, now))
    }

    fn update_flaps(&mut self, target: Target, now: Ms) {
        let is_by_chance = matches!(target, Target::Failing(_));
        let is_unproven = self.unsteady_at >= self.since && self.condition != Condition::Healthy;
        if is_by_chance
            || is_unproven
            || matches!(
                target,
                Target::Slow | Target::Refusing(_) | Target::LegacyFailing(..100)
            )
        {
            self.unsteady_at = now;
        }
        if self.condition != Condition::Healthy && now > self.since + SHORT_RESTART * SECOND {
            self.failed_at = now;
            self.is_repeated |= is_by_chance;
            if self.is_repeated {
                self.flapped_at = now;
            }
        }
    }

    fn update_target(&mut self, target: Target, has_tokens: bool, now: Ms) {
        let before = self.target.replace(target);
        if before != Some(target) {
            self.target_since = now;
            // A server and its token endpoint fail separately, so this can be a second failure.
            let has_lockout = [before, Some(target)]
                .iter()
                .any(|it| matches!(it, Some(Target::LockedOut(_))));
            self.is_repeated |= has_tokens && has_lockout && self.since < now;
        }
        if [before, Some(target)]
            .iter()
            .flatten()
            .any(|it| !it.serves() && !it.refuses())
        {
            self.harmed_at = now;
        }
    }

    fn update_routes(&mut self, truth: &Truth, index: usize, now: Ms) {
        let monitor = &truth.monitors[index];
        let mut is_rerouted = false;
        for (channel, duty) in Channel::ALL.into_iter().zip(&mut self.duties) {
            let destination = truth.destination(channel);
            let is_direct = is_routed(truth, index, channel) || is_fallback(truth, index, channel);
            if let Some(destination) = destination
                && (is_direct || is_escalated(truth, index, channel))
            {
                self.routed_at[destination.index()] = now;
            }
            let destination = destination.filter(|_| is_direct);
            if destination != duty.route.map(|(known, _)| known) {
                (duty.route, duty.held_at) = (destination.map(|it| (it, now)), None);
                is_rerouted = true;
            }
        }
        // New routes can replace an alert, and maintenance withholds the replacement until it ends.
        let is_released = !monitor.is_probed() || (is_rerouted && monitor.in_maintenance);
        for duty in &mut self.duties {
            if is_released || duty.held_at < Some(monitor.succeeded_at) {
                duty.held_at = None;
            }
        }
    }

    /// Records an acknowledgement for the channels that the monitor is routed to now.
    pub(super) fn acknowledge(&mut self, truth: &Truth, index: usize, now: Ms) {
        for (channel, duty) in Channel::ALL.into_iter().zip(&mut self.duties) {
            if duty.route.is_some() || is_escalated(truth, index, channel) {
                duty.acknowledged_at = Some(now);
            }
        }
    }

    pub(super) fn snooze(&mut self, until: Ms, now: Ms) {
        // Closing an incident in which the monitor has recovered does not shorten its own snooze.
        let until = if self.condition == Condition::Healthy {
            until.max(self.snoozed_until)
        } else {
            until
        };
        (self.snoozed_until, self.resolved_at) = (until, now);
        self.is_flap_snoozed = self.flapped_at == self.failed_at;
        if self.is_flap_snoozed {
            self.scope = self.last_scope;
        }
        self.snoozed = (self.scope, until);
        for duty in &mut self.duties {
            (duty.acknowledged_at, duty.held_at) = (None, None);
        }
    }
}
