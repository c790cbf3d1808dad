//! Finds out whether a handshake failed because rustls lacks the server's cipher suites, curves, key
//! type or version.
//!
//! rustls implements TLS 1.3, and TLS 1.2 with ECDHE and an AEAD. OpenSSL's clients accept more. A
//! server reports that mismatch with the same alert as many real faults, so this module sends a
//! further `ClientHello` that also offers what rustls lacks. It reads only the `ServerHello` and
//! never completes that handshake.

use std::io;

use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CipherSuite};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::hello::ML_DSA_SCHEMES;

/// What rustls implements, for error messages.
pub(crate) const SUPPORTED: &str = "TLS 1.3, and TLS 1.2 with ECDHE and AES-GCM or ChaCha20";

const TLS_1_0: u16 = 0x0301;
const TLS_1_1: u16 = 0x0302;
const TLS_1_2: u16 = 0x0303;
const TLS_1_3: u16 = 0x0304;
/// The record type of alerts (RFC 5246 §6.2.1).
const ALERT: u8 = 21;
/// The record type of handshake messages, and two of their types (RFC 5246 §6.2.1, §7.4).
const HANDSHAKE: u8 = 22;
const CLIENT_HELLO: u8 = 1;
const SERVER_HELLO: u8 = 2;

/// The TLS 1.2 suites of rustls. They are offered too, so that a server that has one of them and
/// failed for another reason can select it.
const MODERN_SUITES: [u16; 6] = [0xc02b, 0xc02c, 0xc02f, 0xc030, 0xcca8, 0xcca9];
/// The TLS 1.3 suites of rustls, which are also those of OpenSSL's clients.
const TLS_1_3_SUITES: [u16; 3] = [0x1301, 0x1302, 0x1303];
/// Suites that rustls lacks and Node.js accepts by default, from the IANA registry "TLS Cipher
/// Suites". 3DES and Camellia are absent, because both Node.js and Python reject them.
const LEGACY_SUITES: [&[u16]; 5] = [
    // ECDHE with AES-CBC
    &[
        0xc023, 0xc024, 0xc027, 0xc028, 0xc009, 0xc00a, 0xc013, 0xc014,
    ],
    // DHE
    &[0x009e, 0x009f, 0xccaa, 0x0067, 0x006b, 0x0033, 0x0039],
    // RSA key exchange
    &[0x009c, 0x009d, 0x003c, 0x003d, 0x002f, 0x0035],
    // AES-CCM
    &[0xc0ac, 0xc0ad, 0xc09c, 0xc09d, 0xc09e, 0xc09f],
    // ARIA
    &[0xc05c, 0xc05d, 0xc060, 0xc061],
];
/// `TLS_EMPTY_RENEGOTIATION_INFO_SCSV` (RFC 5746 §3.3).
const RENEGOTIATION_INFO: u16 = 0x00ff;
/// The groups that rustls and OpenSSL share: X25519, P-256 and P-384.
const GROUPS: [u16; 3] = [29, 23, 24];
/// The post-quantum group that they share. It needs TLS 1.3.
const X25519_MLKEM768: u16 = 0x11ec;
/// The post-quantum groups that the SDK clients do not offer: those with P-256 and P-384, and ML-KEM alone.
pub(crate) const RARE_GROUPS: [u16; 5] = [0x11eb, 0x11ed, 0x0200, 0x0201, 0x0202];
/// The groups that only OpenSSL's clients offer: P-521, X448 and the finite fields of RFC 7919.
pub(crate) const UNSUPPORTED_GROUPS: [u16; 7] = [25, 30, 256, 257, 258, 259, 260];
/// The signature schemes of the key types that only OpenSSL's clients accept: Ed448 and RSA-PSS.
pub(crate) const UNSUPPORTED_KEY_SCHEMES: [u16; 4] = [0x0808, 0x0809, 0x080a, 0x080b];
/// ECDSA, Ed25519, RSA-PSS and RSA PKCS #1 with SHA-2, and then ECDSA and RSA with SHA-1.
const SIGNATURE_SCHEMES: [u16; 12] = [
    0x0403, 0x0503, 0x0603, 0x0807, 0x0804, 0x0805, 0x0806, 0x0401, 0x0501, 0x0601, 0x0203, 0x0201,
];

