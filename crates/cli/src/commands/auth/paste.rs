//! Reads the final URL of a login from stdin, for a browser that cannot reach this host's loopback.
//!
//! A blocking read cannot be cancelled, and would take the answer to a later prompt. This module
//! therefore polls, and reads only bytes that have already arrived, up to the end of a line.

use std::io::{IsTerminal as _, stdin};
use std::time::Duration;

use auth::Secret;
use auth::login::BadCallback;
use rustix::io::ioctl_fionread;
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use tokio::time::Instant;

use crate::style;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A line without a newline ends after this pause, because polling cannot detect a closed pipe.
const LINE_TIMEOUT: Duration = Duration::from_secs(2);
/// A longer line is split, and its parts are rejected.
const MAX_LINE_BYTES: usize = 16 << 10;

/// Stdin, as a source of pasted URLs.
pub(super) struct Paste {
    /// Bytes that were typed before the login began. They stay unread unless more input follows.
    typed_ahead: u64,
}

impl Paste {
    /// Returns `None` if stdin is unreadable or belongs to a script. Call it before showing the
    /// login URL: input that is already waiting then cannot be the answer.
    pub(super) fn open(has_local_browser: bool) -> Option<Self> {
        let waiting = ioctl_fionread(stdin()).ok()?;
        if !stdin().is_terminal() && (waiting > 0 || has_local_browser) {
            return None;
        }

        Some(Self {
            typed_ahead: readable_bytes(),
        })
    }

    /// Asks for the URL until it has a code or a refusal. Never returns once stdin is closed.
    pub(super) async fn wait(
        mut self,
        read: impl Fn(&str) -> Result<Secret, BadCallback>,
        callback: &str,
    ) -> Result<Secret, BadCallback> {
        style::eprint(
            "if the browser runs on another machine, its last page will not load; paste that \
             page's URL here and press Enter\n",
        );

        loop {
            let line = self.line().await;
            let url = input::text::trim(&line).trim_matches(['"', '\'']);
            if url.is_empty() {
                continue;
            }

            match read(query(url)) {
                Err(BadCallback::State | BadCallback::NoCode) => {}
                // An incomplete copy can lack `iss`.
                Err(BadCallback::Issuer(issuer)) if issuer.is_empty() => {}
                result @ (Ok(_) | Err(BadCallback::Issuer(_) | BadCallback::Refused(_))) => {
                    return result;
                }
            }
            style::eprint(&format!(
                "that is not the last URL of this login; finish logging in, then paste the whole \
                 URL that starts with {callback}\n"
            ));
        }
    }

    async fn line(&mut self) -> String {
        let mut line = Vec::new();
        let mut last_read = Instant::now();
        // Endless input must not starve the listener and the timeout.
        tokio::time::sleep(POLL_INTERVAL).await;

        while line.len() < MAX_LINE_BYTES {
            match self.byte() {
                Some(b'\n') => break,
                Some(byte) => {
                    line.push(byte);
                    last_read = Instant::now();
                }
                None if last_read.elapsed() >= LINE_TIMEOUT => break,
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
        String::from_utf8_lossy(&line).into_owned()
    }

    /// Returns the next byte if it has arrived. Bypasses the buffer of `Stdin`, which reads ahead.
    fn byte(&mut self) -> Option<u8> {
        if readable_bytes() <= self.typed_ahead {
            return None;
        }
        self.typed_ahead = 0;

        let mut byte = [0_u8];
        (rustix::io::read(stdin(), &mut byte) == Ok(1)).then_some(byte[0])
    }
}

/// Returns the number of waiting bytes, or 0 in a background job, which a read would stop with SIGTTIN.
fn readable_bytes() -> u64 {
    if tcgetpgrp(stdin()).is_ok_and(|foreground| foreground != getpgrp()) {
        return 0;
    }
    ioctl_fionread(stdin()).unwrap_or(0)
}

/// Returns the query of a URL, which a browser may have copied without its scheme.
fn query(url: &str) -> &str {
    let (_, rest) = url.split_once('?').unwrap_or_default();
    rest.split_once('#').map_or(rest, |(query, _)| query)
}
