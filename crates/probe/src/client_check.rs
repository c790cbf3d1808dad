//! Finds a server that rejects only what real applications add to their requests.
//!
//! Their `_meta` is sent in the probe itself, because a call should run once. Their handshake gets a
//! session of its own, because servers list other tools to clients with other capabilities.

use std::collections::BTreeSet;
use std::time::Instant;

use dial::Dialer;
use mcp::{Addition, Part};
use model::login::is_only_login;
use model::{
    Application, CheckId, Class, Era, EraPolicy, MonitorDefinition, Profile, Reason, Report,
    Severity, Step, lacks_legacy_era,
};
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::{Job, Survey, driver, entry, late_finding, other_era};

/// No check has an ID of its own, because older releases reject a result with an unknown one.
const CHECK: CheckId = CheckId::RpcNoError;
const MAX_ERROR_CHARS: usize = 120;

type Additions = Vec<&'static Addition>;

/// The settings of a check.
#[derive(Debug, Clone)]
pub struct ClientCheck {
    /// What to send, with the additions of the required applications first.
    additions: Additions,
    /// The applications whose failure degrades the probe.
    required: BTreeSet<Application>,
    /// Whether the server is known to decline the legacy era.
    pub lacks_legacy_era: bool,
    /// What the previous check has found, which is tried first.
    pub previous: Option<Rejection>,
}

/// The result of a check.
#[derive(Debug, Clone)]
pub enum ClientSupport {
    /// The server accepted everything.
    Accepted,
    /// The requests showed nothing, for example because the server failed without the additions too.
    Unknown,
    /// The server failed only with some additions.
    Rejected(Rejection),
}

/// A request that fails with some additions, and works without them.
#[derive(Debug, Clone)]
pub struct Rejection {
    additions: Additions,
    step: Step,
    error: String,
}

impl Rejection {
    /// Returns the failure of a report, if the content of a request can have caused it.
    fn of(report: &Report, additions: &[&'static Addition]) -> Option<Self> {
        let (step, reason) = (report.failed_step()?, report.outcome.reason()?);
        let is_response = matches!(reason.class(), Class::Http | Class::Protocol | Class::Tool);

        (is_response || reason == Reason::Forbidden).then(|| Self {
            additions: additions.to_vec(),
            step: step.step,
            error: model::text::line(
                step.detail.as_deref().unwrap_or(reason.as_str()),
                MAX_ERROR_CHARS,
            ),
        })
    }
}

fn is_required(addition: &Addition, required: &BTreeSet<Application>) -> bool {
    required
        .iter()
        .any(|application| addition.is_sent_by(*application))
}

/// Returns the step whose `_meta` an addition changes, or `None` if it needs its own session.
const fn step_of(addition: &Addition) -> Option<Step> {
    match addition.part {
        Part::ListMeta => Some(Step::ToolsList),
        Part::CallMeta | Part::CallProgress => Some(Step::ToolsCall),
        Part::Capabilities
        | Part::ClientInfo
        | Part::Accept
        | Part::EmptyParams
        | Part::InitializeId => None,
    }
}

/// Joins the distinct names with commas.
fn list(names: impl Iterator<Item = &'static str>) -> String {
    let mut seen = BTreeSet::new();
    Vec::from_iter(names.filter(|name| seen.insert(*name))).join(", ")
}

impl ClientCheck {
    /// Returns the check of a monitor that requires clients or has the strict profile.
    pub(crate) fn of(definition: &MonitorDefinition) -> Option<Self> {
        let (spec, mut required) = (&definition, definition.required_clients.clone());
        let may_repeat_calls = model::flow::repeatable(&spec.calls)
            .into_iter()
            .all(|is_repeatable| is_repeatable);

        let mut additions = Vec::from_iter(Addition::all().filter(|addition| {
            // A call runs once, so its rejection could not be traced to a client that is not required.
            let is_in_call = step_of(addition) == Some(Step::ToolsCall);
            let is_extra = spec.profile == Profile::Strict && (!is_in_call || required.is_empty());
            (is_extra || is_required(addition, &required)) && (may_repeat_calls || !is_in_call)
        }));
        additions.sort_by_key(|addition| !is_required(addition, &required));

        if spec.severities.get(&CHECK) == Some(&Severity::Note) {
            required.clear();
        }
        (!additions.is_empty()).then_some(Self {
            additions,
            required,
            lacks_legacy_era: false,
            previous: None,
        })
    }

