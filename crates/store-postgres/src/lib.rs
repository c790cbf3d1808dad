//! The PostgreSQL store, which several coordinators can share.
