//! Which behaviours of a server must page, and which may.

use crate::history::Target;

/// How much of a server is unavailable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::oracle) enum Scope {
    #[default]
    Nothing,
    Tool,
    Server,
}

/// What the probes of a server show.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::oracle) enum Condition {
    #[default]
    Healthy,
    /// The server must page.
    Down(Scope),
    /// The server is not healthy, and may page for at most this scope.
    Impaired(Scope),
}

pub(super) const fn condition(target: Target, connected: u8) -> Condition {
    match target {
        Target::Healthy | Target::Flapping(..) => Condition::Healthy,
        Target::Stopped
        | Target::Hanging
        | Target::LoginFailing
        | Target::Erroring
        | Target::Unavailable
        | Target::LockedOut(_) => Condition::Down(Scope::Server),
        Target::ToolFailing => Condition::Down(Scope::Tool),
        Target::Failing(_) | Target::LegacyFailing(100..) => Condition::Impaired(Scope::Server),
        // The only connected agent cannot tell a regional fault from an outage.
        Target::Regional if connected <= 1 => Condition::Impaired(Scope::Server),
        Target::Regional
        | Target::Forbidding
        | Target::RateLimiting
        | Target::Refusing(_)
        | Target::Slow
        | Target::LegacyBroken
        | Target::LegacyFailing(_)
        | Target::SignUpBroken
        | Target::Unprotected
        | Target::Reworded => Condition::Impaired(Scope::Nothing),
    }
}
