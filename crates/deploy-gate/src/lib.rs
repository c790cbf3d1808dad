//! Decides from probe results whether a deploy is promoted or rolled back, without IO.
