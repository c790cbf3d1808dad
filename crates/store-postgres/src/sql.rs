//! Statements with typed parameters, and access to their results.
//!
//! Statements are unnamed and carry their parameter types, so each needs one round trip and no
//! session state. That is what lets them pass through PgBouncer in transaction mode.

use std::borrow::Cow;

use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{Client, Row};

use crate::error::SqlError;

type Value<'a> = Box<dyn ToSql + Send + Sync + 'a>;

/// SQL text with the values of its parameters.
pub(crate) struct Statement<'a> {
    text: Cow<'static, str>,
    parameters: Vec<(Value<'a>, Type)>,
}

/// Starts a statement.
pub(crate) fn sql<'a>(text: impl Into<Cow<'static, str>>) -> Statement<'a> {
    Statement {
        text: text.into(),
        parameters: Vec::new(),
    }
}

impl<'a> Statement<'a> {
    /// Sets the next parameter.
    pub(crate) fn bind(mut self, value: impl Parameter<'a>) -> Self {
        self.parameters.push(value.typed());
        self
    }

    /// Sets the next parameter to an array.
    pub(crate) fn bind_all<P: Parameter<'a>>(
        mut self,
        values: impl IntoIterator<Item = P>,
    ) -> Self {
        let values: Vec<P::Sql> = values.into_iter().map(P::into_sql).collect();
        self.parameters.push((Box::new(values), P::ARRAY));
        self
    }

    /// Sends the statement when the future is first polled, and returns its rows.
    pub(crate) async fn query(&self, client: &Client) -> Result<Vec<Row>, tokio_postgres::Error> {
        let mut parameters: Vec<(&(dyn ToSql + Sync), Type)> = Vec::new();
        for (value, sql_type) in &self.parameters {
            parameters.push((&**value, sql_type.clone()));
        }
        client.query_typed(&self.text, &parameters).await
    }
}

/// A Rust value with a fixed SQL type.
pub(crate) trait Parameter<'a>: Sized {
    type Sql: ToSql + Send + Sync + 'a;
    const SCALAR: Type;
    const ARRAY: Type;

    fn into_sql(self) -> Self::Sql;

    fn typed(self) -> (Value<'a>, Type) {
        (Box::new(self.into_sql()), Self::SCALAR)
    }
}

macro_rules! parameters {
    ($($rust:ty => $sql:ty, $scalar:ident, $array:ident, $convert:expr;)*) => {$(
        impl<'a> Parameter<'a> for $rust {
            type Sql = $sql;
            const SCALAR: Type = Type::$scalar;
            const ARRAY: Type = Type::$array;

            fn into_sql(self) -> $sql {
                $convert(self)
            }
        }
    )*};
}

parameters! {
    bool => bool, BOOL, BOOL_ARRAY, Into::into;
    u16 => i32, INT4, INT4_ARRAY, Into::into;
    u32 => i64, INT8, INT8_ARRAY, Into::into;
    u64 => i64, INT8, INT8_ARRAY, bigint;
    usize => i64, INT8, INT8_ARRAY, bigint;
    &'a str => &'a str, TEXT, TEXT_ARRAY, Into::into;
    String => String, TEXT, TEXT_ARRAY, Into::into;
    &'a [u8] => &'a [u8], BYTEA, BYTEA_ARRAY, Into::into;
    Vec<u8> => Vec<u8>, BYTEA, BYTEA_ARRAY, Into::into;
}

/// Converts a number to a `bigint`. Only upper bounds such as `u64::MAX` are out of range.
fn bigint(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

/// Reads the columns of a row without panicking.
pub(crate) trait Columns {
    /// Returns a column's value.
    fn column<'a, T: FromSql<'a>>(&'a self, index: usize) -> Result<T, SqlError>;

    /// Returns the value of a `bigint` column as another integer type.
    fn number<T: TryFrom<i64>>(&self, index: usize) -> Result<T, SqlError> {
        unsigned(self.column::<i64>(index)?)
    }

    /// Returns the value of an `int` column that holds a lane or a lease.
    fn lane(&self, index: usize) -> Result<u16, SqlError> {
        unsigned(self.column::<i32>(index)?.into())
    }
}

impl Columns for Row {
    fn column<'a, T: FromSql<'a>>(&'a self, index: usize) -> Result<T, SqlError> {
        self.try_get(index).map_err(SqlError::unexpected_result)
    }
}

/// The columns of the first row, for a statement that always returns one.
impl Columns for Vec<Row> {
    fn column<'a, T: FromSql<'a>>(&'a self, index: usize) -> Result<T, SqlError> {
        let row = self
            .first()
            .ok_or_else(|| SqlError::unexpected_result("no row"));
        row?.column(index)
    }
}

/// Converts a stored number to the integer type from which it was written.
pub(crate) fn unsigned<T: TryFrom<i64>>(value: i64) -> Result<T, SqlError> {
    T::try_from(value).map_err(|_| SqlError::unexpected_result("a number is out of range"))
}
