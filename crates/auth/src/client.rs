//! An OAuth client and how it authenticates at a token endpoint.

use model::report::ClientAuthentication;

use crate::key::SigningKey;
use crate::metadata::ServerMetadata;
use crate::secret::Secret;

/// The credential with which a client authenticates.
#[derive(Debug, Clone)]
pub enum Proof {
    /// A client secret, shared with the authorization server.
    Secret(Secret),
    /// A private key whose public key is registered with the authorization server.
    Key(SigningKey),
    /// No credential, for a public client.
    Nothing,
}

/// A client that is registered with an authorization server.
#[derive(Debug, Clone)]
pub struct Client {
    /// `client_id`.
    pub id: String,
    /// The client's credential.
    pub proof: Proof,
}

/// The authorization server supports no authentication method that the client can use.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the authorization server accepts only {takes}, but the client has {has}")]
pub struct NoMethod {
    /// The methods or algorithms that the server lists, escaped for display.
    pub takes: String,
    /// A description of the client's credential, such as "a secret".
    pub has: &'static str,
}

/// Chooses a client authentication method that suits both the credential and the server.
///
/// If the server lists no methods, a secret uses Basic, the default in RFC 8414 §2. A private key
/// always uses `private_key_jwt`.
///
/// # Errors
/// Fails if none of the methods or signing algorithms that the server lists is usable.
pub fn choose(
    proof: &Proof,
    server: Option<&ServerMetadata>,
) -> Result<ClientAuthentication, NoMethod> {
    let (candidates, has): (&[ClientAuthentication], _) = match proof {
        Proof::Secret(_) => (
            &[ClientAuthentication::Basic, ClientAuthentication::Post],
            "a secret",
        ),
        Proof::Key(_) => (&[ClientAuthentication::PrivateKeyJwt], "a private key"),
        Proof::Nothing => (&[ClientAuthentication::None], "no secret or key"),
    };
    let listed = server.and_then(|server| server.auth_methods.as_ref());
    let Some(listed) = listed else {
        return Ok(candidates[0]);
    };
    let refused = |takes: &[String]| NoMethod {
        takes: model::text::line(&takes.join(", "), 120),
        has,
    };
    let is_listed =
        |method: &&ClientAuthentication| listed.iter().any(|one| one == method.as_str());
    let chosen = candidates
        .iter()
        .find(is_listed)
        .ok_or_else(|| refused(listed))?;
    if let Proof::Key(key) = proof
        && let Some(algorithms) = server.and_then(|server| server.signing_algorithms.as_ref())
        && !algorithms.iter().any(|one| one == key.algorithm())
    {
        return Err(NoMethod {
            has: match key {
                SigningKey::Es256(_) => "a key for ES256",
                SigningKey::Es384(_) => "a key for ES384",
                SigningKey::Rs256(_) => "a key for RS256",
            },
            ..refused(algorithms)
        });
    }
    Ok(*chosen)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(methods: &str, algorithms: &str) -> ServerMetadata {
        let document = format!(
            r#"{{"token_endpoint_auth_methods_supported":{methods},
                "token_endpoint_auth_signing_alg_values_supported":{algorithms}}}"#
        );
        ServerMetadata::read(document.as_bytes()).unwrap()
    }

    #[test]
    fn chooses_a_method_that_client_and_server_support() {
        let secret = || Proof::Secret(Secret::new("s"));
        let key = || {
            let pem = include_str!("../fixtures/p256.pem");
            Proof::Key(SigningKey::from_pem(pem).unwrap())
        };
        let table = [
            (secret(), "null", "null", Ok(ClientAuthentication::Basic)),
            (
                secret(),
                r#"["client_secret_post","client_secret_basic"]"#,
                "null",
                Ok(ClientAuthentication::Basic),
            ),
            (
                secret(),
                r#"["client_secret_post"]"#,
                "null",
                Ok(ClientAuthentication::Post),
            ),
            (
                secret(),
                r#"["private_key_jwt"]"#,
                "null",
                Err(
                    "the authorization server accepts only private_key_jwt, but the client has a secret",
                ),
            ),
            (
                key(),
                "null",
                "null",
                Ok(ClientAuthentication::PrivateKeyJwt),
            ),
            (
                key(),
                r#"["private_key_jwt"]"#,
                r#"["ES256"]"#,
                Ok(ClientAuthentication::PrivateKeyJwt),
            ),
            (
                key(),
                r#"["private_key_jwt"]"#,
                r#"["RS256"]"#,
                Err(
                    "the authorization server accepts only RS256, but the client has a key for ES256",
                ),
            ),
            (
                Proof::Nothing,
                r#"["none"]"#,
                "null",
                Ok(ClientAuthentication::None),
            ),
        ];
        for (proof, methods, algorithms, expected) in table {
            let chosen = choose(&proof, Some(&server(methods, algorithms)));
            let chosen = chosen.map_err(|error| error.to_string());
            assert_eq!(
                chosen,
                expected.map_err(str::to_owned),
                "{proof:?} {methods}"
            );
        }
        let bare = choose(&secret(), None).unwrap();
        assert_eq!(bare, ClientAuthentication::Basic);
    }
}
