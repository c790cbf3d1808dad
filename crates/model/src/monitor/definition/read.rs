//! Reads a definition from one flat map.
//!
//! `#[serde(flatten)]` would accept unknown fields, and lose the paths of errors and the spelling of
//! numbers. The spec therefore reads the map itself, through an adapter that takes out the options.

use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Error as _, IntoDeserializer as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

use super::{MonitorDefinition, MonitorOptions, MonitorSpec};

impl<'de> Deserialize<'de> for MonitorDefinition {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_struct("MonitorSpec", &["url"], DefinitionVisitor)
    }
}

struct DefinitionVisitor;

impl<'de> Visitor<'de> for DefinitionVisitor {
    type Value = MonitorDefinition;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a map of a monitor's fields")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        let mut fields = SpecFields {
            map,
            options: MonitorOptions::default(),
        };
        let spec = MonitorSpec::deserialize(MapAccessDeserializer::new(&mut fields))?;
        Ok(MonitorDefinition {
            spec,
            options: fields.options,
        })
    }
}

/// The members of `map` that are not options.
struct SpecFields<A> {
    map: A,
    options: MonitorOptions,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for SpecFields<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        mut seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        loop {
            match self.map.next_key_seed(KeySeed(seed))? {
                None => return Ok(None),
                Some(Key::Spec(key)) => return Ok(Some(key)),
                Some(Key::Option { name, unused }) => {
                    let others = self.options.written();
                    self.options = self.map.next_value_seed(OptionSeed { name, others })?;
                    seed = unused;
                }
            }
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

struct KeySeed<S>(S);

enum Key<K, S> {
    Spec(K),
    Option { name: String, unused: S },
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for KeySeed<S> {
    type Value = Key<S::Value, S>;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<Self::Value, D::Error> {
        let (name, names) = (String::deserialize(input)?, MonitorOptions::NAMES);
        if names.contains(&name.as_str()) {
            return Ok(Key::Option {
                name,
                unused: self.0,
            });
        }
        match self.0.deserialize(name.as_str().into_deserializer()) {
            Err(_) if input::suggest::nearest(&name, names).is_some() => {
                Err(D::Error::unknown_field(&name, names))
            }
            key => key.map(Key::Spec),
        }
    }
}

/// Reads the value of one option, and returns it together with the `others`.
struct OptionSeed {
    name: String,
    others: Map<String, Value>,
}

impl<'de> DeserializeSeed<'de> for OptionSeed {
    type Value = MonitorOptions;

    fn deserialize<D: Deserializer<'de>>(mut self, input: D) -> Result<MonitorOptions, D::Error> {
        self.others.insert(self.name, Value::deserialize(input)?);
        crate::fields::read(self.others.into()).map_err(|it| D::Error::custom(it.detail()))
    }
}
