//! Tests of the specs, the files and the plans.

mod files;
mod plans;
mod specs;
