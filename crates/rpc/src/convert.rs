//! Converts between protobuf messages and model types. Conversions from protobuf validate their
//! input.

use std::sync::LazyLock;

pub use crate::outcome::{outcome_from, outcome_into, reason_of};
use crate::v1;

/// An invalid field in a received message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct ConvertError {
    /// Name of the field.
    pub field: &'static str,
    /// Description of the problem.
    pub problem: String,
}

impl ConvertError {
    /// Creates an error for `field`.
    #[must_use]
    pub fn new(field: &'static str, problem: impl Into<String>) -> Self {
        Self {
            field,
            problem: problem.into(),
        }
    }
}

macro_rules! enum_conversions {
    ( $( $model:ty => $wire:ident, $to:ident, $from:ident, $field:literal; )+ ) => {
        $(
            /// Converts a model value to its protobuf enum value.
            ///
            /// A test checks that every model value has one.
            #[must_use]
            pub fn $to(value: $model) -> v1::$wire {
                static TABLE: LazyLock<Vec<($model, v1::$wire)>> = LazyLock::new(|| {
                    Vec::from_iter(<$model>::ALL.iter().filter_map(|it| {
                        let name = format!(concat!($field, "_{}"), it.as_str());
                        Some((*it, v1::$wire::from_str_name(&name.to_ascii_uppercase())?))
                    }))
                });
                TABLE.iter().find(|it| it.0 == value).map(|it| it.1).unwrap_or_default()
            }

            /// Converts a protobuf enum number to its model value.
            ///
            /// # Errors
            /// Fails if this version does not know the number.
            pub fn $from(number: i32) -> Result<$model, ConvertError> {
                // Every latency window has these numbers, so do not parse their names each time.
                static TABLE: LazyLock<Vec<(i32, $model)>> = LazyLock::new(|| {
                    Vec::from_iter(<$model>::ALL.iter().map(|value| ($to(*value).into(), *value)))
                });
                let found = TABLE.iter().find(|(known, _)| *known == number);
                found.map(|(_, value)| *value).ok_or_else(|| {
                    ConvertError::new($field, format!("{number} is not a value that this version of Parallax knows"))
                })
            }
        )+
    };
}

enum_conversions! {
    model::Reason => Reason, reason, reason_from, "reason";
    model::Step => Step, step, step_from, "step";
    model::Phase => Phase, phase, phase_from, "phase";
}

/// Validates an ID from untrusted input.
///
/// # Errors
/// Fails unless the ID has 1 to 64 characters and consists of letters, digits, `-`, `_` and `.`.
pub fn id_from(field: &'static str, text: &str) -> Result<String, ConvertError> {
    if !model::monitor::is_id(text) {
        let shown = model::text::line(text, 32);
        return Err(ConvertError::new(
            field,
            format!("`{shown}` is not a valid ID"),
        ));
    }
    Ok(text.to_owned())
}