/// Returns `true` if a server without a common suite or version could have caused `error`. Most
/// servers send an alert, and some just close the connection.
pub(crate) fn may_be_mismatch(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionReset, UnexpectedEof};
    is_declined(error) || matches!(error.kind(), ConnectionReset | UnexpectedEof)
}

/// Returns `true` for the alerts with which a server declines what a `ClientHello` offers.
pub(crate) fn is_declined(error: &io::Error) -> bool {
    use AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    matches!(
        error.get_ref().and_then(|inner| inner.downcast_ref()),
        Some(rustls::Error::AlertReceived(
            HandshakeFailure | InsufficientSecurity | ProtocolVersion
        ))
    )
}

/// Why a server that works with some client rejected the handshake of rustls.
pub(crate) enum Mismatch {
    /// The server's latest version is TLS 1.0 or 1.1. The value is the digit after the dot.
    Version(u16),
    /// The server selects TLS 1.2 with this suite, which rustls lacks.
    Suite(String),
    /// The server requires a key exchange group that rustls lacks.
    Group,
    /// The server requires one of [`RARE_GROUPS`].
    RareGroup,
    /// The server's key may be of a type that rustls lacks.
    KeyType,
}

/// What a `ClientHello` offers. Each includes the ones before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Offer {
    /// TLS 1.2 and older, with the suites that rustls lacks.
    Suites,
    /// TLS 1.3, and the key types that rustls lacks.
    KeyTypes,
    /// The groups that rustls lacks.
    Groups,
    /// The groups that OpenSSL's clients lack too.
    RareGroups,
}

/// A server's first response to the `ClientHello` of [`offer`].
#[derive(Clone, Copy)]
pub(crate) enum Response {
    Alert,
    Hello {
        version: u16,
        suite: u16,
    },
    /// A `ServerHello` over QUIC. quinn does not expose its contents.
    #[cfg(feature = "http3")]
    QuicHello,
}

impl Response {
    /// Returns the selected version or suite if rustls lacks it.
    pub(crate) fn mismatch(self) -> Option<Mismatch> {
        let Self::Hello { version, suite } = self else {
            return None;
        };
        if version == TLS_1_0 || version == TLS_1_1 {
            return Some(Mismatch::Version(version - TLS_1_0));
        }
        let is_legacy = LEGACY_SUITES.iter().any(|suites| suites.contains(&suite));
        if !is_legacy || version != TLS_1_2 {
            return None;
        }
        let name = CipherSuite::from(suite).as_str();
        let suite = name.map_or_else(|| format!("cipher suite {suite:#06x}"), str::to_owned);
        Some(Mismatch::Suite(suite))
    }
}

/// Sends a `ClientHello` on a new connection. Returns `None` if the server sends
/// neither an alert nor a `ServerHello`. The caller applies a timeout.
pub(crate) async fn offer(
    mut stream: TcpStream,
    name: &ServerName<'_>,
    offer: Offer,
    random: [u8; 32],
) -> Option<Response> {
    let hello = client_hello(name, offer, random);
    stream.write_all(&hello).await.ok()?;
    // The record and message headers, the version, the random bytes and the session ID's length.
    let mut head = [0; 5 + 4 + 2 + 32 + 1];
    stream.read_exact(&mut head[..1]).await.ok()?;
    if head[0] != HANDSHAKE {
        return (head[0] == ALERT).then_some(Response::Alert);
    }
    stream.read_exact(&mut head[1..]).await.ok()?;
    let (version, session_length) = (u16::from_be_bytes([head[9], head[10]]), head[43]);
    if head[5] != SERVER_HELLO || session_length > 32 {
        return None;
    }
    let session = &mut head[..usize::from(session_length)];
    stream.read_exact(session).await.ok()?;
    let suite = stream.read_u16().await.ok()?;
    Some(Response::Hello { version, suite })
}

