//! Checks a server's widgets (MCP Apps) without a browser.
//!
//! The check has its own session, because a server may list other tools for a client that declares
//! the extension. An *asset* is a script or style sheet that a widget's HTML names.

mod assets;
mod csp;
mod exposure;
mod html;
mod rules;

use std::net::IpAddr;

use dial::Dialer;
use dial::internal::RebindingGuard;
use mcp::internal::{Depth, WidgetResource, take_widgets};
use model::Report;
use model::internal::{Widget, WidgetReport};
use model::target::MAX_URL_BYTES;
use tokio_util::sync::CancellationToken;

use crate::job::Job;
use crate::redact::Scrubber;
use crate::{access, driver, other_era, report};
use assets::Fetcher;
use exposure::Exposure;
use rules::Inspection;

/// The result of one check of a server's widgets.
#[derive(Debug)]
pub struct WidgetCheck {
    /// `None` if the tools could not be listed, or the check was cancelled.
    pub widgets: Option<WidgetReport>,
    /// The report of the MCP session, which shows rate limits. `None` if there was no token.
    pub session: Option<Report>,
}

/// Reads the widgets of the target of an ordinary `job`, and requests their assets.
pub async fn check_widgets(dialer: &Dialer, job: &Job, cancel: &CancellationToken) -> WidgetCheck {
    let dialer = &RebindingGuard::attach(dialer);
    let mut reduced = other_era::reduced(job, job.plan.era, job.plan.total_timeout);
    reduced.plan.known = job.plan.known;
    reduced.plan.lists.clear();
    reduced.plan.expect.tools.clear();
    let session = Box::pin(driver::collect_check(
        dialer,
        reduced,
        Depth::Widgets,
        cancel,
    ));
    let Some(mut probed) = session.await else {
        return WidgetCheck {
            widgets: None,
            session: None,
        };
    };
    let mut widgets = None;
    if let Some((resources, omitted)) = take_widgets(&mut probed.sequence) {
        let address = access::home(job, probed.facts.connection.as_ref(), Vec::new()).address;
        let evaluation = Box::pin(evaluate(dialer, job, address, resources));
        if let Some(Some(mut items)) = cancel.run_until_cancelled(evaluation).await {
            redact(&mut items, &probed.secrets);
            widgets = Some(WidgetReport { items, omitted }.bounded());
        }
    }
    let session = Some(report::assemble(*probed, None).survey.report);
    WidgetCheck { widgets, session }
}

/// Applies the rules to the widgets of a server at `address`. Returns `None` if a task fails.
async fn evaluate(
    dialer: &Dialer,
    job: &Job,
    address: Option<IpAddr>,
    resources: Vec<WidgetResource>,
) -> Option<Vec<Widget>> {
    let exposure = Exposure::of(job.plan.url.as_url(), address);
    let inspect = move |resource| Inspection::new(resource, exposure);
    // Megabytes of HTML would delay the probes that share this thread.
    let task =
        tokio::task::spawn_blocking(move || Vec::from_iter(resources.into_iter().map(inspect)));
    let inspections = task.await.ok()?;
    let fetched = Fetcher::new(dialer, job, address, exposure)
        .fetch_all(&inspections)
        .await?;
    Some(
        inspections
            .into_iter()
            .map(|inspection| inspection.finish(&fetched))
            .collect(),
    )
}

fn redact(widgets: &mut [Widget], secrets: &[String]) {
    let scrubber = Scrubber::new(secrets);
    for widget in widgets {
        for text in [&mut widget.tool, &mut widget.uri]
            .into_iter()
            .chain(&mut widget.url)
        {
            *text = model::text::line(text, MAX_URL_BYTES);
            scrubber.scrub(text);
        }
    }
}
