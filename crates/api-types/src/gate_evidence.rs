//! The decision of a deploy gate and the evidence for it.
