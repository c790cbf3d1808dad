//! Finds the rows of a list as people and spreadsheets save it.

use std::collections::BTreeMap;

use input::text::trim;

const COLUMNS: [&str; 4] = ["url", "name", "interval", "labels"];
const DELIMITERS: [u8; 4] = *b"|\t;,";
const NEEDS_HEADER: &str =
    "write one URL on each line, or start with a header such as `url,name,interval,labels`";

/// The cells of a row that are not empty, by column.
pub(super) type Cells = BTreeMap<&'static str, String>;

#[derive(Default)]
pub(super) struct Sheet {
    /// Each row or its problem, with the number of its first line.
    pub(super) rows: Vec<(u64, Result<Cells, String>)>,
    pub(super) ignored_columns: Vec<String>,
}

struct Record {
    line: u64,
    cells: Vec<String>,
    has_open_quote: bool,
    /// Whether it is one unquoted cell that another delimiter would split.
    has_other_delimiter: bool,
}

impl Record {
    fn is_header(&self) -> bool {
        self.cells.iter().any(|it| column(it) == Some("url")) && !self.cells[0].starts_with("# ")
    }
}

/// Reads a table if some row has the cell `url`, and otherwise one URL from each line.
pub(super) fn parse(text: &str) -> Sheet {
    let text = text
        .replace("\r\r\n", "\n")
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    let tables = DELIMITERS.into_iter().filter_map(|delimiter| {
        let records = records(&text, delimiter);
        let header = records.iter().position(Record::is_header)?;
        Some((records, header))
    });
    match tables.max_by_key(|(records, header)| records[*header].cells.len()) {
        Some((records, header)) => table(&records, header),
        None => lines(&text),
    }
}

fn column(heading: &str) -> Option<&'static str> {
    let heading = heading.to_lowercase();
    COLUMNS
        .into_iter()
        .find(|it| it.trim_end_matches('s') == heading.trim_end_matches('s'))
}

fn clean(cell: &str) -> &str {
    let cell = trim(cell);
    cell.strip_prefix('"')
        .and_then(|it| it.strip_suffix('"'))
        .map_or(cell, trim)
}

fn records(text: &str, delimiter: u8) -> Vec<Record> {
    let mut reader = csv::ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes());
    let (mut all, mut record, mut start, mut line) = (Vec::new(), csv::StringRecord::new(), 0, 1);
    // A flexible reader cannot fail on valid text in memory.
    while reader.read_record(&mut record).unwrap_or_default() {
        let end = usize::try_from(reader.position().byte()).unwrap_or(text.len());
        let raw = text.get(start..end).unwrap_or_default();
        let empty_lines = raw.len() - raw.trim_start_matches('\n').len();
        all.push(Record {
            line: line + empty_lines as u64,
            cells: record.iter().map(|it| clean(it).to_owned()).collect(),
            // A cell with line ends must appear in the text as RFC 4180 writes it.
            has_open_quote: record.iter().any(|it| {
                it.contains('\n') && !raw.contains(&format!("\"{}\"", it.replace('"', "\"\"")))
            }),
            has_other_delimiter: record.len() == 1
                && !raw.contains('"')
                && raw.trim().contains(DELIMITERS.map(char::from)),
        });
        (start, line) = (end, line + raw.matches('\n').count() as u64);
    }
    all
}

fn table(records: &[Record], header_index: usize) -> Sheet {
    let header = &records[header_index].cells;
    let rows = records.iter().enumerate().filter_map(|(index, record)| {
        let has_url = record
            .cells
            .iter()
            .any(|it| it.starts_with("http") && it.contains("://"));
        // `#N/A` and `#1` are values.
        let first = record.cells.first()?;
        let is_comment = first.starts_with("# ") || first.starts_with('#') && !has_url;
        let row = if record.has_open_quote {
            Err("a quotation mark is not closed; add the second one".to_owned())
        } else if is_comment || record.cells == *header || record.cells.iter().all(String::is_empty)
        {
            return None;
        } else if index < header_index {
            Err(has_url.then(|| "this row is above the header; move it below".to_owned())?)
        } else if record.has_other_delimiter {
            Err("has a separator that the header lacks; use the same one in every row".to_owned())
        } else {
            cells(header, &record.cells)
        };
        Some((record.line, row))
    });
    let ignored = header
        .iter()
        .filter(|it| !it.is_empty() && column(it).is_none());
    Sheet {
        rows: rows.collect(),
        ignored_columns: ignored.cloned().collect(),
    }
}

fn cells(header: &[String], row: &[String]) -> Result<Cells, String> {
    let last_heading = header.iter().rposition(|it| !it.is_empty());
    if row.iter().rposition(|it| !it.is_empty()) > last_heading {
        return Err("has more cells than the header; put a cell that contains the separator in double quotes, with no space before them".to_owned());
    }
    let mut cells = Cells::new();
    for (heading, cell) in header.iter().zip(row).filter(|(_, cell)| !cell.is_empty()) {
        if let Some(name) = column(heading)
            && cells
                .insert(name, cell.clone())
                .is_some_and(|it| it != *cell)
        {
            return Err(format!(
                "{name}: the header has this column twice; remove one"
            ));
        }
    }
    Ok(cells)
}

fn lines(text: &str) -> Sheet {
    let separators = DELIMITERS.map(char::from);
    let rows = (1..).zip(text.lines()).filter_map(|(number, line)| {
        let line = line.split(" #").next()?.split("\t#").next()?;
        let url = clean(trim(line).trim_matches(separators));
        if url.is_empty() || url.starts_with('#') {
            return None;
        }
        let is_quoted = trim(line).starts_with('"') && !url.contains('"');
        let row = if url.contains(separators) && !is_quoted {
            Err(format!("has several values; {NEEDS_HEADER}. Put a URL that contains a comma in double quotes"))
        } else {
            Ok(Cells::from([("url", url.to_owned())]))
        };
        Some((number, row))
    });
    Sheet {
        rows: rows.collect(),
        ..Sheet::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_row_and_its_line() {
        for (text, line) in [
            ("# Servers\n\nhttps://a.example/mcp # main\n", 3),
            (
                "sep=;\r\nOur servers;\r\n;\r\nNotes; URL \r\n\r\n\"a;\r\nb\";https://a.example/mcp",
                6,
            ),
            ("#\turl\r#1\thttps://a.example/mcp\r", 2),
            ("\"https://a.example/mcp\",,\n", 1),
        ] {
            let cells = Cells::from([("url", "https://a.example/mcp".to_owned())]);
            assert_eq!(parse(text).rows, [(line, Ok(cells))], "{text}");
        }
    }

    #[test]
    fn refuses_a_row_that_could_be_misread() {
        for (text, line) in [
            ("url\nhttps://a.example/mcp;docs\n", 2),
            (
                "url,notes\nhttps://a.example/mcp,\"old\nhttps://b.example/mcp,\"new\n",
                2,
            ),
            ("https://a.example/mcp,docs\n", 1),
            ("url,labels\nhttps://a.example/mcp,a=1,b=2\n", 2),
            (
                "url,notes\nhttps://a.example/mcp,\"old\nhttps://b.example/mcp,new\n",
                2,
            ),
            ("https://a.example/mcp\nurl\n", 1),
        ] {
            assert!(
                matches!(parse(text).rows[..], [(found, Err(_))] if found == line),
                "{text}"
            );
        }
    }
}
