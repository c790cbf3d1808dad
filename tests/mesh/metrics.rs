//! `/metrics` of the coordinator and the agent: scraping by a real Prometheus, and the reference
//! page.

mod clock_offset;
mod detail;
mod new_monitor;
mod prometheus;
mod reference;
mod synthetic;

use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model::MetricFamily;
use prost::Message as _;

/// Decodes length-delimited metric families.
fn families(mut body: &[u8]) -> Vec<MetricFamily> {
    let mut families = Vec::new();
    while !body.is_empty() {
        families.push(MetricFamily::decode_length_delimited(&mut body).unwrap());
    }
    families
}
