//! The mesh's certificate authority (CA) and the rotation of its root certificate.

use model::report::KeyType;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Lenient;

/// The state of the mesh's certificate authority (CA).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Authority {
    /// `single` if there is one root certificate, or `overlap` while a new root is replacing it.
    #[schemars(with = "String", extend("enum" = ["single", "overlap"]))]
    pub phase: Lenient<RotationPhase>,
    /// Names of the agents that do not have the new root yet. They would be locked out if the
    /// rotation finished now.
    pub lacking: Vec<String>,
    /// Names of the agents that still trust the previous root after a finished rotation. The
    /// coordinator asks them to renew their certificates, which removes it.
    pub trusting_former: Vec<String>,
    /// The curve of the root's key, such as `P-384`. During a rotation, that of the old root. Releases
    /// up to 0.10.0 created `P-256` roots, which a rotation replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub key: Option<Lenient<KeyType>>,
}

impl Authority {
    /// Returns whether the root has a key that is no longer recommended.
    #[must_use]
    pub fn has_outdated_key(&self) -> bool {
        self.key.as_ref().is_some_and(|key| *key == KeyType::P256)
    }
}

model::closed_words! {
    /// Whether a rotation of the root certificate is in progress.
    pub enum RotationPhase ("rotation phase") {
        /// There is one root.
        Single = "single",
        /// The old and the new root are both valid.
        Overlap = "overlap",
    }
}

/// A step in the rotation of the mesh's root certificate.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "AuthorityRotation")]
pub struct AuthorityRotationRequest {
    /// The step to perform. The response is 409 if it is not the next step. Default: the next step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<RotationStep>,
    /// Finish the rotation even if some agents do not have the new root. Those agents must then
    /// enrol again. Default: false.
    #[serde(default)]
    pub force: bool,
}

/// A step in the rotation of the root certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RotationStep {
    /// Create a new root, which is valid alongside the old one.
    Begin,
    /// Remove the old root.
    Finish,
}
