//! `parallax probe URL`: probes an MCP endpoint from this host or from the mesh.

mod args;
mod assertions;
mod atomic_file;
mod baseline;
mod claude;
pub(crate) mod credential;
mod error;
mod expectations;
mod headers;
mod load;
mod marked_calls;
mod network;
mod options;
mod progress;
mod regions;
mod repeat;
mod secrets;
mod session;
mod setup;
mod spec;
mod tools;
mod wait;
mod widgets;

use std::collections::BTreeSet;
use std::sync::Arc;

use dial::Dialer;
use model::monitor::CallSpec;
use model::{CheckId, Era, Period, Report, Revision, UrlSecrets, Usage, is_old_revision};
use parking_lot::Mutex;
use probe::Template;
use tokio_util::sync::CancellationToken;

pub(crate) use args::{Args, UsageError, parse_calls};
pub(crate) use assertions::{Assertions, call_fields};
pub(crate) use atomic_file::replace;
pub(crate) use error::Error;
pub(crate) use expectations::parse_answer;
pub(crate) use options::OptionArgs;
pub(crate) use progress::Progress;
use session::Session;
use setup::{definition, dialer};
pub(crate) use spec::{Trial, try_monitor};

use crate::human::Circumstances;
use crate::output::{self, Document, Format, Probed, ReportFile, Run};
use crate::results::{Shown, ToolDetails, quota_pause};
use crate::style::{self, Canvas};
use crate::{exit, proxy};

/// Runs `parallax probe`, prints the result and returns the exit status.
pub(crate) async fn run(args: Args) -> Result<u8, Error> {
    let (format, quiet) = (args.output, args.quiet);
    let result = probe(args).await;
    if let Err(error) = &result {
        output::write_termination_message(&error.to_string());
    }
    match result {
        // Nagios reads exit status 2 as CRITICAL, so report the command's own errors as UNKNOWN.
        Err(error) if format == Format::Nagios => {
            let (line, code) = output::nagios_unknown(&error.to_string());
            if !quiet {
                style::print(&line).map_err(Error::Stdout)?;
            }
            Ok(code)
        }
        result => result,
    }
}

/// Probes for `verify`, without printing or saving the result. Returns `None` if a signal came before any result.
pub(crate) async fn measure(args: &Args) -> Result<Option<Probed>, Error> {
    if !args.mesh.regions.is_empty() {
        let run = regions::measure(args, regions::request(args).await?).await?;
        return Ok(run.map(|run| Probed::Regional(Box::new(run))));
    }
    let mut prober = Prober::new(args).await?;
    prober.job.requires_advertised_eras = true;
    let baseline = Arc::clone(&prober.baseline);
    let run = measure_locally(args, prober).await?;
    baseline.lock().write(run.code, args.quiet)?;
    Ok(Some(Probed::Local(Box::new(run))))
}

async fn measure_locally(args: &Args, prober: Prober) -> Result<Run, Error> {
    let load = args.load.plan()?;
    let cancel = telemetry::signal::shutdown().map_err(Error::Signals)?;
    let mut session = Session {
        progress: Progress::for_stderr(args.quiet),
        streams: args.output == Format::Ndjson && !args.quiet,
        cancel,
        prober,
    };
    let baseline = Arc::clone(&session.prober.baseline);
    let (mut document, code) = if let Some(plan) = load {
        session.load(plan).await
    } else if let Some(times) = args.repeat.repeat {
        let pause = args.wait.interval.map(Period::duration);
        session.repeat(times, pause.unwrap_or_default()).await?
    } else if let Some(limit) = args.wait.wait {
        session.wait(limit.duration(), &args.wait).await?
    } else {
        let document = session.prober.once(&session.cancel).await;
        let code = session.prober.exit_code(&document.report);
        (document, code)
    };
    session.progress.clear();
    document.tool_review = baseline.lock().review_of(&document.report);
    document.circumstances = Circumstances {
        redirect: document.circumstances.redirect.take(),
        has_credential: session.prober.job.plan.has_credential
            || session.prober.job.authorizer.is_some(),
        step_timeout: session.prober.job.plan.step_timeout,
        call_timeout: session.prober.job.plan.call_timeout,
        has_issuer: args.credential.names_issuer(),
        has_resolver: !args.resolver.is_empty(),
        has_ca_file: !args.ca_file.is_empty(),
        has_era: args.era != model::EraPolicy::Auto,
        lists_tools: args.list_tools,
        shows_result: args.show_result,
    };
    Ok(Run {
        document,
        code,
        fail_on_degraded: args.fail_on.is_some(),
        location: args.output_options.annotate.clone(),
    })
}

