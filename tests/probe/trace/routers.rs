//! A host, two routers and a server, each in its own network namespace.

use std::fs::File;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::fd::AsFd as _;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::thread::{
    CapabilitySet, CapabilitySets, LinkNameSpaceType, move_into_link_name_space, set_capabilities,
};

/// Number of networks that this process has created, used to make their names unique.
static NETWORKS: AtomicU32 = AtomicU32::new(0);

/// The topology `host - near - far - server`. Link N uses 10.77.N.0/24 and fd77:N::/64, with
/// address 1 at the end nearer to the host and 2 at the other. The middle link has an MTU of 1400.
/// Like real routers, the kernels limit ICMP to a burst of six and then one per second, which is
/// enough for one trace.
pub(crate) struct Network {
    name: String,
}

impl Network {
    /// Creates the network. Prints a message and returns `None` if this process lacks the
    /// privileges.
    pub(crate) fn new() -> Option<Self> {
        let number = NETWORKS.fetch_add(1, Ordering::Relaxed);
        let name = format!("plx{}x{number}", std::process::id());
        let network = Self { name };
        if !network.run(&format!("ip netns add {}", network.namespace("host"))) {
            let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
            assert!(!required, "network namespaces are required; run it as root");
            eprintln!("skipped: network namespaces require root and iproute2");
            return None;
        }
        for node in ["near", "far", "server"] {
            network.run_checked(&format!("ip netns add {}", network.namespace(node)));
        }
        // Disable duplicate address detection, which delays IPv6 links by a second.
        for node in ["host", "near", "far", "server"] {
            let namespace = network.namespace(node);
            let setting = "net.ipv6.conf.default.accept_dad=0";
            network.run_checked(&format!("ip netns exec {namespace} sysctl -qw {setting}"));
        }
        for (n, one, other) in [
            (1, "host", "near"),
            (2, "near", "far"),
            (3, "far", "server"),
        ] {
            let (a, b) = (network.namespace(one), network.namespace(other));
            network.run_checked(&format!(
                "ip -n {a} link add r{n} type veth peer name l{n} netns {b}"
            ));
            for (node, link, end) in [(&a, format!("r{n}"), 1), (&b, format!("l{n}"), 2)] {
                let mtu = if n == 2 { 1400 } else { 1500 };
                network.run_checked(&format!(
                    "ip -n {node} addr add 10.77.{n}.{end}/24 dev {link}"
                ));
                network.run_checked(&format!(
                    "ip -n {node} addr add fd77:{n}::{end}/64 dev {link} nodad"
                ));
                network.run_checked(&format!("ip -n {node} link set {link} mtu {mtu} up"));
                network.run_checked(&format!("ip -n {node} link set lo up"));
            }
        }
        for node in ["near", "far"] {
            for setting in ["ipv4.ip_forward=1", "ipv6.conf.all.forwarding=1"] {
                let namespace = network.namespace(node);
                network.run_checked(&format!(
                    "ip netns exec {namespace} sysctl -qw net.{setting}"
                ));
            }
        }
        network.route("host", "default", "1", "2");
        network.route("near", "default", "2", "2");
        network.route("far", "default", "2", "1");
        network.route("server", "default", "3", "1");
        Some(network)
    }

    /// Routes the destination `to` through one end of a link.
    fn route(&self, node: &str, to: &str, link: &str, end: &str) {
        let namespace = self.namespace(node);
        self.run_checked(&format!(
            "ip -n {namespace} route replace {to} via 10.77.{link}.{end}"
        ));
        self.run_checked(&format!(
            "ip -n {namespace} -6 route replace {to} via fd77:{link}::{end}"
        ));
    }

    /// Runs `ip route replace` with `change` on `node`.
    pub(crate) fn reroute(&self, node: &str, change: &str) {
        self.run_checked(&format!(
            "ip -n {} route replace {change}",
            self.namespace(node)
        ));
    }

    /// Adds a local address to `node`.
    pub(crate) fn add_address(&self, node: &str, address: IpAddr) {
        self.run_checked(&format!(
            "ip -n {} addr add {address} dev lo",
            self.namespace(node)
        ));
    }

    /// Listens on `address` in the server's namespace.
    pub(crate) fn listen(&self, address: &str) -> TcpListener {
        let address: SocketAddr = address.parse().unwrap();
        self.inside("server", move || TcpListener::bind(address).unwrap())
    }

    /// Runs `task` on a thread in the namespace of `node`, with all capabilities dropped.
    pub(crate) fn inside<T: Send + 'static>(
        &self,
        node: &str,
        task: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let file = File::open(format!("/run/netns/{}", self.namespace(node))).unwrap();
        let thread = std::thread::spawn(move || {
            let network = Some(LinkNameSpaceType::Network);
            move_into_link_name_space(file.as_fd(), network).unwrap();
            let none = CapabilitySet::empty();
            let sets = CapabilitySets {
                effective: none,
                permitted: none,
                inheritable: none,
            };
            set_capabilities(None, sets).unwrap();
            task()
        });
        thread.join().unwrap()
    }

    fn namespace(&self, node: &str) -> String {
        format!("{}{node}", self.name)
    }

    fn run_checked(&self, command: &str) {
        assert!(self.run(command), "{command}");
    }

    fn run(&self, command: &str) -> bool {
        let mut words = command.split(' ');
        let mut command = Command::new(words.next().unwrap());
        command
            .args(words)
            .output()
            .is_ok_and(|it| it.status.success())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for node in ["host", "near", "far", "server"] {
            self.run(&format!("ip netns del {}", self.namespace(node)));
        }
    }
}
