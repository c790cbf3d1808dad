//! Metrics for the network paths between agents. Each agent has only a few peers.

use rpc::v1::PeerPath;

use super::Result;
use super::control_plane::ControlValues;
use super::sink::{Kind, Sink};

type Gauge = (&'static str, &'static str, fn(&PeerPath) -> Option<f64>);

const GAUGES: [Gauge; 4] = [
    (
        "parallax_peer_connected",
        "1 while the agent is connected to the peer agent, 0 otherwise.",
        |path| Some(f64::from(u8::from(path.connected))),
    ),
    (
        "parallax_peer_rtt_seconds",
        "Median round-trip time from the agent to the peer agent over the last five minutes.",
        |path| (path.rtt_us > 0).then(|| f64::from(path.rtt_us) / 1e6),
    ),
    (
        "parallax_peer_jitter_seconds",
        "Variation of the round-trip time from the agent to the peer agent.",
        |path| (path.rtt_us > 0).then(|| f64::from(path.jitter_us) / 1e6),
    ),
    (
        "parallax_peer_loss_ratio",
        "Fraction of the agent's pings that the peer agent did not answer in the last five minutes.",
        |path| {
            let lost = f64::from(path.lost.min(path.judged));
            (path.judged > 0).then(|| lost / f64::from(path.judged))
        },
    ),
];

impl ControlValues {
    pub(super) fn peers(&self, out: &mut dyn Sink) -> Result {
        for (name, help, value) in GAUGES {
            out.family(Kind::Gauge, name, help)?;
            for path in &self.peers {
                if let Some(value) = value(&path.measurement) {
                    let labels = [
                        ("agent", path.agent.agent.as_str()),
                        ("region", path.agent.region.as_str()),
                        ("peer", path.peer.agent.as_str()),
                        ("peer_region", path.peer.region.as_str()),
                    ];
                    out.float(&labels, value)?;
                }
            }
        }
        Ok(())
    }
}
