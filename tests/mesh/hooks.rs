//! The hooks of deployment controllers.
