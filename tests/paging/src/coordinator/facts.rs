//! Answers the tracker's questions from the truth and the verdicts.

use std::task::{Context, Poll, Waker};

use alerting::Preferences;
use alerting::{BlockedAddress, Diagnosis, Facts, MonitorState};
use api_types::Time;
use api_types::incidents::IncidentDeploy;
use assessment::{Access, Credential, access};
use incident::{Known, MonitorInfo};
use model::monitor::WarningKind;
use verdict::Transition;

use super::resources;
use super::verdicts::{self, AGENTS, Verdicts};
use crate::truth::{ISSUER, MONITOR_PREFIX, Monitor, Obstacle, Truth};
use crate::{Login, MINUTE, Ms};

/// The truth and the verdicts at one time.
pub(super) struct Moment<'a>(pub(super) &'a Truth, pub(super) &'a Verdicts, pub(super) Ms);

type Answer<T> = Result<Option<T>, ()>;

/// Runs a call of the tracker, which never waits for a [`Moment`].
pub(super) fn run(call: impl Future<Output = Result<(), ()>>) {
    let polled = std::pin::pin!(call).poll(&mut Context::from_waker(Waker::noop()));
    assert_eq!(polled, Poll::Ready(Ok(())));
}

fn index_of(monitor: &str) -> usize {
    let index = monitor.trim_start_matches(MONITOR_PREFIX).parse();
    index.expect("a monitor's name ends with its index")
}

pub(super) fn monitor_info(truth: &Truth, index: usize) -> MonitorInfo {
    let monitor = &truth.monitors[index];
    let host = if truth.shares_host { 0 } else { index };
    MonitorInfo {
        labels: resources::labels(monitor.team),
        server: format!("host{host}.example.com:443"),
        hosting: verdicts::hosting(truth, index),
        generation: monitor.generation,
        ..MonitorInfo::default()
    }
}

impl Moment<'_> {
    pub(super) fn access(&self, name: &str, current: &Transition, known: Known) -> Access {
        let past = self.1.transitions(index_of(name));
        let past = &past[past.partition_point(|it| it.at > current.at)..];
        let credential = credential(&self.0.monitors[index_of(name)], self.2);
        let mut access = access(current, past, credential, known.is_setup_mistake);
        if let Some(mut block) = BlockedAddress::at(current, past) {
            for (at, process, outcome) in &self.0.monitors[index_of(name)].probes {
                if block.periods.iter().any(|it| it.contains(at)) {
                    block.add(process, outcome);
                }
            }
            block.apply(&mut access);
        }
        access
    }
}

impl Facts<()> for Moment<'_> {
    fn now(&self) -> Ms {
        self.2
    }

    fn state(&self, name: &str) -> Option<MonitorState> {
        let monitor = &self.0.monitors[index_of(name)];
        Some(MonitorState {
            generation: monitor.generation,
            is_paused: monitor.is_paused,
            verdict: self.1.verdict(index_of(name))?,
        })
    }

    fn has_slo(&self, name: &str) -> bool {
        self.state(name).is_some()
    }

    fn location(&self, agent: &str) -> Option<(String, String)> {
        let known = AGENTS.iter().find(|it| it.0 == agent)?;
        Some((known.1.to_owned(), known.2.to_owned()))
    }

    fn monitor_count(&self, _agent: &str) -> Option<usize> {
        let monitors = self.0.monitors.iter();
        Some(monitors.filter(|monitor| monitor.is_probed()).count())
    }

    fn preferences(&self, name: &str) -> Preferences {
        let mut preferences = Preferences::default();
        if self.0.monitors[index_of(name)].obstacle == Some(Obstacle::IgnoredWarning) {
            preferences.ignore_warnings.insert(WarningKind::Certificate);
        }
        preferences
    }

    async fn monitor_info(&self, name: &str) -> Answer<MonitorInfo> {
        let state = self.state(name);
        Ok(state.map(|_| monitor_info(self.0, index_of(name))))
    }

    async fn latest_deploy(&self, name: &str, until: Ms) -> Answer<IncidentDeploy> {
        let (truth, index) = (self.0, index_of(name));
        let monitor = &truth.monitors[index];
        let version = monitor.deploys.iter().rposition(|at| *at <= until);
        Ok(version.map(|version| IncidentDeploy {
            id: (version * truth.monitors.len() + index) as u64,
            monitor: monitor.name.clone(),
            kind: "deploy".to_owned(),
            version: Some(format!("v{version}")),
            actor: None,
            url: None,
            at: Time::from_unix_ms(monitor.deploys[version]),
            sync: None,
            health: None,
        }))
    }

    async fn obstacles(&self, _: &str) -> Answer<String> {
        Ok(None)
    }

    async fn latest_transition(&self, name: &str) -> Answer<Transition> {
        Ok(self.1.transitions(index_of(name)).first().cloned())
    }

    async fn diagnose(&self, name: &str, current: &Transition, known: Known) -> Answer<Diagnosis> {
        let access = self.access(name, current, known);
        Ok(self.monitor_info(name).await?.map(|monitor| Diagnosis {
            monitor,
            access,
            cause: None,
            issuer: Some(ISSUER.to_owned()),
            era: Some(model::Era::Modern),
            failed_addresses: Vec::new(),
            address_change: None,
            interval: self.0.interval(),
        }))
    }
}

/// Returns what the checks of a monitor's token endpoint show. They need a minute to be sure.
pub(super) fn credential(monitor: &Monitor, now: Ms) -> Credential {
    match monitor.issuer_down_since {
        Some(since) if now >= since + MINUTE => Credential::IssuerDown {
            since,
            detail: None,
        },
        _ if monitor.obstacle == Some(Obstacle::EndedLogin) => Credential::LoginEnded {
            detail: "invalid_grant".to_owned(),
            url: None,
            is_revoked: true,
        },
        _ if monitor.obstacle == Some(Obstacle::RejectedCredential) => Credential::Stored,
        _ if monitor.login == Login::Tokens => Credential::Renewable,
        _ => Credential::Absent,
    }
}