async fn probe(args: Args) -> Result<u8, Error> {
    if !args.mesh.regions.is_empty() {
        return regions::run(&args).await;
    }
    let prober = Prober::new(&args).await?;
    let baseline = Arc::clone(&prober.baseline);
    if args.wait.interval.is_some() && args.wait.wait.is_none() && args.repeat.repeat.is_none() {
        return Err(UsageError::Interval.into());
    }
    let report_file = args.output_options.save.as_deref().map(ReportFile::prepare);
    let report_file = report_file.transpose()?;
    let run = measure_locally(&args, prober).await?;
    output::publish_to_ci(&run, args.output);
    if !args.quiet {
        let text = output::render(&run, args.output, Canvas::for_stdout(args.color));
        let advice = tools::advice(&args, &run.document);
        style::print(&(text + &advice)).map_err(Error::Stdout)?;
    }
    // Save after printing, so that a full disk cannot hide the result.
    report_file.map_or(Ok(()), |report_file| report_file.save(&run.document))?;
    let code = output::exit_code(&run, args.output);
    let baseline = baseline.lock();
    Ok(baseline.write(code, args.quiet)?)
}

/// Runs the same probe any number of times.
#[derive(Clone)]
pub(crate) struct Prober {
    dialer: Dialer,
    job: probe::Job,
    /// The baseline to compare tools with. It is shared because each probe records its tool list in
    /// it.
    baseline: Arc<Mutex<baseline::Baseline>>,
    /// What an earlier probe negotiated.
    era: Arc<Mutex<Option<mcp::EraRecord>>>,
    calls: Vec<CallSpec>,
    shown: Shown,
    secrets: UrlSecrets,
    checks_widgets: bool,
    required_clients: BTreeSet<model::Application>,
    claude_rules: Option<claude::NetworkRules>,
    fail_on_degraded: bool,
}

impl Prober {
    async fn new(args: &Args) -> Result<Self, Error> {
        let mut headers = headers::collect(&args.header, args.bearer_file.as_deref(), |name| {
            std::env::var(name).ok()
        })?;
        let authorizer = args.credential.authorizer(&headers)?;
        let target = args.target()?;
        let proxy = proxy::choose(&args.proxy, &target, |name| std::env::var(name).ok())?;
        if args.network.all_addresses && proxy.is_some() {
            return Err(UsageError::AddressesBehindProxy.into());
        }
        args.check_http3(&target, proxy.is_some())?;
        let definition = definition(args, target)?;
        let shown = tools::shown(args, !definition.calls.is_empty())?;
        let mut template = Template::new(&definition, Usage::Local)?;
        let plan = &mut template.plan;
        if headers.contains_key(http::header::ORIGIN) && !plan.expect.origin.is_empty() {
            return Err(UsageError::Origin.into());
        }
        let baseline = baseline::Baseline::open(
            args.baseline.as_deref(),
            args.write_baseline.as_deref(),
            plan.severities.get(&CheckId::ContractBaseline).copied(),
            definition.tool_rules(),
        )?;
        // These options have no counterpart in a monitor.
        (plan.calls_read_only, plan.keep_listing) = (args.call_read_only, true);
        plan.list_wait = baseline.list_wait();
        template.network.tls_resumption = args.network.tls_resumption;
        template.network.all_addresses = args.network.all_addresses;
        let shared = dialer(args)?;
        let dialer = template.dialer(&shared);
        let (way, user_agent) = (template.network.way(), args.contact.user_agent());
        let token = args
            .credential
            .token(&dialer, &template.plan.url, proxy.clone(), way, user_agent)
            .await?;
        if let Some(token) = token {
            headers.insert(http::header::AUTHORIZATION, headers::bearer_header(&token)?);
        }
        template.set_headers(headers);
        let job = probe::Job {
            proxy,
            authorizer: authorizer.map(Arc::new),
            is_renewed: args.credential.is_renewed(),
            ..template.job(
                template.plan.clone(),
                &args.contact,
                telemetry::clock::wall(),
            )
        };
        Ok(Self {
            dialer,
            job,
            baseline: Arc::new(Mutex::new(baseline)),
            era: Arc::default(),
            calls: definition.calls.clone(),
            shown,
            secrets: UrlSecrets::of_probe(&definition),
            checks_widgets: template.checks_widgets,
            required_clients: definition.required_clients.clone(),
            claude_rules: claude::NetworkRules::of(&definition, &shared)?,
            fail_on_degraded: args.fail_on.is_some(),
        })
    }

