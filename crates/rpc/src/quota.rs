//! Reads whether a rate limit applies only to the agent that met it.

use crate::v1;

/// Releases up to 0.4.0 write and read only this phrase in the detail's text.
const RELEASED_MARK: &str = "(this client's quota)";

/// Returns whether the response states this client's quota in another way than by a delay.
#[must_use]
pub fn states_quota(record: &v1::ProbeOutcome) -> bool {
    let is_marked = |detail: &v1::OutcomeDetail| detail.text.contains(RELEASED_MARK);
    let released = || record.detail.as_ref().is_some_and(is_marked);
    record.states_quota.unwrap_or_else(released)
}

#[cfg(test)]
mod tests {
    use model::QUOTA_MARK;

    use super::*;

    #[test]
    fn reads_the_text_only_without_the_field() {
        for (field, text, expected) in [
            (None, "429", false),
            // This is also how a released coordinator reads a current agent.
            (None, QUOTA_MARK, true),
            (Some(true), "429", true),
            (Some(false), RELEASED_MARK, false),
        ] {
            let mut record = v1::ProbeOutcome::default();
            record.detail.get_or_insert_default().text = text.to_owned();
            record.states_quota = field;
            assert_eq!(states_quota(&record), expected, "{field:?} {text}");
        }
    }
}
