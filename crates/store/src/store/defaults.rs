//! Helpers for the default methods of [`Store`](super::Store).

use crate::{Collection, Kind, StoreError};

/// Makes one call for each item, and stops at the first error.
pub(super) async fn in_turn<'a, I, T, F>(
    items: &'a [I],
    call: impl Fn(&'a I) -> F,
) -> Result<Vec<T>, StoreError>
where
    F: Future<Output = Result<T, StoreError>>,
{
    let mut results = Vec::with_capacity(items.len());
    for item in items {
        results.push(call(item).await?);
    }
    Ok(results)
}

pub(super) fn builtin(collection: Collection) -> Result<Kind, StoreError> {
    match collection {
        Collection::Builtin(kind) => Ok(kind),
        Collection::Named(_) => Err(StoreError::unsupported("named collections")),
    }
}

pub(super) fn no_feed() -> StoreError {
    StoreError::unsupported("the transition feed")
}
