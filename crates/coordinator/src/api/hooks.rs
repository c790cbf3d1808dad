//! Request handlers for the hooks of deployment controllers.
