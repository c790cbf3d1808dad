//! Writes JSON rows to a Parquet file, with one typed column per field and the same nesting.

use std::io;
use std::sync::Arc;

use jiff::Timestamp;
use parquet::basic::{Compression, ConvertedType, GzipLevel, Type as Physical};
use parquet::data_type::{BoolType, ByteArray, ByteArrayType, DataType, DoubleType, Int64Type};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::{Type, TypePtr};
use serde_json::Value;
use tempfile::NamedTempFile;

/// A row group is written when any column has buffered this many entries, which is a few megabytes
/// across all columns.
const ROW_GROUP_ENTRIES: usize = 50_000;

/// Parquet schema for `--of evidence`. Field names match the API.
const EVIDENCE: &str = "message evidence {
  optional int64 at (TIMESTAMP(MICROS, true));
  optional int64 received_at (TIMESTAMP(MICROS, true));
  optional binary agent (UTF8);
  optional binary region (UTF8);
  optional binary provider (UTF8);
  optional int64 slot;
  optional boolean confirmation;
  optional group outcome {
    optional binary kind (UTF8);
    optional binary step (UTF8);
    optional binary phase (UTF8);
    optional binary reason (UTF8);
    optional group checks (LIST) { repeated group list { optional binary element (UTF8); } }
  }
  optional binary missed (UTF8);
  optional double total_ms;
  optional group phases (LIST) { repeated group list { optional group element {
    optional binary step (UTF8);
    optional binary phase (UTF8);
    optional double ms;
  } } }
  optional binary detail (UTF8);
  optional binary trace_id (UTF8);
  optional group failure {
    optional binary finding (UTF8);
    optional binary quote (UTF8);
    optional group call { optional int64 number; optional int64 count; }
  }
}";

/// Parquet schema for `--of minutes`, `hours` and `days`. Field names match the API.
const ROLLUPS: &str = "message rollups {
  optional binary monitor (UTF8);
  optional binary region (UTF8);
  optional int64 at (TIMESTAMP(MICROS, true));
  optional int64 step_seconds;
  optional double uptime;
  optional group results (LIST) { repeated group list { optional group element {
    optional binary outcome (UTF8);
    optional binary reason (UTF8);
    optional int64 count;
  } } }
  optional group latency {
    optional double p50_ms;
    optional double p90_ms;
    optional double p99_ms;
    optional double max_ms;
    optional double mean_ms;
    optional int64 samples;
    optional double p95_ms;
  }
  optional group phases (LIST) { repeated group list { optional group element {
    optional binary step (UTF8);
    optional binary phase (UTF8);
    optional group latency {
      optional double p50_ms;
      optional double p90_ms;
      optional double p99_ms;
      optional double max_ms;
      optional double mean_ms;
      optional int64 samples;
      optional double p95_ms;
    }
  } } }
}";

/// Writer for one Parquet file.
pub(super) struct ParquetWriter {
    file: SerializedFileWriter<NamedTempFile>,
    schema: TypePtr,
    buffers: Vec<Column>,
}

/// Buffered values of one column. The definition and repetition levels encode missing values and
/// nesting (Dremel; Melnik et al. 2010, section 4.1).
struct Column {
    values: Values,
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
}

/// A value buffer for each column type.
enum Values {
    /// Microseconds since the Unix epoch, parsed from RFC 3339 strings.
    Times(Vec<i64>),
    Integers(Vec<i64>),
    Floats(Vec<f64>),
    Booleans(Vec<bool>),
    Text(Vec<ByteArray>),
}

/// Position of a value in the nesting: its definition level (how many enclosing fields are
/// present), its repetition level (which list it continues), and the number of enclosing lists.
#[derive(Clone, Copy)]
struct Level {
    definition: i16,
    repetition: i16,
    lists: i16,
}

impl ParquetWriter {
    /// Starts a file with the evidence schema or the rollup schema.
    pub(super) fn create(file: NamedTempFile, is_evidence: bool) -> io::Result<Self> {
        let create = || {
            let schema = if is_evidence { EVIDENCE } else { ROLLUPS };
            let schema = Arc::new(parse_message_type(schema)?);
            let compression = Compression::GZIP(GzipLevel::default());
            let properties = WriterProperties::builder().set_compression(compression);
            let properties = Arc::new(properties.build());
            let file = SerializedFileWriter::new(file, Arc::clone(&schema), properties)?;
            let columns = file.schema_descr().columns().iter();
            let buffers = columns
                .map(|column| Column::new(column.self_type()))
                .collect();
            Ok(Self {
                file,
                schema,
                buffers,
            })
        };
        create().map_err(into_io_error)
    }

    /// Adds a row. A value that does not match its column's type is written as null.
    pub(super) fn write(&mut self, row: &Value) -> io::Result<()> {
        let level = Level {
            definition: 0,
            repetition: 0,
            lists: 0,
        };
        let mut columns = &mut self.buffers[..];
        for field in self.schema.get_fields() {
            columns = add(columns, field, &row[field.name()], level);
        }
        let is_full = |column: &Column| column.definitions.len() >= ROW_GROUP_ENTRIES;
        if self.buffers.iter().any(is_full) {
            self.write_group().map_err(into_io_error)?;
        }
        Ok(())
    }

    /// Writes the remaining rows and the file footer.
    pub(super) fn finish(mut self: Box<Self>) -> io::Result<NamedTempFile> {
        self.write_group().map_err(into_io_error)?;
        self.file.into_inner().map_err(into_io_error)
    }

