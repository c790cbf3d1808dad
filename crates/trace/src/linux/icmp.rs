//! Interprets ICMP error messages (RFC 792, RFC 1812 §5.2.7 and RFC 4443 §3).

use std::net::SocketAddr;

use dial::tcp_info::undelivered::Undelivered;

use crate::tracer::Reply;

/// The minimum MTU of IPv4 (RFC 791). Smaller reported values are invalid.
const MIN_MTU: u32 = 68;

/// Converts an ICMP message about a packet to `target` into a reply. Returns `None` if the message
/// says nothing about the path.
pub(crate) fn interpret(message: Undelivered, target: SocketAddr) -> Option<Reply> {
    let sender = message.from;
    let closed = || match sender {
        // A firewall on the path can also send "port unreachable", from its own address.
        Some(from) if from == target.ip() => Reply::Refused,
        _ => Reply::Prohibited(sender),
    };
    let too_big = || {
        let is_valid = message.mtu >= MIN_MTU;
        is_valid.then_some(Reply::TooBig(message.mtu))
    };
    match (message.is_v6, message.kind, message.code) {
        (false, 11, 0) | (true, 3, 0) => sender.map(Reply::Passed),
        (false, 3, 4) | (true, 2, _) => too_big(),
        (false, 3, 3) | (true, 1, 4) => Some(closed()),
        (false, 3, 9 | 10 | 13) | (true, 1, 1 | 5 | 6) => Some(Reply::Prohibited(sender)),
        (false, 3, _) | (true, 1, _) => Some(Reply::Unreachable(sender)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn icmp_types_and_codes_are_interpreted() {
        let target: SocketAddr = "203.0.113.9:443".parse().unwrap();
        let router: IpAddr = "198.51.100.1".parse().unwrap();
        let target_ip = target.ip();
        let table = [
            // Time exceeded in transit identifies a hop. Time exceeded in reassembly does not.
            ((false, 11, 0), router, Some(Reply::Passed(router))),
            ((true, 3, 0), router, Some(Reply::Passed(router))),
            ((false, 11, 1), router, None),
            // Net, host, protocol unreachable; no route to destination, address unreachable.
            (
                (false, 3, 0),
                router,
                Some(Reply::Unreachable(Some(router))),
            ),
            (
                (false, 3, 1),
                router,
                Some(Reply::Unreachable(Some(router))),
            ),
            ((true, 1, 0), router, Some(Reply::Unreachable(Some(router)))),
            ((true, 1, 3), router, Some(Reply::Unreachable(Some(router)))),
            // Port unreachable, from the target and from a firewall.
            ((false, 3, 3), target_ip, Some(Reply::Refused)),
            ((true, 1, 4), target_ip, Some(Reply::Refused)),
            ((false, 3, 3), router, Some(Reply::Prohibited(Some(router)))),
            // Administratively prohibited.
            (
                (false, 3, 13),
                router,
                Some(Reply::Prohibited(Some(router))),
            ),
            ((true, 1, 1), router, Some(Reply::Prohibited(Some(router)))),
            // Fragmentation needed, packet too big.
            ((false, 3, 4), router, Some(Reply::TooBig(1400))),
            ((true, 2, 0), router, Some(Reply::TooBig(1400))),
            // Source quench, redirect, parameter problem.
            ((false, 4, 0), router, None),
            ((false, 5, 0), router, None),
            ((true, 4, 0), router, None),
        ];
        for ((is_v6, kind, code), from, expected) in table {
            let message = Undelivered {
                is_v6,
                kind,
                code,
                mtu: 1400,
                from: Some(from),
            };
            assert_eq!(interpret(message, target), expected, "{message:?}");
        }
    }

    /// Old routers report 0 (RFC 1191 §4), and hostile ones can report anything.
    #[test]
    fn impossible_mtu_is_ignored() {
        for mtu in [0, 1, 67] {
            let message = Undelivered {
                is_v6: false,
                kind: 3,
                code: 4,
                mtu,
                from: None,
            };
            assert_eq!(interpret(message, "203.0.113.9:443".parse().unwrap()), None);
        }
    }
}
