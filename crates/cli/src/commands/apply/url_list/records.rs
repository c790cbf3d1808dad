//! Reads CSV records one at a time, into one buffer.

use csv::StringRecord;
use input::text::trim;

pub(super) struct Records<'a> {
    text: &'a str,
    reader: csv::Reader<&'a [u8]>,
    buffer: StringRecord,
    /// The offset and the line at which the unread text starts.
    offset: usize,
    line: u64,
}

pub(super) struct Record<'a> {
    /// The number of the record's first line.
    pub(super) line: u64,
    /// The record as it is written in the file.
    pub(super) raw: &'a str,
    fields: &'a StringRecord,
}

impl<'a> Records<'a> {
    pub(super) fn new(text: &'a str, delimiter: u8) -> Self {
        let mut reader = csv::ReaderBuilder::new()
            .delimiter(delimiter)
            .flexible(true)
            .from_reader(text.as_bytes());
        // With preset headers, the reader returns the first record like any other. With
        // `has_headers(false)`, it would store two copies of that record, however wide it is.
        reader.set_headers(StringRecord::new());

        Self {
            text,
            reader,
            buffer: StringRecord::new(),
            offset: 0,
            line: 1,
        }
    }

    /// Returns the next record, or `None` at the end of the text.
    pub(super) fn read(&mut self) -> Option<Record<'_>> {
        // A flexible reader cannot fail on valid text in memory.
        if !self.reader.read_record(&mut self.buffer).ok()? {
            return None;
        }

        let end = usize::try_from(self.reader.position().byte()).unwrap_or(self.text.len());
        let raw = self.text.get(self.offset..end).unwrap_or_default();
        let empty_lines = raw.len() - raw.trim_start_matches('\n').len();
        let line = self.line + empty_lines as u64;

        self.offset = end;
        self.line += raw.matches('\n').count() as u64;
        Some(Record {
            line,
            raw,
            fields: &self.buffer,
        })
    }
}

impl Record<'_> {
    pub(super) fn width(&self) -> usize {
        self.fields.len()
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().map(clean)
    }

    /// Returns a cell, which is empty beyond the end of the record.
    pub(super) fn cell(&self, index: usize) -> &str {
        self.fields.get(index).map_or("", clean)
    }

    /// Returns whether a cell with line ends is not written as RFC 4180 requires.
    pub(super) fn has_open_quote(&self) -> bool {
        // Each search starts where the previous one ended, which keeps the time linear.
        let mut rest = self.raw;
        for field in self.fields.iter().filter(|field| field.contains('\n')) {
            let quoted = format!("\"{}\"", field.replace('"', "\"\""));
            match rest.split_once(&quoted) {
                Some((_, after)) => rest = after,
                None => return true,
            }
        }
        false
    }
}

/// Removes the white space and the quotation marks around a cell.
pub(super) fn clean(cell: &str) -> &str {
    let cell = trim(cell);
    cell.strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
        .map_or(cell, trim)
}
