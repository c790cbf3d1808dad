//! Records the location, description and class of each change, within fixed size limits.

use model::contract::{Change, ChangeClass, Drift};
use serde_json::Value;

use crate::limits::{MAX_CHANGES, MAX_POINTER_CHARS, MAX_WHAT_CHARS, MAX_WORK};

/// Number of characters shown from each version of a changed text.
const EXCERPT_CHARS: usize = 90;
/// Number of those characters that precede the first difference.
const LEADING_CHARS: usize = 30;

/// Whether the client produces or consumes the values that a schema describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    /// The client produces the values, so narrowing the schema is breaking.
    Input,
    /// The client consumes the values, so widening the schema is breaking.
    Output,
    /// The effect of a change is ambiguous, as under `oneOf` or with complex references.
    Unknown,
}

impl Direction {
    /// Returns the direction that applies under `not`.
    pub(super) const fn flipped(self) -> Self {
        match self {
            Self::Input => Self::Output,
            Self::Output => Self::Input,
            Self::Unknown => Self::Unknown,
        }
    }
}

/// How a change affects the set of values that a schema accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// The schema accepts fewer values.
    Narrower,
    /// The schema accepts more values.
    Wider,
}

/// The changes found so far, and the current position of the comparison.
#[derive(Debug, Default)]
pub(super) struct Recorder {
    tool: Option<String>,
    path: Vec<String>,
    by_class: [ClassChanges; ChangeClass::ALL.len()],
    total: u64,
    work: usize,
    /// The old and new references that enclose the current position.
    followed: Vec<(Value, Value, Direction)>,
    /// Whether the current part of the schema applies to no value.
    is_unused: bool,
}

#[derive(Debug, Default)]
struct ClassChanges {
    count: u32,
    changes: Vec<Change>,
}

impl Recorder {
    /// Attributes subsequent changes to the named tool.
    pub(super) fn start_tool(&mut self, name: &str) {
        self.tool = Some(model::text::line(name, 128));
    }

    /// Runs `compare` with an object key or array index appended to the current path.
    pub(super) fn at(&mut self, member: &str, compare: impl FnOnce(&mut Self)) {
        self.path.push(member.replace('~', "~0").replace('/', "~1"));
        compare(self);
        self.path.pop();
    }

    /// Runs `compare` on a part that applies to no value, and so cannot break a client.
    pub(super) fn unused(&mut self, compare: impl FnOnce(&mut Self)) {
        let before = std::mem::replace(&mut self.is_unused, true);
        compare(self);
        self.is_unused = before;
    }

    /// Returns whether `compare` finds no breaking change, and records nothing.
    pub(super) fn is_compatible(&mut self, compare: impl FnOnce(&mut Self)) -> bool {
        let mut trial = Self {
            path: vec![String::new(); self.depth() + 1],
            work: self.work,
            followed: std::mem::take(&mut self.followed),
            ..Self::default()
        };
        compare(&mut trial);
        self.work = trial.work;
        self.followed = trial.followed;
        trial.by_class[ChangeClass::Breaking as usize].count == 0
    }

    /// Runs `compare` on the targets of two references, unless it is already running on them.
    pub(super) fn follow(
        &mut self,
        references: (Value, Value, Direction),
        compare: impl FnOnce(&mut Self),
    ) {
        if !self.followed.contains(&references) {
            self.followed.push(references);
            compare(self);
            self.followed.pop();
        }
    }

    /// Accounts for optional work. Returns `None` once the diff has done too much.
    pub(super) fn spend(&mut self, work: impl FnOnce() -> usize) -> Option<()> {
        if self.work < MAX_WORK {
            self.work += work();
        }
        (self.work < MAX_WORK).then_some(())
    }

    /// Returns the number of changes found so far, including those that are not listed.
    pub(super) const fn total(&self) -> u64 {
        self.total
    }

    /// Returns the depth of the current path within the tool.
    pub(super) fn depth(&self) -> usize {
        self.path.len()
    }

