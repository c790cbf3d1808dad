//! The format, transfer and storage of coordinator backups.
//!
//! A backup is a directory, or a prefix in an S3 bucket. It contains the files of the store and a
//! [`Manifest`] that lists the size and SHA-256 of each. The manifest is written last, so an
//! interrupted backup is never mistaken for a complete one. It is authenticated with the store's
//! key, so a backup cannot be forged or modified without that key. The coordinator sends a backup
//! to the CLI as a standard tar archive.
//!
//! Secrets in a backup are encrypted, and the key is not included. [`About::key_id`] identifies the
//! key that is needed.

mod archive;
mod bucket;
mod manifest;
mod place;
mod rhythm;

pub use archive::{ArchiveError, Unpacker, pack};
pub use bucket::{Bucket, BucketError};
pub use manifest::{About, File, Manifest, ManifestError};
pub use place::{Place, PlaceError};
pub use rhythm::{Rhythm, Stall};

/// The maximum size of a file in a backup. The store's files are about 64 MiB.
pub const MAX_FILE_BYTES: usize = 1 << 30;
/// The maximum number of files in a backup, not counting the manifest.
pub const MAX_FILES: usize = 100_000;
