//! The message that every channel type renders: a headline, labelled facts and links.
//!
//! The headline and each fact are one inert line of bounded length. A renderer must still escape
//! its service's markup.

mod heading;
mod incident;
mod other;
mod place;
mod problem;
mod short;
#[cfg(test)]
mod tests;

use api_types::Time;
use api_types::failures::IncidentFailure;
use api_types::incidents::Incident;
use api_types::member_facts::FactsByMonitor;
use jiff::tz::TimeZone;
use model::verdict::Verdict;
use resource::Channel;
use url::Url;

use crate::capabilities::Capabilities;
use crate::context::Context;
use crate::notification::{Change, Event, Notification};
use crate::text::{fit, inert};

/// The maximum length of a fact, in characters.
const MAX_FACT: usize = 400;
/// The maximum number of monitors that a fact names.
pub(crate) const MAX_NAMES: usize = 8;
/// Longer links are left out, because a truncated URL is useless.
const MAX_LINK_BYTES: usize = 600;

/// Returns what an incident's alert advises to do first, or an empty string.
#[must_use]
pub fn next_step(
    incident: &Incident,
    failures: &[IncidentFailure],
    facts: &FactsByMonitor,
) -> String {
    let context = Context {
        failures: failures.iter().map(IncidentFailure::brief).collect(),
        facts: facts.clone(),
        ..Context::default()
    };
    problem::Problem::of(incident, &context).next_step()
}

/// Returns the page that renews a login, if the notification reports that one has ended.
fn login_link(notification: &Notification) -> Option<Url> {
    let (_, incident) = notification
        .event
        .incident()
        .filter(|(change, _)| *change != Change::Resolved)?;
    let monitor = notification.context.ended_login(incident)?;

    let incident_page = Url::parse(notification.link.as_deref()?).ok()?;
    incident_page
        .join(&format!("../monitors/{monitor}/login"))
        .ok()
}

/// How urgent a message is. It selects a colour or a priority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Critical,
    Warning,
    Good,
    Neutral,
}

#[derive(Debug)]
pub(crate) struct Message {
    /// The state and what failed, such as `CRITICAL: docs is down: connection refused`.
    pub(crate) title: String,
    /// The title, followed by how and when the incident ended, if it has.
    pub(crate) headline: String,
    pub(crate) tone: Tone,
    /// At most 25 labels and values, most important first.
    pub(crate) facts: Vec<(String, String)>,
    /// At most 5 labels and `http` or `https` URLs. Parallax's own page is last.
    pub(crate) links: Vec<(&'static str, Url)>,
}

impl Message {
    /// Returns the message with every fact.
    pub(crate) fn of(notification: &Notification) -> Self {
        Self::build(notification, incident::message)
    }

    /// Returns the message for a channel. It is short if people read the channel.
    pub(crate) fn for_channel(spec: &Channel, notification: &Notification) -> Self {
        if Capabilities::of(spec).gets_digests {
            Self::build(notification, short::message)
        } else {
            Self::of(notification)
        }
    }

    /// Returns the text for an incident's first message, which is edited to show the current state.
    pub(crate) fn current(notification: &Notification) -> Self {
        Self::build(notification, |change, incident, context, now| {
            let shown = if change == Change::Resolved {
                change
            } else {
                Change::Opened
            };
            short::message(shown, incident, context, now)
        })
    }

    fn build(
        notification: &Notification,
        describe: fn(Change, &Incident, &Context, Time) -> Self,
    ) -> Self {
        let context = &notification.context;
        let now = Time::from_unix_ms(notification.at_ms);
        let mut message = match &notification.event {
            Event::Incident { change, incident } => describe(*change, incident, context, now),
            Event::Digest { incidents, total } => other::digest(incidents, *total, context),
            Event::Deploy { deploy } if !context.earlier_deploys.is_empty() => {
                other::deploy_digest(&context.earlier_deploys, deploy, context, now)
            }
            Event::Deploy { deploy } => other::deploy(deploy, context, now),
            Event::Gate { gate } => other::gate(gate),
            Event::Test { channel } => other::test(channel, context, now),
        };
        if notification.event.incident().is_none() {
            message.fact("Owner", notification.owner.as_deref());
            message.link("Runbook", notification.runbook.as_deref());
        }
        message.link(
            "Log in again",
            login_link(notification).as_ref().map(Url::as_str),
        );
        message.link("Details", notification.link.as_deref());
        message
    }

    fn new(tone: Tone, title: &str, continuation: &str) -> Self {
        let title = inert(title, 240);
        let headline = format!("{title} {}", inert(continuation, 160));
        Self {
            headline: headline.trim_end().to_owned(),
            title,
            tone,
            facts: Vec::new(),
            links: Vec::new(),
        }
    }

