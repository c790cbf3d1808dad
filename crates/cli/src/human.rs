//! Renders a probe report for a terminal: a waterfall chart, any violations, and finally the
//! conclusion with its cause.

mod advice;
mod auth;
mod drift;
mod network;
pub(crate) mod next_command;
pub(crate) mod tools;
mod waterfall;

pub(crate) use drift::changes;
use model::report::CheckReport;
use model::report::Cryptography;
use model::{Outcome, Report, Severity, Step, ToolReview, Transport, login};

use unicode_width::UnicodeWidthStr as _;

pub(crate) use advice::Circumstances;

use crate::style::{Canvas, Tone};
use crate::wrap::wrap;

/// Renders a report. The text ends with a newline.
pub(crate) fn render(report: &Report, canvas: Canvas) -> String {
    render_reviewed(report, None, &Circumstances::default(), canvas)
}

/// Like [`render`], with the review of the report's tool list and with what the probe was given.
pub(crate) fn render_reviewed(
    report: &Report,
    review: Option<&ToolReview>,
    given: &Circumstances,
    canvas: Canvas,
) -> String {
    let mut out = header(report, canvas);
    out.push_str(&proxy(report, canvas));
    out.push_str(&network::overrides(report, canvas));
    out.push_str(&auth::render(report, canvas));
    out.push_str(&waterfall::render(report, canvas));
    out.push_str(&network::addresses(report, canvas));
    out.push_str(&network::health(report, canvas));
    let is_cause =
        |check: &CheckReport| check.severity == Severity::Fail && check.detail == cause(report);
    for check in report.violations() {
        if !is_cause(check) {
            out.push_str(&violation(check, canvas));
        }
    }
    out.push_str(&drift::render(report, canvas));
    out.extend(review.map(|it| tool_review(it, canvas)));
    out.push_str(&hanging(
        " clients: ",
        &clients_line(report, review),
        canvas,
    ));
    out.push_str(&conclusion(report, given, canvas));
    out
}

/// Renders the line that states which client families would work with the server.
pub(crate) fn clients(report: &Report, canvas: Canvas) -> String {
    hanging(" clients: ", &report.clients_line(), canvas)
}

/// Returns the state of the SDK clients, and the applications with a known problem.
pub(crate) fn clients_line(report: &Report, review: Option<&ToolReview>) -> String {
    let affected = review.and_then(ToolReview::affected);
    report.clients_line() + &affected.map(|it| format!("; {it}")).unwrap_or_default()
}

/// Renders the findings and the size of a tool list.
pub(crate) fn tool_review(review: &ToolReview, canvas: Canvas) -> String {
    let findings = review
        .findings
        .iter()
        .map(|it| flagged(it.severity, &it.rule, &it.sentence(5), &it.source, canvas));
    String::from_iter(findings) + &hanging("   tools: ", &review.summary(), canvas)
}

fn header(report: &Report, canvas: Canvas) -> String {
    let mut facts: Vec<String> = Vec::new();
    facts.extend(report.era.map(|era| era.to_string()));
    facts.extend(report.protocol_version.map(|revision| revision.to_string()));
    facts.extend(report.transport.map(|transport| {
        match transport {
            Transport::StreamableHttp => "streamable HTTP",
            Transport::HttpSse => "HTTP+SSE",
        }
        .to_owned()
    }));
    if let Some(connection) = &report.connection {
        facts.extend(
            connection
                .http_version
                .as_ref()
                .map(|version| match version.as_str() {
                    "2" => "h2".to_owned(),
                    "3" => "h3 over QUIC".to_owned(),
                    other => format!("HTTP/{other}"),
                }),
        );
        if let Some(tls) = &connection.tls
            && let Some(version) = &tls.version
        {
            let group = tls.key_exchange.as_deref().unwrap_or_default();
            let kind = if tls.post_quantum == Some(true) {
                " (post-quantum)"
            } else {
                ""
            };
            facts.push(format!("TLS {version} {group}{kind}").trim_end().to_owned());
            let certificate = Cryptography::of(tls);
            facts.extend(
                certificate.map(|it| format!("{} key signed with {}", it.key, it.signature)),
            );
        }
    }
    if let Some(server) = report
        .server
        .as_ref()
        .filter(|server| !server.name.is_empty())
    {
        let name_and_version = format!("{} {}", server.name, server.version);
        facts.push(model::text::line(name_and_version.trim_end(), 40));
    }
    facts.extend(network::facts(report));
    let url = canvas.paint(Tone::Bold, report.url.as_url().as_str());
    if facts.is_empty() {
        return wrapped_url(report, canvas);
    }
    let dot = canvas.pick(" \u{b7} ", " - ");
    let plain = report.url.as_url().as_str().width() + 3;
    let line = facts.join(dot);
    if plain + line.width() < canvas.width {
        return format!(" {url}   {line}\n");
    }
    let mut out = wrapped_url(report, canvas);
    let mut row = String::new();
    for fact in facts {
        if !row.is_empty() && row.width() + fact.width() + 6 > canvas.width {
            out.push_str(&format!("   {}\n", canvas.paint(Tone::Dim, &row)));
            row.clear();
        }
        if !row.is_empty() {
            row.push_str(dot);
        }
        row.push_str(&fact);
    }
    out.push_str(&format!("   {}\n", canvas.paint(Tone::Dim, &row)));
    out
}

