//! Checks a monitor's policy, and warns about requirements that the current agents cannot meet.
//! These are warnings and not errors, because more agents can be added later.

pub(crate) mod addresses;
pub(crate) mod agents;
pub(crate) mod selection;

use api_types::Unwatched;
use model::monitor::{FieldError, OutageRule};
use model::{MonitorDefinition, MonitorId};
use verdict::{Panel, Weakness, Witness};

use crate::monitors::maintenance;

/// Returns the errors in a monitor's maintenance windows and `twin` that basic field validation
/// does not find. A twin is a second monitor that probes the same server from inside its network.
pub(crate) fn problems(id: &MonitorId, spec: &MonitorDefinition) -> Vec<FieldError> {
    let mut problems = maintenance::problems(&spec.maintenance);
    if spec.twin.as_ref() == Some(id) {
        let detail = "a monitor cannot be its own twin; name the monitor that probes the same \
                      server from inside its network";
        problems.push(FieldError::new("/twin", detail));
    }
    problems
}

/// Maximum number of names listed in a warning.
const MAX_LISTED: usize = 8;

/// A warning about a monitor.
#[derive(Debug)]
pub(crate) struct Warning {
    pub(crate) text: FieldError,
    pub(crate) kind: Kind,
}

/// What a warning is about, for the readers that treat it differently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    /// No agent can watch the monitor.
    Unwatched(Unwatched),
    /// The monitor alerts, but the fleet gives weak evidence. No setting of the monitor changes that.
    WeakFleet,
    Other,
}

impl Warning {
    fn new(pointer: &str, detail: String, kind: Kind) -> Self {
        Self {
            text: FieldError::new(pointer, detail),
            kind,
        }
    }

    pub(crate) const fn unwatched(&self) -> Option<&Unwatched> {
        match &self.kind {
            Kind::Unwatched(unwatched) => Some(unwatched),
            Kind::WeakFleet | Kind::Other => None,
        }
    }
}

impl From<FieldError> for Warning {
    fn from(text: FieldError) -> Self {
        Self {
            text,
            kind: Kind::Other,
        }
    }
}

/// Returns the warning for a monitor that no agent can watch.
pub(crate) fn unwatched(pointer: &str, cause: &str) -> Warning {
    unwatched_warning(pointer, cause, false)
}

/// Like [`unwatched`], if an address policy is among the causes.
pub(crate) fn address_blocked(pointer: &str, cause: &str) -> Warning {
    unwatched_warning(pointer, cause, true)
}

fn unwatched_warning(pointer: &str, cause: &str, is_address_blocked: bool) -> Warning {
    let kind = Kind::Unwatched(Unwatched {
        cause: cause.to_owned(),
        is_address_blocked,
    });
    Warning::new(
        pointer,
        format!("no agent can watch this monitor: {cause}"),
        kind,
    )
}

/// Joins the first [`MAX_LISTED`] names, and counts the rest.
fn list<T: AsRef<str>>(names: impl IntoIterator<Item = T>) -> String {
    let mut names = names.into_iter();
    let listed = names.by_ref().take(MAX_LISTED);
    let listed: Vec<String> = listed.map(|name| name.as_ref().to_owned()).collect();
    match names.count() {
        0 => listed.join(", "),
        more => format!("{} and {more} more", listed.join(", ")),
    }
}

/// Returns the warnings for a monitor that is assigned `agents`. `has_twin` is whether the monitor
/// named by its `twin` exists.
pub(crate) fn for_spec(
    spec: &MonitorDefinition,
    agents: Vec<Witness>,
    has_twin: bool,
) -> Vec<Warning> {
    let mut warnings = Vec::from_iter(spec.warnings().into_iter().map(Warning::from));
    warnings.extend(quorum_warning(spec, &Panel::new(agents)));
    if let Some(twin) = spec.twin.as_ref().filter(|_| !has_twin) {
        let detail = format!(
            "the twin monitor {twin} does not exist; create it so that verdicts can tell a server \
             failure from a failure on the network path"
        );
        warnings.push(Warning::new("/twin", detail, Kind::Other));
    }
    warnings
}