    /// Runs one probe on new connections, and checks both eras unless the user chose one.
    pub(crate) async fn once(&self, cancel: &CancellationToken) -> Document {
        let mut job = self.job_knowing(is_old_revision);
        job.checks_other_era = true;
        let mut survey = probe::survey(&self.dialer, &job, cancel).await;
        let readings = std::mem::take(&mut survey.readings);
        let tools = ToolDetails::new(&survey, &readings.results, self.shown);
        let known = survey.era;
        self.remember_era(known);

        let has_unchecked_widgets =
            !self.checks_widgets && widgets::are_named(survey.listing.as_ref());
        let mut report = self.compare(survey);
        if let Some(rules) = &self.claude_rules {
            cancel
                .run_until_cancelled(rules.apply(&self.job, &mut report))
                .await;
        }
        let widgets = if self.checks_widgets {
            let mut job = self.job();
            job.plan.known = known;
            widgets::check(
                &self.dialer,
                &job,
                &self.required_clients,
                &mut report,
                cancel,
            )
            .await
        } else {
            None
        };
        readings.require_checks(&mut report);
        secrets::hide_in_report(&mut report, &self.secrets);

        let mut document = Document::new(report);
        document.tools = tools;
        document.widgets = widgets;
        document.quota_pause = quota_pause(&readings.quota);
        document.has_unchecked_widgets = has_unchecked_widgets;
        document.circumstances.redirect =
            secrets::hide_in_redirect(readings.redirect, &self.secrets);
        document
    }

    /// Returns a prober without the calls that `report` does not show as safe to repeat, if there are any.
    fn without_unmarked_calls(&self, report: &Report) -> Option<Self> {
        let repeatable = marked_calls::repeatable(&self.calls, [report].into_iter());
        let mut prober = self.clone();
        let calls = &mut prober.job.plan.calls;
        marked_calls::retain(calls, &repeatable);
        (calls.len() < self.job.plan.calls.len()).then_some(prober)
    }

    /// Runs one probe in one era, as a client does.
    pub(crate) async fn once_for_load(&self, cancel: &CancellationToken) -> Report {
        // No client sends the `initialize` by which a probe detects a modern server.
        let mut job =
            self.job_knowing(|revision| revision.era() == Era::Modern || is_old_revision(revision));
        (job.clients, job.browser) = (None, None);
        job.periodic = job.periodic.postponed();
        let survey = probe::survey(&self.dialer, &job, cancel).await;
        self.remember_era(survey.era);
        let mut report = self.compare(survey);
        secrets::hide_in_report(&mut report, &self.secrets);
        report
    }

    fn remember_era(&self, negotiated: Option<mcp::EraRecord>) {
        if negotiated.is_some() {
            *self.era.lock() = negotiated;
        }
    }

    /// Returns a job that skips the detection if an earlier probe negotiated such a revision.
    fn job_knowing(&self, skips_detection: fn(Revision) -> bool) -> probe::Job {
        let mut job = self.job();
        job.plan.known = self
            .era
            .lock()
            .filter(|record| skips_detection(record.revision));
        job
    }

    fn job(&self) -> probe::Job {
        probe::Job {
            wall: telemetry::clock::wall(),
            ..self.job.clone()
        }
    }

    /// Returns the report of a probe, with the comparison of its tools and the baseline.
    fn compare(&self, survey: probe::Survey) -> Report {
        let mut report = survey.report;
        let mut baseline = self.baseline.lock();
        baseline.record(&mut report, survey.listing);
        report
    }

    pub(crate) fn exit_code(&self, report: &Report) -> u8 {
        exit::for_outcome(&report.outcome, self.fail_on_degraded)
    }

    pub(crate) fn is_healthy(&self, report: &Report) -> bool {
        self.exit_code(report) == exit::HEALTHY
    }
}
