//! Checks a server's widgets (MCP Apps) without a browser.
//!
//! The check has its own session, because a server may list other tools for a client that declares
//! the extension. An *asset* is a script or style sheet that a widget's HTML names.

mod assets;
mod csp;
mod document;
mod exposure;
mod finding;
mod html;
mod imports;
mod responses;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use dial::{Dialer, RebindingGuard};
use mcp::{Depth, Read, WidgetNaming, WidgetResource, take_widgets};
use model::target::MAX_URL_BYTES;
use model::{Report, Widget, WidgetReport, WidgetState};
use tokio_util::sync::CancellationToken;

use crate::job::Job;
use crate::redact::Scrubber;
use crate::{access, driver, other_era, report};
use assets::Fetcher;
use exposure::Exposure;
use rules::Inspection;

/// The tool that names each URI. The text is exactly as the server sent it.
pub type WidgetUris = BTreeMap<String, String>;

/// The result of one check of a server's widgets.
#[derive(Debug, Default)]
pub struct WidgetCheck {
    /// `None` if the tools could not be listed, or the check was cancelled.
    pub widgets: Option<WidgetReport>,
    /// The report of the MCP session, which shows rate limits. `None` if there was no token.
    pub session: Option<Report>,
    /// The widgets that the tools name, and that work.
    pub working: WidgetUris,
}

/// Reads the widgets of the target of an ordinary `job`, and requests their assets. The `known`
/// URIs are also read, because hosts keep a tool list after the server has replaced it.
pub async fn check_widgets(
    dialer: &Dialer,
    job: &Job,
    known: &WidgetUris,
    cancel: &CancellationToken,
) -> WidgetCheck {
    let dialer = &RebindingGuard::attach(dialer);
    let mut reduced = other_era::reduced(job, job.plan.era, job.plan.total_timeout);
    reduced.plan.known = job.plan.known;
    reduced.plan.lists.clear();
    reduced.plan.expect.tools.clear();
    reduced.plan.reads = known.keys().map(|uri| Read::resource(uri)).collect();

    let mut check = WidgetCheck::default();
    let session = Box::pin(driver::collect_check(
        dialer,
        reduced,
        Depth::Widgets,
        cancel,
    ));
    let Some(mut probed) = session.await else {
        return check;
    };

    let mut listed = None;
    if let Some((mut resources, omitted)) = take_widgets(&mut probed.sequence) {
        name_previous(&mut resources, known);
        let address = access::home(job, probed.facts.connection.as_ref(), Vec::new()).address;
        let evaluation = Box::pin(evaluate(dialer, job, address, resources));
        if let Some(Some(mut items)) = cancel.run_until_cancelled(evaluation).await {
            let working = items.iter().filter(|widget| {
                widget.state == WidgetState::Ok
                    && !widget.is_previous
                    && widget.tool.len() <= MAX_URL_BYTES
            });
            check.working = working
                .map(|widget| (widget.uri.clone(), widget.tool.clone()))
                .collect();
            redact(&mut items, &probed.secrets);
            listed = Some((items, omitted));
        }
    }

    let session = report::assemble(*probed, None).report;
    let server_version = session
        .server
        .as_ref()
        .map(|server| server.version.clone())
        .unwrap_or_default();
    check.widgets = listed.map(|(items, omitted)| {
        WidgetReport {
            items,
            omitted,
            server_version,
            ..WidgetReport::default()
        }
        .bounded()
    });
    check.session = Some(session);
    check
}

/// Sets the tool of each previous widget. Drops it if the tool has no widget now, because that is
/// reported as a change of the tool list.
fn name_previous(resources: &mut Vec<WidgetResource>, known: &WidgetUris) {
    let tools = BTreeSet::from_iter(resources.iter().map(|resource| resource.tool.clone()));
    resources.retain_mut(|resource| {
        if resource.naming == WidgetNaming::Previous
            && let Some(tool) = known.get(&resource.uri)
        {
            resource.tool.clone_from(tool);
        }
        tools.contains(&resource.tool)
    });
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
            .map(|inspection| inspection.finish(&fetched, &job.plan.url.as_url().origin()))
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
