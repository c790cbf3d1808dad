//! Email, as plain text.

use std::time::{Duration, UNIX_EPOCH};

use lettre::address::Envelope;
use lettre::message::header::{ContentType, HeaderName, HeaderValue, Headers, To};
use lettre::message::{Mailbox, Mailboxes};
use resource::{Channel, EmailSpec};
use url::Url;

use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, Pacing, RateLimit};
use crate::destination::Move;
use crate::notification::Event;
use crate::outcome::Outcome;
use crate::smtp;
use crate::state::{ChannelState, Mailed};
use crate::text::fit;
use crate::transport::parse_url;

const MAX_SUBJECT_BYTES: usize = 250;
const MAX_BODY_BYTES: usize = 32_000;

/// The host of Microsoft's OAuth token endpoint.
pub(super) const DOMAINS: &[&str] = &["login.microsoftonline.com"];

impl Descriptor for EmailSpec {
    fn capabilities(&self) -> Capabilities {
        // Exchange Online takes 30 mails a minute. A long list of recipients needs two.
        let rate = if self.to.len() > smtp::MAX_RECIPIENTS {
            RateLimit::new(5, 6_000)
        } else {
            RateLimit::new(10, 3_000)
        };
        Capabilities::new(rate)
    }

    fn pacing(&self) -> Pacing {
        Pacing {
            // Exchange Online allows 3 connections, and a test needs one of them.
            max_in_flight: 2,
            ..Pacing::default()
        }
    }

    fn places(&self) -> Vec<String> {
        self.to.iter().map(|to| address(to)).collect()
    }

    fn partial_move(&self, new: &Channel) -> Move {
        let Channel::Email(new) = new else {
            return Move::default();
        };
        let before = self.places();
        let after = new.places();
        let removed = self.to.iter().filter(|to| !after.contains(&address(to)));
        let to: Vec<String> = removed.cloned().collect();
        let host = |spec: &Self| {
            let url = Url::parse(spec.url.expose()).ok()?;
            Some((url.host_str()?.to_owned(), url.port()))
        };
        Move {
            // The previous mail server may have accepted the mails and lost them.
            is_new: after.iter().any(|to| !before.contains(to)) || host(self) != host(new),
            former: (!to.is_empty()).then(|| Channel::Email(Self { to, ..new.clone() })),
        }
    }
}

/// Returns the address in `address` or `Name <address>`.
fn address(mailbox: &str) -> String {
    let address = mailbox.rsplit('<').next().unwrap_or_default();
    address.trim_end_matches('>').trim().to_lowercase()
}

pub(super) async fn send(spec: &EmailSpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    let from = mailbox("from", &spec.from)?;
    let domain = Some(from.email.domain()).filter(|domain| domain.is_ascii());
    // The time distinguishes coordinators that share a domain.
    let id = format!(
        "<{}.{}.parallax@{}>",
        job.notification.header_id(),
        job.notification.at_ms,
        domain.unwrap_or("parallax.invalid")
    );
    let first = state.thread.as_ref().filter(|first| **first != id);
    let groups = spec.to.chunks(smtp::MAX_RECIPIENTS);
    let mails = groups.map(|to| compose(to, job, from.clone(), &id, first));
    let mails = mails.collect::<Sent<Vec<_>>>()?;
    let url = parse_url(spec.url.expose())?;
    let earlier = state.mailed.take().filter(|it| it.message_id == id);
    let mut reached = earlier.unwrap_or_default().reached;
    let is_test = matches!(job.notification.event, Event::Test { .. });
    let sent = smtp::send(&job.transport, &url, &mails, is_test, &mut reached).await;
    if !reached.is_empty() {
        state.thread.get_or_insert_with(|| id.clone());
        state.mailed = sent.is_err().then_some(Mailed {
            message_id: id,
            reached,
        });
    }
    sent
}

fn mailbox(field: &str, text: &str) -> Sent<Mailbox> {
    // lettre's parser for whole mailboxes rejects some display names, such as `J. Doe`.
    let named = text.strip_suffix('>').and_then(|text| text.split_once('<'));
    let (name, address) = named.unwrap_or(("", text));
    let name = Some(name.trim().trim_matches('"')).filter(|name| !name.is_empty());
    let invalid = |error| Outcome::dead_letter(format!("{field}: {error}"));
    let address = address.parse().map_err(invalid)?;
    Ok(Mailbox::new(name.map(str::to_owned), address))
}

fn compose(
    to: &[String],
    job: &Job<'_>,
    from: Mailbox,
    id: &str,
    first: Option<&String>,
) -> Sent<lettre::Message> {
    // A mail client would decode an encoded word (RFC 2047) into any text.
    let subject = fit(
        &job.message.headline.replace("=?", "= ?"),
        MAX_SUBJECT_BYTES,
    );
    // This header stops automatic replies (RFC 3834).
    let auto_submitted = HeaderName::new_from_ascii_str("Auto-Submitted");
    let to = to.iter().map(|to| mailbox("to", to));
    let to = to.collect::<Sent<Vec<_>>>()?;
    let addresses = to.iter().map(|to| to.email.clone()).collect();
    let failed = |error| Outcome::dead_letter(format!("cannot compose the mail: {error}"));
    let mut builder = lettre::Message::builder()
        .envelope(Envelope::new(Some(from.email.clone()), addresses).map_err(failed)?)
        .raw_header(to_header(to))
        .from(from)
        .subject(subject)
        .date(UNIX_EPOCH + Duration::from_millis(job.notification.at_ms))
        .message_id(Some(id.to_owned()))
        .raw_header(HeaderValue::new(auto_submitted, "auto-generated".into()))
        .raw_header(HeaderValue::new(
            HeaderName::new_from_ascii_str("MIME-Version"),
            "1.0".into(),
        ))
        .header(ContentType::TEXT_PLAIN);
    if let Some(first) = first {
        builder = builder.in_reply_to(first.clone()).references(first.clone());
    }
    // lettre encodes a body with long lines, which keeps them within SMTP's 1,000 octets.
    let body = job.message.plain(MAX_BODY_BYTES);
    builder.body(body).map_err(failed)
}

/// Returns a `To` header with one recipient on each line. lettre would put them all on one line,
/// which can exceed SMTP's limit.
fn to_header(recipients: Vec<Mailbox>) -> HeaderValue {
    let encode = |recipient: Mailbox| {
        let mut headers = Headers::new();
        headers.set(To::from(Mailboxes::from(recipient)));
        let line = headers.to_string();
        line.trim_start_matches("To:").trim().to_owned()
    };
    let lines: Vec<_> = recipients.into_iter().map(encode).collect();
    let name = HeaderName::new_from_ascii_str("To");
    HeaderValue::dangerous_new_pre_encoded(name, lines.join(", "), lines.join(",\r\n "))
}
