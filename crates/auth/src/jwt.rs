//! Creates client assertions (RFC 7523 §2.2) and reads the expiry time of JSON Web Tokens.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use crate::assertion::Header;
use crate::key::SigningKey;
use crate::secret::Secret;

/// The lifetime of an assertion: long enough for clock skew, and too short to be worth stealing.
const ASSERTION_LIFETIME_SECONDS: i64 = 120;
/// Longer tokens are not parsed.
const MAX_TOKEN_BYTES: usize = 16 << 10;

/// Signs a client assertion for `audience`. `now` is in seconds since the Unix epoch.
/// `nonce` must be random and used only once.
pub(crate) fn assertion(
    key: &SigningKey,
    parameters: Header<'_>,
    client: &str,
    audience: &str,
    now: i64,
    nonce: [u8; 16],
) -> Option<Secret> {
    let is_pss = parameters.prefers_pss && matches!(key, SigningKey::Rs256(_));
    let algorithm = if is_pss { "PS256" } else { key.algorithm() };
    let mut header = json!({ "alg": algorithm, "typ": "JWT" });
    let mut claims = json!({
        "iss": client,
        "sub": client,
        "aud": audience,
        "iat": now,
        "exp": now.saturating_add(ASSERTION_LIFETIME_SECONDS),
        "jti": URL_SAFE_NO_PAD.encode(nonce),
    });
    if let Some(key_id) = parameters.key_id {
        header["kid"] = key_id.into();
    }
    if let Some(thumbprint) = parameters.thumbprint {
        header["x5t#S256"] = thumbprint.into();
        // Entra ID expects this claim. Other servers do not, and may reject it after clock skew.
        claims["nbf"] = now.into();
    }
    let part = |json: &Value| URL_SAFE_NO_PAD.encode(json.to_string());
    let message = format!("{}.{}", part(&header), part(&claims));
    let signature = URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes(), is_pss)?);
    Some(Secret::new(format!("{message}.{signature}")))
}

/// The expiry and issue times of a token, in seconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expiry {
    /// `exp`.
    pub expires_at: i64,
    /// `iat`.
    pub issued_at: Option<i64>,
}

/// Returns the expiry of a token, if it is a JWT with an `exp` claim (RFC 7519 §4.1.4). The
/// signature is not verified: a client has no key for it, and the result is used only for warnings.
#[must_use]
pub fn expiry(token: &str) -> Option<Expiry> {
    if token.len() > MAX_TOKEN_BYTES {
        return None;
    }
    let mut parts = token.split('.');
    let (_, claims, _) = (parts.next()?, parts.next()?, parts.next()?);
    if parts.next().is_some() {
        return None;
    }
    let claims = URL_SAFE_NO_PAD.decode(claims.trim_end_matches('=')).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    Some(Expiry {
        expires_at: date(&claims["exp"])?,
        issued_at: date(&claims["iat"]),
    })
}

