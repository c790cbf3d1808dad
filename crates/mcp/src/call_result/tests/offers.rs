//! Every offer fails for an error text, and passes whatever rows the tool returns.

use model::AssertionOffer;
use proptest::prelude::*;

use super::*;

/// The ways in which real servers return a table.
#[derive(Debug, Clone, Copy)]
enum Format {
    Array,
    Envelope,
    EnvelopeWithStatus,
    Structured,
    /// The Python SDK repeats a returned string as structured content.
    Wrapped,
    /// MCP Toolbox sends no block for an empty table.
    BlockPerRow,
    Lines,
}

fn wrapped(body: &str) -> Value {
    json!({ "content": text(body)["content"], "structuredContent": { "result": body } })
}

impl Format {
    fn result(self, rows: &[Value]) -> Value {
        let envelope = json!({ "count": rows.len(), "rows": rows });
        match self {
            Self::Array => text(&json!(rows).to_string()),
            Self::Envelope => text(&format!("{envelope:#}")),
            Self::EnvelopeWithStatus => text(&json!({ "status": "ok", "rows": rows }).to_string()),
            Self::Structured => {
                json!({ "content": text(&envelope.to_string())["content"], "structuredContent": envelope })
            }
            Self::Wrapped => wrapped(&envelope.to_string()),
            Self::BlockPerRow => {
                let blocks = rows
                    .iter()
                    .map(|row| json!({ "type": "text", "text": row.to_string() }));
                json!({ "content": Vec::from_iter(blocks) })
            }
            Self::Lines => {
                let lines = rows.iter().map(|row| format!("\n- {}", row["name"]));
                text(&format!(
                    "Found {} rows:{}",
                    rows.len(),
                    String::from_iter(lines)
                ))
            }
        }
    }

    fn error(self, message: &str) -> Value {
        match self {
            Self::Wrapped => wrapped(message),
            Self::Array
            | Self::Envelope
            | Self::EnvelopeWithStatus
            | Self::Structured
            | Self::BlockPerRow
            | Self::Lines => text(message),
        }
    }
}

fn rows() -> impl Strategy<Value = Vec<Value>> {
    let row = (
        "(ErrorLog|Error: none|orders|[a-z ]{0,12})",
        any::<u16>(),
        any::<bool>(),
    )
        .prop_map(|(name, size, has_note)| {
            let mut row = json!({ "name": name, "size": size });
            row["status"] = json!(if size % 2 == 0 { "available" } else { "sold" });
            if has_note {
                row["columns"] = json!(["id"]);
                row["query"] = json!("select 1 where item <> 'Error'");
                row["duration"] = json!({ "seconds": size });
            }
            row
        });
    prop::collection::vec(row, 0..4)
}

fn formats() -> impl Strategy<Value = Format> {
    use Format::{Array, BlockPerRow, Envelope, EnvelopeWithStatus, Lines, Structured, Wrapped};
    prop::sample::select(
        &[
            Array,
            Envelope,
            EnvelopeWithStatus,
            Structured,
            Wrapped,
            BlockPerRow,
            Lines,
        ][..],
    )
}

proptest! {
    #[test]
    fn an_offer_fails_for_an_error_text_and_survives_changes_of_data(
        format in formats(),
        first in rows(),
        later in rows(),
        error in "(Error: |Fehler: |❌ |)(connection refused|the pool is closed|[A-Za-z]{2,9} [a-z]{2,9})",
    ) {
        let offers = read(&format.result(&first)).offers();
        let has_no_json = matches!(format, Format::Lines) || matches!(format, Format::BlockPerRow) && first.is_empty();
        prop_assert_eq!(offers.len(), usize::from(!has_no_json));

        for AssertionOffer { assertion, .. } in offers {
            prop_assert_eq!(assertion.broken(&format.result(&first)), None);
            prop_assert_eq!(assertion.broken(&format.result(&later)), None);
            prop_assert!(assertion.broken(&format.error(&error)).is_some());
        }
    }
}
