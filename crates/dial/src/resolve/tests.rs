use hickory_resolver::proto::op::{Message, ResponseCode};
use hickory_resolver::proto::rr::rdata::A;
use hickory_resolver::proto::rr::{RData, Record};
use tokio::net::UdpSocket;

use super::*;

const ADDRESS: std::net::Ipv4Addr = std::net::Ipv4Addr::new(192, 0, 2, 7);

/// Starts a name server that responds after `delay_ms` with the code that `code` returns for the
/// name. A successful A query gets [`ADDRESS`].
async fn server(delay_ms: u64, code: fn(&str) -> ResponseCode) -> SocketAddr {
    let socket = Arc::new(UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            let request = Message::from_vec(&buffer[..length]).unwrap();
            let (query, head) = (request.queries[0].clone(), request.metadata);
            let code = code(&query.name.to_ascii());
            let mut response = Message::error_msg(head.id, head.op_code, code);
            if code == ResponseCode::NoError && query.query_type == RecordType::A {
                let record = Record::from_rdata(query.name.clone(), 60, RData::A(A(ADDRESS)));
                response.answers.push(record);
            }
            response.queries.push(query);
            let socket = Arc::clone(&socket);
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_millis(delay_ms)).await;
                let _ = socket.send_to(&response.to_vec().unwrap(), from).await;
            });
        }
    });
    address
}

async fn resolve(servers: &[SocketAddr], name: &str) -> Result<Vec<IpAddr>, Reason> {
    let names = NameResolver::new(servers, Family::Any).unwrap();
    let found = names.resolve(name, Wait::Both, None).await;
    found
        .map(|found| found.addresses)
        .map_err(|error| error.reason)
}

/// glibc tries the next server after each of these responses.
#[tokio::test]
async fn a_failing_name_server_does_not_hide_a_working_one() {
    let good = server(50, |_| ResponseCode::NoError).await;
    let refused = server(0, |_| ResponseCode::Refused).await;
    let failing = server(0, |_| ResponseCode::ServFail).await;
    let unimplemented = server(0, |_| ResponseCode::NotImp).await;
    let silent = server(600_000, |_| ResponseCode::NoError).await;
    let absent = server(50, |_| ResponseCode::NXDomain).await;
    let found = || Ok(vec![ADDRESS.into()]);
    for (servers, expected) in [
        (vec![refused, good], found()),
        (vec![good, failing], found()),
        (vec![unimplemented, failing, refused, good], found()),
        (vec![silent, silent, good], found()),
        (vec![refused, failing], Err(Reason::DnsServfail)),
        (vec![refused, absent], Err(Reason::DnsNxdomain)),
        (vec![silent, absent], Err(Reason::DnsNxdomain)),
    ] {
        let result = resolve(&servers, "mcp.example.com").await;
        assert_eq!(result, expected, "{servers:?}");
    }
}

#[tokio::test]
async fn a_fallback_server_does_not_hide_a_private_name() {
    let private = server(300, |_| ResponseCode::NoError).await;
    let public = server(0, |_| ResponseCode::NXDomain).await;
    let result = resolve(&[private, public], "mcp.corp.example").await;
    assert_eq!(result, Ok(vec![ADDRESS.into()]));
}

/// glibc waits 5 s (`timeout` in resolv.conf(5)).
#[tokio::test]
async fn a_slow_name_server_is_awaited() {
    let slow = server(3000, |_| ResponseCode::NoError).await;
    let result = resolve(&[slow], "mcp.example.com").await;
    assert_eq!(result, Ok(vec![ADDRESS.into()]));
}

#[tokio::test]
async fn names_with_underscores_resolve() {
    let good = server(0, |_| ResponseCode::NoError).await;
    for name in ["app_mcp_1", "my_app.example.com", "r3---sn.example.com"] {
        let result = resolve(&[good], name).await;
        assert_eq!(result, Ok(vec![ADDRESS.into()]), "{name}");
    }
}

