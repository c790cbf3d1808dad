//! Runs an agent inside another daemon, such as the coordinator.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::identity::Identity;

/// A process has one connection to its service manager, so this applies to the whole process.
static IS_EMBEDDED: AtomicBool = AtomicBool::new(false);

/// Returns whether another daemon in this process notifies the service manager.
pub(crate) fn is_embedded() -> bool {
    IS_EMBEDDED.load(Ordering::Relaxed)
}

/// Records that another daemon in this process notifies the service manager.
pub(crate) fn mark_embedded() {
    IS_EMBEDDED.store(true, Ordering::Relaxed);
}

/// Returns the SHA-256 hash of the public key of the agent that is enrolled in `state_dir`. Returns
/// `None` if the directory has no usable identity.
#[must_use]
pub fn enrolled_key_sha256(state_dir: &Path) -> Option<[u8; 32]> {
    Identity::load(state_dir).ok()??.key_sha256()
}
