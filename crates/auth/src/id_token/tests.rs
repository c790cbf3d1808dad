use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::key::SigningKey;

const ISSUER: &str = "https://token.example.com";
const AUDIENCE: &str = "https://mesh.example.com";
const NOW: i64 = 1_800_000_000;

/// The examples of RFC 7515, A.2 (RS256) and A.3 (ES256), with their keys.
#[test]
fn verifies_the_rfc_7515_examples() {
    let payload = "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ";
    let rsa = json!({ "kid": "a", "kty": "RSA", "e": "AQAB", "n": RFC_MODULUS });
    let ec = json!({
        "kid": "a", "kty": "EC", "crv": "P-256",
        "x": "f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU",
        "y": "x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0",
    });
    let table = [
        (
            Algorithm::RS256,
            &rsa,
            "eyJhbGciOiJSUzI1NiJ9",
            "cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw",
        ),
        (
            Algorithm::ES256,
            &ec,
            "eyJhbGciOiJFUzI1NiJ9",
            "DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQxfKTUJqPP3-Kg6NU1Q",
        ),
    ];
    for (algorithm, jwk, header, signature) in table {
        // The examples have no key ID, so `IdToken::read` would reject them.
        let mut token = IdToken {
            encoded: format!("{header}.{payload}.{signature}"),
            algorithm,
            key_id: "a".to_owned(),
            claims: Map::new(),
        };
        let key = signing_key(jwk).unwrap();
        assert_eq!(token.decode(&key).unwrap()["iss"], "joe", "{algorithm:?}");
        token.encoded = format!("{header}.{payload}A.{signature}");
        assert_eq!(
            token.decode(&key),
            Err(BadIdToken::Signature),
            "{algorithm:?}"
        );
    }
}

const RFC_MODULUS: &str = "ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL-yRT-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQOS-UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaGNj8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ";

/// Returns a key set in which `ec` is the public key of `fixtures/p256.pem`.
fn keys() -> KeySet {
    let set = json!({ "keys": [
        { "kid": "other", "kty": "OKP", "crv": "Ed25519", "x": "AA" },
        { "kid": "enc", "use": "enc", "kty": "RSA", "n": RFC_MODULUS, "e": "AQAB" },
        { "kid": "short", "kty": "EC", "crv": "P-256", "x": "AA", "y": "AA" },
        { "kid": "rsa", "use": "sig", "kty": "RSA", "n": RFC_MODULUS, "e": "AQAB" },
        { "kid": "ec", "use": "sig", "kty": "EC", "crv": "P-256", "x": "AjKaVciGPBHb-GingyhfsdF2MPe3Fp9Mwu5agTPCgSg", "y": "HOTBBeij9CU4tyGglOUv1xMc-yfgvHtG6WS8Hiuv5cM" },
    ] });
    KeySet::read(set.to_string().as_bytes()).unwrap()
}

fn token(header: &Value, claims: &Value) -> String {
    let key = SigningKey::from_pem(include_str!("../../fixtures/p256.pem")).unwrap();
    let part = |json: &Value| URL_SAFE_NO_PAD.encode(json.to_string());
    let message = format!("{}.{}", part(header), part(claims));
    let signature = key.sign(message.as_bytes(), false).unwrap();
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
}

fn verified(header: &Value, claims: &Value) -> Result<Map<String, Value>, BadIdToken> {
    IdToken::read(&token(header, claims))?.verify(&keys(), (ISSUER, AUDIENCE), NOW)
}

/// Node.js has signed this token with `fixtures/p384.pem`.
#[test]
fn accepts_es384_only_with_a_p384_key() {
    let token = "eyJhbGciOiJFUzM4NCIsImtpZCI6InAzODQifQ.eyJpc3MiOiJodHRwczovL2EuZXhhbXBsZSIsImF1ZCI6Im1lc2giLCJleHAiOjIwMDB9.DYsFO3J4cH8n1oqW845fLHVdHf-dkg3IG-HkavSqrYBRlxtfeCqgy6DagH_W3eTSP0RYiB2izYl5eQJDNB0BGZIgaD4-jo7yohuMhSGfkAo7_McuYRWgTTEhPUNMB2_b";
    let key = json!({
        "kid": "p384", "kty": "EC", "crv": "P-384",
        "x": "gBWPx5oR3e22749nVqgWY6nl9qDHUiI9eeyt6zoANp3F6EeL4V59DlwhlrFrIw0M",
        "y": "i-4SSG6LX2dK2en9A9-4oopVBgFRnbbUNzUiQ3gS9RruuEUx5_1rcMTIszJdcvGo",
    });
    let set = KeySet::read(json!({ "keys": [key] }).to_string().as_bytes()).unwrap();
    let verify =
        |token: &str| IdToken::read(token)?.verify(&set, ("https://a.example", "mesh"), 1000);
    assert_eq!(verify(token).unwrap()["exp"], 2000);

    let claims = json!({ "iss": "https://a.example", "aud": "mesh", "exp": 2000 });
    for algorithm in ["ES384", "ES256"] {
        let forged = self::token(&json!({ "alg": algorithm, "kid": "p384" }), &claims);
        assert_eq!(verify(&forged), Err(BadIdToken::Signature));
    }
}

