//! Writes cells of CSV (RFC 4180) that are safe to open in a spreadsheet.

/// Quotes text. A spreadsheet ignores quotes when it detects formulas and numbers, so such text
/// also gets a leading apostrophe (OWASP, "CSV Injection").
#[must_use]
pub fn csv_text(text: &str) -> String {
    let trimmed = text.trim();
    let is_formula = text.starts_with(['\t', '\r', '\n'])
        || trimmed.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    let is_number = trimmed.parse::<f64>().is_ok();
    let apostrophe = if is_formula || is_number { "'" } else { "" };
    format!("\"{apostrophe}{}\"", text.replace('"', "\"\""))
}
