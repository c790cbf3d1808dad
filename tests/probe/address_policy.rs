//! Address policy cases that cannot be expressed on loopback. Each test runs in its own network
//! namespace, where it listens on the forbidden address itself.

use std::net::{IpAddr, Ipv4Addr};

use dial::{AddressPolicy, Origin};
use support::Probe;
use testbed::decoy::Decoy;
use testbed::oauth::{Flaw, Walled};
use testbed::server::Dialect;

use crate::auth::assert_challenge_blocked;
use crate::http3::assert_alt_svc_blocked;
use crate::network::overrides::assert_connect_to_blocked;
use crate::trace::routers::Network;

const LINK_LOCAL: IpAddr = IpAddr::V4(Ipv4Addr::new(169, 254, 77, 1));
pub(crate) const PRIVATE: Ipv4Addr = Ipv4Addr::new(10, 77, 9, 1);
pub(crate) const PUBLIC: Ipv4Addr = Ipv4Addr::new(11, 77, 9, 1);

/// Runs `test` in a new namespace in which the addresses above are local.
pub(crate) fn in_namespace(test: impl Future<Output = ()> + Send + 'static) {
    let Some(network) = Network::new() else {
        return;
    };
    network.add_address("host", LINK_LOCAL);
    network.add_address("host", PRIVATE.into());
    network.add_address("host", PUBLIC.into());
    // Probe futures are large, and an unoptimised build copies them into every stack frame.
    let test = Box::pin(test);
    network.inside("host", move || {
        // A namespace applies per thread, so the runtime must not use other threads for IO.
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build().unwrap().block_on(test);
    });
}

#[test]
fn challenge_of_loopback_target_cannot_point_at_link_local_address() {
    in_namespace(async {
        let walled = Walled::start_with_decoy(Dialect::Modern, Flaw::MetadataInside, LINK_LOCAL);
        let walled = walled.await.unwrap();
        let report = Probe::of(&walled.url()).report().await;
        assert_challenge_blocked(&walled, &report);
    });
}

#[test]
fn alt_svc_of_loopback_target_cannot_point_at_link_local_address() {
    let policy = AddressPolicy::default();
    in_namespace(assert_alt_svc_blocked(LINK_LOCAL, Origin::Operator, policy));
}

#[test]
fn connect_to_of_remote_origin_cannot_reach_link_local_or_private_address() {
    in_namespace(async {
        let decoy = Decoy::bind((LINK_LOCAL, 0)).unwrap();
        assert_connect_to_blocked(&decoy, &decoy.address().to_string(), "link-local").await;
        let decoy = Decoy::bind((PRIVATE, 0)).unwrap();
        let mapped = format!("[{}]:{}", PRIVATE.to_ipv6_mapped(), decoy.address().port());
        assert_connect_to_blocked(&decoy, &mapped, "private").await;
    });
}
