//! Sends a person to the authorization server, and waits for the browser to return.

use std::process::{Command, Stdio};

use auth::Secret;
use auth::login::BadCallback;
use model::Period;
use url::Url;

use super::Error;
use super::flow::FlowOptions;
use super::loopback::Loopback;
use super::paste::Paste;
use crate::style;

/// The person's part of a login.
pub(crate) struct Browser<'a> {
    pub(crate) options: &'a FlowOptions,
    /// How long the person may take.
    pub(crate) timeout: Period,
    pub(crate) timeout_flag: &'static str,
    /// Whether stdout is reserved for JSON. The login URL then goes to stderr.
    pub(crate) is_stdout_reserved: bool,
}

impl Browser<'_> {
    /// Shows the login URL, and returns what `read` finds in the query of the redirect or of a pasted URL.
    pub(super) async fn authorize(
        &self,
        url: &Url,
        mut loopback: Loopback,
        read: impl Fn(&str) -> Result<Secret, BadCallback>,
    ) -> Result<Secret, Error> {
        let callback = loopback.uri();
        let paste = Paste::open(self.options.browser.is_some());
        self.open(url)?;

        let pasted = async {
            match paste {
                Some(paste) => paste.wait(&read, &callback).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            code = pasted => Ok(code?),
            code = loopback.wait(&read) => Ok(code?),
            () = tokio::time::sleep(self.timeout.duration()) => {
                Err(Error::Timeout { limit: self.timeout, flag: self.timeout_flag })
            }
        }
    }

    /// Prints the login URL, and opens it if `--browser` was given.
    fn open(&self, url: &Url) -> Result<(), Error> {
        style::eprint("open this URL in a browser to log in:\n");
        let line = format!("{url}\n");
        if self.is_stdout_reserved {
            style::eprint(&line);
        } else {
            style::print(&line)?;
        }

        let Some(command) = &self.options.browser else {
            return Ok(());
        };
        let started = Command::new(command)
            .arg(url.as_str())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn();
        started.map(drop).map_err(|source| Error::Browser {
            command: command.clone(),
            source,
        })
    }
}
