//! Gives the engine what a scan has found. Pauses, maintenance and limits are applied here, for every
//! kind of problem.

use std::collections::{BTreeSet, HashMap};
use std::mem::discriminant;

use assessment::Concern;
use incident::{Ms, Observation, Signal, Subject, Topic, Update};

use crate::detectors::Detection;
use crate::facts::{Facts, silence, suspected_edit};
use crate::findings::Findings;
use crate::tracker::Tracker;

/// Maximum number of network findings that one scan reports.
const MAX_NEW_FINDINGS: usize = 256;
/// Maximum number of monitors without evidence that one scan reports.
pub(crate) const MAX_NEW_GAPS: usize = 512;
/// How many of those get their obstacles and their deploy, which need further reads.
pub(crate) const MAX_DETAILED_GAPS: usize = 32;

/// Returns how many problems of a concern one scan reports. Each needs reads of the store, during
/// which no outage can page. Later scans report the others.
const fn limit(concern: Option<Concern>) -> usize {
    match concern {
        Some(Concern::Network(_) | Concern::AgentNetwork) => MAX_NEW_FINDINGS,
        Some(Concern::Gap) => MAX_NEW_GAPS,
        Some(_) | None => usize::MAX,
    }
}

impl Tracker {
    pub(crate) async fn report<E>(
        &mut self,
        facts: &impl Facts<E>,
        findings: Findings,
    ) -> Result<(), E> {
        let now = facts.now();
        let is_cut_off = findings.is_coordinator_cut;
        let found = self.detect(facts, findings).into_iter();
        let silenced = found
            .map(|detection| self.apply_ignored(facts, detection))
            .map(|detection| self.apply_silence(facts, detection));
        let mut news = Vec::from_iter(silenced.filter(|detection| detection.is_news));
        news.sort_by(|left, right| Phase::of(&left.update).cmp(&Phase::of(&right.update)));

        let mut counts = HashMap::new();
        for detection in news {
            let concern = Topic::of(detection.subject()).concern();
            let mut update = detection.update;
            if update.observation.condition().is_some() {
                let count = counts
                    .entry(concern.as_ref().map(discriminant))
                    .or_insert(0);
                *count += 1;
                let is_detailed = concern != Some(Concern::Gap) || *count <= MAX_DETAILED_GAPS;
                if *count > limit(concern)
                    || !add_context(facts, &mut update, is_detailed, is_cut_off).await?
                {
                    continue;
                }
            } else if concern == Some(Concern::Slo) && update.observation.signal == Signal::Deleted
            {
                "The monitor was deleted, or no SLO selects it any more"
                    .clone_into(&mut update.observation.text);
            }

            self.handle_detected(facts, update, now);
        }
        Ok(())
    }

    /// Returns the state of each subject that the scan or the engine knows.
    fn detect<E>(&mut self, facts: &impl Facts<E>, mut findings: Findings) -> Vec<Detection> {
        let mut detections = self.detectors.detect(&findings.inputs, &self.engine, facts);

        self.renew_figures(&detections, facts.now());

        let detected = BTreeSet::from_iter(detections.iter().map(Detection::subject));
        for subject in self.engine.subjects() {
            if !detected.contains(&subject) {
                self.add_known(facts, &mut findings, subject);
            }
        }

        let now = facts.now();
        for (subject, signal) in findings.signals {
            let at = if let Signal::Failing(condition) = &signal {
                condition.since
            } else {
                now
            };
            detections.push(Detection::new(&self.engine, subject, signal, at));
        }
        detections
    }

    /// Gives open warnings about the network their latest measurements.
    fn renew_figures(&mut self, detections: &[Detection], now: Ms) {
        for detection in detections.iter().filter(|detection| !detection.is_news) {
            let subject = detection.subject();
            if Topic::of(subject)
                .concern()
                .is_some_and(Concern::is_network)
                && let Some(condition) = detection.update.observation.condition()
            {
                self.engine
                    .restate(subject, &condition.details.summary, now);
                let facts = detection.update.facts.as_ref();
                let is_recovering = facts.is_some_and(|facts| facts.is_recovering);
                self.engine.set_recovering(subject, is_recovering, now);
            }
        }
    }