    /// Adds a fact, unless its value is missing or empty.
    fn fact<'a>(&mut self, label: &str, value: impl Into<Option<&'a str>>) {
        self.fact_within(MAX_FACT, label, value.into().unwrap_or_default());
    }

    /// Like [`Self::fact`], with a limit of `max` characters.
    fn fact_within(&mut self, max: usize, label: &str, value: &str) {
        let value = inert(value, max);
        if !value.is_empty() {
            self.facts.push((label.to_owned(), value));
        }
    }

    /// Adds a link, unless its URL is missing or unusable.
    fn link(&mut self, label: &'static str, url: Option<&str>) {
        // URL parsing leaves these characters alone in some parts, and they end a link in markup.
        let mut encoded = url.unwrap_or_default().to_owned();
        for c in ['(', ')', '|', '<', '>', '\\', '`'] {
            encoded = encoded.replace(c, &format!("%{:02X}", u32::from(c)));
        }
        if let Ok(url) = Url::parse(&encoded)
            && matches!(url.scheme(), "http" | "https")
            && url.as_str().len() <= MAX_LINK_BYTES
        {
            self.links.push((label, url));
        }
    }

    /// Returns the headline with the server's words, for a service that shows only one line.
    pub(crate) fn one_line(&self) -> String {
        match self.facts.iter().find(|(label, _)| label == problem::QUOTE) {
            Some((_, words)) => format!("{}: {words}", self.headline),
            None => self.headline.clone(),
        }
    }

    /// Returns the URL of the link with this label.
    pub(crate) fn url(&self, label: &str) -> Option<&str> {
        let link = self.links.iter().find(|(own, _)| *own == label);
        link.map(|(_, url)| url.as_str())
    }

    /// Renders each fact within a total of `max` bytes. `render` receives the label, the value and
    /// the line's limit. Long lines are shortened first, so that no fact is lost.
    pub(crate) fn lines(
        &self,
        max: usize,
        render: impl Fn(&str, &str, usize) -> String,
    ) -> Vec<String> {
        let render_all = |limit| -> Vec<String> {
            let facts = self.facts.iter();
            facts
                .map(|(label, value)| render(label, value, limit))
                .collect()
        };
        let mut limit = max.min(2_900);
        loop {
            let lines = render_all(limit);
            if limit == 0 || lines.iter().map(|line| line.len() + 1).sum::<usize>() <= max {
                return lines;
            }
            limit = limit * 3 / 4;
        }
    }

    /// Returns the facts as lines of `label: value`, within a total of `max` bytes.
    pub(crate) fn plain_facts(&self, max: usize) -> Vec<String> {
        self.lines(max, |label, value, max| {
            fit(&format!("{label}: {value}"), max)
        })
    }

    /// Returns the links as lines of `label: URL`.
    pub(crate) fn plain_links(&self) -> Vec<String> {
        let links = self.links.iter();
        links
            .map(|(label, url)| format!("{label}: {url}"))
            .collect()
    }

    /// Returns the message as plain text of at most `max` bytes. `max` must be at least 4,000.
    pub(crate) fn plain(&self, max: usize) -> String {
        let (headline, links) = (fit(&self.headline, 600), self.plain_links());
        let used = headline.len() + 1 + links.iter().map(|it| it.len() + 1).sum::<usize>();
        let facts = self.plain_facts(max - used);
        [vec![headline, String::new()], facts, links]
            .concat()
            .join("\n")
    }
}

/// Returns whether an incident's evidence has this verdict.
fn has_verdict(incident: &Incident, verdict: Verdict) -> bool {
    let evidence = incident.evidence.as_ref();
    evidence.is_some_and(|evidence| evidence.verdict == verdict)
}

/// Formats `time` in the channel's zone, with its date unless that is the date of `now`.
fn clock(time: Time, context: &Context, now: Time) -> String {
    let zone = context
        .time_zone
        .as_deref()
        .and_then(|it| TimeZone::get(it).ok());
    let zone = zone.unwrap_or(TimeZone::UTC);
    let [time, now] = [time, now].map(|it| it.0.to_zoned_datetime(zone.clone()));
    let format = if time.date() == now.date() {
        "%T %Z"
    } else {
        "%F %T %Z"
    };
    time.strftime(format).to_string()
}

/// Returns the time from `start` to `end` as text.
fn elapsed(start: Time, end: Time) -> String {
    crate::text::duration(end.0.as_second() - start.0.as_second())
}
