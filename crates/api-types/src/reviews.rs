//! The contract of a monitor, as the API returns it.

use std::collections::BTreeMap;

use model::ToolReview;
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
    /// After an approval with `all`, the other monitors for which the change was approved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also_approved: Vec<String>,
    /// After an approval with `all`, the monitors that have the change but rejected the approval,
    /// each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub not_approved: BTreeMap<String, String>,
}
