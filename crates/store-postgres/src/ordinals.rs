//! The ordinals of agents. A monitor's row lists its agents in the order of their ordinals.

use std::collections::{HashMap, HashSet};

use model::MonitorId;
use store::StoreError;

use crate::PostgresStore;
use crate::error::corrupt;
use crate::sql::{Columns as _, sql};

/// Implements [`store::Store::ordinals`].
pub(crate) async fn read(
    store: &PostgresStore,
    monitors: &[MonitorId],
) -> Result<Vec<Vec<(String, u32)>>, StoreError> {
    let select = sql(
        "SELECT (SELECT agents FROM parallax.ordinals WHERE monitor = id)
         FROM unnest($1) WITH ORDINALITY AS given (id, n) ORDER BY n",
    );
    let mut all = Vec::with_capacity(monitors.len());
    for row in store
        .read(select.bind_all(monitors.iter().map(MonitorId::as_str)))
        .await?
    {
        let agents: Option<Vec<String>> = row.column(0)?;
        let mut numbered: Vec<(String, u32)> = agents.into_iter().flatten().zip(0..).collect();
        numbered.sort();
        all.push(numbered);
    }
    Ok(all)
}

/// Implements [`store::Store::assign_ordinals`].
pub(crate) async fn assign(
    store: &PostgresStore,
    pairs: &[(MonitorId, String)],
) -> Result<Vec<u32>, StoreError> {
    let mut seen = HashSet::new();
    let distinct: Vec<&(MonitorId, String)> =
        pairs.iter().filter(|pair| seen.insert(*pair)).collect();
    // Rows are locked in the order of the monitors, so that concurrent calls cannot deadlock.
    let upsert = sql("INSERT INTO parallax.ordinals
         SELECT monitor, array_agg(agent ORDER BY n) FROM unnest($1, $2) WITH ORDINALITY AS given (monitor, agent, n)
         GROUP BY monitor ORDER BY monitor
         ON CONFLICT (monitor) DO UPDATE SET agents = ordinals.agents || ARRAY(
             SELECT agent FROM unnest(excluded.agents) WITH ORDINALITY AS added (agent, n)
             WHERE agent <> ALL (ordinals.agents) ORDER BY n
         ) RETURNING monitor, agents")
        .bind_all(distinct.iter().map(|(monitor, _)| monitor.as_str()))
        .bind_all(distinct.iter().map(|(_, agent)| agent.as_str()));
    let rows = store.write(vec![upsert]).await?;
    let mut stored: HashMap<&str, Vec<&str>> = HashMap::new();
    for row in &rows {
        stored.insert(row.column(0)?, row.column(1)?);
    }
    let ordinal = |(monitor, agent): &(MonitorId, String)| {
        let index = stored
            .get(monitor.as_str())?
            .iter()
            .position(|known| known == agent)?;
        u32::try_from(index).ok()
    };
    let ordinals: Option<Vec<u32>> = pairs.iter().map(ordinal).collect();
    ordinals.ok_or_else(|| corrupt("an agent's ordinal"))
}
