//! Certificate chain faults, certificate expiry and TLS session tickets.

use super::*;

struct Case {
    chain: Chain,
    trusts: bool,
    reason: Reason,
    faults: &'static [Fault],
    message: &'static str,
}

/// Name, validity and trust faults are distinguished. The report lists all of them and describes
/// the chain that the server sent.
#[tokio::test]
#[expect(clippy::too_many_lines, reason = "one table")]
async fn every_chain_fault_is_reported() {
    let new_case = |chain, trusts, reason, faults, message| Case {
        chain,
        trusts,
        reason,
        faults,
        message,
    };
    let table = [
        new_case(
            Chain::IntermediateExpired,
            true,
            Reason::TlsCertExpired,
            &[Fault::IntermediateExpired],
            "the intermediate certificate CN=Parallax testbed intermediate expired 1 d",
        ),
        new_case(
            Chain::IntermediateNotYetValid,
            true,
            Reason::TlsCertNotYetValid,
            &[Fault::IntermediateNotYetValid],
            "CN=Parallax testbed intermediate becomes valid in ",
        ),
        new_case(
            Chain::IntermediateMissing,
            true,
            Reason::TlsCertUntrusted,
            &[Fault::IntermediateMissing],
            "an intermediate certificate is missing",
        ),
        new_case(
            Chain::SelfSigned,
            true,
            Reason::TlsCertUntrusted,
            &[Fault::SelfSigned],
            "the certificate is self-signed",
        ),
        new_case(
            Chain::Whole,
            false,
            Reason::TlsCertUntrusted,
            &[Fault::AuthorityUnknown],
            "CN=Parallax testbed, is not trusted here and was not sent",
        ),
        new_case(
            Chain::WithRoot,
            false,
            Reason::TlsCertUntrusted,
            &[Fault::AuthorityUnknown],
            "CN=Parallax testbed, which the server sent, is not trusted here",
        ),
        // The reason is the untrusted CA, because renewing the intermediate would not help.
        new_case(
            Chain::IntermediateExpired,
            false,
            Reason::TlsCertUntrusted,
            &[Fault::AuthorityUnknown, Fault::IntermediateExpired],
            "; the intermediate certificate",
        ),
    ];
    let ca = Ca::new().unwrap();
    let file = trust(&ca);
    for case in table {
        let Case { chain, trusts, .. } = case;
        let site = ca.chained(&["127.0.0.1"], chain).unwrap();
        let server = serve("127.0.0.1:0", Some(site)).await;
        let mut probe = Probe::of(&server.url());
        if trusts {
            probe.ca_file.push(file.path().to_owned());
        }
        let report = probe.report().await;
        assert_eq!(failure(&report), (Step::Discover, case.reason), "{chain:?}");
        assert_eq!(tls(&report).faults, case.faults, "{chain:?}");
        assert_eq!(tls(&report).chain[0].names, ["127.0.0.1"], "{chain:?}");
        assert_eq!(tls(&report).path_not_after, None, "{chain:?}");
        let summary = report.summary.as_str();
        assert!(summary.contains(case.message), "{chain:?}: {summary}");
        assert_eq!(
            summary.contains(PUBLISHED),
            chain == Chain::IntermediateMissing
        );
    }
}

#[tokio::test]
async fn wrong_name_is_reported_with_other_faults() {
    let ca = Ca::new().unwrap();
    let file = trust(&ca);
    for (flaw, trusts, reason, faults) in [
        (
            Flaw::None,
            true,
            Reason::TlsCertName,
            &[Fault::WrongName][..],
        ),
        (
            Flaw::Expired,
            true,
            Reason::TlsCertExpired,
            &[Fault::Expired, Fault::WrongName],
        ),
        (
            Flaw::NotYetValid,
            true,
            Reason::TlsCertNotYetValid,
            &[Fault::NotYetValid, Fault::WrongName],
        ),
        (
            Flaw::Expired,
            false,
            Reason::TlsCertExpired,
            &[Fault::Expired, Fault::AuthorityUnknown, Fault::WrongName],
        ),
    ] {
        let site = ca.server(&["other.example"], flaw).unwrap();
        let server = serve("127.0.0.1:0", Some(site)).await;
        let mut probe = Probe::of(&server.url());
        if trusts {
            probe.ca_file.push(file.path().to_owned());
        }
        let report = probe.report().await;
        assert_eq!(failure(&report), (Step::Discover, reason), "{flaw:?}");
        assert_eq!(tls(&report).faults, faults, "{flaw:?}");
        let name = "the certificate is issued for other.example, not for 127.0.0.1";
        assert!(report.summary.contains(name), "{}", report.summary);
        // If only the name is wrong, the trusted path and its expiry are still known.
        let path = (flaw, trusts) == (Flaw::None, true);
        assert_eq!(tls(&report).path_not_after.is_some(), path, "{flaw:?}");
    }
}