/// Kubernetes pods use `ndots:5`.
#[test]
fn only_short_names_and_services_are_searched() {
    let table = [
        ("mcp", 1, (true, true)),
        ("mcp.dev", 1, (true, false)),
        ("mcp.dev", 5, (true, true)),
        ("mcp.dev.svc", 5, (true, true)),
        ("mcp.dev.svc", 1, (true, false)),
        ("mcp.example.com", 5, (false, false)),
        ("mcp.example.com.", 5, (false, false)),
    ];
    for (name, dots, expected) in table {
        assert_eq!(search_list_use(name, dots), expected, "{name} {dots}");
    }
}

#[tokio::test]
async fn the_search_list_continues_after_a_failure() {
    let address = server(0, |name| match name {
        "my_app.b.example." => ResponseCode::NoError,
        "my_app.a.example." => ResponseCode::ServFail,
        _ => ResponseCode::NXDomain,
    });
    let address = address.await;
    let mut servers = NameServers::at(&[address]).unwrap();
    servers.search = ["a.example", "b.example"]
        .map(|d| d.parse().unwrap())
        .into();
    let servers = Arc::new(servers);
    let names = NameResolver::new(&[address], Family::Any).unwrap();
    let found = names
        .find(&servers, "my_app", Wait::Both, None)
        .await
        .unwrap();
    assert_eq!(found.addresses, [IpAddr::from(ADDRESS)]);
    for name in ["other", "my_app."] {
        let error = names
            .find(&servers, name, Wait::Both, None)
            .await
            .unwrap_err();
        let name = name.trim_end_matches('.');
        assert_eq!(error.detail, format!("{name} does not exist"));
    }
}

/// No query is sent, because every name is in the hosts file.
#[tokio::test]
async fn changed_files_are_reloaded() {
    let etc = tempfile::tempdir().unwrap();
    let write = |name, text| std::fs::write(etc.path().join(name), text).unwrap();
    write("resolv.conf", "nameserver 127.0.0.2\n");
    let names = NameResolver::open(etc.path(), &[], Family::Any).unwrap();
    for (file, address) in [
        ("192.0.2.1 my_app\n", "192.0.2.1"),
        ("192.0.2.22 my_app\n", "192.0.2.22"),
    ] {
        write("hosts", file);
        let found = names.resolve("my_app", Wait::Both, None).await.unwrap();
        assert_eq!(found.addresses, [address.parse::<IpAddr>().unwrap()]);
    }
    assert_eq!(names.current_servers(), ["127.0.0.2:53"]);
    // An empty file is invalid, so the previous servers stay in use.
    for file in ["nameserver 127.0.0.33\n", ""] {
        write("resolv.conf", file);
        assert_eq!(names.current_servers(), ["127.0.0.33:53"]);
    }
}

/// A link-local address without an interface has no route.
#[tokio::test]
async fn waits_for_the_other_family_if_the_first_has_no_route() {
    let resolved = |address: &str| Resolved {
        addresses: vec![address.parse().unwrap()],
        ttl: 1,
        facts: DnsFacts::default(),
    };
    for (first, expected) in [("fe80::1", 2), ("127.0.0.2", 1)] {
        let other = async {
            tokio::time::sleep(RESOLUTION_DELAY * 4).await;
            Ok(resolved("127.0.0.1"))
        };
        let found = merge_families(Ok(resolved(first)), other, Wait::First).await;
        assert_eq!(found.unwrap().addresses.len(), expected, "{first}");
    }
}

/// No socket can connect to the broadcast address, or to a link-local one without a zone.
#[test]
fn a_failed_query_is_reported_if_the_other_familys_addresses_are_unusable() {
    let with_ipv6: fn() -> bool = || true;
    let without_ipv6: fn() -> bool = || false;
    for (address, failure, may_use_ipv6, is_reported) in [
        ("fe80::1", Reason::DnsServfail, without_ipv6, true),
        ("255.255.255.255", Reason::DnsServfail, with_ipv6, true),
        ("255.255.255.255", Reason::DnsTimeout, with_ipv6, true),
        ("255.255.255.255", Reason::DnsServfail, without_ipv6, false),
        ("255.255.255.255", Reason::DnsNoData, with_ipv6, false),
        ("127.0.0.1", Reason::DnsServfail, with_ipv6, false),
    ] {
        let found = Resolved {
            addresses: vec![address.parse().unwrap()],
            ttl: 1,
            facts: DnsFacts::default(),
        };
        let result = unless_only_unusable(found, DialError::new(failure, ""), may_use_ipv6);
        let reported = result.err().map(|error| error.reason);
        assert_eq!(
            reported,
            is_reported.then_some(failure),
            "{address} {failure}"
        );
    }
}