    /// Adds a rejection to the report of a successful probe.
    pub fn report(&self, rejection: &Rejection, report: &mut Report) {
        let Rejection {
            additions,
            step,
            error,
        } = rejection;
        let clients = list(additions.iter().flat_map(|addition| addition.senders()));
        let sent = list(additions.iter().map(|addition| addition.name));
        let detail =
            format!("{step} fails for {clients}, because it works only without {sent}: {error}");

        late_finding::add(report, CHECK, self.degrades(rejection), detail);
    }

    fn select(&self, keeps: impl Fn(&Addition) -> bool) -> Additions {
        self.additions
            .iter()
            .copied()
            .filter(|addition| keeps(addition))
            .collect()
    }

    /// Runs a probe with this check. The result is in its readings, and not yet in its report.
    pub(crate) async fn survey(
        &self,
        dialer: &Dialer,
        job: &Job,
        cancel: &CancellationToken,
    ) -> Survey {
        let began = now();
        let mut with_meta = job.clone();
        with_meta.plan.additions = self.select(|addition| step_of(addition).is_some());
        let mut survey = entry::survey_eras(dialer, &with_meta, cancel).await;

        let report = &survey.report;
        let failed = report.failed_step().map(|step| step.step);
        let sent = self.select(|addition| {
            failed.is_some()
                && step_of(addition) == failed
                && report.era.is_some_and(|era| addition.is_sent_in(era))
        });
        let rejection = Rejection::of(report, &sent).filter(|_| !sent.is_empty());
        let is_judged = has_succeeded(report);

        let mut extra = now();
        let mut support = if let Some(rejection) = rejection {
            let mut bare = job.clone();
            bare.plan.total_timeout = job
                .plan
                .total_timeout
                .saturating_sub(extra.saturating_duration_since(began));
            let repeated = entry::survey_eras(dialer, &bare, cancel).await;
            if !has_succeeded(&repeated.report) {
                survey.readings.clients = Some(ClientSupport::Unknown);
                return survey;
            }
            survey = repeated;
            survey.readings.untimed += extra.saturating_duration_since(began);
            extra = now();
            ClientSupport::Rejected(rejection)
        } else if is_judged {
            ClientSupport::Accepted
        } else {
            return survey;
        };

        let deadline = began + job.plan.total_timeout + job.plan.idle.unwrap_or_default();
        let sessions = Sessions {
            dialer,
            job,
            deadline,
            cancel,
        };
        if !matches!(&support, ClientSupport::Rejected(rejection) if self.degrades(rejection)) {
            support = support.or(self.check_handshakes(&sessions, &survey).await);
        }
        survey.readings.clients = Some(support);
        survey.readings.untimed += now().saturating_duration_since(extra);
        survey
    }

    /// Returns whether a rejection affects a required application.
    #[must_use]
    pub fn degrades(&self, rejection: &Rejection) -> bool {
        rejection
            .additions
            .iter()
            .any(|addition| is_required(addition, &self.required))
    }

