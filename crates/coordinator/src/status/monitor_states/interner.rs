//! Shares values that many monitors have in common, such as the names of regions and agents.

use std::collections::HashSet;
use std::hash::Hash;
use std::sync::Arc;

use foldhash::fast::RandomState;

/// An interner is cleared at this size, because agents control some of the values. Values that are
/// in use stay valid.
const MAX_VALUES: usize = 8192;

/// A set of shared values.
#[derive(Debug)]
pub(super) struct Interner<T: ?Sized>(HashSet<Arc<T>, RandomState>);

impl<T: ?Sized> Default for Interner<T> {
    fn default() -> Self {
        Self(HashSet::default())
    }
}

impl<T: ?Sized + Hash + Eq> Interner<T> {
    /// Returns the shared copy of a value.
    pub(super) fn share<V: std::borrow::Borrow<T> + Into<Arc<T>>>(&mut self, value: V) -> Arc<T> {
        if let Some(known) = self.0.get::<T>(value.borrow()) {
            return Arc::clone(known);
        }
        if self.0.len() >= MAX_VALUES {
            self.0.clear();
        }
        let shared = value.into();
        self.0.insert(Arc::clone(&shared));
        shared
    }
}
