//! Error budgets and burn-rate alerts, without IO.
