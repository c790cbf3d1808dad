//! A copy-on-write view of a file, for reading a database on a disk that cannot be written to.
//!
//! redb writes to a file when it repairs it after an unclean shutdown. Those writes stay in memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Error;
use std::os::unix::fs::FileExt as _;

use parking_lot::Mutex;
use redb::BackendError;

/// Granularity of the in-memory copies.
const PAGE_BYTES: usize = 4096;

/// A read-only file with an in-memory overlay of writes.
#[derive(Debug)]
pub(super) struct OverlayFile {
    file: File,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    len: u64,
    /// Length of the file's prefix that is still visible after truncations.
    file_len: u64,
    /// Modified pages, by page number.
    pages: BTreeMap<u64, Vec<u8>>,
}

impl OverlayFile {
    pub(super) fn new(file: File) -> Result<Self, Error> {
        let len = file.metadata()?.len();
        let state = State {
            len,
            file_len: len,
            pages: BTreeMap::new(),
        };
        Ok(Self {
            file,
            state: Mutex::new(state),
        })
    }

    /// Returns the current contents of a page.
    fn page(&self, state: &State, number: u64) -> Result<Vec<u8>, Error> {
        if let Some(page) = state.pages.get(&number) {
            return Ok(page.clone());
        }
        let mut page = vec![0; PAGE_BYTES];
        let start = number * PAGE_BYTES as u64;
        let available = state.file_len.saturating_sub(start).min(PAGE_BYTES as u64);
        let available = usize::try_from(available).unwrap_or(PAGE_BYTES);
        self.file.read_exact_at(&mut page[..available], start)?;
        Ok(page)
    }
}

/// Splits `offset..offset + len` at page boundaries. Yields the page number, the offset within the
/// page and the length.
fn parts(offset: u64, len: usize) -> impl Iterator<Item = (u64, usize, usize)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let at = offset + done as u64;
        let within = usize::try_from(at % PAGE_BYTES as u64).unwrap_or_default();
        let count = (PAGE_BYTES - within).min(len - done);
        done += count;
        (count > 0).then_some((at / PAGE_BYTES as u64, within, count))
    })
}

impl redb::StorageBackend for OverlayFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.state.lock().len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let state = self.state.lock();
        if offset.saturating_add(out.len() as u64) > state.len {
            return Err(Error::from(std::io::ErrorKind::UnexpectedEof).into());
        }
        let mut rest = out;
        for (number, within, count) in parts(offset, rest.len()) {
            let page = self.page(&state, number)?;
            let (part, after) = rest.split_at_mut(count);
            part.copy_from_slice(&page[within..within + count]);
            rest = after;
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut state = self.state.lock();
        if len < state.len {
            let last = len / PAGE_BYTES as u64;
            let mut page = self.page(&state, last)?;
            page[usize::try_from(len % PAGE_BYTES as u64).unwrap_or_default()..].fill(0);
            state.pages.retain(|number, _| *number < last);
            state.pages.insert(last, page);
            state.file_len = state.file_len.min(len);
        }
        state.len = len;
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut state = self.state.lock();
        let mut rest = data;
        for (number, within, count) in parts(offset, data.len()) {
            let mut page = self.page(&state, number)?;
            let (part, after) = rest.split_at(count);
            page[within..within + count].copy_from_slice(part);
            state.pages.insert(number, page);
            rest = after;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use redb::StorageBackend as _;
    use std::io::Write as _;

    proptest! {
        /// Compares the overlay with a plain byte vector.
        #[test]
        fn reads_back_writes_without_modifying_the_file(
            start in proptest::collection::vec(any::<u8>(), 0..10_000),
            operations in proptest::collection::vec((any::<bool>(), 0usize..12_000, 0usize..6000, any::<u8>()), 0..20),
        ) {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(&start).unwrap();
            let overlay = OverlayFile::new(file.reopen().unwrap()).unwrap();
            let mut model = start.clone();
            for (writes, at, count, byte) in operations {
                if writes {
                    let at = at.min(model.len());
                    let count = count.min(model.len() - at);
                    model[at..at + count].fill(byte);
                    overlay.write(at as u64, &vec![byte; count]).unwrap();
                } else {
                    model.resize(at, 0);
                    overlay.set_len(at as u64).unwrap();
                }
                let mut read = vec![1; model.len()];
                overlay.read(0, &mut read).unwrap();
                prop_assert_eq!(&read, &model);
                prop_assert_eq!(overlay.len().unwrap(), model.len() as u64);
            }
            prop_assert_eq!(std::fs::read(file.path()).unwrap(), start);
        }
    }
}
