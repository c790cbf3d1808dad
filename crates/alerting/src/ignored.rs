//! Applies a monitor's `ignore_warnings` and `ignore_tools` to every source of warnings, and closes
//! the warnings about approved tools.

use api_types::Time;
use api_types::member_facts::MonitorEdit;
use assessment::{Closure, Concern, Symptom};
use incident::{Ignorable, Ms, Signal, Subject, Topic, Update, edit_window};
use model::monitor::WarningKind;

use crate::detectors::{Detection, Inputs, ToolList};
use crate::facts::Facts;
use crate::tracker::Tracker;

/// Maximum number of warnings that one scan closes. Each can need reads of the store.
const MAX_CLOSURES: usize = 256;

fn is_ignored<E>(facts: &impl Facts<E>, subject: &Subject, problem: Ignorable) -> bool {
    let Some(name) = subject.monitor() else {
        return false;
    };
    let preferences = facts.preferences(name);
    let is_listed = |kind| preferences.ignore_warnings.contains(&kind);

    match problem {
        Ignorable::Warning(kind) => is_listed(kind),
        Ignorable::BlamedAddresses(family) => {
            is_listed(WarningKind::Addresses) || family.is_some_and(is_listed)
        }
        // The contract's own warning reports the tools that are not ignored.
        Ignorable::DegradedTools => {
            (is_listed(WarningKind::ToolChanges) || !preferences.tools.ignore_tools.is_empty())
                && !facts.rejects_tools(name)
        }
    }
}

fn reports_ignored<E>(facts: &impl Facts<E>, update: &Update) -> bool {
    let subject = &update.observation.subject;
    Ignorable::of(update).is_some_and(|problem| is_ignored(facts, subject, problem))
}

/// Removes the expiries that are ignored. A certificate and a credential share one warning, in
/// which the earlier one would hide the other.
fn remove_expiries<E>(facts: &impl Facts<E>, inputs: &mut Inputs) {
    for (name, expiries) in &mut inputs.expiries {
        let ignored = facts.preferences(name).ignore_warnings;
        if ignored.contains(&WarningKind::Certificate) {
            expiries.certificate = None;
        }
        if ignored.contains(&WarningKind::Credential) {
            expiries.credential = None;
        }
    }
}

impl Tracker {
    /// Closes the warnings about approved changes, before their detector reports a recovery.
    pub(crate) fn close_approved(&mut self, inputs: &Inputs, now: Ms) {
        for (name, list) in &inputs.contracts {
            if let Some((actor, approved_at)) = list.approval() {
                let subject = Topic::Monitor(name, Concern::Contract).subject();
                self.engine
                    .close_approved(&subject, actor, approved_at, now);
            }
        }
    }

    /// Closes the ignored warnings that the previous scan found, and looks for more. They wait for one
    /// scan, because the author of an edit is recorded after it takes effect.
    pub(crate) async fn review_ignored<E>(
        &mut self,
        facts: &impl Facts<E>,
        inputs: &mut Inputs,
    ) -> Result<(), E> {
        for (subject, problem) in std::mem::take(&mut self.closing)
            .into_iter()
            .take(MAX_CLOSURES)
        {
            if self.engine.open_warning(&subject) == Some(problem) {
                self.close_ignored(facts, &subject).await?;
            }
        }

        remove_expiries(facts, inputs);
        for subject in self.engine.subjects() {
            let has_ignored_tools = matches!(Topic::of(&subject), Topic::Monitor(name, Concern::Contract)
                if matches!(inputs.contracts.get(name), Some(ToolList::Ignored)));
            if let Some(problem) = self.engine.open_warning(&subject)
                && (has_ignored_tools || self.has_ignored_warning(facts, &subject))
            {
                self.closing.insert(subject, problem);
            }
        }

        self.engine
            .review_pending(|subject, problem| is_ignored(facts, subject, problem));
        Ok(())
    }

    async fn close_ignored<E>(
        &mut self,
        facts: &impl Facts<E>,
        subject: &Subject,
    ) -> Result<(), E> {
        let Topic::Monitor(name, concern) = Topic::of(subject) else {
            return Ok(());
        };
        let now = facts.now();
        let edit = facts
            .latest_edit(name, edit_window(now))
            .unwrap_or(MonitorEdit::new(Time::from_unix_ms(now), None));
        self.engine.close_ignored(subject, edit, now);

        if concern == Concern::Verdict
            && let Some((_, reading)) = self.read_latest(facts, name).await?
            && Ignorable::of(&reading.verdict).is_some()
        {
            self.handle_verdict(facts, reading.verdict, now);
        }
        Ok(())
    }

    fn has_ignored_warning<E>(&self, facts: &impl Facts<E>, subject: &Subject) -> bool {
        self.engine
            .open_warning(subject)
            .is_some_and(|problem| problem.kind().is_some() && is_ignored(facts, subject, problem))
    }

    /// Keeps a detection from opening an ignored warning, and from ending one as a recovery.
    pub(crate) fn apply_ignored<E>(
        &self,
        facts: &impl Facts<E>,
        mut detection: Detection,
    ) -> Detection {
        let subject = detection.subject();
        if self.closing.contains_key(subject) {
            detection.is_news = false;
        } else if detection.is_news
            && self.engine.active_incident(subject).is_none()
            && reports_ignored(facts, &detection.update)
        {
            return Detection::new(&self.engine, subject.clone(), Signal::Clear, facts.now());
        }
        detection
    }

    /// Gives the engine what a transition shows about a monitor's availability.
    pub(crate) fn handle_verdict<E>(&mut self, facts: &impl Facts<E>, update: Update, now: Ms) {
        if !reports_ignored(facts, &update) {
            self.engine.handle(update, now);
        } else if !self.has_ignored_warning(facts, &update.observation.subject) {
            self.engine.withhold(update, now);
        }
    }

    /// Gives the engine an update from a scan. A warning that has ended with `address_checks: false`
    /// closes at once, because no check can bring it back.
    pub(crate) fn handle_detected<E>(&mut self, facts: &impl Facts<E>, update: Update, now: Ms) {
        let subject = update.observation.subject.clone();
        let is_unchecked = update.closure == Some(Closure::Edited)
            && Topic::of(&subject)
                .symptom()
                .is_some_and(Symptom::is_about_addresses)
            && subject
                .monitor()
                .is_some_and(|name| !facts.preferences(name).address_checks);

        self.engine.handle(update, now);
        if is_unchecked {
            self.engine.dismiss(
                &subject,
                "the monitor was edited, and no longer checks its addresses",
                now,
            );
        }
    }
}
