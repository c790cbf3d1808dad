//! Why a login did not begin, and which option may help.

use crate::token::Refusal;

/// A login that did not begin.
#[derive(Debug)]
pub struct LoginError {
    /// The failure. Its text names no option, because the CLI and the form have different ones.
    pub refusal: Refusal,
    /// What the user can change.
    pub remedy: Option<Remedy>,
}

/// A change to the options of a login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// Name the issuer, because the server's metadata leads to none that is usable.
    NameIssuer,
    /// Correct the named issuer.
    CheckIssuer,
    /// Register a client by hand.
    NameClient,
    /// Use a client ID metadata document, or register a client by hand.
    NameDocument,
    /// Accept metadata that does not mention PKCE.
    AssumePkce,
}

impl From<Refusal> for LoginError {
    fn from(refusal: Refusal) -> Self {
        Self {
            refusal,
            remedy: None,
        }
    }
}
