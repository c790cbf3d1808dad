//! Keeps what a restricted key writes into its own monitors from reaching any other monitor.

use api_types::AliasKind;
use model::monitor::FieldError;
use model::{MonitorDefinition, MonitorId, keep_url_secrets};
use store::Store as _;

use super::keys::Caller;
use super::problem::Problem;
use crate::deploys::first_new_query;
use crate::state::AppState;

/// Checks the spec that `caller` writes for the monitor `id`. What is stored already may stay.
///
/// Fails if a restricted key sets a twin that it cannot read, because a monitor's status reveals
/// its twin's verdict. Also fails if it adds a PromQL query, which can read any monitor's series.
/// Removes a new alias, which would lead another team's commands and definitions to the monitor.
pub(super) async fn confine(
    state: &AppState,
    caller: &Caller,
    id: &MonitorId,
    spec: &mut MonitorDefinition,
) -> Result<(), Problem> {
    let Some(allowed) = &caller.monitors else {
        return Ok(());
    };
    let stored = state.store.monitor(id).await?.map(|monitor| monitor.spec);
    // An alias is checked against the whole URL.
    keep_url_secrets(id, spec, stored.as_ref()).map_err(Problem::fields)?;

    if let Some(twin) = &spec.twin
        && !allowed.contains(twin.as_str())
        && stored
            .as_ref()
            .is_none_or(|stored| stored.twin != spec.twin)
    {
        let detail = "must be one of the monitors that this key is restricted to";
        return Err(Problem::fields(vec![FieldError::new("/twin", detail)]));
    }

    let stored_gate = stored.as_ref().and_then(|stored| stored.gate.clone());
    if let Some(gate) = &spec.gate
        && let Some(index) = first_new_query(gate, &stored_gate.unwrap_or_default())
    {
        let detail = "can be added or changed only with a key that is not restricted to some \
                      monitors, because a query can read any series";
        let pointer = format!("/gate/promql/{index}/query");
        return Err(Problem::fields(vec![FieldError::new(pointer, detail)]));
    }

    for kind in AliasKind::ALL {
        let alias = kind.read(id, spec);
        if alias.is_some() && alias != stored.as_ref().and_then(|stored| kind.read(id, stored)) {
            spec.labels.remove(kind.label());
        }
    }
    Ok(())
}