/// Parses a NumericDate (RFC 7519 §2), which is a number of seconds and may have a fraction.
fn date(value: &Value) -> Option<i64> {
    let seconds = value.as_i64().or_else(|| {
        let seconds = value.as_f64().filter(|seconds| seconds.is_finite())?;
        #[expect(clippy::cast_possible_truncation, reason = "`as` saturates")]
        Some(seconds as i64)
    })?;
    // Dates after the year 9999 cannot be formatted.
    (0..=253_402_300_799).contains(&seconds).then_some(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::BadKey;
    use aws_lc_rs::signature::{
        ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, RSA_PKCS1_2048_8192_SHA256,
        UnparsedPublicKey, VerificationAlgorithm,
    };
    use proptest::prelude::*;

    const EC: &str = include_str!("../fixtures/p256.pem");
    const RSA: &str = include_str!("../fixtures/rfc7515_a2.pem");

    /// RS256 is deterministic, so the signature can be compared with RFC 7515 A.2.
    #[test]
    fn rs256_matches_the_rfc_example() {
        let key = SigningKey::from_pem(RSA).unwrap();
        let message = "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ";
        let signature = URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes(), false).unwrap());
        assert_eq!(
            signature,
            "cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw"
        );
    }

    fn verified(token: &str, key: &SigningKey) -> Value {
        let (message, signature) = token.rsplit_once('.').unwrap();
        let signature = URL_SAFE_NO_PAD.decode(signature).unwrap();
        let header = URL_SAFE_NO_PAD.decode(message.split_once('.').unwrap().0);
        let header: Value = serde_json::from_slice(&header.unwrap()).unwrap();
        // RFC 7518 §3.4: an ECDSA signature is R and S, each as long as a coordinate.
        let (algorithm, length): (&dyn VerificationAlgorithm, _) = match header["alg"].as_str() {
            Some("ES256") => (&ECDSA_P256_SHA256_FIXED, 64),
            Some("ES384") => (&ECDSA_P384_SHA384_FIXED, 96),
            _ => (&RSA_PKCS1_2048_8192_SHA256, 256),
        };
        assert_eq!(signature.len(), length);
        let public = UnparsedPublicKey::new(algorithm, key.public_key());
        public.verify(message.as_bytes(), &signature).unwrap();
        let claims = message.split_once('.').unwrap().1;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).unwrap()).unwrap()
    }

    /// RFC 7523 §3.
    #[test]
    fn an_assertion_has_the_required_claims_and_a_valid_signature() {
        for pem in [EC, include_str!("../fixtures/p384.pem"), RSA] {
            let key = SigningKey::from_pem(pem).unwrap();
            let made = assertion(
                &key,
                Header::default(),
                "me",
                "https://as.example.com",
                1_000,
                [7; 16],
            )
            .unwrap();
            let claims = verified(made.expose(), &key);
            assert_eq!(claims["iss"], "me");
            assert_eq!(claims["sub"], "me");
            assert_eq!(claims["aud"], "https://as.example.com");
            assert_eq!(
                (&claims["iat"], &claims["exp"]),
                (&json!(1_000), &json!(1_120))
            );
            assert!(!claims["jti"].as_str().unwrap().is_empty());
            assert_eq!(expiry(made.expose()).unwrap().expires_at, 1_120);
        }
    }

    #[test]
    fn rejects_unsupported_keys_without_echoing_them() {
        for (pem, problem) in [
            ("", BadKey::NoPem),
            ("hunter2", BadKey::NoPem),
            (include_str!("../fixtures/ed25519.pem"), BadKey::Kind),
            (include_str!("../fixtures/rsa1024.pem"), BadKey::Kind),
        ] {
            let error = SigningKey::from_pem(pem).unwrap_err();
            assert_eq!(error, problem);
            assert!(!error.to_string().contains("hunter2"));
        }
    }

    /// The first token is the example from RFC 7519 §3.1.
    #[test]
    fn reads_the_expiry_only_from_valid_tokens() {
        let token = "eyJ0eXAiOiJKV1QiLA0KICJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ.dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
        assert_eq!(expiry(token).unwrap().expires_at, 1_300_819_380);
        assert_eq!(expiry(token).unwrap().issued_at, None);
        let of = |claims: &str| expiry(&format!("e30.{}.x", URL_SAFE_NO_PAD.encode(claims)));
        assert_eq!(of(r#"{"exp":12.9,"iat":3}"#).unwrap().expires_at, 12);
        for none in [
            "{}",
            "[]",
            r#"{"exp":"1"}"#,
            r#"{"exp":-1}"#,
            r#"{"exp":1e300}"#,
            "x",
        ] {
            assert_eq!(of(none), None, "{none}");
        }
        for opaque in ["", "a.b", "a.b.c", "a.b.c.d", "gho_abcdef"] {
            assert_eq!(expiry(opaque), None, "{opaque}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_tokens_do_not_panic(token: String, claims: Vec<u8>) {
            let (_, claims) = (expiry(&token), format!("a.{}.b", URL_SAFE_NO_PAD.encode(claims)));
            prop_assert!(expiry(&claims).is_none_or(|found| found.expires_at >= 0));
        }
    }
}
