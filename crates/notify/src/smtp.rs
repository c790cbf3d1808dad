//! Submits one mail over SMTP, to as many recipients as the server accepts.

mod connect;
mod login;
mod session;
mod tls;

use std::collections::{BTreeSet, VecDeque};

use lettre::Address;
use lettre::transport::smtp::commands::{Data, Mail, Rcpt, Rset};
use lettre::transport::smtp::extension::{Extension, MailParameter};
use resource::MailOptions;
use url::Url;

use self::login::Login;
use self::session::{Client, Failure, Session, Step};
use crate::outcome::Outcome;
use crate::text::list;
use crate::transport::Transport;

/// The number of recipients of one mail. Amazon SES accepts no more.
pub(crate) const MAX_RECIPIENTS: usize = 50;

/// Sends `mails`, which differ only in their recipients, through the server at `url`.
///
/// `reached` holds the addresses that already have the mail. They are skipped, and the addresses
/// that receive it now are added, even if the attempt fails for others.
pub(crate) async fn send(
    transport: &Transport,
    url: &Url,
    mails: &[lettre::Message],
    is_test: bool,
    reached: &mut BTreeSet<String>,
) -> Result<(), Outcome> {
    let options = MailOptions::parse(url).map_err(|it| Outcome::disable(format!("url: {it}")))?;
    let Some(from) = mails.first().and_then(|mail| mail.envelope().from()) else {
        return Err(Outcome::dead_letter("the mail has no sender or recipient"));
    };
    let mut client = Client::new(transport.clone(), from, is_test);
    let login = Login::obtain(&mut client.transport, url, &options, from).await?;
    let mut submission = Submission::new(mails, reached);
    loop {
        let mut session = connect::open(&client, url, options.is_plain).await?;
        if let Some(login) = &login {
            login.authenticate(&mut session).await?;
        }
        let rejected = submission.rejected.len();
        match submission.run(&mut session).await {
            Ok(()) => {
                session.quit().await;
                return submission.result();
            }
            // A server hangs up after many rejected recipients. The next session leaves them out.
            Err(failure) if failure.is_hang_up() && submission.rejected.len() > rejected => {}
            Err(failure) => return Err(failure.into()),
        }
    }
}

/// The progress of one attempt, which can span several transactions and sessions.
struct Submission<'a> {
    mails: &'a [lettre::Message],
    reached: &'a mut BTreeSet<String>,
    rejected: Vec<(&'a Address, Failure)>,
}

impl<'a> Submission<'a> {
    const fn new(mails: &'a [lettre::Message], reached: &'a mut BTreeSet<String>) -> Self {
        Self {
            mails,
            reached,
            rejected: Vec::new(),
        }
    }

    /// Offers the mail to each recipient that has neither received nor rejected it.
    async fn run(&mut self, session: &mut Session<'_>) -> Result<(), Failure> {
        for mail in self.mails {
            let mut waiting: VecDeque<_> = mail.envelope().to().iter().collect();
            waiting.retain(|to| {
                !self.reached.contains(&to.to_string())
                    && self.rejected.iter().all(|(other, _)| other != to)
            });
            while !waiting.is_empty() {
                self.transact(session, mail, &mut waiting).await?;
            }
        }
        Ok(())
    }

    /// Makes one mail transaction, and removes at least one recipient from `waiting`.
    async fn transact(
        &mut self,
        session: &mut Session<'_>,
        mail: &lettre::Message,
        waiting: &mut VecDeque<&'a Address>,
    ) -> Result<(), Failure> {
        let bytes = mail.formatted();
        // Only an internationalised address leaves non-ASCII bytes in the mail.
        let is_utf8 = !bytes.is_ascii() && session.supports(Extension::SmtpUtfEight);
        let parameters = Vec::from_iter(is_utf8.then_some(MailParameter::SmtpUtfEight));
        let from = Mail::new(mail.envelope().from().cloned(), parameters);
        session.command(Step::Sender, from).await?;
        let mut accepted = Vec::new();
        while let Some(to) = waiting.pop_front() {
            let recipient = Rcpt::new(to.clone(), Vec::new());
            match session.command(Step::Recipient, recipient).await {
                Ok(()) => accepted.push(to.to_string()),
                Err(failure) if failure.is_hang_up() => return Err(failure),
                // The transaction may have too many recipients (RFC 5321, section 4.5.3.1.10).
                Err(failure) if matches!(failure.code, Some(452 | 552)) && !accepted.is_empty() => {
                    waiting.push_front(to);
                    break;
                }
                Err(failure) => self.rejected.push((to, failure)),
            }
        }
        if accepted.is_empty() {
            return session.command(Step::Data, Rset).await;
        }
        session.command(Step::Data, Data).await?;
        session.message(&bytes).await?;
        self.reached.extend(accepted);
        Ok(())
    }

    /// Returns the outcome after the server has decided about every recipient.
    fn result(mut self) -> Result<(), Outcome> {
        // The deferred recipients come first, because they decide the outcome.
        self.rejected.sort_by_key(|(_, it)| it.is_permanent);
        let Some(is_final) = self.rejected.first().map(|(_, it)| it.is_permanent) else {
            return Ok(());
        };
        let describe = |(to, failure): &(&Address, Failure)| format!("{to} ({})", failure.text);
        let rejected = list(&Vec::from_iter(self.rejected.iter().map(describe)), 2);
        let verb = if is_final { "refused" } else { "deferred" };
        let error = format!("to: the mail server {verb} {rejected}");
        let partly = format!("{error}; the other recipients received the message");
        Err(match (is_final, self.reached.is_empty()) {
            (true, true) => Outcome::disable(format!(
                "{error}; check the addresses, and whether the server requires a login"
            )),
            (true, false) => Outcome::dead_letter(partly),
            (false, true) => Outcome::retry(error),
            (false, false) => Outcome::retry(partly),
        })
    }
}
