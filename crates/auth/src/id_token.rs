//! Verifies ID tokens from other issuers (OpenID Connect Core 1.0 §3.1.3.7, RFC 7515, RFC 7517).
//!
//! Before verification a caller can inspect only the issuer, the audience and the key ID, which it
//! needs to find the signing key. The other claims are available only after verification.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde_json::{Map, Value};

use crate::metadata;

/// Longer tokens are rejected without being parsed.
const MAX_TOKEN_BYTES: usize = 16 << 10;
/// The maximum number of keys of one issuer. Further keys are ignored.
const MAX_KEYS: usize = 64;
/// The tolerated clock difference between the issuer and this host, in seconds.
const MAX_SKEW_SECONDS: i64 = 60;
/// The JWK members that are used. A malformed value in another member does not invalidate a key.
const JWK_MEMBERS: [&str; 8] = ["kid", "kty", "use", "crv", "x", "y", "n", "e"];
/// The length of a 32-byte P-256 coordinate in base64url (RFC 7518 §6.2.1).
const P256_COORDINATE_CHARS: usize = 43;
/// The same for the 48 bytes of P-384.
const P384_COORDINATE_CHARS: usize = 64;

/// Why an ID token was rejected. The message contains no part of the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadIdToken {
    /// The token is too long, is not a JWT or requires an extension.
    #[error("it is not a valid JSON Web Token")]
    Malformed,
    /// The signature algorithm is not allowed.
    #[error("it is not signed with RS256, ES256 or ES384")]
    Algorithm,
    /// The token has no key ID, or the issuer has no key with that ID.
    #[error("its issuer has no key with the token's key ID")]
    Key,
    /// The token was signed with another key or was modified.
    #[error("its signature is invalid")]
    Signature,
    /// `iss` is not the expected issuer.
    #[error("it is from another issuer")]
    Issuer,
    /// `aud` does not include the expected audience.
    #[error("it is for another audience")]
    Audience,
    /// `exp` is missing or in the past, or `nbf` is in the future.
    #[error("it has expired or is not yet valid")]
    Time,
}

/// The signing keys of an issuer (a JWK Set, RFC 7517 §5).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeySet(Vec<Jwk>);

impl KeySet {
    /// Parses a JWK Set and skips keys that are not RSA, P-256 or P-384 signing keys. Returns
    /// `None` if `body` is not a JWK Set.
    #[must_use]
    pub fn read(body: &[u8]) -> Option<Self> {
        let document = metadata::object(body)?;
        let keys = document["keys"].as_array()?.iter().filter_map(signing_key);
        Some(Self(keys.take(MAX_KEYS).collect()))
    }

    /// Returns `true` if the set has a key with this ID.
    #[must_use]
    pub fn has(&self, id: &str) -> bool {
        self.with_id(id).next().is_some()
    }

    fn with_id(&self, id: &str) -> impl Iterator<Item = &Jwk> {
        let keys = self.0.iter();
        keys.filter(move |key| key.common.key_id.as_deref() == Some(id))
    }
}

/// Parses a JWK. Returns `None` unless it is an RSA, P-256 or P-384 signing key with an ID.
fn signing_key(value: &Value) -> Option<Jwk> {
    let mut members = value.as_object()?.clone();
    members.retain(|name, _| JWK_MEMBERS.contains(&name.as_str()));
    let jwk: Jwk = serde_json::from_value(members.into()).ok()?;
    let is_supported = if let AlgorithmParameters::EllipticCurve(key) = &jwk.algorithm {
        matches!(
            (&key.curve, [key.x.len(), key.y.len()]),
            (
                EllipticCurve::P256,
                [P256_COORDINATE_CHARS, P256_COORDINATE_CHARS]
            ) | (
                EllipticCurve::P384,
                [P384_COORDINATE_CHARS, P384_COORDINATE_CHARS]
            )
        )
    } else {
        matches!(jwk.algorithm, AlgorithmParameters::RSA(_))
    };
    let is_for_signing = matches!(
        jwk.common.public_key_use,
        None | Some(PublicKeyUse::Signature)
    );
    let is_valid = jwk.common.key_id.is_some() && DecodingKey::from_jwk(&jwk).is_ok();
    (is_supported && is_for_signing && is_valid).then_some(jwk)
}

/// Returns the algorithm with this JOSE name, if ID tokens may use it.
pub(crate) fn algorithm(name: &str) -> Option<Algorithm> {
    match name {
        "ES256" => Some(Algorithm::ES256),
        "ES384" => Some(Algorithm::ES384),
        "RS256" => Some(Algorithm::RS256),
        _ => None,
    }
}

/// A parsed ID token whose signature has not been verified.
pub struct IdToken {
    encoded: String,
    algorithm: Algorithm,
    key_id: String,
    claims: Map<String, Value>,
}

impl std::fmt::Debug for IdToken {
    /// Omits the encoded token, which is a credential.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IdToken")
            .field("issuer", &self.issuer())
            .field("key_id", &self.key_id)
            .finish_non_exhaustive()
    }
}

