//! Decides, once and without IO, what a result counts as and what a monitor's state means for the
//! server's users. `docs/design/incidents.md` lists who reads these decisions.
//!
//! An `Assessment` has an `Impact`, which is how many users suffer, and a `Cause`, which is the kind
//! of problem. It is read from a transition, whose own reason is a `VerdictCause`. A `Harm` is what a
//! failing check means for users. A `Concern` is the aspect of a monitor that a problem is about, such
//! as its verdict, its tool list or an expiry. Each can have its own incident.

mod access;
mod concern;
mod episode;
mod grade;
mod impact;
mod own_error;
mod place;
mod release;
mod rollout;
mod selection;
mod state;
mod stored;
#[cfg(test)]
mod tests;
mod title;
mod upgrade;
mod usual;

pub use access::{
    AFTER_DEPLOY, Access, Answer, Credential, IssuerChange, LATE_DEPLOY, Lockout, RENEWAL_GRACE,
    is_counted, is_refusal, is_serving,
};
pub use concern::Concern;
pub use episode::{Closure, first_failure};
pub use grade::Grade;
pub use impact::{Alert, Impact, Response, Service};
pub use own_error::is_own_error;
pub use place::{
    add_place, affected_places, edges, place_name, regional_sides, sides, unaffected_places,
    uplink_agent, uplink_scope,
};
pub use release::{Downtime, excluded_agents};
pub use rollout::{ahead_sentence, behind_headline, rollout_of};
pub use selection::{Selection, rank};
pub use state::{
    Assessment, Cause, Part, Place, RENEWAL_LIMITED, WHOLE_MESH, address_symptom, is_path,
};
pub use title::{Headline, Number, finding_headline, names};
pub use upgrade::Upgrade;
pub use usual::{access, first_denial, limits_only_calls, needs_history, shows_success};
pub use verdict::{
    Area, CERTIFICATE_SCOPE, CONTRACT_SCOPE, DEPARTURE_TIMEOUT, EVERYWHERE, Harm,
    MAX_DEPLOY_DURATION, Symptom,
};

const MINUTE: verdict::Ms = 60_000;
