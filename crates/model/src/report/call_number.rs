//! Tells the calls of one tool apart.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One of several calls of the same tool in a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CallNumber {
    /// The position among those calls, from 1.
    pub number: u32,
    /// The number of those calls.
    pub count: u32,
}

impl fmt::Display for CallNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "call {} of {}", self.number, self.count)
    }
}
