//! The format in which tool lists are uploaded and stored: compressed canonical JSON.

use std::io::{Read as _, Write as _};

use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use model::json::{self, Refused};
use serde_json::Value;

use crate::limits::MAX_SURFACE_BYTES;
use crate::surface::{Surface, ToolListError};

/// Length of a SHA-256 digest.
const DIGEST_BYTES: usize = 32;
/// Parsing budget for a compressed tool list: the tools plus the enclosing object.
const BUDGET: u32 = json::KEPT_BUDGET + 32;

/// The error for an invalid compressed tool list.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unpackable {
    /// The bytes are not a zlib stream (RFC 1950) of a JSON object with a `tools` array.
    #[error("is not a valid compressed tool list")]
    Damaged,
    /// The tool list is invalid or too large.
    #[error("{0}")]
    Unfit(#[from] ToolListError),
}

impl Surface {
    /// Compresses the canonical JSON with zlib (RFC 1950), typically to about a tenth of its size.
    #[must_use]
    pub fn pack(&self) -> Vec<u8> {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::default());
        // Writing to a `Vec` cannot fail.
        let _ = encoder.write_all(self.text().as_bytes());
        encoder.finish().unwrap_or_default()
    }

    /// Returns whether the tool list is small enough for [`Surface::unpack`]. This is always true
    /// for a list from a probe, which has the same limit, but not for every lock file.
    #[must_use]
    pub fn is_packable(&self) -> bool {
        let costs = self.tools().iter().map(|tool| json::weight(tool).0);
        costs.fold(0, u32::saturating_add) <= json::KEPT_BUDGET
    }

    /// Decompresses and parses the output of [`Surface::pack`].
    ///
    /// Decompression stops after [`MAX_SURFACE_BYTES`], and parsing stops at the number of values
    /// that a probe retains. A caller that knows the expected fingerprint must verify it.
    ///
    /// # Errors
    /// Fails if the data is malformed or exceeds these limits.
    pub fn unpack(packed: &[u8]) -> Result<Self, Unpackable> {
        let read_limit = MAX_SURFACE_BYTES as u64 + 1;
        let mut text = Vec::new();
        let read = ZlibDecoder::new(packed)
            .take(read_limit)
            .read_to_end(&mut text);
        read.map_err(|_| Unpackable::Damaged)?;
        if text.len() > MAX_SURFACE_BYTES {
            return Err(ToolListError::TooLarge.into());
        }
        let document = json::parse_within(&text, BUDGET).map_err(|refused| match refused {
            Refused::TooLarge => ToolListError::TooLarge.into(),
            Refused::Syntax => Unpackable::Damaged,
        })?;
        let tools = document.get("tools").and_then(Value::as_array);
        let instructions = match document.get("instructions") {
            None => None,
            Some(text) => Some(text.as_str().ok_or(Unpackable::Damaged)?),
        };
        Ok(Self::new(tools.ok_or(Unpackable::Damaged)?, instructions)?)
    }
}

/// Formats a SHA-256 digest as a fingerprint. Returns `None` if the digest has the wrong length.
#[must_use]
pub fn fingerprint_of(digest: &[u8]) -> Option<String> {
    (digest.len() == DIGEST_BYTES).then(|| format!("sha256:{}", hex::encode(digest)))
}

/// Decodes a fingerprint to its digest. Returns `None` if the fingerprint is invalid.
#[must_use]
pub fn digest_of(fingerprint: &str) -> Option<Vec<u8>> {
    if !model::contract::is_fingerprint(fingerprint) {
        return None;
    }
    hex::decode(fingerprint.strip_prefix("sha256:")?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn surface() -> Surface {
        let tools = [
            json!({ "name": "b" }),
            json!({ "name": "a", "description": "x" }),
        ];
        Surface::new(&tools, Some("be kind")).unwrap()
    }

    #[test]
    fn compression_round_trips() {
        let original = surface();
        assert_eq!(Surface::unpack(&original.pack()), Ok(original));
        let without_instructions = Surface::new(&[json!({ "name": "a" })], None).unwrap();
        assert_eq!(
            Surface::unpack(&without_instructions.pack()),
            Ok(without_instructions)
        );
    }

    #[test]
    fn decompresses_up_to_the_budget_and_rejects_larger_lists() {
        // The object costs 9 units, the name 1 and the array 2, plus 1 per item.
        let with_cost = |cost: u32| {
            let tool = json!({ "name": "a", "x": vec![0; cost as usize - 12] });
            Surface::new(&[tool], Some("be kind")).unwrap()
        };
        let original = with_cost(json::KEPT_BUDGET);
        assert!(original.is_packable() && !with_cost(json::KEPT_BUDGET + 1).is_packable());
        assert_eq!(Surface::unpack(&original.pack()), Ok(original));
        let large = Surface::unpack(&with_cost(json::KEPT_BUDGET + 100).pack());
        assert_eq!(large, Err(ToolListError::TooLarge.into()));
    }

    #[test]
    fn fingerprint_and_digest_round_trip() {
        let original = surface();
        let digest = digest_of(original.fingerprint()).unwrap();
        assert_eq!(digest.len(), 32);
        assert_eq!(
            fingerprint_of(&digest).as_deref(),
            Some(original.fingerprint())
        );
        assert_eq!(fingerprint_of(&digest[1..]), None);
        assert_eq!(digest_of(&original.fingerprint().to_uppercase()), None);
        assert_eq!(digest_of(&"é".repeat(36)), None);
    }

    fn stream(text: &[u8]) -> Vec<u8> {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn rejects_decompression_bombs_and_malformed_data() {
        let many = |value: &str| {
            let fill = format!("{value},").repeat(MAX_SURFACE_BYTES / (value.len() + 1) - 10);
            format!(r#"{{"tools":[{fill}{value}]}}"#)
        };
        let bombs = [
            " ".repeat(4 * MAX_SURFACE_BYTES),
            many(r#"{"":0}"#),
            many("[]"),
            many("0"),
            many(r#"{"name":""}"#),
        ];
        for bomb in bombs {
            let packed = stream(bomb.as_bytes());
            assert!(packed.len() < 20_000);
            assert_eq!(
                Surface::unpack(&packed),
                Err(ToolListError::TooLarge.into())
            );
        }
        let original = surface().pack();
        let malformed: [&[u8]; 4] = [
            b"",
            b"{}",
            &original[..original.len() / 2],
            &stream(br#"{"tools":{},"instructions":1}"#),
        ];
        for bytes in malformed {
            assert_eq!(Surface::unpack(bytes), Err(Unpackable::Damaged));
        }
        let nameless = stream(br#"{"tools":[{}]}"#);
        assert_eq!(
            Surface::unpack(&nameless),
            Err(ToolListError::Nameless(0).into())
        );
    }
}
