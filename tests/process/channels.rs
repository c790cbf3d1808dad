//! Every channel type, from a stopped server to its receiver.