    /// Gives a signal to a subject that the engine knows and no detector has reported.
    fn add_known<E>(&self, facts: &impl Facts<E>, findings: &mut Findings, subject: Subject) {
        let topic = Topic::of(&subject);
        let is_scanned = findings.kinds.contains(&subject.kind)
            && !topic.is(Concern::Anomaly)
            && !findings.skipped.contains(&subject);
        let absent = match topic {
            _ if !is_scanned => Signal::Unknown,
            // The monitor has not recovered: its SLO was deleted or no longer selects it.
            Topic::Monitor(name, Concern::Slo) if !facts.has_slo(name) => Signal::Deleted,
            // The verdict does not show whether evidence has returned.
            Topic::Monitor(name, Concern::Gap) if silence(facts, name) == Some(Signal::Muted) => {
                Signal::Muted
            }
            Topic::Monitor(..) | Topic::MeshPart(_) => Signal::Clear,
        };

        // A gap that is not due keeps an alert open, but must not open one that release 0.5.0 left pending.
        let is_pending_gap =
            is_scanned && topic.is(Concern::Gap) && self.engine.reason(&subject).is_none();
        let signal = findings.signals.entry(subject).or_insert(absent);
        if is_pending_gap && *signal == Signal::Unknown {
            *signal = Signal::Clear;
        }
    }

    /// Replaces the state of a monitor that is deleted or paused, and the problem of one in maintenance.
    fn apply_silence<E>(&self, facts: &impl Facts<E>, detection: Detection) -> Detection {
        let seen = &detection.update.observation;
        let monitor = seen.subject.monitor();
        match monitor.and_then(|name| silence(facts, name)) {
            Some(Signal::Muted) if seen.condition().is_none() => detection,
            Some(signal) => Detection::new(&self.engine, seen.subject.clone(), signal, facts.now()),
            None => detection,
        }
    }
}

/// The order of a scan's updates. A finding that replaces a recovered one supplies the incident's
/// evidence, and one that replaces a paused monitor keeps the incident open.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Phase<'a> {
    FindingEnds,
    Finding,
    Closure,
    Other(&'a Subject),
}

impl<'a> Phase<'a> {
    fn of(update: &'a Update) -> Self {
        let seen = &update.observation;
        let is_finding = Topic::of(&seen.subject).symptom().is_some();
        if is_finding && matches!(seen.signal, Signal::Clear | Signal::Muted) {
            Self::FindingEnds
        } else if is_finding && seen.condition().is_some() {
            Self::Finding
        } else if update.closure.is_some() {
            Self::Closure
        } else {
            Self::Other(&seen.subject)
        }
    }
}

/// Adds the monitor, its deploy and its edit to a problem. Returns `false` if the monitor was just deleted,
/// or if errors in results have not outlasted its span.
async fn add_context<E>(
    facts: &impl Facts<E>,
    update: &mut Update,
    is_detailed: bool,
    is_coordinator_cut: bool,
) -> Result<bool, E> {
    let Observation {
        subject,
        signal,
        text,
        deploy,
        monitor,
        ..
    } = &mut update.observation;
    let (Topic::Monitor(name, concern), Signal::Failing(condition)) = (Topic::of(subject), signal)
    else {
        return Ok(true);
    };

    if concern == Concern::ErrorResults && facts.now() < condition.since + facts.span(name).await? {
        return Ok(false);
    }

    // Advice about single agents would contradict that about the coordinator.
    if concern == Concern::Gap && !is_coordinator_cut {
        let obstacles = if is_detailed {
            facts.obstacles(name).await?
        } else {
            None
        };
        let obstacles = obstacles
            .as_deref()
            .unwrap_or("`parallax status` shows the cause");
        *text = format!("{text}. {obstacles}");
        condition.details.summary.clone_from(text);
    }
    if is_detailed {
        *deploy = facts.latest_deploy(name, facts.now()).await?;
    }
    if let Some(member) = &mut update.facts
        && member.expires_at.is_none()
    {
        member.edit = suspected_edit(facts, name, condition.since).await;
    }

    *monitor = facts.monitor_info(name).await?;
    Ok(monitor.is_some())
}
