//! The contract of a monitor, as the API returns it.

use model::internal::ToolReview;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Lenient;
use crate::contract::Contract;

/// A comparison of the tool lists that agents see with the monitor's pinned tool list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Contract")]
pub struct ReviewedContract {
    /// The comparison.
    #[serde(flatten)]
    pub contract: Contract,
    /// The size and the known problems of each stored tool list that agents see.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reviews: Vec<Lenient<ToolReview>>,
}
