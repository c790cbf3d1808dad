//! The permissions of API keys. Their names in the API are also stored with each key.

use std::collections::BTreeSet;

pub(crate) use api_types::keys::Scope;

/// Returns whether a key with `scopes` may make a request that needs the scope `needed`.
pub(crate) fn grants(scopes: &BTreeSet<Scope>, needed: Scope) -> bool {
    needed == Scope::Read || scopes.contains(&needed) || scopes.contains(&Scope::Admin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_has_every_scope_and_every_key_may_read() {
        use Scope::{Admin, Agents, Deploy, Probe, Read, Respond, Write};
        for needed in [Read, Probe, Write, Agents, Admin, Respond, Deploy] {
            assert!(grants(&BTreeSet::from([Admin]), needed));
            let is_open = needed == Read;
            assert_eq!(grants(&BTreeSet::from([Read]), needed), is_open);
        }
        assert!(!grants(&BTreeSet::from([Probe, Agents]), Write));
    }
}
