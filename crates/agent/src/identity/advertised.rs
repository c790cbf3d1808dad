//! The addresses of the replicas that a cluster of coordinators advertises.
//!
//! They have their own file, because older releases reject unknown fields in the identity file.

use std::path::Path;

use rpc::v1;
use serde::{Deserialize, Serialize};

use super::{Identity, write_private_file};

const FILE_NAME: &str = "endpoints.json";
/// Maximum number of advertised addresses. It bounds the duration of a round of failed attempts.
const MAX_ENDPOINTS: usize = 64;

#[derive(Serialize, Deserialize)]
struct StoredEndpoints {
    /// The ID of the enrolment token. A later enrolment may be with another mesh.
    token: String,
    endpoints: Vec<String>,
}

/// Returns the addresses stored for the enrolment with `token`. Returns none if the file is missing
/// or corrupt, because the coordinator advertises them again.
pub(super) fn load(folder: &Path, token: &str) -> Vec<String> {
    let bytes = std::fs::read(folder.join(FILE_NAME)).unwrap_or_default();
    let stored = serde_json::from_slice::<StoredEndpoints>(&bytes).ok();
    let stored = stored.filter(|stored| stored.token == token);
    stored.map_or_else(Vec::new, |stored| valid(stored.endpoints))
}

/// Sorts addresses, and drops duplicates and those that are not `host:port`.
fn valid(mut addresses: Vec<String>) -> Vec<String> {
    addresses.retain(|address| model::target::is_endpoint(address));
    addresses.sort_unstable();
    addresses.dedup();
    addresses.truncate(MAX_ENDPOINTS);
    addresses
}

impl Identity {
    /// Returns the addresses that a coordinator last advertised.
    pub(crate) fn advertised(&self) -> &[String] {
        &self.advertised
    }

    /// Replaces the advertised addresses, and stores them in `folder` if they have changed. Lanes
    /// are ignored, because every replica serves all of them.
    pub(crate) fn set_advertised(&mut self, map: &v1::EndpointMap, folder: Option<&Path>) {
        let addresses = map.endpoints.iter().map(|to| to.authority.clone());
        let endpoints = valid(addresses.collect());
        if endpoints == self.advertised {
            return;
        }
        tracing::info!(?endpoints, "the coordinator advertised its addresses");
        self.advertised.clone_from(&endpoints);
        let Some(folder) = folder else { return };
        let token = self.stored.token.clone();
        let saved = serde_json::to_vec_pretty(&StoredEndpoints { token, endpoints })
            .map_err(std::io::Error::from)
            .and_then(|bytes| write_private_file(folder, FILE_NAME, &bytes));
        if let Err(error) = saved {
            tracing::warn!(%error, "state-dir: cannot store the advertised addresses; after a \
                                    restart the agent will not know them until it has connected");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::tests::identity;

    fn map(addresses: &[&str]) -> v1::EndpointMap {
        let endpoints = addresses.iter().map(|address| v1::Endpoint {
            authority: (*address).to_owned(),
            lanes: Vec::new(),
        });
        v1::EndpointMap {
            revision: 1,
            endpoints: endpoints.collect(),
        }
    }

    #[test]
    fn valid_addresses_survive_a_restart_without_changing_the_identity_file() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let mut identity = identity(10);
        identity.save(folder).unwrap();
        let before = std::fs::read(folder.join("identity.json")).unwrap();
        identity.set_advertised(&map(&["b:1", "a:1", "b:1", "no-port", ""]), Some(folder));
        identity.save(folder).unwrap();
        assert_eq!(std::fs::read(folder.join("identity.json")).unwrap(), before);
        let load = || Identity::load(folder).unwrap().unwrap();
        assert_eq!(load().advertised(), ["a:1", "b:1"]);
        identity.set_advertised(&map(&[]), Some(folder));
        assert!(load().advertised().is_empty());
    }

    #[test]
    fn corrupt_file_and_file_of_another_enrolment_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let mut identity = identity(10);
        identity.set_advertised(&map(&["a:1"]), Some(folder));
        assert_eq!(load(folder, &identity.stored.token), ["a:1"]);
        assert!(load(folder, "another").is_empty());
        std::fs::write(folder.join(FILE_NAME), "{").unwrap();
        assert!(load(folder, &identity.stored.token).is_empty());
    }
}
