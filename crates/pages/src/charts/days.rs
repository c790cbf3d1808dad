//! The bars that show a monitor's last 30 days, or a new monitor's last 30 minutes.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use api_types::Time;
use api_types::history::History;
use askama::Template;
use askama::filters::HtmlSafe;

use super::DAY;
use crate::state::Tone;

const DAYS: i64 = 30;

/// One bar per day. Worse days are taller, so that they do not differ only in colour.
#[derive(Template)]
#[template(path = "charts/days.html")]
pub(crate) struct Days {
    /// The path that draws all bars of each tone.
    paths: BTreeMap<Tone, String>,
    description: String,
}

impl HtmlSafe for Days {}

impl Days {
    /// Returns whether a history has one point per minute instead of one per day.
    pub(crate) fn is_by_minute(history: Option<&History>) -> bool {
        history.is_some_and(|history| history.step_seconds == 60)
    }

    /// Draws the 30 days or minutes up to `now`.
    pub(crate) fn new(history: Option<&History>, now: Time) -> Self {
        let (step, unit) = if Self::is_by_minute(history) {
            (60, "Minutes")
        } else {
            (DAY, "Days")
        };
        let first = now.0.as_second() / step - (DAYS - 1);
        let mut tones = [Tone::Unknown; DAYS as usize];
        for point in history.iter().flat_map(|history| &history.points) {
            let index = usize::try_from(point.at.0.as_second() / step - first).ok();
            if let (Some(tone), Some(uptime)) =
                (index.and_then(|i| tones.get_mut(i)), point.summary.uptime)
            {
                *tone = match uptime {
                    ..0.99 => Tone::Down,
                    ..0.999 => Tone::Warn,
                    _ => Tone::Up,
                };
            }
        }
        // The monitor may not have existed before its first result.
        let start = tones.iter().position(|tone| *tone != Tone::Unknown);
        let start = start.unwrap_or(tones.len() - 1);
        let mut paths = BTreeMap::<_, String>::new();
        for (index, tone) in tones.iter().enumerate().skip(start) {
            let height = match tone {
                Tone::Down => 22,
                Tone::Warn | Tone::Degraded => 17,
                Tone::Up => 12,
                Tone::Unknown | Tone::Paused => 4,
            };
            let _ = write!(
                paths.entry(*tone).or_default(),
                "M{} 24v-{height}",
                index * 6 + 3
            );
        }
        let kinds = [
            (Tone::Down, "below 99%"),
            (Tone::Warn, "below 99.9%"),
            (Tone::Up, "at 99.9% or more"),
            (Tone::Unknown, "without data"),
        ];
        let parts = kinds.into_iter().filter_map(|(kind, words)| {
            let count = tones[start..].iter().filter(|tone| **tone == kind).count();
            (count > 0).then(|| format!("{count} {words}"))
        });
        Self {
            paths,
            description: format!("{unit}: {}", parts.collect::<Vec<_>>().join(", ")),
        }
    }
}
