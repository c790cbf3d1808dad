//! Metrics for the protocol versions, cryptography and certificate expiry of targets.

use std::collections::BTreeSet;

use model::Transport;
use model::report::KeyExchange;

use super::MetricsDetail::{Full, Standard};
use super::Result;
use super::page::Page;
use super::sink::{Family, Kind, Sink};
use crate::status::monitor_rows::Part;

const CERTIFICATE: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_probe_tls_cert_expiry_timestamp_seconds",
    help: "Earliest expiry time among the TLS certificates that a client of the target depends on.",
};
const LIFETIME: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_probe_tls_cert_lifetime_seconds",
    help: "Length of the validity period of the TLS certificate that expires first in any region.",
};
const CRYPTOGRAPHY: Family = Family {
    level: Full,
    kind: Kind::Info,
    name: "parallax_probe_tls",
    help: "Key exchange group of the latest TLS handshakes in the region, and the key and signature of the server's certificate.",
};
const SERVER: Family = Family {
    level: Standard,
    kind: Kind::Info,
    name: "parallax_server",
    help: "MCP era, protocol version and transport of the server. There are several series if its instances differ.",
};

impl Page<'_> {
    pub(super) fn protocols(&self, out: &mut dyn Sink) -> Result {
        self.each_region(out, &CERTIFICATE, Part::States, |out, labels, row| {
            let end = row.certificate_expires_at;
            end.map_or(Ok(()), |end| out.integer(&labels, end.as_second()))
        })?;
        self.each_monitor(out, &LIFETIME, Part::States, |out, monitor| {
            let regions = || monitor.regions.iter();
            let earliest = regions().filter_map(|row| row.certificate_expires_at).min();
            let lifetime = regions()
                .filter(|row| row.certificate_expires_at == earliest)
                .find_map(|row| row.certificate_lifetime);
            let labels = [("monitor", monitor.name.as_str())];
            lifetime.map_or(Ok(()), |seconds| out.integer(&labels, seconds.into()))
        })?;
        self.each_region(
            out,
            &CRYPTOGRAPHY,
            Part::Cryptography,
            |out, labels, row| {
                let [monitor, region] = labels;
                row.cryptography.iter().try_for_each(|one| {
                    let labels = [
                        monitor,
                        region,
                        (
                            "key_exchange",
                            one.key_exchange.map_or("", KeyExchange::as_str),
                        ),
                        ("certificate_key", one.key.as_str()),
                        ("certificate_signature", one.signature.as_str()),
                    ];
                    out.integer(&labels, 1)
                })
            },
        )?;
        self.each_monitor(out, &SERVER, Part::Protocols, |out, monitor| {
            let regions = monitor.regions.iter();
            let protocols: BTreeSet<_> = regions.flat_map(|row| &row.protocols).collect();
            protocols.into_iter().try_for_each(|one| {
                let labels = [
                    ("monitor", monitor.name.as_str()),
                    ("era", one.era.as_str()),
                    ("protocol_version", one.revision.as_str()),
                    ("transport", one.transport.map_or("", Transport::as_str)),
                ];
                out.integer(&labels, 1)
            })
        })
    }
}
