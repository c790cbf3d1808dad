//! Finds the rows of a list as people and spreadsheets save it.

use std::collections::BTreeMap;

use input::text::trim;
use model::file::MAX_MONITORS;

use super::records::{Record, Records, clean};

/// Reading stops at the first row beyond the limit, which shows that the list is too long.
const MAX_ROWS: usize = MAX_MONITORS + 1;
/// The warning about ignored columns has no room for more names than this.
const MAX_IGNORED_COLUMNS: usize = 100;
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

/// The first row that has the cell `url`.
#[derive(Default)]
struct Header {
    delimiter: u8,
    line: u64,
    /// Each heading followed by NUL, which a list cannot contain. An index of millions of headings
    /// would take many times the size of the file.
    text: String,
    cell_count: usize,
    /// The index and the name of each column that is read.
    columns: Vec<(usize, &'static str)>,
    /// The number of columns up to the last one with a heading.
    width: usize,
}

/// Reads a table if some row has the cell `url`, and otherwise one URL from each line.
pub(super) fn parse(text: &str) -> Sheet {
    let text = text
        .replace("\r\r\n", "\n")
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    let headers = DELIMITERS
        .into_iter()
        .filter_map(|delimiter| Header::find(&text, delimiter));
    match headers.max_by_key(|header| header.cell_count) {
        Some(header) => table(&text, &header),
        None => {
            let mut sheet = lines(&text);
            if sheet.rows.iter().any(|(_, row)| row.is_err())
                && let Some((line, heading)) = DELIMITERS
                    .into_iter()
                    .find_map(|delimiter| other_url_heading(&text, delimiter))
            {
                sheet.rows = vec![(
                    line,
                    Err(format!(
                        "has no column `url`; rename the column `{heading}` to `url`"
                    )),
                )];
            }
            sheet
        }
    }
}

/// Returns the line and the text of the cell above the first URL, if that is in the second row of a table.
fn other_url_heading(text: &str, delimiter: u8) -> Option<(u64, String)> {
    let mut records = Records::new(text, delimiter);
    records.read()?;
    let index = records
        .read()
        .filter(|row| row.width() > 1)?
        .cells()
        .position(is_url)?;

    let mut records = Records::new(text, delimiter);
    let header = records
        .read()
        .filter(|row| row.width() > 1 && !has_url(row) && !is_comment_or_empty(row))?;
    let heading = header.cells().nth(index).filter(|cell| !cell.is_empty())?;
    Some((header.line, model::text::line(heading, 64)))
}

fn is_url(cell: &str) -> bool {
    cell.starts_with("http") && cell.contains("://")
}

/// Returns whether a line opens or closes a code block in Markdown.
fn is_fence(line: &str) -> bool {
    line.trim()
        .strip_prefix("```")
        .is_some_and(|language| language.chars().all(char::is_alphabetic))
}

fn column(heading: &str) -> Option<&'static str> {
    let singular = heading.trim_end_matches(['s', 'S']);
    COLUMNS
        .into_iter()
        .find(|name| singular.eq_ignore_ascii_case(name.strip_suffix('s').unwrap_or(name)))
}

fn is_header(record: &Record<'_>) -> bool {
    !record.cell(0).starts_with("# ")
        && record
            .cells()
            .any(|cell| !cell.is_empty() && column(cell) == Some("url"))
}

fn has_url(record: &Record<'_>) -> bool {
    record.cells().any(is_url)
}

fn is_comment_or_empty(record: &Record<'_>) -> bool {
    // `#N/A` and `#1` are values.
    let first = record.cell(0);
    first.starts_with("# ")
        || is_fence(record.raw)
        || first.starts_with('#') && !has_url(record)
        || record.cells().all(str::is_empty)
}

/// Returns whether the record is one unquoted cell that another delimiter would split.
fn has_other_delimiter(record: &Record<'_>) -> bool {
    record.width() == 1
        && !record.raw.contains('"')
        && record.raw.trim().contains(DELIMITERS.map(char::from))
}

impl Header {
    fn find(text: &str, delimiter: u8) -> Option<Self> {
        let mut records = Records::new(text, delimiter);
        let mut rows = 0;
        while rows < MAX_ROWS {
            let record = records.read()?;
            if is_header(&record) {
                return Some(Self::new(&record, delimiter));
            }
            rows += usize::from(!is_comment_or_empty(&record));
        }
        None
    }