/// Returns a warning if the assigned agents can never reach the monitor's quorum, which makes its
/// verdicts weak or, if it is strict, impossible.
fn quorum_warning(spec: &MonitorDefinition, panel: &Panel) -> Option<Warning> {
    let warning = |kind, detail| Some(Warning::new("/policy/quorum", detail, kind));
    let configured = spec.policy.quorum;
    let count = u32::try_from(panel.witnesses().len()).unwrap_or(u32::MAX);
    if spec.policy.rule != OutageRule::Quorum {
        let k = configured.filter(|k| count < *k)?;
        let noun = if k == 1 { "agent" } else { "agents" };
        let alternative = if count > 0 {
            format!(", or set `quorum: {count}`")
        } else {
            String::new()
        };
        return warning(
            Kind::Other,
            format!(
                "this monitor cannot alert on an outage: its quorum needs {k} {noun} but it has \
             {count}; add agents{alternative}"
            ),
        );
    }
    if count == 0 && configured.is_none() {
        return None; // having no agents at all is reported elsewhere
    }
    let k = configured.unwrap_or(2);
    let independent = panel.independent(panel.all());
    if independent >= k {
        return None;
    }
    let names = independent_locations(panel);
    let names = if names.is_empty() {
        String::new()
    } else {
        format!(" ({})", names.join(", "))
    };
    if !spec.policy.is_strict() {
        // A verdict's explanation has the same words, so that a reader of both can leave the warning out.
        return warning(
            Kind::WeakFleet,
            Weakness::of_single_agent().cause_with_advice(),
        );
    }
    let alternative = if independent >= 2 {
        format!(", or set `quorum: {independent}`")
    } else if independent == 1 {
        ", or remove `strict` and `quorum` from its policy to alert on weak evidence".to_owned()
    } else {
        String::new()
    };
    warning(
        Kind::Other,
        format!(
            "this monitor cannot alert on an outage: it needs {k} independent agents but has \
         {independent}{names}; add an agent in another region and at another provider{alternative}"
        ),
    )
}

/// Returns `region/provider` for a minimal set of agents that has as many independent agents as
/// the whole panel.
fn independent_locations(panel: &Panel) -> Vec<String> {
    let all = panel.all();
    let count = panel.independent(all);
    let minimal = panel.members(all).fold(all, |set, (at, _)| {
        let others = set & !(1 << at);
        if panel.independent(others) == count {
            others
        } else {
            set
        }
    });
    let members = panel.members(minimal).take(MAX_LISTED);
    let name = |(_, witness): (usize, &Witness)| format!("{}/{}", witness.region, witness.provider);
    members.map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(policy: &str, locations: &[(&str, &str)]) -> Vec<String> {
        let spec = format!(r#"{{"url":"https://x/mcp","policy":{policy}}}"#);
        let spec: MonitorDefinition = serde_json::from_str(&spec).unwrap();
        let agents = locations
            .iter()
            .enumerate()
            .map(|(n, (region, provider))| Witness {
                agent: format!("agent-{n}"),
                region: (*region).to_owned(),
                provider: (*provider).to_owned(),
                ..Witness::default()
            });
        let found = for_spec(&spec, agents.collect(), true).into_iter();
        found.map(|warning| warning.text.detail).collect()
    }

    #[test]
    fn warns_about_an_unreachable_quorum_and_suggests_a_fix() {
        let two = [("eu", "alpha"), ("eu", "beta"), ("us", "beta")];
        assert_eq!(
            warnings(r#"{"quorum":3}"#, &two),
            [
                "this monitor cannot alert on an outage: it needs 3 independent agents but has \
                 2 (eu/alpha, us/beta); add an agent in another region and at another provider, \
                 or set `quorum: 2`"
            ]
        );
        assert_eq!(
            warnings(r#"{"quorum":2}"#, &two[..2]),
            [
                "this monitor cannot alert on an outage: it needs 2 independent agents but has \
                 1 (eu/beta); add an agent in another region and at another provider, or remove \
                 `strict` and `quorum` from its policy to alert on weak evidence"
            ]
        );
        assert_eq!(
            warnings("{}", &two[..2]),
            [
                "the monitor has only 1 independent agent. An agent at a second provider, in another region, \
                 would show whether a failure is the target's or only that of one network path"
            ]
        );
        assert_eq!(
            warnings(r#"{"rule":"k_of_n","quorum":4}"#, &two),
            [
                "this monitor cannot alert on an outage: its quorum needs 4 agents but it has 3; \
                 add agents, or set `quorum: 3`"
            ]
        );
        assert_eq!(warnings(r#"{"quorum":2}"#, &two), [""; 0]);
        assert_eq!(warnings("{}", &[]), [""; 0]);
        assert_eq!(warnings(r#"{"quorum":3}"#, &[]).len(), 1);
    }
}
