//! The names and addresses of a mesh whose coordinator is a cluster of replicas.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Context as _;

use super::plan::Addresses;

/// The process names of the largest cluster.
pub(crate) const REPLICAS: [&str; 9] = [
    "replica-1",
    "replica-2",
    "replica-3",
    "replica-4",
    "replica-5",
    "replica-6",
    "replica-7",
    "replica-8",
    "replica-9",
];
/// The file that holds the database URL, inside the mesh's directory.
pub(crate) const DATABASE_URL: &str = "cluster/database-url";
/// The file that holds the replicas' secrets key, inside the mesh's directory.
pub(crate) const SECRETS_KEY: &str = "cluster/secrets.key";

/// Distance between the ports of one replica and those of the next.
const PORT_STEP: u16 = 100;
/// Distance from a replica's gRPC port to its cluster port. The agents' peer ports are in between.
const CLUSTER_PORT_OFFSET: u16 = 20;

/// The size of a cluster and the port of its database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cluster {
    /// Number of replicas, 1 to 9.
    pub replicas: usize,
    /// Port of PostgreSQL on 127.0.0.1.
    pub postgres_port: u16,
}

/// The name and the listen addresses of one replica.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replica {
    pub(crate) name: &'static str,
    /// The mesh's addresses, with this replica's `http` and `grpc`.
    pub(crate) addresses: Addresses,
    /// The listen address for the other replicas.
    pub(crate) cluster: SocketAddr,
}

impl Cluster {
    /// Returns the replicas. The first one listens where a single coordinator would.
    pub(crate) fn layout(self, first: Addresses) -> anyhow::Result<Vec<Replica>> {
        let names = REPLICAS.get(..self.replicas).filter(|it| !it.is_empty());
        let names = names.with_context(|| {
            let (given, max) = (self.replicas, REPLICAS.len());
            format!("cluster: {given} is out of range; use 1 to {max} replicas")
        })?;
        let replica = |(name, index): (&&'static str, u16)| {
            let port = |flag: &str, first: SocketAddr, offset: u16| {
                let port = first.port().checked_add(index * PORT_STEP + offset);
                port.with_context(|| {
                    format!("{flag}: {first} leaves no port for {name}; use a lower port")
                })
            };
            let mut addresses = first;
            addresses.http.set_port(port("http", first.http, 0)?);
            addresses.grpc.set_port(port("grpc", first.grpc, 0)?);
            let cluster = port("grpc", first.grpc, CLUSTER_PORT_OFFSET)?;
            Ok(Replica {
                name,
                addresses,
                cluster: (Ipv4Addr::LOCALHOST, cluster).into(),
            })
        };
        names.iter().zip(0..).map(replica).collect()
    }

    /// Returns the listen address of PostgreSQL.
    pub(crate) fn postgres(self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.postgres_port).into()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::Parser;

    use super::*;
    use crate::world::layout::LOCAL;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        addresses: Addresses,
    }

    fn layout(replicas: usize, flags: &[&str]) -> anyhow::Result<Vec<Replica>> {
        let cluster = Cluster {
            replicas,
            postgres_port: 7432,
        };
        cluster.layout(Flags::parse_from([&["up"], flags].concat()).addresses)
    }

    #[test]
    fn largest_cluster_uses_no_default_port_twice() {
        let replicas = layout(REPLICAS.len(), &[]).unwrap();
        let first = replicas[0].addresses;
        assert_eq!(first.http.to_string(), Addresses::HTTP);
        let mut ports = vec![7432, first.ports.targets, first.ports.dns];
        ports.extend([first.control, first.prometheus, first.alertmanager].map(|it| it.port()));
        let agents = LOCAL.agents.iter();
        ports.extend(agents.map(|agent| first.grpc.port() + u16::from(agent.number)));
        for replica in replicas {
            let own = replica.addresses;
            ports.extend([own.http, own.public(), own.grpc, replica.cluster].map(|it| it.port()));
        }
        let distinct: BTreeSet<&u16> = ports.iter().collect();
        assert_eq!(distinct.len(), ports.len(), "{ports:?}");
    }

    #[test]
    fn rejects_invalid_sizes_and_ports() {
        let table: [(usize, &[&str], &str); 3] = [
            (0, &[], "cluster: 0 is out of range; use 1 to 9 replicas"),
            (10, &[], "cluster: 10 is out of range; use 1 to 9 replicas"),
            (
                2,
                &["--http", "127.0.0.1:65500"],
                "http: 127.0.0.1:65500 leaves no port for replica-2; use a lower port",
            ),
        ];
        for (replicas, flags, expected) in table {
            assert_eq!(layout(replicas, flags).unwrap_err().to_string(), expected);
        }
    }
}
