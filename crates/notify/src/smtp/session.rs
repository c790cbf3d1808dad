//! Runs the steps of an SMTP session, each with its own time limit, and classifies their failures.

use std::fmt::Display;
use std::time::Duration;

use lettre::Address;
use lettre::transport::smtp::Error;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::Auth;
use lettre::transport::smtp::extension::{ClientId, Extension};
use tokio::time::{Instant, timeout};

use crate::outcome::Outcome;
use crate::transport::Transport;

/// Time limit for each step before the message.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for the reply to the message (RFC 5321, section 4.5.3.2.6). The server may already be
/// delivering the mail, so giving up early causes duplicates.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(600);
/// Time limit for a whole test, which must report its result before the API request times out.
const TEST_TIMEOUT: Duration = Duration::from_secs(25);
/// The mail is already accepted when `QUIT` is sent, so its reply is hardly worth waiting for.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Phrases, in lower case, by which a server refuses the sender only after it has read the message.
const SENDER_REFUSED: [&str; 10] = [
    // Exchange Online: no permission to send as this address, no login, and a blocked sender.
    "sendasdenied",
    "5.7.60",
    "5.7.57",
    "5.1.8",
    // Amazon SES and other relays, for an unverified sender or a stopped account.
    "not verified",
    "verified sender",
    "access denied",
    "sending paused",
    "suspended",
    // Postfix, if it checks the sender at the end.
    "sender address rejected",
];

/// A part of a session that waits for the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Greeting,
    Tls,
    Login,
    TokenLogin,
    Sender,
    Recipient,
    Data,
    Message,
}

impl Step {
    /// Returns what the server failed to send if the step times out.
    const fn awaits(self) -> &'static str {
        match self {
            Self::Greeting => "greeting",
            Self::Tls => "TLS handshake",
            Self::Login | Self::TokenLogin => "reply to the login",
            Self::Sender => "reply to the sender",
            Self::Recipient => "reply to a recipient",
            Self::Data => "reply to a command",
            Self::Message => "confirmation of the message",
        }
    }
}

/// A step that failed.
#[derive(Debug)]
pub(super) struct Failure {
    step: Step,
    /// The server's reply code, if it replied.
    pub(super) code: Option<u16>,
    /// Whether repeating the step cannot help: a 5xx reply, or a feature that the server lacks.
    pub(super) is_permanent: bool,
    /// The description, without secrets.
    pub(super) text: String,
}

impl Failure {
    /// Returns `true` if the session ended before the server could have accepted the message.
    pub(super) fn is_hang_up(&self) -> bool {
        self.step != Step::Message && matches!(self.code, None | Some(421))
    }
}

impl From<Failure> for Outcome {
    /// A permanent failure disables the channel, unless it can depend on the message's content.
    fn from(failure: Failure) -> Self {
        let (error, lower) = (
            format!("SMTP: {}", failure.text),
            failure.text.to_lowercase(),
        );
        if !failure.is_permanent {
            return Self::retry(error);
        }
        let fix = match failure.step {
            Step::Greeting | Step::Tls => "check the host and the port in `url`",
            // Exchange Online reports with these codes that it no longer accepts passwords.
            Step::Login if lower.contains("5.7.139") || lower.contains("5.7.30") => {
                "Microsoft 365 needs SMTP AUTH enabled for the mailbox, and OAuth: replace the \
                 password in `url` with ?tenant_id=…&client_id=…&client_secret=…"
            }
            Step::TokenLogin => {
                "the token was issued, so check that the application has permission to send from this \
                 mailbox, and that SMTP AUTH is enabled for it"
            }
            Step::Login => "check the credentials in `url`",
            Step::Data | Step::Message if !SENDER_REFUSED.iter().any(|it| lower.contains(it)) => {
                return Self::dead_letter(error);
            }
            Step::Sender | Step::Recipient | Step::Data | Step::Message => {
                "check that the login in `url` may send as `from`"
            }
        };
        Self::disable(format!("{error}; {fix}"))
    }
}

/// What all sessions of one attempt share.
pub(super) struct Client {
    pub(super) transport: Transport,
    name: ClientId,
    deadline: Option<Instant>,
}

impl Client {
    /// The name for `EHLO` is the sender's domain. Some relays, such as Google Workspace's, refuse
    /// lettre's default, which is `[127.0.0.1]`.
    pub(super) fn new(transport: Transport, from: &Address, is_test: bool) -> Self {
        let domain = Some(from.domain()).filter(|domain| domain.is_ascii());
        Self {
            transport,
            name: domain.map_or_else(ClientId::default, |it| ClientId::Domain(it.to_owned())),
            deadline: is_test.then(|| Instant::now() + TEST_TIMEOUT),
        }
    }

    /// Waits for `work` within the time limit of `step`.
    pub(super) async fn limit<T>(
        &self,
        step: Step,
        work: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        let limit = match self.deadline {
            Some(deadline) => deadline.saturating_duration_since(Instant::now()),
            None if step == Step::Message => MESSAGE_TIMEOUT,
            None => STEP_TIMEOUT,
        };
        timeout(limit, work).await.map_err(|_| Failure {
            step,
            code: None,
            is_permanent: false,
            text: format!(
                "the mail server sent no {} within {:.0} s",
                step.awaits(),
                limit.as_secs_f64()
            ),
        })
    }

    async fn run<T>(
        &self,
        step: Step,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Failure> {
        self.limit(step, work).await?.map_err(|error| Failure {
            step,
            code: error.status().map(u16::from),
            is_permanent: error.is_permanent() || error.is_client(),
            text: self.transport.redactor.quote(&error.to_string()),
        })
    }

    /// Reads the greeting on `stream`, and sends `EHLO`.
    pub(super) async fn greet(
        &self,
        stream: Box<dyn AsyncTokioStream>,
    ) -> Result<Session<'_>, Failure> {
        let connection = AsyncSmtpConnection::connect_with_transport(stream, &self.name);
        Ok(Session {
            client: self,
            connection: self.run(Step::Greeting, connection).await?,
        })
    }
}

/// A connection on which the server has answered `EHLO`.
pub(super) struct Session<'a> {
    client: &'a Client,
    connection: AsyncSmtpConnection,
}

impl Session<'_> {
    pub(super) fn supports(&self, extension: Extension) -> bool {
        self.connection.server_info().supports_feature(extension)
    }

    pub(super) async fn command(&mut self, step: Step, line: impl Display) -> Result<(), Failure> {
        let reply = self.connection.command(line);
        self.client.run(step, reply).await.map(drop)
    }

    pub(super) async fn login(
        &mut self,
        mechanism: Mechanism,
        credentials: &Credentials,
    ) -> Result<(), Failure> {
        if mechanism == Mechanism::Xoauth2 {
            let exchange = async {
                let reply = self
                    .connection
                    .command(Auth::new(mechanism, credentials.clone(), None)?)
                    .await?;
                // A challenge reports a failure, and the server gives its reason after an empty line.
                if reply.has_code(334) {
                    self.connection.command("\r\n").await?;
                }
                Ok(())
            };
            return self.client.run(Step::TokenLogin, exchange).await;
        }
        let mechanisms = [mechanism];
        let reply = self.connection.auth(&mechanisms, credentials);
        self.client.run(Step::Login, reply).await.map(drop)
    }

    pub(super) async fn message(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let reply = self.connection.message(bytes);
        self.client.run(Step::Message, reply).await.map(drop)
    }

    pub(super) async fn quit(mut self) {
        let _ = timeout(QUIT_TIMEOUT, self.connection.quit()).await;
    }
}