/// Renders a warning that the timings include a proxy, if one was used.
fn proxy(report: &Report, canvas: Canvas) -> String {
    let connection = report.connection.as_ref();
    let Some(proxy) = connection.and_then(|connection| connection.proxy.as_ref()) else {
        return String::new();
    };
    let text = format!("via proxy {proxy}; timings include the proxy");
    wrap(&text, canvas.width.saturating_sub(4), |_, line| {
        format!("   {}\n", canvas.paint(Tone::Warn, line))
    })
}

fn wrapped_url(report: &Report, canvas: Canvas) -> String {
    wrap(
        report.url.as_url().as_str(),
        canvas.width.saturating_sub(1),
        |_, line| format!(" {}\n", canvas.paint(Tone::Bold, line)),
    )
}

fn violation(check: &CheckReport, canvas: Canvas) -> String {
    let detail = check.detail.as_deref().unwrap_or_default();
    flagged(
        check.severity,
        check.id.as_str(),
        detail,
        &check.source,
        canvas,
    )
}

fn flagged(severity: Severity, id: &str, detail: &str, source: &str, canvas: Canvas) -> String {
    let tone = match severity {
        Severity::Fail => Tone::Bad,
        Severity::Degrade => Tone::Warn,
        Severity::Note => Tone::Dim,
    };
    let text = format!("{severity} {id}: {detail} [{source}]");
    wrap(&text, canvas.width.saturating_sub(5), |n, line| {
        let lead = if n == 0 { " ! " } else { "     " };
        format!("{lead}{}\n", canvas.paint(tone, line))
    })
}

fn conclusion(report: &Report, given: &Circumstances, canvas: Canvas) -> String {
    let (mark, tone) = match &report.outcome {
        Outcome::Ok => (canvas.pick("\u{2714}", "ok"), Tone::Good),
        Outcome::Degraded { .. } => (canvas.pick("\u{26a0}", "!"), Tone::Warn),
        Outcome::Failed(_) => (canvas.pick("\u{2718}", "X"), Tone::Bad),
        Outcome::Inconclusive { .. } => ("?", Tone::Warn),
    };
    let text = format!("{mark} {}", report.summary);
    let mut out = sentence(&text, tone, canvas);
    let causes = report.violations();
    let rule = causes
        .iter()
        .find(|check| check.severity == Severity::Fail && check.detail == cause(report));
    if let Some(check) = rule {
        let text = format!(
            "{} [{}, {}]",
            check.id.rule().demand,
            check.id,
            check.source
        );
        out.push_str(&hanging("   rule: ", &text, canvas));
    }
    let advised = match report.outcome {
        Outcome::Failed(ref failure) => Some(failure.reason),
        Outcome::Inconclusive {
            reason: reason @ model::Reason::TlsUnsupported,
        } => Some(reason),
        Outcome::Ok | Outcome::Degraded { .. } | Outcome::Inconclusive { .. } => None,
    };
    if let Some(reason) = advised {
        let advice = match report.failed_step() {
            Some(it) if login::is_failure(it.step, reason) => login::NEXT_STEP.to_owned(),
            Some(_) | None => advice::next_step(reason, report, given),
        };
        out.push_str(&hanging("   next: ", &advice, canvas));
    }
    out
}

/// Renders a sentence, wrapped to the terminal width.
pub(crate) fn sentence(text: &str, tone: Tone, canvas: Canvas) -> String {
    wrap(text, canvas.width.saturating_sub(3), |n, line| {
        let lead = if n == 0 { " " } else { "   " };
        format!("{lead}{}\n", canvas.paint(tone, line))
    })
}

/// Returns the detail of the failed step. For the `authorize` step, returns the reason why no token
/// was obtained.
fn cause(report: &Report) -> Option<String> {
    match report.outcome {
        Outcome::Failed(failure) if failure.step == Step::Authorize => {
            report.auth.as_ref()?.detail.clone()
        }
        Outcome::Failed(_)
        | Outcome::Ok
        | Outcome::Degraded { .. }
        | Outcome::Inconclusive { .. } => report.failed_step()?.detail.clone(),
    }
}

/// Renders a label followed by text with a hanging indent.
fn hanging(label: &str, text: &str, canvas: Canvas) -> String {
    let indent = " ".repeat(label.len());
    wrap(
        text,
        canvas.width.saturating_sub(label.len() + 1),
        |n, line| format!("{}{line}\n", if n == 0 { label } else { &indent }),
    )
}

#[cfg(test)]
mod captures;
#[cfg(test)]
mod tests;