    fn new(record: &Record<'_>, delimiter: u8) -> Self {
        let mut header = Self {
            delimiter,
            line: record.line,
            cell_count: record.width(),
            ..Self::default()
        };
        for (index, heading) in record.cells().enumerate() {
            header.text.push_str(heading);
            header.text.push('\0');
            if !heading.is_empty() {
                header
                    .columns
                    .extend(column(heading).map(|name| (index, name)));
                header.width = index + 1;
            }
        }
        header
    }

    fn is_repeated_by(&self, record: &Record<'_>) -> bool {
        let rest = record.cells().try_fold(self.text.as_str(), |rest, cell| {
            rest.strip_prefix(cell)?.strip_prefix('\0')
        });
        rest == Some("")
    }

    /// Returns the cells of a record or its problem, or `None` if the record is skipped.
    fn row(&self, record: &Record<'_>) -> Option<Result<Cells, String>> {
        let problem = if record.has_open_quote() {
            "a quotation mark is not closed; add the second one"
        } else if is_comment_or_empty(record) || self.is_repeated_by(record) {
            return None;
        } else if record.line < self.line {
            has_url(record).then_some("this row is above the header; move it below")?
        } else if has_other_delimiter(record) {
            "has a separator that the header lacks; use the same one in every row"
        } else if record.cells().skip(self.width).any(|cell| !cell.is_empty()) {
            "has more cells than the header; put a cell that contains the separator in double \
             quotes, with no space before them"
        } else {
            return Some(self.cells(record));
        };
        Some(Err(problem.to_owned()))
    }

    fn cells(&self, record: &Record<'_>) -> Result<Cells, String> {
        // A short row must not take the time of a wide header.
        let columns = self
            .columns
            .iter()
            .take_while(|(index, _)| *index < record.width());

        let mut cells = Cells::new();
        for &(index, name) in columns {
            let cell = record.cell(index);
            if !cell.is_empty() && *cells.entry(name).or_insert_with(|| cell.to_owned()) != cell {
                return Err(format!(
                    "{name}: the header has this column twice; remove one"
                ));
            }
        }
        Ok(cells)
    }
}

fn table(text: &str, header: &Header) -> Sheet {
    let mut records = Records::new(text, header.delimiter);
    let mut rows = Vec::new();
    while rows.len() < MAX_ROWS
        && let Some(record) = records.read()
    {
        rows.extend(header.row(&record).map(|row| (record.line, row)));
    }

    let ignored = header
        .text
        .split('\0')
        .filter(|heading| !heading.is_empty() && column(heading).is_none());
    Sheet {
        rows,
        ignored_columns: ignored
            .take(MAX_IGNORED_COLUMNS)
            .map(str::to_owned)
            .collect(),
    }
}

fn lines(text: &str) -> Sheet {
    let separators = DELIMITERS.map(char::from);
    let rows = (1..).zip(text.lines()).filter_map(|(number, line)| {
        let line = line.split(" #").next()?.split("\t#").next()?;
        let url = clean(trim(line).trim_matches(separators));
        if url.is_empty() || url.starts_with('#') || is_fence(line) {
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
        rows: rows.take(MAX_ROWS).collect(),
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
            ("```csv\nurl\nhttps://a.example/mcp\n```\n", 3),
            ("```\nhttps://a.example/mcp\n```", 2),
            ("url,a\n url ,a\nhttps://a.example/mcp\n", 3),
            ("#\turl\r#1\thttps://a.example/mcp\r", 2),
            ("\"https://a.example/mcp\",,\n", 1),
        ] {
            let cells = Cells::from([("url", "https://a.example/mcp".to_owned())]);
            assert_eq!(parse(text).rows, [(line, Ok(cells))], "{text}");
        }
    }

    #[test]
    fn one_error_names_the_column_to_rename() {
        let rows = parse("ID;URL/IP\n1;https://a.example/mcp\n2;https://b.example/mcp").rows;
        assert!(
            matches!(&rows[..], [(1, Err(error))] if error.contains("rename the column `URL/IP`")),
            "{rows:?}"
        );
    }

    #[test]
    fn stops_at_the_first_row_beyond_the_limit() {
        for (header, row) in [
            ("", "a\n"),
            ("url\n", "a,b\n"),
            ("url\n", "\"a\nb\"\n# c\n"),
        ] {
            let text = header.to_owned() + &row.repeat(MAX_ROWS + 5);
            assert_eq!(parse(&text).rows.len(), MAX_ROWS, "{row}");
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
