//! Warns that regular backups have stopped.

use api_types::Time;
use api_types::incidents::IncidentKind;
use incident::{Engine, Ms, Signal, Subject};
use model::long_duration;

use crate::findings::{Findings, warning};
use crate::storage::end_by_hand;

const SUBJECT: &str = "the backups";

/// Ends the problem of stopped backups if its incident is `id`, which a person is about to resolve.
/// Returns `true` in that case.
pub fn accept_stopped_backups(engine: &mut Engine, id: u64, now: Ms) -> bool {
    let subject = Subject::new(IncidentKind::Mesh, SUBJECT);
    let text = "A person has accepted that the backups have stopped";
    end_by_hand(engine, subject, id, text, now)
}

impl Findings {
    /// Adds backups that used to be at most `gap` apart, and have stopped after the one at `latest`.
    pub fn add_stopped_backups(&mut self, latest: Ms, gap: Ms, now: Ms) {
        let summary = format!(
            "The last complete backup was at {}, and backups used to be at most {} apart. Check the \
             job that runs `parallax backup`. The next complete backup resolves this warning. If you \
             have stopped the backups on purpose, resolve it by hand",
            Time::from_unix_ms(latest).0.strftime("%F %R UTC"),
            long_duration((gap / 1000).cast_signed()),
        );
        let title = "The coordinator's regular backups have stopped";
        let condition = warning("backups_stopped", title, summary, now);
        self.add_mesh(SUBJECT, Signal::Failing(condition));
    }
}
