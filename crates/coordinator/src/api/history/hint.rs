//! Explains figures that a history lacks because they have no rollup.

use api_types::Time;
use api_types::history::History;
use window::Level;

use super::params::HistoryQuery;

/// Returns a sentence that says what is missing from `history`, and where to find it.
pub(super) fn missing_rollups(query: &HistoryQuery, history: &History) -> Option<String> {
    let is_pending = history.as_of.is_none_or(|as_of| as_of < history.to);
    let minutes = query
        .cover
        .iter()
        .find(|(level, _)| *level == Level::Minute);
    let has_hourly_step = query.step.is_multiple_of(Level::Hour.seconds());

    let missing = match minutes {
        Some(_) if query.phases && !has_hourly_step => {
            "Only hourly and daily rollups have phases, so use a `step` of whole hours".to_owned()
        }
        Some((_, period)) if query.phases => {
            let start = Time::from_unix_ms(period.start * 1000);
            format!("The phases from {start} on have no hourly rollup yet")
        }
        Some(_) | None if is_pending && history.regions.is_empty() => {
            "This period has no rollup yet".to_owned()
        }
        Some(_) | None => return None,
    };
    Some(format!(
        "{missing}. /api/v1/monitors/{}/status has the last hour's latencies by region and phase",
        history.monitor
    ))
}