/// The relevant expiry is that of the trusted path, not that of extra certificates sent with it.
#[tokio::test]
async fn expiry_is_taken_from_the_trusted_path() {
    // The root expires first. OpenSSL checks it whether or not the server sends it.
    let ca = Ca::ending(45).unwrap();
    let file = trust(&ca);
    for (chain, presented, sent) in [
        (Chain::Whole, 59, 2),
        (Chain::WithRoot, 44, 3),
        (Chain::CrossSignedExpired, -2, 3),
    ] {
        let site = ca.chained(&["127.0.0.1"], chain).unwrap();
        let server = serve("127.0.0.1:0", Some(site)).await;
        let mut probe = Probe::of(&server.url());
        probe.ca_file.push(file.path().to_owned());
        let report = probe.report().await;
        assert_eq!(report.outcome, Outcome::Ok, "{chain:?}: {report:#?}");
        let now = report.started_at.parse::<jiff::Timestamp>().unwrap();
        let days = |end: Option<i64>| (end.unwrap() - now.as_second()).div_euclid(DAY);
        let tls = tls(&report);
        // The certificates were issued just before the probe, so the last day may be incomplete.
        assert!(
            [presented, presented + 1].contains(&days(tls.earliest_not_after)),
            "{chain:?}"
        );
        assert!([44, 45].contains(&days(tls.path_not_after)), "{chain:?}");
        assert_eq!(tls.chain.len(), sent, "{chain:?}");
        assert_eq!(tls.faults, [], "{chain:?}");
    }
}

#[tokio::test]
async fn tickets_are_counted_and_resumption_is_tested_on_request() {
    let ca = Ca::new().unwrap();
    let file = trust(&ca);
    for (issues, requested) in [(true, true), (true, false), (false, true)] {
        let mut site = ca.loopback(Flaw::None).unwrap();
        if issues {
            site.ticketer = rustls::crypto::aws_lc_rs::Ticketer::new().unwrap();
            site.send_tls13_tickets = 2;
        } else {
            site.send_tls13_tickets = 0;
        }
        let server = serve("127.0.0.1:0", Some(site)).await;
        let mut probe = Probe::of(&server.url());
        probe.ca_file.push(file.path().to_owned());
        probe.network.tls_resumption = requested;
        let report = probe.report().await;
        assert_eq!(report.outcome, Outcome::Ok);
        let resumption = tls(&report).resumption.unwrap();
        assert_eq!(resumption.tickets, if issues { 2 } else { 0 });
        let resumed = (issues && requested).then_some(true);
        assert_eq!(resumption.resumed, resumed, "{issues} {requested}");
        assert_eq!(resumption.handshake_us.is_some(), resumed.is_some());
        assert_eq!(
            tls(&report).post_quantum,
            Some(true),
            "rustls offers X25519MLKEM768 first"
        );
    }
}

/// The server issues session tickets but does not accept them.
#[tokio::test]
async fn rejected_ticket_is_reported() {
    let ca = Ca::new().unwrap();
    let file = trust(&ca);
    let mut site = ca.loopback(Flaw::None).unwrap();
    // Use stateful tickets with a store that discards everything.
    site.session_storage = std::sync::Arc::new(DiscardingStore);
    let server = serve("127.0.0.1:0", Some(site)).await;
    let mut probe = Probe::of(&server.url());
    probe.ca_file.push(file.path().to_owned());
    probe.network.tls_resumption = true;
    let resumption = tls(&probe.report().await).resumption.unwrap();
    assert!(resumption.tickets > 0);
    assert_eq!(resumption.resumed, Some(false));
}

#[derive(Debug)]
struct DiscardingStore;

impl rustls::server::StoresServerSessions for DiscardingStore {
    fn put(&self, _: Vec<u8>, _: Vec<u8>) -> bool {
        true
    }
    fn get(&self, _: &[u8]) -> Option<Vec<u8>> {
        None
    }
    fn take(&self, _: &[u8]) -> Option<Vec<u8>> {
        None
    }
    fn can_cache(&self) -> bool {
        true
    }
}
