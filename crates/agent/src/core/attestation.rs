//! Drives the self-test, and spools an attestation for each failed probe.

use std::time::Instant;

use super::{Core, now};
use crate::health::CanaryResult;

impl Core {
    /// Starts the self-test rounds that are due and records the results of finished ones.
    pub(super) fn run_self_test(&mut self, at: Instant) {
        self.health
            .self_test
            .set_offline(!self.stream.is_open(), at);
        let families = &mut self.address_checks.scheduler.families;
        self.health.handle_timeout(families, at);
        while let Some((lane, record)) = self
            .health
            .poll_attestation(&self.memory.other_monitors, at)
        {
            // Attestations are spooled like any other record, so they survive a link outage.
            self.spool(lane, record, true);
        }
        self.health.store_canaries(self.persistence.disk());
        if self.health.poll_change() {
            self.send_heartbeat(at);
        }
    }

    pub(super) fn handle_canary_result(&mut self, result: CanaryResult) {
        let families = &mut self.address_checks.scheduler.families;
        if self.health.handle_canary_result(result, families, now()) {
            // The coordinator warns about unreachable canaries, so report them at once.
            self.send_heartbeat(now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::canary::tests::server;
    use crate::canary::{self, Lookup};
    use crate::config::Config;
    use crate::core::Inbox;
    use crate::core::tests::{closed, config, core, schedule, spooled};
    use crate::disk::{Disk, DiskEvent};
    use crate::link::LinkEvent;
    use crate::self_test::Failure;
    use delivery::Span;
    use model::Report;
    use rpc::v1;
    use rpc::v1::record::Kind;
    use std::path::{Path, PathBuf};
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::sync::mpsc;

    fn attestation(core: &Core) -> Option<v1::Attestation> {
        spooled(core).into_iter().find_map(|kind| match kind {
            Kind::Attestation(attestation) => Some(attestation),
            Kind::Outcome(_)
            | Kind::Window(_)
            | Kind::Gap(_)
            | Kind::Missed(_)
            | Kind::SurfaceSeen(_)
            | Kind::SurfacePart(_) => None,
        })
    }

    /// Returns a core that is probing a closed port. Its first canary is unreachable and its second
    /// is reachable.
    async fn core_with_failing_probe(folder: &Path, state_dir: Option<PathBuf>) -> (Core, Inbox) {
        let (address, certificate) = server().await;
        let root = folder.join("root.pem");
        std::fs::write(&root, certificate).unwrap();
        let closed_address = closed();
        let closed_address = closed_address
            .trim_start_matches("http://")
            .trim_end_matches("/mcp");
        let (mut core, inbox) = core(Config {
            extra_roots: vec![root],
            canaries: vec![closed_address.to_owned(), address],
            state_dir,
            ..config()
        });
        schedule(&mut core, &closed(), &["docs"]);
        core.handle_link(LinkEvent::Confirm(v1::ConfirmationRequest {
            confirmation_id: "c-1".into(),
            monitor_id: "docs".into(),
            generation: 3,
            ..Default::default()
        }));
        (core, inbox)
    }

    fn assert_attestation(attestation: &v1::Attestation) {
        assert_eq!(
            (attestation.canaries_asked, attestation.canaries_ok),
            (0b10, 0b10)
        );
        assert_eq!(
            (attestation.of_seq, &attestation.monitor_id[..]),
            (0, "docs")
        );
    }

    #[tokio::test]
    async fn failure_is_attested_while_the_link_is_down() {
        let folder = tempfile::tempdir().unwrap();
        let (mut core, mut inbox) = core_with_failing_probe(folder.path(), None).await;
        let work = async {
            loop {
                core.handle_time();
                if attestation(&core).is_some() {
                    return;
                }
                let wake = core.poll_timeout();
                core.handle_next_event(&mut inbox, wake).await;
            }
        };
        let in_time = tokio::time::timeout(canary::TIMEOUT * 5, work).await;
        in_time.unwrap();
        assert_attestation(&attestation(&core).unwrap());
    }

    /// Shutdown waits for the self-test round of a failure, and stores which canaries were
    /// reachable for the next start.
    #[tokio::test]
    async fn failure_before_shutdown_is_attested() {
        let folder = tempfile::tempdir().unwrap();
        let state_dir = folder.path().join("state");
        let (mut core, mut inbox) =
            core_with_failing_probe(folder.path(), Some(state_dir.clone())).await;
        let done = core.probes.join_next().await.unwrap();
        core.handle_done(done);
        core.drain(&mut inbox).await;
        let address = core.config.canaries[1].clone();
        core.close(inbox).await;

        let (sender, mut events) = mpsc::channel(64);
        let (disk, state) = Disk::open(&state_dir, sender).unwrap();
        let stored: Vec<&String> = state.canaries.keys().collect();
        assert_eq!(stored, [&address]);
        disk.load((1, 1), 5, Span { first: 1, end: 2 });
        let Some(DiskEvent::Loaded { records, .. }) = events.recv().await else {
            panic!("expected loaded records");
        };
        match records[0].1.kind.as_ref().unwrap() {
            Kind::Attestation(attestation) => assert_attestation(attestation),
            Kind::Outcome(_)
            | Kind::Window(_)
            | Kind::Gap(_)
            | Kind::Missed(_)
            | Kind::SurfaceSeen(_)
            | Kind::SurfacePart(_) => {
                panic!("{records:?}")
            }
        }
    }

    /// Starts a name server that resolves every name to 127.0.0.1 after a delay.
    async fn resolver(delay: Duration) -> std::net::SocketAddr {
        let socket = Arc::new(tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap());
        let address = socket.local_addr().unwrap();
        tokio::spawn(async move {
            let mut query = [0; 512];
            while let Ok((_, client)) = socket.recv_from(&mut query).await {
                let name_end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap();
                let is_ipv4 = query[name_end + 2] == 1;
                let mut reply = query[..name_end + 5].to_vec();
                reply[2..12].copy_from_slice(&[0x81, 0x80, 0, 1, 0, is_ipv4.into(), 0, 0, 0, 0]);
                if is_ipv4 {
                    reply.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 127, 0, 0, 1]);
                }
                let socket = Arc::clone(&socket);
                tokio::spawn(async move {
                    tokio::time::sleep(delay).await;
                    socket.send_to(&reply, client).await
                });
            }
        });
        address
    }

    /// Returns a core whose canary used to work, and whose resolver now takes `seconds`.
    async fn core_with_resolver(seconds: u64) -> (Core, Inbox) {
        let (address, certificate) = server().await;
        let root = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&root, certificate).unwrap();
        let (mut core, inbox) = core(Config {
            extra_roots: vec![root.path().to_owned()],
            canaries: vec![address.replace("127.0.0.1", "canary.test")],
            name_servers: vec![resolver(Duration::from_secs(seconds)).await],
            ..config()
        });
        let lookup = Lookup::Resolved(vec![[127, 0, 0, 1].into()], Duration::ZERO);
        core.health.self_test.handle_lookup(0, 0, lookup, now());
        core.health.self_test.handle_answer(0, 0, true, now());
        (core, inbox)
    }

