use model::Outcome;
use rpc::v1;

use super::*;
use crate::clock::now;
use crate::item;

fn edited(edit: fn(&mut v1::ProbeSpec)) -> Item {
    let mut sent = item::tests::item();
    edit(sent.probe.as_mut().unwrap());
    item::read(&sent).unwrap()
}

fn item() -> Item {
    edited(|_| {})
}

/// Returns a probe that got a 503 from `address`.
fn response(address: &str) -> Report {
    let address = SocketAddr::new(address.parse().unwrap(), 443).to_string();
    let mut report = crate::other_monitors::tests::report(Outcome::Ok, Some(&address));
    let step = serde_json::json!({
        "step": "discover", "exchanges": 1, "warm": false, "total_us": 0, "phases_us": {},
        "http_status": 503,
    });
    report.steps.push(serde_json::from_value(step).unwrap());
    report
}

fn reached_at(address: &str, lacks_route: fn(IpAddr) -> bool) -> Reached {
    let mut reached = Reached::restore(Vec::new());
    reached.lacks_route = lacks_route;
    reached.handle_probe(&item(), &response(address), None, now());
    reached
}

fn route(reached: &Reached, item: &Item) -> Option<PreviousRoute> {
    let failure = LocalFailure::NoRoute {
        address: "2001:db8::1".parse().unwrap(),
        is_dual_stack: false,
    };
    let previous = reached.previous_route(item, &failure);
    previous.map(|(_, route)| route)
}

#[test]
fn previous_route_distinguishes_a_changed_name_from_a_changed_host() {
    use PreviousRoute::{FamilyLost, Intact, Lost};
    let nothing: fn(IpAddr) -> bool = |_| false;
    let everything: fn(IpAddr) -> bool = |_| true;
    let server: fn(IpAddr) -> bool = |ip| ip == IpAddr::from([10, 0, 0, 1]);
    let default: fn(IpAddr) -> bool = |ip| ip != IpAddr::from([10, 0, 0, 1]);

    // Each row has the routes that the host lacked at the response, and those that it lacks now.
    for (address, before, after, expected) in [
        ("10.0.0.1", nothing, nothing, Some(Intact)),
        ("10.0.0.1", nothing, default, Some(Intact)),
        ("10.0.0.1", nothing, server, Some(Lost)),
        ("10.0.0.1", default, everything, Some(Lost)),
        ("10.0.0.1", nothing, everything, Some(FamilyLost)),
        ("2001:db8::1", nothing, nothing, Some(Lost)),
        ("64:ff9b::a00:1", nothing, nothing, None),
    ] {
        let mut reached = reached_at(address, before);
        reached.lacks_route = after;
        assert_eq!(route(&reached, &item()), expected, "{address}");
    }
}

#[test]
fn only_an_edit_of_the_destination_discards_the_address() {
    let reached = reached_at("10.0.0.1", |_| false);
    let is_known = |edit| {
        let item = edited(edit);
        assert_eq!(
            reached.has_responded(&item),
            route(&reached, &item).is_some()
        );
        reached.has_responded(&item)
    };

    assert!(is_known(|probe| probe.url = "https://a/other".into()));
    assert!(is_known(|probe| probe.step_timeout_ms = 5000));
    assert!(!is_known(|probe| probe.url = "https://b/mcp".into()));
    assert!(!is_known(|probe| probe.url = "https://a:8443/mcp".into()));
    assert!(!is_known(|probe| {
        probe.network.get_or_insert_default().connect_to = vec!["a:443:b:443".into()];
    }));
}

#[test]
fn a_proxy_or_an_authorization_server_is_not_the_servers_address() {
    let mut reached = reached_at("10.0.0.1", |_| false);
    let mut report = response("10.0.0.2");
    report.connection.as_mut().unwrap().proxy = Some("proxy:3128".into());
    reached.handle_probe(&item(), &report, None, now());
    assert!(reached.has_responded(&item()));
    assert_eq!(route(&reached, &item()), None);

    let mut reached = Reached::restore(Vec::new());
    report.steps[0].step = Step::Authorize;
    reached.handle_probe(&item(), &report, None, now());
    assert!(!reached.has_responded(&item()));
}

#[test]
fn address_survives_a_restart_is_stored_rarely_and_is_deleted_with_its_monitor() {
    let folder = tempfile::tempdir().unwrap();
    let restart = || {
        let (disk, state) = Disk::open(folder.path(), tokio::sync::mpsc::channel(8).0).unwrap();
        let addresses = state.reached.iter().map(|(_, row)| row.address.to_string());
        let addresses = Vec::from_iter(addresses);
        let mut reached = Reached::restore(state.reached);
        reached.lacks_route = |_| false;
        (disk, reached, addresses)
    };

    let (disk, mut reached, _) = restart();
    for (address, minutes) in [("10.0.0.1", 0), ("10.0.0.2", 60), ("10.0.0.3", 61)] {
        let at = now() + Duration::from_secs(60 * minutes);
        reached.handle_probe(&item(), &response(address), Some(&disk), at);
    }
    drop(disk);

    let (disk, mut reached, addresses) = restart();
    assert_eq!(addresses, ["10.0.0.2"]);
    assert_eq!(route(&reached, &item()), Some(PreviousRoute::Intact));
    assert!(!reached.has_responded(&item()));
    reached.retain(&Items::default(), Some(&disk));
    drop(disk);

    assert!(restart().2.is_empty());
}