/// Builds a `ClientHello` record (RFC 5246 §7.4.1.2). A server may select an older version.
fn client_hello(name: &ServerName<'_>, offer: Offer, random: [u8; 32]) -> Vec<u8> {
    let list = |values: &[u16]| {
        let bytes: Vec<u8> = values.iter().copied().flat_map(u16::to_be_bytes).collect();
        with_length(&bytes)
    };
    let extension = |kind: u8, data: &[u8]| [&[0, kind][..], &with_length(data)].concat();
    let mut extensions = Vec::new();
    if let ServerName::DnsName(name) = name {
        // `server_name` with one `host_name` (RFC 6066 §3)
        let name = with_length(name.as_ref().trim_end_matches('.').as_bytes());
        extensions.extend(extension(0, &with_length(&[&[0][..], &name].concat())));
    }
    let (mut groups, mut schemes) = (GROUPS.to_vec(), SIGNATURE_SCHEMES.to_vec());
    let mut suites = [&MODERN_SUITES[..], &LEGACY_SUITES.concat()].concat();
    if offer >= Offer::KeyTypes {
        groups.push(X25519_MLKEM768);
        schemes.extend(ML_DSA_SCHEMES.map(u16::from));
        schemes.extend(UNSUPPORTED_KEY_SCHEMES);
        suites.extend(TLS_1_3_SUITES);
        // `supported_versions`, whose length has one byte, and an empty `key_share`. A server that
        // selects TLS 1.3 then asks for a key share, in the form of a `ServerHello` (RFC 8446 §4.2.8).
        extensions.extend(extension(43, &list(&[TLS_1_3, TLS_1_2])[1..]));
        extensions.extend(extension(51, &list(&[])));
    }
    if offer >= Offer::Groups {
        groups.extend(UNSUPPORTED_GROUPS);
    }
    if offer >= Offer::RareGroups {
        groups.extend(RARE_GROUPS);
    }
    suites.push(RENEGOTIATION_INFO);
    // `supported_groups`, uncompressed `ec_point_formats`, `signature_algorithms` and
    // `extended_master_secret`
    extensions.extend(extension(10, &list(&groups)));
    extensions.extend(extension(11, &[1, 0]));
    extensions.extend(extension(13, &list(&schemes)));
    extensions.extend(extension(23, &[]));
    let (no_session, no_compression) = ([0], [1, 0]);
    let hello = [
        &TLS_1_2.to_be_bytes()[..],
        &random,
        &no_session,
        &list(&suites),
        &no_compression,
        &with_length(&extensions),
    ];
    // The length of a handshake message has three bytes.
    let message = [&[CLIENT_HELLO, 0][..], &with_length(&hello.concat())].concat();
    [
        &[HANDSHAKE][..],
        &TLS_1_0.to_be_bytes(),
        &with_length(&message),
    ]
    .concat()
}

/// Prefixes `bytes` with their length in two bytes. A whole `ClientHello` is below 1 KiB.
fn with_length(bytes: &[u8]) -> Vec<u8> {
    let length = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
    [&length.to_be_bytes()[..], bytes].concat()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_suite_lists_agree_with_rustls() {
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let suites = provider.cipher_suites.iter();
        let suites = suites.filter(|suite| suite.tls13().is_none());
        let suites: BTreeSet<u16> = suites.map(|suite| suite.suite().into()).collect();
        assert_eq!(suites, MODERN_SUITES.into());
        assert!(suites.is_disjoint(&LEGACY_SUITES.concat().into_iter().collect()));
    }

    /// Some builds of OpenSSL lack DHE, so the integration tests cannot start such a server.
    #[test]
    fn a_dhe_suite_is_a_mismatch_and_a_modern_suite_is_not() {
        let mismatch = |suite| {
            let version = TLS_1_2;
            Response::Hello { version, suite }.mismatch()
        };
        // `TLS_DHE_RSA_WITH_AES_256_GCM_SHA384` and its ECDHE counterpart
        assert!(matches!(mismatch(0x009f), Some(Mismatch::Suite(_))));
        assert!(mismatch(0xc030).is_none());
    }

    #[test]
    fn the_client_hello_is_valid_and_names_the_server() {
        let hello = client_hello(
            &"mcp.example.com.".try_into().unwrap(),
            Offer::Groups,
            [7; 32],
        );
        let mut acceptor = rustls::server::Acceptor::default();
        acceptor.read_tls(&mut &hello[..]).unwrap();
        let accepted = acceptor.accept().ok().flatten().unwrap();
        let hello = accepted.client_hello();
        assert_eq!(hello.server_name(), Some("mcp.example.com"));
        let cbc = CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256;
        assert!(hello.cipher_suites().contains(&cbc));
    }
}
