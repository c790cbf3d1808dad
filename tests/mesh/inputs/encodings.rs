//! The same monitors in every format, saved in the ways that editors and shells save them.

use support::mesh::Coordinator;

use super::{apply, monitors};

const YAML: &str = r#"monitors:
  - name: docs
    url: "https://docs.example/mcp"
    interval: "90s"
    regions: ["eu"]
    era: "modern"
    credential_expires_at: 2030-03-01T00:00:00Z
    headers: {x-version: 2.10}
    labels: {site: "Zürich", slo: 99.90, public: true}
    calls:
      - name: search
        arguments:
          query: |
            two
            lines
  - name: shop
    url: "https://shop.example/mcp"
"#;

const TOML: &str = r#"[[monitors]]
name = "docs"
url = "https://docs.example/mcp"
interval = "90s"
regions = ["eu"]
era = "modern"
credential_expires_at = 2030-03-01T00:00:00Z
headers = { x-version = 2.10 }
labels = { site = "Zürich", slo = 99.90, public = true }
calls = [{ name = "search", arguments = { query = """
two
lines
""" } }]

[[monitors]]
name = "shop"
url = "https://shop.example/mcp"
"#;

const JSON: &str = r#"{"monitors": [
  {"name": "docs", "url": "https://docs.example/mcp", "interval": "90s",
   "regions": ["eu"], "era": "modern", "credential_expires_at": "2030-03-01T00:00:00Z",
   "headers": {"x-version": 2.10},
   "labels": {"site": "Zürich", "slo": 99.90, "public": true},
   "calls": [{"name": "search", "arguments": {"query": "two\nlines\n"}}]},
  {"name": "shop", "url": "https://shop.example/mcp"}
]}
"#;

pub(super) fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(order).collect()
}

/// Returns variants of `text`. Each has the cause that its error must name, or `None` if it must
/// give the same monitors.
fn variants(text: &str) -> Vec<(Vec<u8>, Option<&'static str>)> {
    let with = |from: &str, to: &str| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to).into_bytes()
    };
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let latin1 = text.chars().map(|c| u8::try_from(c).unwrap());
    vec![
        (text.into(), None),
        (with("\n", "\r\n"), None),
        (with("\n", "\r"), None),
        (format!("\n \n{}", text.trim_end()).into(), None),
        (windows.clone().into(), None),
        (utf16(&windows, u16::to_le_bytes), None),
        (utf16(&windows, u16::to_be_bytes), None),
        (utf16(text, u16::to_le_bytes), Some("save it as UTF-8")),
        (with(", ", " ,   "), None),
        (with("/mcp\"", "/mcp\u{a0} \""), None),
        (with("\"Zürich\"", "\"\u{200b}Zürich\u{a0}\""), None),
        (with("\"eu\"", "\" EU \""), None),
        (with("\"modern\"", "\"Modern\""), None),
        (with("https://docs.example", "HTTPS://Docs.Example"), None),
        (with("90s", " 1m30s"), None),
        (latin1.collect(), Some("save it as UTF-8")),
        (with("90s", "90 S"), Some("lower case")),
        (
            with("interval", "Interval"),
            Some("did you mean `interval`?"),
        ),
        (
            with("monitors", "MONITORS"),
            Some("did you mean `monitors`?"),
        ),
    ]
}

#[tokio::test]
async fn every_format_and_encoding_stores_the_same_monitors_or_names_the_cause() {
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let mut first = None;
    for (name, text) in [("a.yaml", YAML), ("a.toml", TOML), ("A.JSON", JSON)] {
        let file = folder.path().join(name);
        for (n, (bytes, cause)) in variants(text).into_iter().enumerate() {
            std::fs::write(&file, bytes).unwrap();
            let (code, output) = apply(&coordinator, &file, &[]).await;
            let is_right = cause.map_or(code == 0, |cause| code == 7 && output.contains(cause));
            assert!(is_right, "{name}, variant {n}: {output}");
            // The list includes the generations, which also change with a hidden header value.
            let stored = monitors(&coordinator).await;
            assert_eq!(
                &stored,
                first.get_or_insert_with(|| stored.clone()),
                "{name}, variant {n}"
            );
        }
    }
    let stored = first.unwrap();
    assert_eq!(stored.len(), 2);
    let labels = serde_json::json!({"site": "Zürich", "slo": "99.90", "public": "true"});
    assert_eq!(stored[0]["spec"]["labels"], labels);
    coordinator.stop().await;
}
