//! Reads the tool lists that a page shows or compares.

use api_types::contract::Contract;
use pages::ToolLists;

use super::client::encode;
use super::visit::Visit;

/// Maximum number of lists that are read besides the pinned one. Each can have a megabyte.
const MAX_OTHERS: usize = 4;

/// Returns the pinned list and those that differ from it. A page works without any of them.
pub(super) async fn load(visit: &Visit, contract: Option<&Contract>) -> ToolLists {
    let mut lists = ToolLists::default();
    let Some(contract) = contract else {
        return lists;
    };

    let others = contract.seen.iter().filter(|group| !group.tool_list.pinned);
    let others = others.filter_map(|group| group.tool_list.fingerprint.as_ref());
    let pinned = contract.pin.iter().map(|pin| &pin.fingerprint);
    for fingerprint in pinned.chain(others.take(MAX_OTHERS)) {
        let path = format!(
            "/monitors/{}/contract/surfaces/{}",
            encode(&contract.monitor),
            encode(fingerprint)
        );
        if let Ok(list) = visit.api.get(&path).await {
            lists.insert(fingerprint.clone(), list);
        }
    }
    lists
}