    fn write_group(&mut self) -> Result<()> {
        if self
            .buffers
            .iter()
            .all(|column| column.definitions.is_empty())
        {
            return Ok(());
        }
        let mut group = self.file.next_row_group()?;
        for column in &mut self.buffers {
            if let Some(mut writer) = group.next_column()? {
                column.write(&mut writer)?;
                writer.close()?;
            }
        }
        group.close().map(drop)
    }
}

/// Appends a field's value to the leading columns, and returns the remaining columns.
fn add<'a>(
    columns: &'a mut [Column],
    field: &Type,
    value: &Value,
    level: Level,
) -> &'a mut [Column] {
    let inner = Level {
        definition: level.definition + i16::from(!value.is_null()),
        ..level
    };
    if field.is_primitive() {
        let Some((column, rest)) = columns.split_first_mut() else {
            return &mut [];
        };
        let is_present = column.values.add(value);
        column.push_level(if is_present { inner } else { level });
        return rest;
    }
    let fields = field.get_fields();
    if field.get_basic_info().converted_type() != ConvertedType::LIST {
        return fields.iter().fold(columns, |columns, field| {
            add(columns, field, &value[field.name()], inner)
        });
    }
    // A Parquet LIST wraps its element type in a repeated group.
    let Some(element) = fields.first().and_then(|list| list.get_fields().first()) else {
        return columns;
    };
    let width = leaves(element);
    for (n, item) in value.as_array().into_iter().flatten().enumerate() {
        let lists = level.lists + 1;
        let repetition = if n == 0 { level.repetition } else { lists };
        let item_level = Level {
            definition: inner.definition + 1,
            repetition,
            lists,
        };
        add(columns, element, item, item_level);
    }
    let (own, rest) = columns.split_at_mut(width);
    if value.as_array().is_none_or(Vec::is_empty) {
        own.iter_mut().for_each(|column| column.push_level(inner));
    }
    rest
}

/// Returns the number of leaf columns of a field.
fn leaves(field: &Type) -> usize {
    if field.is_primitive() {
        return 1;
    }
    field.get_fields().iter().map(|field| leaves(field)).sum()
}

impl Column {
    fn new(field: &Type) -> Self {
        let is_time = field.get_basic_info().converted_type() == ConvertedType::TIMESTAMP_MICROS;
        let values = match field.get_physical_type() {
            Physical::INT64 if is_time => Values::Times(Vec::new()),
            Physical::INT32 | Physical::INT64 | Physical::INT96 => Values::Integers(Vec::new()),
            Physical::FLOAT | Physical::DOUBLE => Values::Floats(Vec::new()),
            Physical::BOOLEAN => Values::Booleans(Vec::new()),
            Physical::BYTE_ARRAY | Physical::FIXED_LEN_BYTE_ARRAY => Values::Text(Vec::new()),
        };
        Self {
            values,
            definitions: Vec::new(),
            repetitions: Vec::new(),
        }
    }

    fn push_level(&mut self, level: Level) {
        self.definitions.push(level.definition);
        self.repetitions.push(level.repetition);
    }

    /// Writes the buffered values and clears the buffers.
    fn write(&mut self, to: &mut SerializedColumnWriter<'_>) -> Result<()> {
        let levels = (Some(&self.definitions[..]), Some(&self.repetitions[..]));
        match &mut self.values {
            Values::Times(values) | Values::Integers(values) => {
                write::<Int64Type>(to, values, levels)?;
            }
            Values::Floats(values) => write::<DoubleType>(to, values, levels)?,
            Values::Booleans(values) => write::<BoolType>(to, values, levels)?,
            Values::Text(values) => write::<ByteArrayType>(to, values, levels)?,
        }
        self.definitions.clear();
        self.repetitions.clear();
        Ok(())
    }
}

fn write<T: DataType>(
    to: &mut SerializedColumnWriter<'_>,
    values: &mut Vec<T::T>,
    (definitions, repetitions): (Option<&[i16]>, Option<&[i16]>),
) -> Result<()> {
    let to = to.typed::<T>();
    to.write_batch(values, definitions, repetitions)?;
    values.clear();
    Ok(())
}

impl Values {
    /// Appends a value. Returns `false` if it is null or has the wrong type.
    fn add(&mut self, value: &Value) -> bool {
        fn push<T>(values: &mut Vec<T>, value: Option<T>) -> bool {
            let before = values.len();
            values.extend(value);
            values.len() > before
        }
        match self {
            Self::Times(values) => {
                let at = value.as_str().and_then(|text| text.parse().ok());
                push(values, at.map(Timestamp::as_microsecond))
            }
            Self::Integers(values) => push(values, value.as_i64()),
            Self::Floats(values) => push(values, value.as_f64()),
            Self::Booleans(values) => push(values, value.as_bool()),
            Self::Text(values) => push(values, value.as_str().map(ByteArray::from)),
        }
    }
}

/// Converts a Parquet error to an I/O error, unwrapping the underlying one if there is one.
fn into_io_error(error: ParquetError) -> io::Error {
    let ParquetError::External(cause) = error else {
        return io::Error::other(error);
    };
    cause
        .downcast()
        .map_or_else(io::Error::other, |error: Box<io::Error>| *error)
}

#[cfg(test)]
mod tests;
