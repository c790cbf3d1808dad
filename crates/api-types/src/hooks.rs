//! The requests that Flagger, Argo CD and Flux send.
