//! The applied sequence numbers of spools.
//!
//! A writer stores one block per spool, with all the lanes that it has written. A reader merges the
//! blocks of all writers by taking, for each lane, the value with the highest position.

use std::collections::{BTreeMap, BTreeSet};

use delivery::{Applied, Span};
use store::{Position, StoreError};

use crate::PostgresStore;
use crate::codec::{Compressor, Encode as _, Reader, decompress};
use crate::error::corrupt;
use crate::sql::{Columns as _, Statement, sql};

/// Number of obsolete blocks of a spool at which a reader deletes them.
const MAX_OBSOLETE_BLOCKS: usize = 8;

/// The applied sequence numbers of some lanes, each with the position of the batch that set it.
pub(crate) type Lanes = BTreeMap<u16, (Position, Applied)>;

/// A row of `parallax.applied`.
pub(crate) struct Block {
    agent: String,
    epoch: u64,
    /// The lane and position of the block's first batch, which no other block shares.
    id: (u16, Position),
    position: Position,
    lanes: Vec<u8>,
}

impl Block {
    pub(crate) fn new(
        (agent, epoch): (String, u64),
        id: (u16, Position),
        lanes: &Lanes,
        compressor: &mut Compressor,
    ) -> Self {
        let mut body = Vec::new();
        body.put_number(lanes.len() as u64);
        for (lane, (position, applied)) in lanes {
            let runs = applied.runs();
            for number in [
                u64::from(*lane),
                *position,
                applied.prefix_end(),
                applied.lost(),
                runs.len() as u64,
            ] {
                body.put_number(number);
            }
            for run in runs {
                body.put_number(run.first);
                body.put_number(run.end);
            }
        }
        Self {
            agent,
            epoch,
            id,
            position: lanes
                .values()
                .map(|(position, _)| *position)
                .max()
                .unwrap_or_default(),
            lanes: compressor.compress(&body),
        }
    }
}

/// Returns a statement that stores blocks. A delayed earlier attempt cannot overwrite a newer block.
pub(crate) fn upsert(blocks: &[Block]) -> Statement<'_> {
    sql(
        "INSERT INTO parallax.applied SELECT * FROM unnest($1, $2, $3, $4, $5, $6)
         ON CONFLICT (agent, epoch, first_lane, first_position) DO UPDATE
         SET position = excluded.position, lanes = excluded.lanes
         WHERE excluded.position >= applied.position",
    )
    .bind_all(blocks.iter().map(|block| block.agent.as_str()))
    .bind_all(blocks.iter().map(|block| block.epoch))
    .bind_all(blocks.iter().map(|block| block.id.0))
    .bind_all(blocks.iter().map(|block| block.id.1))
    .bind_all(blocks.iter().map(|block| block.position))
    .bind_all(blocks.iter().map(|block| block.lanes.as_slice()))
}

fn decode(block: &[u8]) -> Option<Lanes> {
    Reader(&decompress(block)?).list(|reader| {
        let (lane, position) = (u16::try_from(reader.number()?).ok()?, reader.number()?);
        let (prefix_end, lost) = (reader.number()?, reader.number()?);
        let runs = reader.list(|reader| {
            Some(Span {
                first: reader.number()?,
                end: reader.number()?,
            })
        })?;
        Some((
            lane,
            (
                position,
                Applied::new(prefix_end, runs).ok()?.with_lost(lost),
            ),
        ))
    })
}

/// Returns the applied sequence numbers of each lane of a spool.
pub(crate) async fn read(
    store: &PostgresStore,
    agent: &str,
    epoch: u64,
) -> Result<Vec<(u16, Applied)>, StoreError> {
    let select = sql(
        "SELECT first_lane, first_position, position, lanes FROM parallax.applied WHERE agent = $1 AND epoch = $2",
    );
    let rows = store.read(select.bind(agent).bind(epoch)).await?;
    let mut newest: BTreeMap<u16, (Position, Applied, usize)> = BTreeMap::new();
    for (index, row) in rows.iter().enumerate() {
        let lanes = decode(row.column(3)?).ok_or_else(|| corrupt("a lane's delivery state"))?;
        for (lane, (position, applied)) in lanes {
            if newest
                .get(&lane)
                .is_none_or(|(known, ..)| *known < position)
            {
                newest.insert(lane, (position, applied, index));
            }
        }
    }
    let used: BTreeSet<usize> = newest.values().map(|(.., index)| *index).collect();
    if rows.len() - used.len() >= MAX_OBSOLETE_BLOCKS {
        let mut obsolete: (Vec<u16>, Vec<u64>, Vec<u64>) = Default::default();
        for (_, row) in rows
            .iter()
            .enumerate()
            .filter(|(index, _)| !used.contains(index))
        {
            obsolete.extend([(row.lane(0)?, row.number::<u64>(1)?, row.number::<u64>(2)?)]);
        }
        // A block that has been written since has another position, and is not deleted.
        let delete = sql(
            "DELETE FROM parallax.applied WHERE agent = $1 AND epoch = $2
             AND (first_lane, first_position, position) IN (SELECT * FROM unnest($3, $4, $5))",
        );
        let delete = delete
            .bind(agent)
            .bind(epoch)
            .bind_all(obsolete.0)
            .bind_all(obsolete.1)
            .bind_all(obsolete.2);
        if let Err(error) = store.write(vec![delete]).await {
            tracing::debug!(%error, "cannot delete obsolete delivery states; the next read retries");
        }
    }
    Ok(newest
        .into_iter()
        .map(|(lane, (_, applied, _))| (lane, applied))
        .collect())
}
