//! Reads the tool lists that a page shows or compares.

use std::collections::BTreeSet;

use api_types::Time;
use api_types::contract::{Contract, LockFile};
use contract::Surface;
use pages::{Approval, ToolLists};

use super::client::encode;
use super::visit::Visit;

/// Maximum number of lists that are read besides the pinned one. Each can have a megabyte.
const MAX_OTHERS: usize = 4;
/// A table of changes has no more rows.
const MAX_ADDED: usize = 100;

/// Returns the pinned list and those that differ from it. A page works without any of them.
pub(super) async fn load(visit: &Visit, contract: Option<&Contract>) -> ToolLists {
    let mut lists = ToolLists::default();
    let Some((contract, pin)) = contract.and_then(|it| Some((it, it.pin.as_ref()?))) else {
        return lists;
    };
    let Some(pinned) = read(visit, contract, &pin.fingerprint).await else {
        return lists;
    };

    let others = contract.seen.iter().filter(|group| !group.tool_list.pinned);
    let others = others.filter_map(|group| group.tool_list.fingerprint.as_ref());
    for fingerprint in others.take(MAX_OTHERS) {
        if let Some(list) = read(visit, contract, fingerprint).await {
            insert_changed(&mut lists, &pinned, fingerprint, list);
        }
    }
    lists.insert(pin.fingerprint.clone(), pinned);
    lists
}

/// Returns the approval at this time, with the lists before and after it.
pub(super) async fn load_approval(visit: &Visit, contract: &Contract, at: Time) -> ToolLists {
    let mut lists = ToolLists::default();
    let Some(pin) = contract.history.iter().find(|pin| pin.at == at) else {
        return lists;
    };

    let earlier = contract.history.iter().filter(|other| other.at < at);
    let mut changes = None;
    if let Some(previous) = earlier.max_by_key(|other| other.at)
        && let Some(old) = read(visit, contract, &previous.fingerprint).await
        && let Some(new) = read(visit, contract, &pin.fingerprint).await
    {
        let both = [old.clone(), new.clone()];
        let drift = tokio::task::spawn_blocking(move || {
            let [old, new] =
                both.map(|list| Surface::new(&list.tools, list.instructions.as_deref()));
            Some(contract::diff(&old.ok()?, &new.ok()?))
        });
        let drift = drift.await.ok().flatten();
        changes = drift.map(|drift| (previous.fingerprint.clone(), drift));

        insert_changed(&mut lists, &old, &pin.fingerprint, new);
        lists.insert(previous.fingerprint.clone(), old);
    }
    lists.approval = Some(Approval {
        pin: pin.clone(),
        changes,
    });
    lists
}

async fn read(visit: &Visit, contract: &Contract, fingerprint: &str) -> Option<LockFile> {
    let (monitor, fingerprint) = (encode(&contract.monitor), encode(fingerprint));
    let path = format!("/monitors/{monitor}/contract/surfaces/{fingerprint}");
    visit.api.get(&path).await.ok()
}

/// Adds a list, and reviews each of its tools that `old` lacks.
fn insert_changed(lists: &mut ToolLists, old: &LockFile, fingerprint: &str, new: LockFile) {
    let known = BTreeSet::from_iter(old.tools.iter().filter_map(|tool| tool["name"].as_str()));
    let named = new
        .tools
        .iter()
        .filter_map(|tool| Some((tool["name"].as_str()?, tool)));
    for (name, tool) in named
        .filter(|(name, _)| !known.contains(name))
        .take(MAX_ADDED)
    {
        let review = Surface::new([tool], None).map(|alone| contract::review(&alone, |_| 0));
        lists.add_tool(
            fingerprint,
            name,
            review.map_or_default(|review| review.findings),
        );
    }
    lists.insert(fingerprint.to_owned(), new);
}
