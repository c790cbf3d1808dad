//! Repeats a rejected QUIC handshake with an offer of the groups and key types that rustls lacks.

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

use quinn::{ConnectionError, TransportErrorCode};
use rustls::NamedGroup;
use rustls::crypto::{ActiveKeyExchange, SupportedKxGroup};
use rustls::pki_types::ServerName;

use super::{Intake, attempt, client_config, explain};
use crate::error::DialError;
use crate::legacy_tls::{Offer, RARE_GROUPS, Response, UNSUPPORTED_GROUPS};
use crate::tls::{Alpn, TlsClient};

static GROUPS: LazyLock<[OfferedGroup; UNSUPPORTED_GROUPS.len()]> =
    LazyLock::new(|| UNSUPPORTED_GROUPS.map(|code| OfferedGroup(code.into())));
static RARE: LazyLock<[OfferedGroup; RARE_GROUPS.len()]> =
    LazyLock::new(|| RARE_GROUPS.map(|code| OfferedGroup(code.into())));

/// A group that is offered without a key share. The handshake ends if the server selects it.
#[derive(Debug)]
struct OfferedGroup(NamedGroup);

impl SupportedKxGroup for OfferedGroup {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, rustls::Error> {
        Err(rustls::Error::General("unsupported group".to_owned()))
    }

    fn name(&self) -> NamedGroup {
        self.0
    }
}

/// Returns the server's response to `offer`, and the error of that handshake. Returns `None` if the
/// handshake succeeds or fails for an unrelated reason. The caller applies a timeout.
pub(crate) async fn send(
    tls: &TlsClient,
    address: SocketAddr,
    name: &ServerName<'_>,
    offer: Offer,
    intake: &Intake,
) -> Option<(Response, DialError)> {
    let mut tls = tls.clone();
    for (level, groups) in [(Offer::Groups, &GROUPS[..]), (Offer::RareGroups, &RARE[..])] {
        if offer >= level {
            let groups = groups.iter().map(|group| group as &dyn SupportedKxGroup);
            Arc::make_mut(&mut tls.provider).kx_groups.extend(groups);
        }
    }
    let recorder = tls.any_key_recorder();
    let session = tls.session(Arc::clone(&recorder), Alpn::Http3).ok()?;
    let config = client_config(&session).ok()?;
    let responding = attempt(address, config, &name.to_str(), intake)
        .await
        .ok()?;
    let error = responding.connecting.await.err()?;
    let explained = explain::handshake(&error, &recorder.seen());
    // quinn uses this code for a local TLS error without an alert, as from `OfferedGroup::start`.
    let is_group_selected = matches!(&error, ConnectionError::TransportError(local)
        if local.code == TransportErrorCode::PROTOCOL_VIOLATION);
    if is_group_selected || explained.tls.is_some() {
        return Some((Response::QuicHello, explained));
    }
    explain::may_be_mismatch(&error).then_some((Response::Alert, explained))
}
