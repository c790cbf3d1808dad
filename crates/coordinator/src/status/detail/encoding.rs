//! Serialises the parts of a detail whose types do not support it, or support it only for storage.

use model::verdict::{Flag, Verdict};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use verdict::evaluator::CurrentVerdict;
use verdict::{Evidence, Ms};

#[derive(Serialize, Deserialize)]
#[serde(remote = "CurrentVerdict")]
pub(super) struct VerdictFields {
    verdict: Verdict,
    scope: Option<String>,
    reason: Option<String>,
    flags: Vec<Flag>,
    since: Ms,
    evidence: Evidence,
}

/// Serialises an instant as its age, because an instant has no meaning in another process.
pub(super) mod age {
    use std::time::{Duration, Instant};

    use super::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    pub(crate) fn serialize<S: Serializer>(at: &Instant, out: S) -> Result<S::Ok, S::Error> {
        let now = tokio::time::Instant::now().into_std();
        now.saturating_duration_since(*at).serialize(out)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Instant, D::Error> {
        let age = Duration::deserialize(input)?;
        let now = tokio::time::Instant::now().into_std();
        Ok(now.checked_sub(age).unwrap_or(now))
    }
}

pub(crate) mod witnesses {
    use verdict::{Place, Witness};

    use super::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    struct Fields {
        agent: String,
        region: String,
        provider: String,
        transit: Option<String>,
        resolver: Option<String>,
        version: Option<String>,
        network: Option<String>,
        /// The latitude and the longitude.
        place: Option<(i32, i32)>,
    }

    pub(crate) fn serialize<S: Serializer>(all: &[Witness], out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(all.iter().cloned().map(|it| Fields {
            agent: it.agent,
            region: it.region,
            provider: it.provider,
            transit: it.transit,
            resolver: it.resolver,
            version: it.version,
            network: it.network,
            place: it.place.map(|place| (place.latitude, place.longitude)),
        }))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        input: D,
    ) -> Result<Vec<Witness>, D::Error> {
        let place = |(latitude, longitude)| Place {
            latitude,
            longitude,
        };
        let witness = |it: Fields| Witness {
            agent: it.agent,
            region: it.region,
            provider: it.provider,
            transit: it.transit,
            resolver: it.resolver,
            version: it.version,
            network: it.network,
            place: it.place.map(place),
        };
        let all = Vec::<Fields>::deserialize(input)?;
        Ok(all.into_iter().map(witness).collect())
    }
}

/// Adds the agents whose sightings count, which the stored form of a contract omits.
pub(super) mod contract_state {
    use std::collections::BTreeSet;

    use contract::Standing;

    use super::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    #[allow(clippy::ref_option, reason = "serde passes a reference to the field")]
    pub(crate) fn serialize<S: Serializer>(
        contract: &Option<Standing>,
        out: S,
    ) -> Result<S::Ok, S::Error> {
        let with_agents = contract.as_ref().map(|contract| {
            let groups = contract.groups();
            let agents = groups.iter().flat_map(|group| &group.agents);
            let agents: Vec<&str> = agents.map(|(agent, _)| *agent).collect();
            (contract, agents)
        });
        with_agents.serialize(out)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        input: D,
    ) -> Result<Option<Standing>, D::Error> {
        let with_agents = Option::<(Standing, BTreeSet<String>)>::deserialize(input)?;
        Ok(with_agents.map(|(mut contract, mut agents)| {
            // `assign` ignores an empty set, and no agent has an empty name.
            agents.insert(String::new());
            contract.assign(agents, contract.drift_since_ms().unwrap_or_default());
            contract
        }))
    }
}