#[test]
fn checks_issuer_audience_and_validity_period() {
    let header = json!({ "alg": "ES256", "kid": "ec" });
    let with = |name: &str, value: Value| {
        let mut claims = json!({
            "iss": ISSUER, "aud": AUDIENCE, "exp": NOW + 300, "repository": "example/docs",
        });
        claims[name] = value;
        verified(&header, &claims).map(|claims| claims["repository"] == "example/docs")
    };
    assert_eq!(with("iat", json!(NOW)), Ok(true));
    assert_eq!(with("aud", json!(["x", AUDIENCE])), Ok(true));
    assert_eq!(
        with("exp", json!(NOW - 59)),
        Ok(true),
        "within the clock skew"
    );
    assert_eq!(with("nbf", json!(NOW + 60)), Ok(true));
    let table = [
        (
            "iss",
            json!("https://token.example.com/"),
            BadIdToken::Issuer,
        ),
        (
            "aud",
            json!("https://mesh.example.com/"),
            BadIdToken::Audience,
        ),
        ("iss", json!([ISSUER]), BadIdToken::Issuer),
        ("aud", json!([]), BadIdToken::Audience),
        ("aud", Value::Null, BadIdToken::Audience),
        ("exp", json!(NOW - 60), BadIdToken::Time),
        ("exp", json!("1900000000"), BadIdToken::Time),
        ("exp", Value::Null, BadIdToken::Time),
        ("nbf", json!(NOW + 61), BadIdToken::Time),
        ("nbf", json!("soon"), BadIdToken::Time),
    ];
    for (name, value, problem) in table {
        assert_eq!(with(name, value.clone()), Err(problem), "{name}: {value}");
    }
}

/// A token must not be able to choose how it is verified (RFC 8725 §3.1).
#[test]
fn rejects_wrong_algorithms_keys_and_signatures() {
    let claims = json!({ "iss": ISSUER, "aud": AUDIENCE, "exp": NOW + 300 });
    let table = [
        (json!({ "alg": "none", "kid": "ec" }), BadIdToken::Algorithm),
        (
            json!({ "alg": "HS256", "kid": "ec" }),
            BadIdToken::Algorithm,
        ),
        (json!({ "kid": "ec" }), BadIdToken::Algorithm),
        (
            json!({ "alg": "RS256", "kid": "ec" }),
            BadIdToken::Signature,
        ),
        (
            json!({ "alg": "ES256", "kid": "rsa" }),
            BadIdToken::Signature,
        ),
        (json!({ "alg": "ES256", "kid": "enc" }), BadIdToken::Key),
        (json!({ "alg": "ES256", "kid": "short" }), BadIdToken::Key),
        (json!({ "alg": "ES256", "kid": "gone" }), BadIdToken::Key),
        (json!({ "alg": "ES256" }), BadIdToken::Key),
        (
            json!({ "alg": "ES256", "kid": "ec", "crit": ["b64"], "b64": false }),
            BadIdToken::Malformed,
        ),
    ];
    for (header, problem) in table {
        assert_eq!(verified(&header, &claims), Err(problem), "{header}");
    }
    let good = token(&json!({ "alg": "ES256", "kid": "ec" }), &claims);
    let (message, signature) = good.rsplit_once('.').unwrap();
    let other = json!({ "iss": ISSUER, "aud": AUDIENCE, "exp": NOW + 301 });
    let other = URL_SAFE_NO_PAD.encode(other.to_string());
    let header = message.split_once('.').unwrap().0;
    let forged = IdToken::read(&format!("{header}.{other}.{signature}")).unwrap();
    let found = forged.verify(&keys(), (ISSUER, AUDIENCE), NOW);
    assert_eq!(found, Err(BadIdToken::Signature));
}

#[test]
fn enforces_the_size_limits() {
    let header = json!({ "alg": "ES256", "kid": "ec" });
    let padding = "x".repeat(MAX_TOKEN_BYTES);
    let claims = json!({ "iss": ISSUER, "aud": AUDIENCE, "exp": NOW + 300, "x": padding });
    assert_eq!(verified(&header, &claims), Err(BadIdToken::Malformed));

    // `x5c` is malformed, but it is not used.
    let key = |id: usize| json!({ "kid": id.to_string(), "kty": "RSA", "n": RFC_MODULUS, "e": "AQAB", "x5c": 1 });
    let set = json!({ "keys": (0..=MAX_KEYS).map(key).collect::<Vec<_>>() });
    let set = KeySet::read(set.to_string().as_bytes()).unwrap();
    assert!(set.has(&(MAX_KEYS - 1).to_string()) && !set.has(&MAX_KEYS.to_string()));
}

proptest! {
    #[test]
    fn arbitrary_input_does_not_panic(text: String, bytes: Vec<u8>) {
        let part = URL_SAFE_NO_PAD.encode(&bytes);
        let _ = IdToken::read(&text);
        let _ = KeySet::read(&bytes);
        let read = IdToken::read(&format!("eyJhbGciOiJFUzI1NiIsImtpZCI6ImVjIn0.{part}.{part}"));
        prop_assert!(read.is_err() || !bytes.is_empty());
    }
}
