//! Writes and reads rollups.
//!
//! Minute and hour blocks are only inserted, and a reader merges the few that cover the same period.
//! A day receives rollups 24 times and is retained for years, so its blocks are merged when written.

use std::collections::BTreeMap;

use model::MonitorId;
use store::{EvidenceKey, Position, RollupKey, RollupStep, StoreError};
use window::{Level, Rollup};

use crate::PostgresStore;
use crate::codec::Compressor;
use crate::database::Transaction;
use crate::error::{ALREADY_ROLLED_UP, SqlError, corrupt};
use crate::rollup_blocks::{self, Block, Regions};
use crate::sql::{Columns as _, Statement, sql};

/// The rollups of one level, by lane and start of the period.
pub(crate) type Periods = BTreeMap<(u16, u64), BTreeMap<MonitorId, Regions>>;

pub(crate) const fn table(level: Level) -> &'static str {
    match level {
        Level::Minute => "rollups_minute",
        Level::Hour => "rollups_hour",
        Level::Day => "rollups_day",
    }
}

/// Groups rollups as they are stored.
pub(crate) fn group(rollups: Vec<(RollupKey, Rollup)>) -> BTreeMap<Level, Periods> {
    let mut levels: BTreeMap<Level, Periods> = BTreeMap::new();
    for (key, rollup) in rollups {
        let period = (key.monitor.lane(), key.level.begin(key.begin));
        let monitors = levels
            .entry(key.level)
            .or_default()
            .entry(period)
            .or_default();
        rollup_blocks::merge(monitors.entry(key.monitor).or_default(), key.region, rollup);
    }
    levels
}

/// Creates the partitions that [`insert`] needs.
pub(crate) async fn ensure_partitions(
    store: &PostgresStore,
    levels: &BTreeMap<Level, Periods>,
) -> Result<(), SqlError> {
    let shared = &store.shared;
    for (level, periods) in levels {
        for (_, begin) in periods.keys() {
            let part = begin / level.piece_seconds();
            shared
                .partitions
                .ensure(&shared.database, table(*level), part)
                .await?;
        }
    }
    Ok(())
}

/// Returns a statement that adds rollups as new blocks.
pub(crate) fn insert<'a>(
    level: Level,
    periods: impl IntoIterator<Item = &'a Periods>,
) -> Statement<'static> {
    let mut compressor = Compressor::new();
    let (mut lanes, mut begins) = (Vec::new(), Vec::new());
    let (mut names, mut positions, mut bodies) = (Vec::new(), Vec::new(), Vec::new());
    for ((lane, begin), monitors) in periods.into_iter().flatten() {
        for Block {
            monitors,
            offsets,
            body,
        } in rollup_blocks::encode(monitors, &mut compressor)
        {
            lanes.push(*lane);
            begins.push(*begin);
            names.push(monitors);
            positions.push(offsets);
            bodies.push(body);
        }
    }
    // The lists are passed as text, because an array of arrays must be rectangular.
    let insert = sql(format!(
        "INSERT INTO parallax.{} (part, lane, begin_s, monitors, offsets, body)
         SELECT begin_s / $1, lane, begin_s, string_to_array(monitors, ','), string_to_array(offsets, ',')::int[], body
         FROM unnest($2, $3, $4, $5, $6) AS given (lane, begin_s, monitors, offsets, body)",
        table(level)
    ));
    let insert = insert
        .bind(level.piece_seconds())
        .bind_all(lanes)
        .bind_all(begins);
    insert.bind_all(names).bind_all(positions).bind_all(bodies)
}

/// A [`RollupStep`] whose rollups are grouped, and whose partitions exist.
struct Step {
    after: Position,
    through: EvidenceKey,
    levels: BTreeMap<Level, Periods>,
}

impl Step {
    async fn new(store: &PostgresStore, step: RollupStep) -> Result<Self, SqlError> {
        let (after, through, levels) = (step.0, step.1, group(step.2));
        ensure_partitions(store, &levels).await?;
        Ok(Self {
            after,
            through,
            levels,
        })
    }
}

/// Implements [`store::History::roll_up`].
pub(crate) async fn roll_up(
    store: &PostgresStore,
    level: Level,
    step: RollupStep,
) -> Result<bool, StoreError> {
    let mut step = Step::new(store, step).await?;
    let mut transaction = store.begin().await?;
    if let Some(days) = step.levels.get_mut(&Level::Day) {
        take_stored_days(&mut transaction, days).await?;
    }
    commit(store, transaction, level, &[step]).await
}

/// Implements [`store::History::roll_up_minutes`].
pub(crate) async fn roll_up_minutes(
    store: &PostgresStore,
    given: Vec<RollupStep>,
) -> Result<(), StoreError> {
    let mut steps = Vec::new();
    for step in given {
        steps.push(Step::new(store, step).await?);
    }
    if steps.is_empty() || commit(store, store.begin().await?, Level::Minute, &steps).await? {
        return Ok(());
    }
    // Another replica has rolled up one of the lanes, which must not hold back the others.
    for step in steps.chunks(1) {
        commit(store, store.begin().await?, Level::Minute, step).await?;
    }
    Ok(())
}

