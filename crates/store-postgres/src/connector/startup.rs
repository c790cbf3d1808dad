//! Reads along with the server's start-up messages, which the client library does not expose.
//!
//! They show the authentication method, for `require_auth`, and the process ID that the server
//! claims, which reveals a connection pooler.

use std::future::{Ready, ready};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

/// A connection to the server, with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// What the server has sent before it was ready for queries.
#[derive(Default)]
pub(super) struct Startup {
    /// The values of `require_auth` that the server must not use.
    pub(super) forbidden: Vec<&'static str>,
    /// The authentication method that the server chose.
    method: Option<&'static str>,
    pub(super) process_id: Option<i32>,
    pub(super) binding: Option<ChannelBinding>,
    incomplete: Vec<u8>,
    is_finished: bool,
}

impl Startup {
    pub(super) fn new(forbidden: Vec<&'static str>, binding: Option<ChannelBinding>) -> Self {
        Self {
            forbidden,
            binding,
            ..Self::default()
        }
    }

    /// Returns the server's authentication method if `require_auth` does not allow it.
    pub(super) fn refused_method(&self) -> Option<&'static str> {
        self.method.filter(|it| self.forbidden.contains(it))
    }

    /// Parses messages, which consist of a type, a length that includes itself, and a body.
    fn receive(&mut self, bytes: &[u8]) {
        self.incomplete.extend_from_slice(bytes);
        while let &[kind, a, b, c, d, ..] = self.incomplete.as_slice() {
            let end = (u32::from_be_bytes([a, b, c, d]) as usize).saturating_add(1);
            let Some(body) = self.incomplete.get(5..end) else {
                return;
            };
            match (kind, body.first_chunk().copied().map(i32::from_be_bytes)) {
                (b'R', Some(code)) if self.method.is_none() => {
                    self.method = Some(match code {
                        0 => "none",
                        3 => "password",
                        5 => "md5",
                        10 => "scram-sha-256",
                        _ => "gss",
                    });
                }
                (b'K', process_id) => self.process_id = process_id,
                (b'Z', _) => self.is_finished = true,
                _ => {}
            }
            self.incomplete.drain(..end);
        }
    }
}

/// A socket that shows the start-up messages to a [`Startup`]. A read fails instead of returning a
/// forbidden authentication request, so the password is never sent.
pub(super) struct Observed {
    pub(super) socket: Box<dyn Socket>,
    /// `None` after the start-up.
    pub(super) startup: Option<Arc<Mutex<Startup>>>,
}

impl AsyncRead for Observed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        std::task::ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;
        if let Some(shared) = self.startup.clone() {
            let mut startup = shared.lock();
            startup.receive(&buffer.filled()[start..]);
            if startup.refused_method().is_some() {
                buffer.set_filled(start);
                return Poll::Ready(Err(io::ErrorKind::PermissionDenied.into()));
            }
            if startup.is_finished {
                self.startup = None;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Observed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

impl TlsStream for Observed {
    fn channel_binding(&self) -> ChannelBinding {
        let binding = (self.startup.as_ref()).and_then(|it| it.lock().binding.take());
        binding.unwrap_or_else(ChannelBinding::none)
    }
}

/// Tells the client library that a socket's TLS is already negotiated.
pub(super) struct Negotiated;

impl TlsConnect<Observed> for Negotiated {
    type Stream = Observed;
    type Error = io::Error;
    type Future = Ready<io::Result<Observed>>;

    fn connect(self, stream: Observed) -> Self::Future {
        ready(Ok(stream))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The messages are those of "Message Formats" in PostgreSQL's manual.
    #[test]
    fn only_the_first_request_counts_however_the_bytes_arrive() {
        let bytes =
            b"R\0\0\0\x08\0\0\0\x03R\0\0\0\x08\0\0\0\0K\0\0\0\x0c\0\0\x01\x02keysZ\0\0\0\x05I";
        for size in 1..=bytes.len() {
            for (forbidden, refused) in [("none", None), ("password", Some("password"))] {
                let mut startup = Startup::new(vec![forbidden], None);
                bytes.chunks(size).for_each(|part| startup.receive(part));
                assert_eq!(startup.refused_method(), refused);
                assert_eq!((startup.process_id, startup.is_finished), (Some(258), true));
            }
        }
    }
}
