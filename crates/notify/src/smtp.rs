//! Submits one mail over SMTP.

mod connect;

use std::time::Duration;

use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::AsyncSmtpConnection;
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::{ClientId, Extension, MailParameter};
use tokio::time::timeout;
use url::Url;

use crate::outcome::Outcome;
use crate::redact::login;
use crate::transport::{TIMEOUT, Transport};

/// The mail is already accepted when `QUIT` is sent, so its reply is hardly worth waiting for.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends `mail` through the server at `url`. Returns the recipients that the server refused
/// permanently, each with the reason. One wrong address must not keep the others from being alerted.
pub(crate) async fn send(
    transport: &Transport,
    url: &Url,
    mail: &lettre::Message,
) -> Result<Vec<String>, Outcome> {
    let session = async {
        let mut connection = connect::open(transport, url, &client_name(mail)).await?;
        if let Some((user, password)) = login(url) {
            let credentials = Credentials::new(user, password);
            let reply = connection.auth(&[Mechanism::Plain, Mechanism::Login], &credentials);
            reply.await.map_err(|error| failure(transport, &error))?;
        }
        let refused = submit(transport, &mut connection, mail).await?;
        Ok((connection, refused))
    };
    let late = |_| Outcome::retry(format!("no response within {} s", TIMEOUT.as_secs()));
    let finished: Result<_, Outcome> = timeout(TIMEOUT, session).await.map_err(late)?;
    let (mut connection, refused) = finished?;
    let _ = timeout(QUIT_TIMEOUT, connection.quit()).await;
    Ok(refused)
}

/// Returns the name for `EHLO`: the sender's domain. Some relays, such as Google Workspace's, refuse
/// lettre's default, which is `[127.0.0.1]`.
fn client_name(mail: &lettre::Message) -> ClientId {
    let domain = mail.envelope().from().map(lettre::Address::domain);
    let domain = domain.filter(|domain| domain.is_ascii());
    domain.map_or_else(ClientId::default, |it| ClientId::Domain(it.to_owned()))
}

async fn submit(
    transport: &Transport,
    connection: &mut AsyncSmtpConnection,
    mail: &lettre::Message,
) -> Result<Vec<String>, Outcome> {
    let failed = |error| failure(transport, &error);
    let (envelope, bytes) = (mail.envelope(), mail.formatted());
    // Only an internationalised address leaves non-ASCII bytes in the mail.
    let is_utf8 = !bytes.is_ascii()
        && connection
            .server_info()
            .supports_feature(Extension::SmtpUtfEight);
    let parameters = Vec::from_iter(is_utf8.then_some(MailParameter::SmtpUtfEight));
    let from = Mail::new(envelope.from().cloned(), parameters);
    connection.command(from).await.map_err(failed)?;
    let mut refused = Vec::new();
    for to in envelope.to() {
        match connection.command(Rcpt::new(to.clone(), Vec::new())).await {
            Ok(_) => {}
            Err(error) if error.is_permanent() && refused.len() + 1 < envelope.to().len() => {
                refused.push(format!(
                    "{to} ({})",
                    transport.redactor.quote(&error.to_string())
                ));
            }
            Err(error) => return Err(failed(error)),
        }
    }
    connection.command(Data).await.map_err(failed)?;
    connection.message(&bytes).await.map_err(failed)?;
    Ok(refused)
}

/// A 5xx reply and a feature that the server lacks are final. Everything else is retried.
fn failure(transport: &Transport, error: &lettre::transport::smtp::Error) -> Outcome {
    let text = format!("SMTP: {}", transport.redactor.quote(&error.to_string()));
    if error.is_permanent() || error.is_client() {
        Outcome::dead_letter(text)
    } else {
        Outcome::retry(text)
    }
}