/// Writes all steps. Writes nothing and returns `false` if the progress is not where one expects it.
async fn commit(
    store: &PostgresStore,
    transaction: Transaction,
    level: Level,
    steps: &[Step],
) -> Result<bool, StoreError> {
    let advance = sql(
        "SELECT count(parallax.advance_rollups(hour, $1, lane, previous, through))
         FROM unnest($2, $3, $4, $5) AS given (hour, lane, previous, through)",
    );
    let advance = advance
        .bind(level.as_str())
        .bind_all(steps.iter().map(|step| step.through.hour))
        .bind_all(steps.iter().map(|step| step.through.lane))
        .bind_all(steps.iter().map(|step| step.after))
        .bind_all(steps.iter().map(|step| step.through.position));
    let mut statements = vec![advance];
    for level in Level::ALL {
        let periods = Vec::from_iter(steps.iter().filter_map(|step| step.levels.get(&level)));
        if !periods.is_empty() {
            statements.push(insert(level, periods));
        }
    }
    match transaction.commit(statements).await {
        Ok(_) => Ok(true),
        Err(error) if error.code() == Some(ALREADY_ROLLED_UP) => Ok(false),
        Err(error) => {
            store.shared.partitions.clear();
            Err(error.into())
        }
    }
}

/// Deletes the stored blocks of `days` and merges them into it. If two writers do this at once, each
/// block is deleted by only one of them, so nothing is counted twice.
async fn take_stored_days(
    transaction: &mut Transaction,
    days: &mut Periods,
) -> Result<(), StoreError> {
    for ((lane, begin), monitors) in days {
        let delete = sql("DELETE FROM parallax.rollups_day WHERE part = $1 AND lane = $2 AND begin_s = $3 AND monitors && $4
             RETURNING monitors, offsets, body");
        let names: Vec<String> = monitors.keys().map(MonitorId::to_string).collect();
        let delete = delete
            .bind(begin / Level::Day.piece_seconds())
            .bind(*lane)
            .bind(*begin)
            .bind_all(names);
        for row in transaction.run(vec![delete]).await? {
            let (names, offsets, body): (Vec<&str>, Vec<i32>, &[u8]) =
                (row.column(0)?, row.column(1)?, row.column(2)?);
            let merged = names
                .iter()
                .zip(offsets.windows(2))
                .try_for_each(|(name, range)| {
                    let segment =
                        body.get(usize::try_from(range[0]).ok()?..usize::try_from(range[1]).ok()?)?;
                    rollup_blocks::merge_segment(
                        segment,
                        monitors.entry(name.parse().ok()?).or_default(),
                    )
                });
            merged.ok_or_else(|| corrupt("a rollup"))?;
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}

/// Implements [`store::History::rollups`].
pub(crate) async fn read(
    store: &PostgresStore,
    level: Level,
    monitor: &MonitorId,
    from: u64,
    to: u64,
) -> Result<Vec<(RollupKey, Rollup)>, StoreError> {
    let select = sql(format!(
        "SELECT begin_s, substring(body FROM offsets[i] + 1 FOR offsets[i + 1] - offsets[i])
         FROM parallax.{}, array_position(monitors, $1) AS i
         WHERE part BETWEEN $2 AND $3 AND lane = $4 AND begin_s >= $5 AND begin_s < $6 AND i IS NOT NULL",
        table(level)
    ));
    let piece = level.piece_seconds();
    let select = select
        .bind(monitor.as_str())
        .bind(from / piece)
        .bind(to.saturating_sub(1) / piece);
    let mut periods: BTreeMap<u64, Regions> = BTreeMap::new();
    for row in store
        .read(select.bind(monitor.lane()).bind(from).bind(to))
        .await?
    {
        let merged = rollup_blocks::merge_segment(
            row.column(1)?,
            periods.entry(row.number(0)?).or_default(),
        );
        merged.ok_or_else(|| corrupt("a rollup"))?;
    }
    let key = |begin, region| RollupKey {
        level,
        begin,
        monitor: monitor.clone(),
        region,
    };
    let rollups = periods.into_iter().flat_map(|(begin, regions)| {
        regions
            .into_iter()
            .map(move |(region, rollup)| (key(begin, region), rollup))
    });
    Ok(rollups.collect())
}

/// Implements [`store::History::rolled_up`].
pub(crate) async fn progress(
    store: &PostgresStore,
    level: Level,
    hour: u32,
) -> Result<Vec<(u16, Position)>, StoreError> {
    let select = sql(
        "SELECT lane, position FROM parallax.rollup_progress WHERE hour = $1 AND level = $2 ORDER BY lane",
    );
    let rows = store.read(select.bind(hour).bind(level.as_str())).await?;
    rows.iter()
        .map(|row| Ok((row.lane(0)?, row.number(1)?)))
        .collect()
}
