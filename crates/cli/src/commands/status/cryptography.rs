//! The TLS algorithms that each region gets from a target.

use api_types::status::RegionStatus;

use crate::table::{join, prose};

/// Returns a line for each set of algorithms, with the regions that get it.
pub(super) fn render(regions: &[RegionStatus]) -> String {
    let mut regions = Vec::from_iter(regions.iter().filter(|it| !it.cryptography.is_empty()));
    regions.sort_by_key(|region| (region.cryptography_differs, &region.cryptography));

    let mut lines = String::new();
    for group in regions.chunk_by(|a, b| a.cryptography == b.cryptography) {
        let names = join(group.iter().map(|region| &region.region), ", ");
        let mark = if group[0].cryptography_differs {
            " (differs)"
        } else {
            ""
        };
        let algorithms = join(&group[0].cryptography, "; ");
        lines += &prose(&format!("TLS in {names}{mark}: {algorithms}"));
        lines.push('\n');
    }
    lines
}