    async fn run_until(core: &mut Core, inbox: &mut Inbox, is_done: impl Fn(&Core) -> bool) {
        let deadline = now() + Duration::from_secs(30);
        core.handle_time();
        while !is_done(core) {
            assert!(now() < deadline, "{:?}", core.health.self_test);
            let wake = core.poll_timeout();
            core.handle_next_event(inbox, wake).await;
            core.handle_time();
        }
    }

    /// Attests a probe that failed after 5 s. Returns whether the canary counts as reached.
    async fn attests(
        core: &mut Core,
        inbox: &mut Inbox,
        reason: model::Reason,
        dns_ms: u64,
    ) -> bool {
        let report = serde_json::json!({
            "schema_version": 1, "url": "https://a.example/mcp", "started_at": "", "summary": "",
            "outcome": { "kind": "ok" }, "checks": [], "total_us": 5_000_000, "own_us": 0,
            "steps": [{
                "step": "discover", "exchanges": 1, "phases_us": { "dns": dns_ms * 1000 },
                "total_us": 5_000_000, "warm": false,
            }],
        });
        let mut report: Report = serde_json::from_value(report).unwrap();
        report.outcome = model::Outcome::Failed(model::Failure {
            step: model::Step::Discover,
            phase: model::Phase::Dns,
            reason,
        });
        let at = now();
        let failure = Failure {
            monitor: "docs".into(),
            lane: 5,
            seq: 0,
            began: at - core.clock.since_boot(at),
            may_be_resolver_fault: crate::self_test::may_be_resolver_fault(&report),
        };
        core.health.attest_failure(failure, now());
        run_until(core, inbox, |core| attestation(core).is_some()).await;
        let attestation = attestation(core).unwrap();
        assert_eq!(attestation.canaries_asked, 1);
        attestation.canaries_ok == 1
    }