    /// Records a change at the current path.
    pub(super) fn add(&mut self, class: ChangeClass, description: &str) {
        if self.is_unused && matches!(class, ChangeClass::Breaking | ChangeClass::Additive) {
            return self.add(ChangeClass::Cosmetic, "an unused definition changed");
        }

        self.total += 1;
        let entry = &mut self.by_class[class as usize];
        entry.count = entry.count.saturating_add(1);
        if entry.changes.len() < MAX_CHANGES {
            let pointer: String = self.path.iter().flat_map(|part| ["/", part]).collect();
            entry.changes.push(Change {
                class,
                tool: self.tool.clone(),
                pointer: model::text::line(&pointer, MAX_POINTER_CHARS),
                what: model::text::line(description, MAX_WHAT_CHARS),
            });
        }
    }

    /// Records that a schema became narrower or wider, classified according to `direction`.
    pub(super) fn add_schema_change(
        &mut self,
        direction: Direction,
        effect: Effect,
        description: &str,
    ) {
        match (direction, effect) {
            (Direction::Input, Effect::Narrower) | (Direction::Output, Effect::Wider) => {
                self.add(ChangeClass::Breaking, description);
            }
            (Direction::Input, Effect::Wider) | (Direction::Output, Effect::Narrower) => {
                self.add(ChangeClass::Additive, description);
            }
            (Direction::Unknown, _) => self.add_unclassified(description),
        }
    }

    /// Records a change whose effect is unknown. It is classified as breaking to be safe.
    pub(super) fn add_unclassified(&mut self, description: &str) {
        self.add_possibly_breaking(description, "the effect is unknown");
    }

    /// Records a change that counts as breaking, although it may be harmless for the reason `why`.
    pub(super) fn add_possibly_breaking(&mut self, description: &str, why: &str) {
        // Leave space so that truncation never removes the explanation.
        let description = model::text::line(description, MAX_WHAT_CHARS - 80);
        self.add(
            ChangeClass::Breaking,
            &format!("{description}; possibly breaking, because {why}"),
        );
    }

    /// Records a change to text that a model reads.
    pub(super) fn add_text_change(&mut self, description: &str, old: &str, new: &str) {
        let text = if old
            .split_ascii_whitespace()
            .eq(new.split_ascii_whitespace())
        {
            format!("only the white space of {description} changed")
        } else {
            let (old, new) = excerpts(old, new);
            format!("{description} changed from {old} to {new}")
        };
        self.add(ChangeClass::SecurityRelevant, &text);
    }

    /// Returns all recorded changes, most severe first.
    pub(super) fn drift(self) -> Drift {
        let count = |class: ChangeClass| self.by_class[class as usize].count;
        Drift {
            breaking: count(ChangeClass::Breaking),
            security_relevant: count(ChangeClass::SecurityRelevant),
            additive: count(ChangeClass::Additive),
            cosmetic: count(ChangeClass::Cosmetic),
            changes: self
                .by_class
                .into_iter()
                .flat_map(|entry| entry.changes)
                .collect(),
        }
    }
}

/// Formats a value as truncated JSON text.
pub(super) fn display_value(value: &Value) -> String {
    model::text::line(&value.to_string(), 60)
}

/// Returns an excerpt of each text around their first difference.
pub(super) fn excerpts(old: &str, new: &str) -> (String, String) {
    let common_prefix = old
        .chars()
        .zip(new.chars())
        .take_while(|(old, new)| old == new)
        .count();
    let skipped = common_prefix.saturating_sub(LEADING_CHARS);
    let excerpt = |text: &str| {
        if text.is_empty() {
            return "(none)".to_owned();
        }
        let tail: String = text.chars().skip(skipped).take(EXCERPT_CHARS + 1).collect();
        let lead = if skipped > 0 { "…" } else { "" };
        format!("`{lead}{}`", model::text::line(&tail, EXCERPT_CHARS))
    };
    (excerpt(old), excerpt(new))
}
