//! Slot numbers of the faster schedule that a deploy gate requests. Agents read them too.

pub(crate) use schedule::{is_extra, mark, regular_interval};
