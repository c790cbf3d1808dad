//! The enrolment token, which holds a secret, the coordinator's address and the CA to trust.

use std::fmt;
use std::str::FromStr;

use aws_lc_rs::digest::{SHA256, digest};

/// A single-use enrolment token: `plxj_<secret>@<host:port>#sha256:<hash of the CA's public key>`.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    /// The secret that authorizes the enrolment.
    pub(crate) secret: String,
    /// The coordinator's address.
    pub(crate) endpoint: String,
    /// SHA-256 of the public key of the CA that must have issued the coordinator's certificate.
    pub(crate) pin: [u8; 32],
}

/// A malformed token. The message never includes the token's text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("token: {0}; copy the whole token, which looks like plxj_…@host:port#sha256:…")]
pub struct TokenError(&'static str);

impl Token {
    /// Returns a short hash of the secret. It is stored after enrolment, to recognize a different
    /// token later.
    pub(crate) fn id(&self) -> String {
        let hash = digest(&SHA256, self.secret.as_bytes());
        hex::encode(&hash.as_ref()[..8])
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Token")
            .field("endpoint", &self.endpoint)
            .finish_non_exhaustive()
    }
}

impl FromStr for Token {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        let rest = text.trim().strip_prefix("plxj_");
        let rest = rest.ok_or(TokenError("the plxj_ prefix is missing"))?;
        let (secret, rest) = rest.split_once('@').ok_or(TokenError("the @ is missing"))?;
        let (endpoint, pin) = rest
            .split_once("#sha256:")
            .ok_or(TokenError("the #sha256: part is missing"))?;
        let is_valid = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_');
        if secret.len() != 43 || !secret.bytes().all(is_valid) {
            return Err(TokenError("the secret is incomplete or invalid"));
        }
        if !model::target::is_endpoint(endpoint) {
            return Err(TokenError(
                "the coordinator address is not a valid host:port",
            ));
        }
        Ok(Self {
            secret: secret.to_owned(),
            endpoint: endpoint.to_owned(),
            pin: read_pin(pin)
                .ok_or(TokenError("the sha256 value is not 64 hexadecimal digits"))?,
        })
    }
}

fn read_pin(digits: &str) -> Option<[u8; 32]> {
    hex::FromHex::from_hex(digits).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_tokens_are_rejected_without_revealing_the_secret() {
        let secret = "s3cret".repeat(7) + "x";
        let good = format!(
            "plxj_{secret}@mesh.example.com:7443#sha256:{}",
            "0f".repeat(32)
        );
        let token: Token = format!("{good}\n").parse().unwrap();
        assert_eq!(token.endpoint, "mesh.example.com:7443");
        assert_eq!(token.pin, [0x0f; 32]);
        assert!(!format!("{token:?}").contains("s3cret"));
        let table = [
            (good.replace("plxj_", ""), "prefix is missing"),
            (good.replace('@', "/"), "the @ is missing"),
            (good.replace("#sha256", ""), "#sha256: part is missing"),
            (good.replace("s3crets", "s"), "secret is incomplete"),
            (good.replace(":7443", ""), "not a valid host:port"),
            (good[..good.len() - 2].to_owned(), "64 hexadecimal"),
        ];
        for (text, problem) in table {
            let error = text.parse::<Token>().unwrap_err().to_string();
            assert!(error.contains(problem), "{text}: {error}");
            assert!(!error.contains("s3cret"));
        }
    }
}