    #[tokio::test]
    async fn slow_resolver_fails_an_attestation_only_if_it_could_explain_the_failure() {
        let cases = [
            (model::Reason::TcpRefused, 3000, true),
            (model::Reason::TlsTimeout, 1500, true),
            (model::Reason::TlsTimeout, 4900, false),
            (model::Reason::DnsTimeout, 5000, false),
        ];
        // Creating a core blocks the thread, which must not use up the timeout of another case's canary.
        let cores = futures_util::future::join_all(cases.map(|_| core_with_resolver(3))).await;
        let runs = cases
            .into_iter()
            .zip(cores)
            .map(|(case, parts)| async move {
                let (reason, dns_ms, expected) = case;
                let (mut core, mut inbox) = parts;
                assert_eq!(
                    attests(&mut core, &mut inbox, reason, dns_ms).await,
                    expected,
                    "{reason}"
                );
                let is_measured =
                    |core: &Core| core.health.self_test.dns_time() >= Some(Duration::from_secs(3));
                assert!(!is_measured(&core), "the attestation waited for DNS");
                run_until(&mut core, &mut inbox, is_measured).await;
                assert!(!core.health.self_test.is_dns_failing());
            });
        futures_util::future::join_all(runs).await;
    }

    #[tokio::test]
    async fn finished_round_with_a_slow_lookup_does_not_confirm_a_dns_timeout() {
        let (mut core, mut inbox) = core_with_resolver(3).await;
        run_until(&mut core, &mut inbox, |core| {
            core.health.self_test.last().is_some()
        })
        .await;
        assert!(!core.health.self_test.last().unwrap().1.is_bad());
        assert!(!attests(&mut core, &mut inbox, model::Reason::DnsTimeout, 5000).await);
    }

    #[tokio::test]
    async fn first_probe_after_the_resolver_became_slow_is_not_slow() {
        let (mut core, _inbox) = core_with_resolver(1).await;
        schedule(
            &mut core,
            &closed().replace("127.0.0.1", "a.test"),
            &["docs"],
        );
        core.start("docs", 1);
        let done = core.probes.join_next().await.unwrap();
        core.handle_done(done);

        let Kind::Outcome(outcome) = &spooled(&core)[0] else {
            panic!("expected an outcome");
        };
        let host = outcome.host.as_ref().unwrap();
        assert!(host.lookup_us >= 1_000_000, "{host:?}");
        assert!(host.canary_lookup_us() >= 1_000_000, "{host:?}");
        assert!(
            outcome.total_us + 1_000_000 <= host.measured_us,
            "{outcome:?}"
        );
    }

    #[tokio::test]
    async fn dead_resolver_fails_the_self_test_although_addresses_were_known() {
        let (mut core, mut inbox) = core_with_resolver(3600).await;
        run_until(&mut core, &mut inbox, |core| {
            core.health.self_test.is_dns_failing()
        })
        .await;
        assert!(core.health.self_test.last().unwrap().1.is_bad());
        assert!(core.health.self_test.addresses(0).is_empty());
    }
}
