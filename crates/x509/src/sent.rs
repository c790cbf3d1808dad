//! The certificates that a server has sent.

use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, Error};
use x509_parser::prelude::X509Certificate;

use crate::algorithms;
use crate::parts::Parts;

/// The maximum number of a server's intermediates that are considered.
const MAX_INTERMEDIATES: usize = 16;

/// A server's own certificate, followed by those of its intermediates that can be parsed.
#[derive(Debug)]
pub struct Sent<'a>(pub(crate) Vec<Parts<'a>>);

impl<'a> Sent<'a> {
    /// Parses each certificate once, for all checks.
    ///
    /// # Errors
    /// Fails if `leaf` is not a certificate.
    pub fn parse(
        leaf: &'a CertificateDer<'_>,
        intermediates: &'a [CertificateDer<'_>],
    ) -> Result<Self, Error> {
        let mut all = vec![Parts::parse(leaf).ok_or(CertificateError::BadEncoding)?];
        let considered = intermediates.iter().take(MAX_INTERMEDIATES);
        all.extend(considered.filter_map(|it| Parts::parse(it)));
        Ok(Self(all))
    }

    /// Returns each certificate as DER and parsed.
    pub fn certificates(&self) -> impl Iterator<Item = (&'a [u8], &X509Certificate<'a>)> {
        self.0.iter().map(|it| (it.original, &it.parsed))
    }

    /// Checks that rustls can verify a handshake that is signed with the server's key.
    ///
    /// # Errors
    /// Fails with [`algorithms::Unsupported`] if only OpenSSL can.
    pub fn check_server_key(&self) -> Result<(), Error> {
        algorithms::unsupported_key(&self.0[0]).map_or(Ok(()), |limit| Err(limit.into()))
    }

    /// Returns the first time from `now` on at which one of the certificates begins or ends.
    #[must_use]
    pub fn next_date(&self, now: i64) -> i64 {
        next_date(&self.0, now)
    }
}

/// See [`Sent::next_date`]. Times are in seconds since the Unix epoch.
pub(crate) fn next_date(certificates: &[Parts<'_>], now: i64) -> i64 {
    let dates = certificates
        .iter()
        .flat_map(|it| [it.not_before(), it.not_after()]);
    dates.filter(|it| *it >= now).min().unwrap_or(i64::MAX)
}
