//! Validates lists of resources, resource templates and prompts.

use model::{CheckId, Era, ListKind, Reason};
use serde_json::Value;

use super::pages::Pages;
use super::schema;
use crate::findings::Findings;
use crate::limits::MAX_ITEMS;
use crate::reply::Fault;

/// The state of a list whose pages are being read.
#[derive(Debug, Default)]
pub(crate) struct Items {
    pub(crate) count: usize,
    pages: Pages,
}

/// Returns the name of the result's array (server/resources, server/prompts).
const fn array_name(list: ListKind) -> &'static str {
    match list {
        ListKind::Resources => "resources",
        ListKind::ResourceTemplates => "resourceTemplates",
        ListKind::Prompts => "prompts",
    }
}

impl Items {
    /// Validates a page and returns the cursor of the next one.
    pub(crate) fn page(
        &mut self,
        list: ListKind,
        result: &Value,
        era: Era,
        findings: &mut Findings,
    ) -> Result<Option<String>, Fault> {
        let step = list.step();
        self.pages.begin(step, result, era, findings)?;
        let array = array_name(list);
        let Some(items) = result.get(array).and_then(Value::as_array) else {
            let detail = format!("the result has no `{array}` array");
            return Err(schema(CheckId::ResSchema, detail));
        };
        let items = self.pages.items_to_add(items);
        self.count += items.len();
        if self.count > MAX_ITEMS {
            return Err(Fault {
                // A legitimate list can be this long, so the server is not at fault.
                reason: Reason::BudgetExceeded,
                detail: format!("the list exceeds the probe's limit of {MAX_ITEMS} items"),
                check: None,
                quote: None,
            });
        }
        self.pages.next(step, result, items, era, findings)
    }

    /// Returns the step's detail text, such as "2 resources, 2 pages".
    pub(crate) fn summary(&self, list: ListKind) -> String {
        let noun = match list {
            ListKind::Resources => "resource",
            ListKind::ResourceTemplates => "resource template",
            ListKind::Prompts => "prompt",
        };
        let plural = if self.count == 1 { "" } else { "s" };
        format!("{} {noun}{plural}{}", self.count, self.pages.summary())
    }
}
