//! Size limits for tool lists and diffs, each with its rationale.

/// Maximum number of tools in a list. It matches what a probe reads (`mcp::limits::MAX_TOOLS`).
pub const MAX_TOOLS: usize = 10_000;

/// Maximum size of a tool list in canonical form. The largest legitimate lists observed are a few
/// hundred KiB. A probe retains no more than this either.
pub const MAX_SURFACE_BYTES: usize = 4 << 20;

/// Maximum nesting depth of arrays and objects in one tool. Hand-written schemas reach about 20
/// levels and parsers stop at 128. The limit keeps recursion well within the stack size.
pub const MAX_DEPTH: usize = 64;

/// Maximum size of a lock file. Indentation makes it larger than the canonical form, by a factor
/// that depends on the nesting depth.
pub const MAX_LOCK_BYTES: usize = 16 << 20;

/// Maximum number of current and past tool lists tracked per server. A rollout has two at once, and
/// a user who approves a change wants to see the last few.
pub const MAX_KNOWN: usize = 8;

/// Maximum total size of the compressed tool lists stored per server.
pub(crate) const MAX_HELD_BYTES: usize = 1 << 20;

/// Maximum number of agents whose observations are tracked per server. It matches the maximum
/// number of agents per monitor.
pub(crate) const MAX_SIGHTINGS: usize = 64;

/// Maximum number of entries in the pin history, which records who approved each tool list.
pub(crate) const MAX_HISTORY: usize = 100;

/// Maximum length of an approval comment, in characters.
pub(crate) const MAX_COMMENT_CHARS: usize = 500;

/// Maximum number of listed changes per class. Further changes are only counted. The limit is per
/// class so that many harmless changes cannot hide a serious one.
pub const MAX_CHANGES: usize = 250;

/// Maximum length of a change's JSON Pointer, in characters.
pub(crate) const MAX_POINTER_CHARS: usize = 256;

/// Maximum length of a change's description, in characters.
pub(crate) const MAX_WHAT_CHARS: usize = 400;

/// Maximum number of changed `anyOf`, `allOf` or `oneOf` members on each side for which the diff
/// tries to match old members to new ones.
pub(crate) const MAX_PAIRED: usize = 64;

/// The work that one diff may spend on following references, pairing members and comparing patterns,
/// each of which can be exponential. A unit is about one JSON value. The remaining changes count as breaking.
pub(crate) const MAX_WORK: usize = 1_000_000;
