//! Reads structured input into typed values: request bodies, monitors in files, and the tables of
//! settings files.
//!
//! The rules are the same for every source:
//!
//! - A number or boolean where text is expected is taken as written, so `99.90` stays `99.90`.
//! - Text where a number or boolean is expected is parsed, because a variable always gives text.
//! - Invisible characters around names and values are removed.
//! - An error gives the path of the field and the fix. Type errors never include the value, which
//!   may be a secret, or the name of a Rust type.

mod decode;
mod error;
mod node;
mod normalize;

use serde::de::DeserializeOwned;
use serde_json::Value;

pub use error::Error;
pub(crate) use node::{Map, Node};
pub(crate) use normalize::normalize;

use crate::file::json::{self, Dialect};

/// Reads a value that has already been parsed.
///
/// # Errors
/// Returns the first invalid field.
pub fn read<T: DeserializeOwned>(value: Value) -> Result<T, Error> {
    read_node(value.into())
}

/// Reads the body of an API request, which must be a JSON object.
///
/// # Errors
/// Returns the syntax error or the first invalid field.
pub fn read_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    let text = str::from_utf8(body)
        .map(input::text::without_mark)
        .map_err(|_| Error::syntax("the body is not valid UTF-8".to_owned()))?;
    let node = json::read(text, Dialect::Request).map_err(|error| {
        let error = Error::from(error);
        // Excessive nesting in a place that allows no nesting at all is an invalid field.
        let is_misplaced = error.detail().starts_with("recursion limit")
            && serde_json::from_str::<T>(text).is_err_and(|error| error.is_data());
        if is_misplaced {
            return Error::new("invalid type: a value is nested deeper than its field allows");
        }
        error
    })?;
    if !matches!(node, Node::Map(_)) {
        return Err(Error::new("the body must be a JSON object"));
    }
    read_node(node)
}

/// Reads JSON that a user wrote, which may have comments and trailing commas.
///
/// # Errors
/// Returns the syntax error or the first invalid field.
pub fn read_json_file<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    read_node(json::read(text, Dialect::File)?)
}

pub(crate) fn read_node<T: DeserializeOwned>(mut node: Node) -> Result<T, Error> {
    if let Some(error) = node.find_duplicate() {
        return Err(error);
    }
    if let Node::Map(fields) = &mut node {
        normalize(fields);
    }
    T::deserialize(node)
}

#[cfg(test)]
mod tests;
