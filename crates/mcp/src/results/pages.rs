//! Tracks and validates list pagination (server/utilities/pagination).

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use model::{CheckId, Client, Era, Reason, Severity, Step};
use serde_json::Value;

use super::{cache_hints, envelope, schema, shape};
use crate::findings::Findings;
use crate::limits::{MAX_CURSOR_BYTES, MAX_PAGES};
use crate::reply::Fault;

/// The default `listMaxPages` of the TypeScript client 2.x. The other clients return one page.
pub(super) const TYPESCRIPT_PAGES: u32 = 64;
const CHECK: CheckId = CheckId::ListPagination;

/// The pages of a list that have been read so far.
#[derive(Debug, Default)]
pub(super) struct Pages {
    pub(super) count: u32,
    empty_count: u32,
    cursors: BTreeSet<String>,
    /// The cursor with which the current page was requested.
    last_cursor: Option<String>,
    /// The [`identity`] of each item of the earlier pages.
    items: BTreeSet<u64>,
    scope: Option<String>,
    /// Whether the current page has only items of earlier pages. Such a page ends the list.
    pub(super) is_repeat: bool,
}

impl Pages {
    /// Counts a page and checks the members that all pages share. Call it before reading the items.
    pub(super) fn begin(
        &mut self,
        step: Step,
        result: &Value,
        era: Era,
        findings: &mut Findings,
    ) -> Result<(), Fault> {
        if era == Era::Modern {
            envelope(step, result, findings)?;
            cache_hints(step, result, self.scope.as_deref(), findings);
            self.scope = result["cacheScope"].as_str().map(str::to_owned);
        }
        self.count += 1;
        Ok(())
    }

    /// Returns the items to add to the list, which are none if the page only repeats earlier ones.
    pub(super) fn items_to_add<'a>(&mut self, items: &'a [Value]) -> &'a [Value] {
        let is_known = |item: &Value| self.items.contains(&identity(item));
        self.is_repeat = !items.is_empty() && items.iter().all(is_known);
        if self.is_repeat { &[] } else { items }
    }

    /// Checks the page's shape. Returns the next page's cursor, or `None` if the probe stops here.
    pub(super) fn next(
        &mut self,
        step: Step,
        result: &Value,
        items: &[Value],
        era: Era,
        findings: &mut Findings,
    ) -> Result<Option<String>, Fault> {
        shape::check(step, result, era, findings);
        findings.pass(CHECK);
        let page = self.count;
        let Some(cursor) = next_cursor(result, era)? else {
            if self.is_repeat {
                let detail = format!("page {page} only repeats earlier pages");
                findings.violate_mildly(CHECK, Severity::Degrade, step, detail);
            }
            return Ok(None);
        };

        let is_new_cursor = self.cursors.insert(cursor.to_owned());
        if self.is_repeat || (items.is_empty() && !is_new_cursor) {
            let cause = format!("page {page} adds nothing to earlier pages, and has a nextCursor");
            // The TypeScript client 2.x stops if the same cursor returns the same page again.
            let is_stuck = self.last_cursor.as_deref() == Some(cursor);
            if is_stuck {
                let detail = format!("{cause}; omit nextCursor on the last page");
                findings.violate_mildly(CHECK, Severity::Degrade, step, detail);
            } else {
                report_endless(&cause, step, era, findings);
            }
            return Ok(None);
        }

        self.empty_count += u32::from(items.is_empty());
        if page >= TYPESCRIPT_PAGES && self.empty_count * 2 > page {
            report_endless("most pages are empty", step, era, findings);
            return Ok(None);
        }
        if page >= MAX_PAGES {
            return Err(limit_fault());
        }
        if page == TYPESCRIPT_PAGES && era == Era::Modern {
            report_endless("the list has more pages", step, era, findings);
        }
        if !is_new_cursor {
            let detail = format!("page {page} repeats an earlier cursor");
            findings.violate_mildly(CHECK, Severity::Degrade, step, detail);
        }

        self.items.extend(items.iter().map(identity));
        self.last_cursor = Some(cursor.to_owned());
        Ok(self.last_cursor.clone())
    }

    /// Returns a suffix such as ", 3 pages", or an empty string for a single page.
    pub(super) fn summary(&self) -> String {
        if self.count > 1 {
            format!(", {} pages", self.count)
        } else {
            String::new()
        }
    }
}

/// Returns a page's cursor. Only a missing or null `nextCursor` ends a modern list
/// (server/utilities/pagination). Legacy servers also use an empty string.
fn next_cursor(result: &Value, era: Era) -> Result<Option<&str>, Fault> {
    match result.get("nextCursor") {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(cursor)) if cursor.is_empty() && era == Era::Legacy => Ok(None),
        Some(Value::String(cursor)) if cursor.len() > MAX_CURSOR_BYTES => {
            Err(schema(CHECK, "nextCursor is longer than 8 KiB"))
        }
        Some(Value::String(cursor)) => Ok(Some(cursor)),
        Some(_) => Err(schema(CHECK, "nextCursor is not a string")),
    }
}

/// Reports a list whose end the TypeScript client 2.x does not reach.
fn report_endless(cause: &str, step: Step, era: Era, findings: &mut Findings) {
    match era {
        Era::Modern => {
            let cause = format!("they give up after {TYPESCRIPT_PAGES} pages, and {cause}");
            findings.break_clients(&[Client::TypeScript], CHECK, step, cause);
        }
        // The legacy era is judged by version 1.x, which works.
        Era::Legacy => {
            let detail =
                format!("{cause}; TypeScript 2.x clients give up after {TYPESCRIPT_PAGES} pages");
            findings.violate_mildly(CHECK, Severity::Degrade, step, detail);
        }
    }
}

/// Returns the fault for too many pages. The list may be legitimate, so the server is not at fault.
fn limit_fault() -> Fault {
    Fault {
        reason: Reason::BudgetExceeded,
        detail: format!(
            "the list exceeds the probe's limit of {MAX_PAGES} pages; configure the server to \
             return larger pages"
        ),
        check: None,
        quote: None,
    }
}

/// Hashes the members that identify a tool, a prompt, a resource or a resource template.
fn identity(item: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    for member in ["name", "uri", "uriTemplate"] {
        item[member].as_str().hash(&mut hasher);
    }
    hasher.finish()
}

/// Returns the fault for a list that never ends.
pub(super) fn pagination_loop(detail: String) -> Fault {
    Fault::new(Reason::McpPaginationLoop, CHECK, detail)
}
