//! Encodes rollups as blocks. A block has a separately compressed *segment* for each monitor, so
//! that the database can return one monitor's rollups without the rest.

use std::collections::BTreeMap;

use model::MonitorId;
use window::{Counted, Distribution, Rollup};

use crate::codec::{Compressor, Encode as _, Reader, decompress};

/// Maximum number of monitors in a block. It keeps the list of monitors in the table's main storage.
const MAX_MONITORS: usize = 64;

/// One monitor's rollups for one period, by region.
pub(crate) type Regions = BTreeMap<String, Rollup>;

/// The rollups of up to [`MAX_MONITORS`] monitors for one period.
pub(crate) struct Block {
    /// The monitors' names, separated by commas.
    pub(crate) monitors: String,
    /// The start of each segment in `body` and the end of the last one, separated by commas.
    pub(crate) offsets: String,
    pub(crate) body: Vec<u8>,
}

/// Encodes the rollups of one period.
pub(crate) fn encode(
    monitors: &BTreeMap<MonitorId, Regions>,
    compressor: &mut Compressor,
) -> Vec<Block> {
    let monitors: Vec<_> = monitors.iter().collect();
    let mut segment = Vec::new();
    let blocks = monitors.chunks(MAX_MONITORS).map(|monitors| {
        let (mut names, mut offsets, mut body) = (Vec::new(), vec!["0".to_owned()], Vec::new());
        for (monitor, regions) in monitors {
            segment.clear();
            for (region, rollup) in *regions {
                segment.put_bytes(region.as_bytes());
                put_rollup(&mut segment, rollup);
            }
            body.extend(compressor.compress(&segment));
            names.push(monitor.as_str());
            offsets.push(body.len().to_string());
        }
        Block {
            monitors: names.join(","),
            offsets: offsets.join(","),
            body,
        }
    });
    blocks.collect()
}

/// Merges the rollups of a segment into `regions`. Returns `None` if the segment is corrupt.
pub(crate) fn merge_segment(segment: &[u8], regions: &mut Regions) -> Option<()> {
    let plain = decompress(segment)?;
    let mut reader = Reader(&plain);
    while !reader.is_empty() {
        let region = reader.text()?.to_owned();
        merge(regions, region, read_rollup(&mut reader)?);
    }
    Some(())
}

/// Adds a rollup to those of its region.
pub(crate) fn merge(regions: &mut Regions, region: String, rollup: Rollup) {
    match regions.get_mut(&region) {
        Some(existing) => existing.merge(&rollup),
        None => _ = regions.insert(region, rollup),
    }
}

/// Categories, steps and phases are stored by the names that the API uses, which never change.
fn put_rollup(out: &mut Vec<u8>, rollup: &Rollup) {
    out.put_number(rollup.results.len() as u64);
    for (category, count) in &rollup.results {
        let (outcome, reason) = category.words();
        out.put_bytes(outcome.as_bytes());
        out.put_bytes(reason.as_bytes());
        out.put_number(*count);
    }
    put_distribution(out, &rollup.duration);
    out.put_number(rollup.phases.len() as u64);
    for ((step, phase), latencies) in &rollup.phases {
        out.put_bytes(step.as_str().as_bytes());
        out.put_bytes(phase.as_str().as_bytes());
        put_distribution(out, latencies);
    }
}

fn read_rollup(reader: &mut Reader<'_>) -> Option<Rollup> {
    Some(Rollup {
        results: reader.list(|reader| {
            Some((
                Counted::parse(reader.text()?, reader.text()?)?,
                reader.number()?,
            ))
        })?,
        duration: read_distribution(reader)?,
        phases: reader.list(|reader| {
            let key = (reader.text()?.parse().ok()?, reader.text()?.parse().ok()?);
            Some((key, read_distribution(reader)?))
        })?,
    })
}

/// Stores each bucket as its distance from the previous bucket and its count.
fn put_distribution(out: &mut Vec<u8>, latencies: &Distribution) {
    out.put_number(latencies.steps().count() as u64);
    let mut previous = 0;
    for (step, count) in latencies.steps() {
        out.put_number(u64::from(step - previous));
        out.put_number(count);
        previous = step;
    }
    out.put_number(latencies.sum_us());
    out.put_number(latencies.max_us());
}

fn read_distribution(reader: &mut Reader<'_>) -> Option<Distribution> {
    let mut step = 0_u16;
    let steps: Vec<(u16, u64)> = reader.list(|reader| {
        step = step.checked_add(u16::try_from(reader.number()?).ok()?)?;
        Some((step, reader.number()?))
    })?;
    let (sum_us, max_us) = (reader.number()?, reader.number()?);
    if steps.is_empty() {
        return Some(Distribution::default());
    }
    Distribution::new(steps, sum_us, max_us).ok()
}
