//! Chooses the address of a traceroute.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use dial::{Dialer, Endpoint, Origin};

/// A resolved address is remembered for one to two of these periods, because DNS answers rotate.
const PERIOD: Duration = Duration::from_secs(600);

/// A monitor's name and generation, and one of its addresses.
type Key<'a> = (&'a str, u64, IpAddr);

/// The addresses that probes have recently resolved, as hashes to save memory.
#[derive(Default)]
pub(super) struct RecentAddresses {
    hasher: RandomState,
    /// The start and the hashes of the two latest periods.
    periods: Vec<(Instant, BTreeSet<u64>)>,
}

impl RecentAddresses {
    pub(super) fn insert(&mut self, key: Key<'_>, now: Instant) {
        let hash = self.hasher.hash_one(key);
        self.periods.retain(|(start, _)| now < *start + 2 * PERIOD);
        match self.periods.last_mut() {
            Some((start, hashes)) if now < *start + PERIOD => {
                hashes.insert(hash);
            }
            Some(_) | None => self.periods.push((now, BTreeSet::from([hash]))),
        }
    }

    pub(super) fn contains(&self, key: Key<'_>, now: Instant) -> bool {
        let hash = self.hasher.hash_one(key);
        self.periods
            .iter()
            .any(|(start, hashes)| now < *start + 2 * PERIOD && hashes.contains(&hash))
    }
}

/// The address that the coordinator asks for.
#[derive(Clone, Copy)]
pub(super) enum Wanted {
    Any,
    Recent(IpAddr),
    Unverified(IpAddr),
}

/// Returns the address to trace. The trace itself applies the address policy again.
pub(super) async fn choose(
    dialer: &Dialer,
    endpoint: &Endpoint,
    wanted: Wanted,
) -> Result<IpAddr, String> {
    let describe = |error| trace::TraceError::Address(error).to_string();
    match wanted {
        Wanted::Recent(address) => Ok(address),
        Wanted::Unverified(address) => {
            let found = dialer
                .addresses(endpoint, Origin::Remote)
                .await
                .map_err(describe)?;
            let own = found
                .addresses
                .into_iter()
                .find(|it| it.to_canonical() == address);
            own.ok_or_else(|| format!("{address} is not an address of the monitor's target"))
        }
        Wanted::Any => {
            let found = dialer
                .destinations(endpoint, Origin::Remote)
                .await
                .map_err(describe)?;
            // If no address has a route, the trace reports that.
            let best = found
                .iter()
                .map(|it| it.ip())
                .min_by_key(|ip| !dial::has_route(*ip));
            best.ok_or_else(|| "the target has no address".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remembers_an_address_only_briefly_and_for_its_monitor() {
        let (mut recent, now) = (RecentAddresses::default(), crate::core::now());
        let address = IpAddr::from([127, 0, 0, 1]);
        recent.insert(("docs", 1, address), now);
        assert!(!recent.contains(("shop", 1, address), now));
        assert!(!recent.contains(("docs", 2, address), now));
        recent.insert(("shop", 1, address), now + PERIOD);
        assert!(recent.contains(("docs", 1, address), now + PERIOD));
        assert!(!recent.contains(("docs", 1, address), now + 2 * PERIOD));
    }

    #[tokio::test]
    async fn rejects_an_address_that_is_not_the_targets() {
        let dialer = Dialer::new(dial::DialerOptions {
            name_servers: vec!["127.0.0.1:9".parse().unwrap()],
            family: dial::Family::Any,
            tls: dial::TlsOptions::default(),
            policy: dial::AddressPolicy::new(vec!["127.0.0.0/8".parse().unwrap()]),
        })
        .unwrap();
        let endpoint = Endpoint::of(&"https://127.0.0.1/mcp".parse().unwrap()).unwrap();
        let [own, other] = [1, 2].map(|host| IpAddr::from([127, 0, 0, host]));
        for (wanted, expected) in [
            (Wanted::Any, Some(own)),
            (Wanted::Unverified(own), Some(own)),
            (Wanted::Unverified(other), None),
        ] {
            assert_eq!(choose(&dialer, &endpoint, wanted).await.ok(), expected);
        }
    }
}
