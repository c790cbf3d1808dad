//! Converts a [`Node`] to the type that a field has, as a serde deserializer.

use std::time::Duration;

use input::text::trim;
use serde::de::value::MapAccessDeserializer;
use serde::de::{
    DeserializeSeed, Deserializer, Error as _, IntoDeserializer as _, MapAccess, SeqAccess,
    Unexpected, Visitor,
};
use serde_json::Number;

use super::normalize::store_capture_as_label;
use super::{Error, Map, Node};

impl Node {
    fn wrong_type(&self, expected: &str) -> Error {
        let found = match self {
            Self::Null | Self::Duplicate => Unexpected::Unit,
            Self::Bool(value, _) => Unexpected::Bool(*value),
            Self::Number(..) => Unexpected::Unsigned(0),
            Self::Text(text) => Unexpected::Str(text),
            Self::List(_) => Unexpected::Seq,
            Self::Map(_) => Unexpected::Map,
        };
        Error::wrong_type(expected, found)
    }

    /// Returns a number, or the number that a text spells.
    fn number(&self) -> Option<Number> {
        if let Self::Number(number, _) = self {
            return Some(number.clone());
        }
        trim(&self.written()?).parse().ok()
    }

    fn integer(&self, min: i128, max: i128) -> Result<i128, Error> {
        let number = self
            .number()
            .ok_or_else(|| self.wrong_type("a whole number"))?;
        let whole = number.as_i128().filter(|whole| (min..=max).contains(whole));
        whole.ok_or_else(|| Error::new(format!("must be a whole number from {min} to {max}")))
    }

    /// Converts text with a unit to a plain number, for the fields that count bytes or days.
    fn without_unit(self, field: &str) -> Result<Self, Error> {
        let Self::Text(text) = &self else {
            return Ok(self);
        };
        let number = match field {
            "max_response_bytes" => input::size::parse(text),
            "certificate_days" => input::duration::count(text, Duration::from_secs(86_400), "days"),
            _ => return Ok(self),
        };
        Ok(Self::Number(number.map_err(Error::custom)?.into(), None))
    }
}

macro_rules! integers {
    ($($method:ident $visit:ident $type:ty),+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            let whole = self.integer(<$type>::MIN.into(), <$type>::MAX.into())?;
            visitor.$visit(<$type>::try_from(whole).map_err(Error::custom)?)
        }
    )+};
}

impl<'de> Deserializer<'de> for Node {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self {
            Self::Null => visitor.visit_unit(),
            Self::Bool(value, _) => visitor.visit_bool(value),
            Self::Number(number, _) => number.deserialize_any(visitor).map_err(Error::custom),
            Self::Text(text) => visitor.visit_string(text),
            Self::List(items) => visit_list(items, visitor),
            Self::Map(map) => visitor.visit_map(Members::new(map, false)),
            Self::Duplicate => Err(Error::new("is given twice; remove one of them")),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // `yes` and `no` are not accepted, because YAML 1.1 and 1.2 disagree about them.
        let word = self.written().map(|text| trim(&text).to_ascii_lowercase());
        match (&self, word.and_then(|word| word.parse().ok())) {
            (&Self::Bool(value, _), _) | (_, Some(value)) => visitor.visit_bool(value),
            (_, None) => Err(self.wrong_type("`true` or `false`")),
        }
    }

    integers!(
        deserialize_u8 visit_u8 u8, deserialize_u16 visit_u16 u16, deserialize_u32 visit_u32 u32,
        deserialize_u64 visit_u64 u64, deserialize_i32 visit_i32 i32, deserialize_i64 visit_i64 i64
    );

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let number = self.number().and_then(|number| number.as_f64());
        visitor.visit_f64(number.ok_or_else(|| self.wrong_type("a number"))?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.written() {
            Some(text) => visitor.visit_string(text),
            None if matches!(self, Self::Number(..)) => {
                Err(Error::new("must be text; put the number in quotes"))
            }
            None => Err(self.wrong_type("text")),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_string(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self == Self::Null {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if let Self::List(items) = self {
            return visit_list(items, visitor);
        }
        Err(self.wrong_type("a list, such as [a, b] or []"))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if let Self::Map(map) = self {
            return visitor.visit_map(Members::new(map, false));
        }
        Err(self.wrong_type("a map from names to values"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if let Self::Map(mut map) = self {
            if name == "MonitorDefinition" {
                store_capture_as_label(&mut map)?;
            }
            return visitor.visit_map(Members::new(map, true));
        }
        let example = fields.first().unwrap_or(&"name");
        let error = self.wrong_type(&format!("a map of fields, such as {{{example}: …}}"));
        // Serde also reads a struct from a list of its values. `[]` is a common way to write `{}`.
        if let Self::List(items) = self {
            return visit_list(items, visitor).map_err(|_| error);
        }
        Err(error)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if let Self::Map(map) = self {
            return visitor.visit_enum(MapAccessDeserializer::new(Members::new(map, false)));
        }
        let expected = || format!("one of {}", variants.join(", "));
        let word = self.written().ok_or_else(|| self.wrong_type(&expected()))?;
        visitor.visit_enum(crate::closed::spelling(&word, variants).into_deserializer())
    }

    serde::forward_to_deserialize_any! {
        i8 i16 f32 char bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any
    }
}

fn visit_list<'de, V: Visitor<'de>>(items: Vec<Node>, visitor: V) -> Result<V::Value, Error> {
    let mut items = Items(items.into_iter().enumerate());
    let value = visitor.visit_seq(&mut items)?;
    match items.0.next() {
        None => Ok(value),
        Some(_) => Err(Error::new("the list has too many items")),
    }
}

/// The items of a list. Adds the index to the path of an error.
struct Items(std::iter::Enumerate<std::vec::IntoIter<Node>>);

impl<'de> SeqAccess<'de> for Items {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let Some((n, item)) = self.0.next() else {
            return Ok(None);
        };
        let value = seed.deserialize(item);
        value.map(Some).map_err(|error| error.within(n.to_string()))
    }
}

/// The members of a map. Adds the name to the path of an error.
struct Members {
    rest: std::collections::btree_map::IntoIter<String, Node>,
    current: Option<(String, Node)>,
    /// Whether Parallax defines the names. Otherwise the user chose them.
    is_struct: bool,
}

impl Members {
    fn new(map: Map, is_struct: bool) -> Self {
        Self {
            rest: map.into_iter(),
            current: None,
            is_struct,
        }
    }
}

impl<'de> MapAccess<'de> for Members {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        self.current = self.rest.next();
        let Some((name, _)) = &self.current else {
            return Ok(None);
        };
        let key = seed.deserialize(Node::Text(name.clone()));
        key.map(Some).map_err(|error| error.within(name.clone()))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let (name, value) = self.current.take().ok_or(Error::new("has no value"))?;
        let field = if self.is_struct { name.as_str() } else { "" };
        let value = value.without_unit(field);
        let value = value.and_then(|value| seed.deserialize(value));
        value.map_err(|error| error.within(name))
    }
}