/// getaddrinfo(3) behaves the same with `files dns`.
#[tokio::test]
async fn a_name_in_the_hosts_file_resolves_only_to_its_listed_addresses() {
    let file = "192.0.2.1 pinned.example PINNED\n2001:db8::1 six.example\n\
                192.0.2.2 both.example # 192.0.2.9 both.example\n2001:db8::2 both.example\n\
                127.0.1.1 box box\n127.0.1.1 box\n";
    let etc = tempfile::tempdir().unwrap();
    std::fs::write(etc.path().join("hosts"), file).unwrap();
    // No name server runs there, so any DNS query would fail.
    let unused_server = "127.0.0.1:9".parse().unwrap();
    let names = NameResolver::open(etc.path(), &[unused_server], Family::Any).unwrap();
    for (name, expected) in [
        ("pinned.example", &["192.0.2.1"][..]),
        ("pinned.example.", &["192.0.2.1"]),
        ("pinned", &["192.0.2.1"]),
        ("six.example", &["2001:db8::1"]),
        ("both.example", &["2001:db8::2", "192.0.2.2"]),
        ("box", &["127.0.1.1"]),
    ] {
        let found = names.resolve(name, Wait::Both, None).await.unwrap();
        let addresses: Vec<String> = found.addresses.iter().map(IpAddr::to_string).collect();
        assert_eq!(addresses, expected, "{name}");
        assert_eq!(found.resolver, ["hosts file"], "{name}");
        assert_eq!(found.ttl, None, "{name}");
    }
    // An entry for a disabled family does not count, so the name would go to DNS.
    let names = names.of(Family::V6);
    assert!(names.lookup_hosts_file("pinned.example").is_empty());
    assert_eq!(names.lookup_hosts_file("both.example").len(), 1);
}

/// Starts a name server with 17 A records, of which only the last is private.
async fn server_with_many_addresses(aaaa_code: ResponseCode) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            let request = Message::from_vec(&buffer[..length]).unwrap();
            let query = request.queries[0].clone();
            let mut response =
                Message::error_msg(request.metadata.id, request.metadata.op_code, aaaa_code);
            if query.query_type == RecordType::A {
                response.metadata.response_code = ResponseCode::NoError;
                for first in (10..27).rev() {
                    let data = RData::A(A::new(first, 0, 0, 1));
                    response
                        .answers
                        .push(Record::from_rdata(query.name.clone(), 60, data));
                }
            }
            response.queries.push(query);
            let _ = socket.send_to(&response.to_vec().unwrap(), from).await;
        }
    });
    address
}

#[tokio::test]
async fn facts_ignore_the_family_and_the_limit_but_need_both_answers() {
    let complete = DnsFacts {
        has_public_ipv4: true,
        has_public_ipv6: false,
        private_address: Some([10, 0, 0, 1].into()),
    };
    for (code, expected) in [
        (ResponseCode::NoError, Some(complete)),
        (ResponseCode::ServFail, None),
    ] {
        let options = crate::DialerOptions {
            name_servers: vec![server_with_many_addresses(code).await],
            family: Family::V6,
            ..Default::default()
        };
        let dialer = crate::Dialer::new(options).unwrap();
        let (name, recorder) = ("mcp.example.com", Fallback::default());
        let found = dialer.names.resolve(name, Wait::First, Some(&recorder));
        assert!(found.await.is_err());
        assert_eq!(facts::dns_facts(&dialer, name).await, expected);
        assert_eq!(recorder.log().dns_facts, expected);
    }
}