impl IdToken {
    /// Parses a token without verifying it.
    ///
    /// # Errors
    /// Fails if the token is not a JWT, has no key ID or uses an algorithm that is not allowed.
    pub fn read(token: &str) -> Result<Self, BadIdToken> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err(BadIdToken::Malformed);
        }
        Self::read_any_size(token)
    }

    /// Like [`Self::read`], for a token in a response whose size is already limited.
    pub(crate) fn read_any_size(token: &str) -> Result<Self, BadIdToken> {
        // `jsonwebtoken` reports an unknown algorithm as a JSON error, so inspect the header here.
        let header = token.split_once('.');
        let header = header.and_then(|(header, _)| URL_SAFE_NO_PAD.decode(header).ok());
        let header: Option<Map<String, Value>> =
            header.and_then(|header| serde_json::from_slice(&header).ok());
        let header = header.ok_or(BadIdToken::Malformed)?;
        let text = |name: &str| header.get(name).and_then(Value::as_str);
        let algorithm = text("alg")
            .and_then(algorithm)
            .ok_or(BadIdToken::Algorithm)?;
        // No extensions are supported, so a critical one invalidates the token (RFC 7515 §4.1.11).
        if header.contains_key("crit") {
            return Err(BadIdToken::Malformed);
        }
        let claims = jsonwebtoken::dangerous::insecure_decode_claims(token);
        Ok(Self {
            encoded: token.to_owned(),
            algorithm,
            key_id: text("kid").ok_or(BadIdToken::Key)?.to_owned(),
            claims: claims.map_err(|_| BadIdToken::Malformed)?,
        })
    }

    /// Returns the `iss` claim. Do not trust it until [`Self::verify`] has succeeded.
    #[must_use]
    pub fn issuer(&self) -> Option<&str> {
        self.claims.get("iss").and_then(Value::as_str)
    }

    /// Returns `true` if the unverified `aud` claim is or includes `audience` (RFC 7519 §4.1.3).
    #[must_use]
    pub fn is_for(&self, audience: &str) -> bool {
        match self.claims.get("aud") {
            Some(Value::String(one)) => one == audience,
            Some(Value::Array(all)) => all.iter().any(|one| one == audience),
            Some(_) | None => false,
        }
    }

    /// Returns the ID of the signing key, from the token's header.
    #[must_use]
    pub fn key_id(&self) -> &str {
        &self.key_id
    }

    /// Returns the claims if the token is signed with one of `keys`, is from `issuer`, is for
    /// `audience` and is valid at `now`, in seconds since the Unix epoch.
    ///
    /// # Errors
    /// Returns the first check that failed.
    pub fn verify(
        &self,
        keys: &KeySet,
        (issuer, audience): (&str, &str),
        now: i64,
    ) -> Result<Map<String, Value>, BadIdToken> {
        if !keys.has(&self.key_id) {
            return Err(BadIdToken::Key);
        }
        // Several keys may share an ID.
        let mut results = keys.with_id(&self.key_id).map(|key| self.decode(key));
        let claims = results.find(|result| *result != Err(BadIdToken::Signature));
        let claims = claims.ok_or(BadIdToken::Signature)??;
        if self.issuer() != Some(issuer) {
            return Err(BadIdToken::Issuer);
        }
        if !self.is_for(audience) {
            return Err(BadIdToken::Audience);
        }
        let date = |name: &str| claims.get(name).map(Value::as_f64);
        #[expect(
            clippy::cast_precision_loss,
            reason = "exact until the year 285 million"
        )]
        let [earliest, latest] = [now - MAX_SKEW_SECONDS, now + MAX_SKEW_SECONDS].map(|t| t as f64);
        let is_unexpired = date("exp").flatten().is_some_and(|end| end > earliest);
        let has_begun = date("nbf").is_none_or(|begin| begin.is_some_and(|at| at <= latest));
        if !(is_unexpired && has_begun) {
            return Err(BadIdToken::Time);
        }
        Ok(claims)
    }

    /// Verifies the signature and returns the claims. A key whose type does not match the token's
    /// algorithm counts as an invalid signature.
    fn decode(&self, key: &Jwk) -> Result<Map<String, Value>, BadIdToken> {
        // `verify` checks the claims, because `jsonwebtoken` would read the system clock and would
        // accept a list of issuers.
        let mut validation = Validation::new(self.algorithm);
        validation.required_spec_claims.clear();
        validation.validate_exp = false;
        validation.validate_aud = false;
        let decoded = DecodingKey::from_jwk(key)
            .and_then(|key| jsonwebtoken::decode(&self.encoded, &key, &validation));
        decoded.map(|token| token.claims).map_err(|error| {
            if matches!(
                error.kind(),
                ErrorKind::InvalidToken | ErrorKind::Base64(_) | ErrorKind::Json(_)
            ) {
                BadIdToken::Malformed
            } else {
                BadIdToken::Signature
            }
        })
    }
}

#[cfg(test)]
mod tests;
