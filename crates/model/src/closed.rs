//! String enums: enums in which every variant has one fixed string form.

/// The error for a string that does not match any variant of a string enum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{given}` is not a valid {noun}; use one of: {allowed}")]
pub struct UnknownWord {
    /// The kind of value that was expected, such as `reason`.
    pub noun: &'static str,
    /// The rejected input, escaped and truncated for display.
    pub given: String,
    /// The valid values, separated by commas.
    pub allowed: String,
}

impl UnknownWord {
    /// Creates the error for a `given` value that is not in `allowed`.
    #[must_use]
    pub fn new(noun: &'static str, given: &str, allowed: &[&str]) -> Self {
        Self {
            noun,
            given: crate::text::line(given, 64),
            allowed: allowed.join(", "),
        }
    }
}

/// Returns the word in `known` that `given` spells if letter case and surrounding white space are
/// ignored, or else `given`.
#[must_use]
pub fn spelling<'a>(given: &'a str, known: &[&'a str]) -> &'a str {
    let trimmed = input::text::trim(given);
    let found = known.iter().find(|word| word.eq_ignore_ascii_case(trimmed));
    found.map_or(given, |word| word)
}

/// Defines an enum whose variants have fixed strings.
///
/// Generates `as_str`, `ALL`, `Display`, `FromStr`, the serde implementations and the JSON Schema
/// from one table, so that the API and metric labels always use the same spelling. The literal
/// after the enum's name is the noun used in parse errors. Deserialization ignores letter case.
#[macro_export]
macro_rules! closed_words {
    (
        $(#[$meta:meta])*
        pub enum $name:ident ($noun:literal) {
            $( $(#[$vmeta:meta])* $variant:ident = $word:literal, )+
        }
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $( $(#[$vmeta])* $variant, )+
        }

        impl $name {
            /// All variants, in declaration order.
            pub const ALL: &'static [Self] = &[ $( Self::$variant, )+ ];

            /// Returns the string used for this variant in the API, metrics, files and CLI.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $( Self::$variant => $word, )+ }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::closed::UnknownWord;

            fn from_str(word: &str) -> Result<Self, Self::Err> {
                Self::ALL
                    .iter()
                    .copied()
                    .find(|variant| variant.as_str() == word)
                    .ok_or_else(|| {
                        let words: Vec<&str> = Self::ALL.iter().map(|w| w.as_str()).collect();
                        $crate::closed::UnknownWord::new($noun, word, &words)
                    })
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
                out.serialize_str(self.as_str())
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
                let word = std::borrow::Cow::<'de, str>::deserialize(input)?;
                let word = $crate::closed::spelling(&word, &[ $( $word, )+ ]);
                word.parse().map_err(serde::de::Error::custom)
            }
        }

        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({ "type": "string", "enum": [ $( $word, )+ ] })
            }
        }
    };
}

#[cfg(test)]
mod tests {
    use crate::{Reason, Step};

    #[test]
    fn strings_round_trip_and_are_unique() {
        let mut seen = std::collections::BTreeSet::new();
        for reason in Reason::ALL {
            assert_eq!(reason.as_str().parse::<Reason>().as_ref(), Ok(reason));
            assert!(seen.insert(reason.as_str()), "{reason} is defined twice");
        }
    }

    #[test]
    fn parse_error_lists_valid_values() {
        let error = "handshake".parse::<Step>().unwrap_err().to_string();
        assert!(
            error.starts_with("`handshake` is not a valid step; use one of: authorize, stream, ")
        );
    }
}
