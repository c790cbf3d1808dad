//! Items that only other Parallax crates use. They may change in any release.

pub use crate::extras::{Cancellation, Extras};
pub use crate::feed::feed_with;
pub use crate::fingerprint::fingerprint;
pub use crate::history::observed;
pub use crate::html::html_with;
pub use crate::projection::*;
pub use crate::statuspage::summary_json_with;
pub use crate::wording::ACKNOWLEDGED;
