//! Remembers the tool schemas that have passed validation, because most probes see the same ones again.
//! Validation depends only on the schemas, so this changes no result.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::Value;

const SLOTS: u16 = 16_384;
/// A direct-mapped cache of hashes. A schema that loses its slot is validated again.
static VALID: [AtomicU64; SLOTS as usize] = [const { AtomicU64::new(0) }; SLOTS as usize];
/// The key is secret, so that a server cannot construct a collision.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Identifies the input and output schemas of a tool.
pub(crate) struct Schemas(u64);

impl Schemas {
    pub(crate) fn of(tool: &Value) -> Self {
        // The `Hash` of a JSON value does not distinguish some numbers, and its text does.
        let text = |member| serde_json::to_vec(tool.get(member)?).ok();
        Self(HASHER.hash_one(["inputSchema", "outputSchema"].map(text)))
    }

    fn slot(&self) -> &'static AtomicU64 {
        &VALID[usize::try_from(self.0 % u64::from(SLOTS)).unwrap_or_default()]
    }

    pub(crate) fn are_known_valid(&self) -> bool {
        self.slot().load(Ordering::Relaxed) == self.0
    }

    pub(crate) fn record_valid(&self) {
        self.slot().store(self.0, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_same_schemas_are_known() {
        let schema = json!({ "minLength": u64::MAX });
        Schemas::of(&json!({ "name": "a", "inputSchema": schema })).record_valid();
        for (tool, expected) in [
            (json!({ "name": "b", "inputSchema": schema }), true),
            (json!({ "inputSchema": { "minLength": -1 } }), false),
            (
                json!({ "inputSchema": schema, "outputSchema": null }),
                false,
            ),
            (json!({ "outputSchema": schema }), false),
        ] {
            assert_eq!(Schemas::of(&tool).are_known_valid(), expected, "{tool}");
        }
    }
}
