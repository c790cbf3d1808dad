//! The TLS algorithms that each region gets from a target.

use std::collections::BTreeMap;
use std::fmt;

use model::report::Cryptography;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::RegionStatus;

/// The algorithms of a TLS handshake.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct RegionCryptography {
    /// IANA name of the key exchange group, such as `X25519MLKEM768`. Null over HTTP/3.
    pub key_exchange: Option<String>,
    /// Type of the key in the server's certificate, such as `P-384`.
    pub certificate_key: String,
    /// Algorithm of that certificate's signature, such as `ECDSA-SHA384`.
    pub certificate_signature: String,
}

impl From<Cryptography> for RegionCryptography {
    fn from(found: Cryptography) -> Self {
        Self {
            key_exchange: found.key_exchange.map(|group| group.to_string()),
            certificate_key: found.key.to_string(),
            certificate_signature: found.signature.to_string(),
        }
    }
}

impl fmt::Display for RegionCryptography {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(group) = &self.key_exchange {
            write!(f, "{group}, ")?;
        }
        let (key, signature) = (&self.certificate_key, &self.certificate_signature);
        write!(f, "{key} key signed with {signature}")
    }
}

/// Sets [`RegionStatus::cryptography_differs`]. A region without a handshake is not compared.
pub fn mark_differing_cryptography(regions: &mut [RegionStatus]) {
    let mut counts: BTreeMap<Vec<RegionCryptography>, usize> = BTreeMap::new();
    for region in regions.iter().filter(|it| !it.cryptography.is_empty()) {
        *counts.entry(region.cryptography.clone()).or_default() += 1;
    }
    let largest = counts.values().copied().max();
    counts.retain(|_, count| Some(*count) == largest);

    for region in regions {
        let is_usual = counts.len() == 1 && counts.contains_key(&region.cryptography);
        region.cryptography_differs = !is_usual && !region.cryptography.is_empty();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_largest_group_of_regions_is_not_marked() {
        let region = |group: &&str| {
            let found = json!({ "key_exchange": group, "certificate_key": "P-384", "certificate_signature": "other" });
            let cryptography = Vec::from_iter((!group.is_empty()).then_some(found));
            let region = json!({ "region": "eu", "state": "ok", "agents": [], "cryptography": cryptography });
            serde_json::from_value::<RegionStatus>(region).unwrap()
        };
        for (groups, expected) in [
            (&["a"][..], &[false][..]),
            (&["a", "a", ""], &[false, false, false]),
            (&["a", "b", "a"], &[false, true, false]),
            (&["a", "b", ""], &[true, true, false]),
        ] {
            let mut regions = Vec::from_iter(groups.iter().map(region));
            mark_differing_cryptography(&mut regions);
            let marks = Vec::from_iter(regions.iter().map(|it| it.cryptography_differs));
            assert_eq!(marks, expected, "{groups:?}");
        }
    }
}
