//! Computes verdicts from probe results.
//!
//! An outage is declared only if a quorum of independent agents fails and the target is not
//! reliably reachable for other witnesses. Any other explanation of such failures would require a
//! quorum of regions and providers to fail at the same time. A small fleet that cannot supply a
//! quorum gets verdicts on weak evidence instead, unless [`Policy::quorum`] is set.
//!
//! # One outage, stage by stage
//!
//! Three agents probe a server every 30 s, and it starts to answer 502. The stages are in `stages/`.
//!
//! 1. `evaluator/input.rs` receives the first failure. `evidence` splits it into one *observation*
//!    per *level*: the protocol, and each configured tool. It is *pending* until the agent's
//!    self-test *attests* that its own network works. It then becomes the agent's *vote*.
//! 2. `confirmations` opens an *investigation*, and asks the other agents to probe now.
//! 3. After each result, `evaluator/decide.rs` evaluates. `witnesses` selects the agents that may
//!    vote, and `view` sorts their votes into a *tally*. `findings` notes slow or lossy paths.
//! 4. `rules` tries its list in order. Once a quorum has failed for the *span*, 9 s by default,
//!    the rule `Outage` returns a *proposal*.
//! 5. `transitions` finds that the proposal is news, and builds a [`Transition`] that pages.
//!    `reports` tells the [`Mesh`], which compares all monitors to find faulty agents.
//! 6. The server is repaired. A success leads to more confirmations, the rule `Up` makes a
//!    proposal, and a second transition follows.
//!
//! # Terms
//!
//! | Term | Meaning |
//! |---|---|
//! | Panel | A monitor's agents. An agent is known by its index, and an `AgentSet` holds such indices. |
//! | Independent | Agents that share no region, provider or other cause of failure. Each counts as one *witness*. |
//! | Vote | An agent's latest observation of one level. It expires after [`Policy::ttl`]. |
//! | Ballot | All that is known about one agent: its votes, a pending failure and its usual latency. |
//! | Tally | For each level, the sets of agents that fail, succeed or are refused. |
//! | View | The read-only state that a stage gets. `Memory` is what the rules keep between evaluations. |
//! | Slot, confirmation | A scheduled probe, and an extra one that the evaluator requests. |
//! | Sample, weight | Any result that follows a failure, and what sequential tests conclude from the samples: how much of the target fails. The votes say whose fault that is. |
//! | Investigation | The time from the first suspicious result until the failures stop. Its *onset* is its start, and a *wave* is a new group of failures in it. |
//! | Persistent, intermittent | An agent's failures last while the target works for others, or alternate with successes. |
//! | Refusal | The target denies access or limits the rate. A refusal does not count as a failure. |
//! | Singled out, blocked | An agent that the target fails or refuses while it serves the others. It has no vote. |
//! | Faulty, excuse | An agent has a fault of its own. `excuse.rs` decides which of its results that explains. |
//! | Weak outage | An outage in a fleet that is too small for a quorum. |
//! | Edge | The address or CDN location that serves an agent. |
//! | Path, finding | One agent's network path to the target, and a problem of paths or addresses that has its own warning. |
//! | Trouble | The failures at one address. |
//! | Harm | What a failing check means for users, such as failing logins. |
//! | Rule name | A variant of `RuleId`. The API has its number. |
//!
//! # Public modules
//!
//! - [`witness`]: counts independent agents and finds the faults that would explain a set of
//!   failures.
//! - [`mesh`]: tracks agent health, which decides whose votes count.
//! - [`evaluator`]: tracks the votes, confirmation probes and verdict of one monitor.
//! - [`rule`]: the outage rules of other monitoring tools, which a monitor can use instead of the
//!   quorum.
//! - [`twin`]: compares the external and the internal monitor of one server.
//! - [`transition`]: verdict changes, their evidence and their explanation for users.
//!
//! The crate is deterministic and does no I/O. The caller passes in the time, in milliseconds on a
//! monotonic clock. No result depends on randomness or on hash order.

mod access;
mod address;
mod agent_set;
mod current;
pub mod evaluator;
mod excuse;
mod finding;
mod labels;
pub mod mesh;
mod pause;
mod rollout;
pub mod rule;
mod stages;
mod stand_ins;
pub mod transition;
pub mod twin;
mod types;
pub mod witness;

pub use access::AccessHistory;
pub use address::{AddressState, AddressView, Attempt, AttemptKind, DnsFacts, ProbedPath};
pub use evaluator::addresses::{
    AddressReport, addresses, addresses_with_unreached, probed_paths, require_public_ipv4,
};
pub use evaluator::baselines::Baselines;
pub use evaluator::changes::{
    handle_probe_edit, has_era_fault, ignore_slowness, set_unjudged_steps, tool_with_wrong_results,
};
pub use evaluator::deploy::{MAX_DEPLOY_DURATION, handle_deploy};
pub use evaluator::findings::{
    finding_list, network_findings, rollout, stop_address_checks, usual_round_trips,
};
pub use evaluator::overdue::{
    has_lost_route, overdue_evidence, unserved_since, was_never_allowed, was_never_supported,
};
pub use evaluator::probe_result::{
    ProbeResult, SelfTestResult, handle_result, handle_self_test, handle_slow_probe,
};
pub use evaluator::recheck::{begin_recheck, confirm_warning, poll_complete_probe};
pub use evaluator::recovery::{is_recovering, may_have_relapsed};
pub use evaluator::slowness::{
    UsualLatency, accept_slowdown, handle_other_work, slow_probes, usual_latencies,
};
pub use evaluator::{Ask, Call, Evaluator, Policy, RegionView, Suspicion};
pub use excuse::{
    Canaries, ClockFacts, Durations, Examination, Excuse, HostFacts, PreviousRoute, clocks_agree,
    removes_vote,
};
pub use finding::{EVERYWHERE, Finding, FindingList, Symptom};
pub use labels::{
    CERTIFICATE_SCOPE, CONTRACT_SCOPE, Harm, RuleId, VerdictCause, is_path_finding, is_refusal,
    lacks_quorum,
};
pub use mesh::self_test::examine;
pub use mesh::silence::restore_agent;
pub use mesh::{AgentChange, Agreement, Attested, Mesh, SelfTest};
pub use pause::{PAUSED_EXPLANATION, pause};
pub use rollout::Rollout;
pub use rule::Rule;
pub use stages::confirmations::quota::StatedQuota;
pub use stages::evidence::{MAX_ROLLOUT_DURATION, Timing, fails_noticed_check};
pub use stages::rules::era::{EraCheck, EraFinding, EraReport};
pub use stages::view::ISSUER_TOLERANCE;
pub use stages::witnesses::DEPARTURE_TIMEOUT;
pub use stages::witnesses::singled_out::singled_out_after;
pub use transition::address_split::AddressSplit;
pub use transition::episode_times::{EpisodeAges, Recovery, recorded_first_failure};
pub use transition::explanation::{Weakness, sentence_without_error};
pub use transition::explanation_list::Explanations;
pub use transition::lateness::{is_past_outage, past_outage};
pub use transition::{Evidence, Group, Transition};
pub use witness::fault_place::{Area, Sides, Site, current_place, transition_place};
pub use witness::{Panel, Place, Witness};

/// A duration in milliseconds, or a time in milliseconds on the caller's monotonic clock.
pub type Ms = u64;