    /// Checks the probe's era, and the legacy era that most applications use.
    async fn check_handshakes(&self, sessions: &Sessions<'_>, probed: &Survey) -> ClientSupport {
        let has_legacy_era = probed.report.era == Some(Era::Legacy)
            || sessions.job.plan.era == EraPolicy::Auto
                && !self.lacks_legacy_era
                && !lacks_legacy_era(&probed.report);
        let eras = [
            has_legacy_era.then_some(Era::Legacy),
            probed.report.era.filter(|era| *era == Era::Modern),
        ];

        let mut support = ClientSupport::Accepted;
        for era in eras.into_iter().flatten() {
            let all =
                self.select(|addition| step_of(addition).is_none() && addition.is_sent_in(era));
            let previous = self
                .previous
                .as_ref()
                .map(|previous| &previous.additions[..]);
            let previous =
                previous.filter(|previous| previous.iter().all(|addition| all.contains(addition)));

            support = support.or(sessions.isolate(era, probed, &all, previous).await);
            if matches!(support, ClientSupport::Rejected(_)) {
                break;
            }
        }
        support
    }
}

impl ClientSupport {
    /// Returns the more telling result. Of two rejections, that is the later one.
    fn or(self, later: Self) -> Self {
        match (self, later) {
            (_, later @ Self::Rejected(_)) | (Self::Accepted, later) => later,
            (earlier, _) => earlier,
        }
    }
}

fn has_succeeded(report: &Report) -> bool {
    report.outcome.reason().is_none() && !is_only_login(report)
}

/// Opens sessions that only connect and read the lists.
struct Sessions<'a> {
    dialer: &'a Dialer,
    job: &'a Job,
    deadline: Instant,
    cancel: &'a CancellationToken,
}

impl Sessions<'_> {
    /// Tries all additions, and halves them until the one that the server rejects is left.
    async fn isolate(
        &self,
        era: Era,
        probed: &Survey,
        all: &[&'static Addition],
        previous: Option<&[&'static Addition]>,
    ) -> ClientSupport {
        if all.is_empty() {
            return ClientSupport::Accepted;
        }
        let mut support = self.open(era, probed, previous.unwrap_or(all)).await;
        if previous.is_some() && matches!(support, ClientSupport::Accepted) {
            support = self.open(era, probed, all).await;
        }
        let ClientSupport::Rejected(mut rejection) = support else {
            return support;
        };

        // The server may lack this era, or have failed by chance.
        match self.open(era, probed, &[]).await {
            ClientSupport::Accepted => {}
            ClientSupport::Rejected(_) if probed.report.era != Some(era) => {
                return ClientSupport::Accepted;
            }
            ClientSupport::Rejected(_) | ClientSupport::Unknown => return ClientSupport::Unknown,
        }

        while rejection.additions.len() > 1 {
            let suspects = rejection.additions.clone();
            let (first, second) = suspects.split_at(suspects.len() / 2);
            if let ClientSupport::Rejected(fewer) = self.open(era, probed, first).await {
                rejection = fewer;
            } else if let ClientSupport::Rejected(fewer) = self.open(era, probed, second).await {
                rejection = fewer;
            } else {
                // The failure takes several additions, or was chance.
                return self.open(era, probed, &suspects).await;
            }
        }
        ClientSupport::Rejected(rejection)
    }

    async fn open(
        &self,
        era: Era,
        probed: &Survey,
        additions: &[&'static Addition],
    ) -> ClientSupport {
        let left = self.deadline.saturating_duration_since(now());
        if left.is_zero() || self.cancel.is_cancelled() {
            return ClientSupport::Unknown;
        }

        let policy = match era {
            Era::Legacy => EraPolicy::Legacy,
            Era::Modern => EraPolicy::Modern,
        };
        let mut job = other_era::reduced(self.job, policy, left);
        job.plan.known = probed.era;
        job.plan.expect.tools.clear();
        (
            job.network.alt_svc,
            job.network.all_addresses,
            job.examines_walls,
        ) = (false, false, false);
        job.plan.additions = additions.to_vec();

        let session = Box::pin(driver::survey(self.dialer, &job, self.cancel));
        let report = session.await.report;
        if report.outcome.reason().is_none() {
            return ClientSupport::Accepted;
        }
        // This session has only the time that the probe has left.
        if report.outcome.reason().is_some_and(Reason::is_timeout) {
            return ClientSupport::Unknown;
        }
        Rejection::of(&report, additions).map_or(ClientSupport::Unknown, ClientSupport::Rejected)
    }
}
