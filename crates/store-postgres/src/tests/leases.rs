//! Leases, fencing and the channels that watch other replicas.

use store::{EvidenceKey, History as _, Kind, Transaction};
use window::Level;

use super::*;
use crate::{ClusterView, Incarnation, LEADER_LEASE, Renewal};

const TTL: Duration = Duration::from_secs(600);

async fn renew(store: &PostgresStore, me: Incarnation, ttl: Duration) -> ClusterView {
    match store.renew(me, ttl).await.unwrap() {
        Renewal::Renewed(view) => view,
        Renewal::Evicted => panic!("{me:?} is evicted"),
    }
}

async fn join(store: &PostgresStore, name: &str) -> Incarnation {
    let me = store.join(name, name.into()).await.unwrap();
    renew(store, me, TTL).await;
    me
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_replica_keeps_its_leases_until_it_is_evicted() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let store = open(&server).await;
    let (a, b) = (join(&store, "a").await, join(&store, "b").await);
    let held = store.claim(a, &[1, 2, LEADER_LEASE]).await.unwrap();
    assert_eq!(held.len(), 3);
    assert_eq!(
        store.claim(a, &[1, 2, LEADER_LEASE]).await.unwrap(),
        held,
        "a retry"
    );
    assert_eq!(store.claim(b, &[1]).await, Ok(Vec::new()));

    assert!(
        renew(&store, a, Duration::ZERO).await.replicas[0]
            .time_left
            .is_zero()
    );
    assert_eq!(
        store.claim(b, &[9]).await.unwrap().len(),
        1,
        "evicts nobody"
    );
    store.set_draining(b, true).await.unwrap();
    let view = renew(&store, a, TTL).await;
    let replicas: Vec<_> = view
        .replicas
        .iter()
        .map(|r| (r.incarnation, &r.info[..], r.is_draining))
        .collect();
    assert_eq!(replicas, [(a, &b"a"[..], false), (b, &b"b"[..], true)]);
    assert!(view.replicas[0].time_left > TTL / 2);
    assert_eq!(
        (
            view.leases.len(),
            view.leases[1].owner,
            view.leases[1].fence
        ),
        (257, Some(a), held[0].1)
    );

    renew(&store, a, Duration::ZERO).await;
    assert!(store.claim(b, &[1]).await.unwrap()[0].1 > held[0].1);
    assert_eq!(store.renew(a, TTL).await, Ok(Renewal::Evicted));
    assert_eq!(store.claim(a, &[2]).await, Ok(Vec::new()));
    let unclaimed = renew(&store, b, TTL).await.leases[2];
    assert!(unclaimed.owner.is_none() && unclaimed.fence > held[1].1);

    let restarted = join(&store, "b").await;
    assert_eq!(store.renew(b, TTL).await, Ok(Renewal::Evicted));
    assert_eq!(store.claim(restarted, &[1, 9]).await.unwrap().len(), 2);
    store.leave(restarted).await.unwrap();
    let view = renew(&store, join(&store, "c").await, TTL).await;
    assert!(view.replicas.len() == 1 && view.leases.iter().all(|lease| lease.owner.is_none()));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_claims_give_each_lease_one_owner() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let store = open(&server).await;
    let all = Vec::from_iter(0..=LEADER_LEASE);
    let (a, b, c) = (
        join(&store, "a").await,
        join(&store, "b").await,
        join(&store, "c").await,
    );
    for _ in 0..10 {
        let crashed = join(&store, "crashed").await;
        assert_eq!(store.claim(crashed, &all).await.unwrap().len(), all.len());
        renew(&store, crashed, Duration::ZERO).await;
        let claims = tokio::try_join!(
            store.claim(a, &all[..200]),
            store.claim(b, &all[100..]),
            store.claim(c, &all)
        );
        let (of_a, of_b, _) = claims.unwrap();
        let of_c = store.claim(c, &all).await.unwrap();
        let mut owned: Vec<u16> = [of_a, of_b, of_c]
            .concat()
            .iter()
            .map(|(lease, _)| *lease)
            .collect();
        owned.sort_unstable();
        assert_eq!(owned, all);
        tokio::try_join!(
            store.release(a, &all),
            store.release(b, &all),
            store.release(c, &all)
        )
        .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lane_continues_under_its_next_owner() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let (old, new) = (open_lazy(&server, &server.url()).await, open(&server).await);
    let (a, b) = (join(&old, "a").await, join(&new, "b").await);
    let held = old.claim(a, &[3, 4]).await.unwrap();
    // The database's clock was a day ahead while the first owner wrote.
    old.shared.queue.follow_clock(held[0].1 + 86_400_000_000);
    let first = old.append(held[0].1, batch(3, 0)).await.unwrap();
    old.release(a, &[3]).await.unwrap();
    assert!(*old.durable().borrow() >= first, "releasing flushes");
    let late = old.append(held[0].1, batch(3, 9)).await;
    assert!(matches!(late, Err(StoreError::Fenced { shard: 3, .. })));

    let fence = new.claim(b, &[3]).await.unwrap()[0].1;
    let second = new.append(fence, batch(3, 1)).await.unwrap();
    assert!(second > first);
    new.flush().await.unwrap();
    // This rewrites the old owner's block, which still has its value for lane 3.
    old.append(held[1].1, batch(4, 5)).await.unwrap();
    old.flush().await.unwrap();
    let expected = vec![(3, batch(3, 1).applied), (4, batch(4, 5).applied)];
    assert_eq!(new.applied("agent", 1).await, Ok(expected));
    assert_eq!(stored(&new).await, [0, 1, 5]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fenced_flush_stores_nothing_and_closes_the_store() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let (old, new) = (open_lazy(&server, &server.url()).await, open(&server).await);
    let (lost, retained) = (
        old.take_shard(3).await.unwrap(),
        old.take_shard(4).await.unwrap(),
    );
    let fenced = StoreError::Fenced {
        shard: 3,
        fence: new.take_shard(3).await.unwrap(),
    };
    let first = old.append(lost, batch(3, 0)).await.unwrap();
    // The flush may already have failed.
    let _ = old.append(retained, batch(4, 0)).await;
    assert_eq!(old.flush().await, Err(fenced.clone()));
    assert!(old.durable().has_changed().is_err() && *old.durable().borrow() < first);
    assert_eq!(old.append(retained, batch(4, 1)).await, Err(fenced));
    assert!(stored(&new).await.is_empty());
    assert_eq!(new.applied("agent", 1).await, Ok(Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_write_of_a_fenced_handle_checks_its_lease() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let store = open(&server).await;
    let docs = id("docs");
    let shard = store.take_shard(docs.lane()).await.unwrap();
    let leader = store.fenced_by(LEADER_LEASE, store.take_shard(LEADER_LEASE).await.unwrap());
    leader.put_monitor(&docs, spec()).await.unwrap();
    let fence = store.take_shard(LEADER_LEASE).await.unwrap();
    let through = EvidenceKey {
        hour: 1,
        lane: 1,
        position: 1,
    };
    let errors = [
        leader.put_monitor(&id("new"), spec()).await.err(),
        leader.delete_monitor(&docs).await.err(),
        leader
            .replace(Kind::Token, "t", None, Some(vec![1]))
            .await
            .err(),
        leader
            .commit(Transaction::new().fenced(docs.lane(), shard))
            .await
            .err(),
        leader.ordinal(&docs, "agent").await.err(),
        leader.spool_epoch("agent", 0).await.err(),
        leader.mark_spool("agent", 1, Vec::new()).await.err(),
        leader.take_shard(1).await.err(),
        leader.transition(shard, &docs, 0, Vec::new()).await.err(),
        leader.register_consumer("c", 0).await.err(),
        leader.remove_consumer("c").await.err(),
        leader
            .roll_up(Level::Minute, 0, through, Vec::new())
            .await
            .err(),
        leader.forget_rollups(Level::Minute, 0).await.err(),
        leader.forget_evidence(0).await.err(),
        leader
            .append(shard, batch(docs.lane(), 0))
            .await
            .map(drop)
            .and(leader.flush().await)
            .err(),
    ];
    for (index, error) in errors.into_iter().enumerate() {
        assert_eq!(
            error,
            Some(StoreError::Fenced {
                shard: LEADER_LEASE,
                fence
            }),
            "call {index}"
        );
    }
    assert_eq!(
        leader.monitors().await.unwrap().len(),
        1,
        "reads still work"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_watermark_waits_for_the_slowest_replica() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let (slow, other) = (open_lazy(&server, &server.url()).await, open(&server).await);
    let (a, b) = (join(&slow, "a").await, join(&other, "b").await);
    let watermark = other.with_cluster_watermark().durable();
    let fence = slow.claim(a, &[3]).await.unwrap()[0].1;
    let queued = slow.append(fence, batch(3, 0)).await.unwrap();
    durable(&other, queued).await;
    renew(&other, b, TTL).await;
    assert!((1..queued).contains(&*watermark.borrow()));
    slow.flush().await.unwrap();
    renew(&slow, a, TTL).await;
    renew(&other, b, TTL).await;
    assert!(*watermark.borrow() >= queued);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_watermark_ignores_an_expired_replica_without_leases() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let store = open(&server).await;
    let (crashed, b) = (join(&store, "a").await, join(&store, "b").await);
    renew(&store, crashed, Duration::ZERO).await;
    let fence = store.claim(b, &[3]).await.unwrap()[0].1;
    let position = store.append(fence, batch(3, 0)).await.unwrap();
    store.flush().await.unwrap();
    assert_eq!(renew(&store, b, TTL).await.replicas.len(), 2);
    assert!(*store.with_cluster_watermark().durable().borrow() >= position);
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_the_writes_of_other_replicas() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    check_watches(&open(&server).await, &open(&server).await).await;
}

pub(super) async fn check_watches(writer: &PostgresStore, reader: &PostgresStore) {
    let (mut trust, mut cluster) = (reader.trust_changes(), reader.cluster_changes());
    eventually(trust.wait_for(|changes| *changes > 0))
        .await
        .unwrap();
    cluster.mark_unchanged();
    for kind in [Kind::Agent, Kind::Authority] {
        writer
            .replace(kind, "a", None, Some(vec![1]))
            .await
            .unwrap();
        eventually(trust.changed()).await.unwrap();
    }
    writer
        .replace(Kind::Token, "a", None, Some(vec![1]))
        .await
        .unwrap();
    let me = join(writer, "a").await;
    eventually(cluster.changed()).await.unwrap();
    let docs = id("docs");
    let fence = writer.claim(me, &[docs.lane()]).await.unwrap()[0].1;
    eventually(cluster.changed()).await.unwrap();
    writer.put_monitor(&docs, spec()).await.unwrap();
    assert_eq!(writer.transition(fence, &docs, 0, vec![1]).await, Ok(true));
    let head = *writer.feed_head().borrow();
    eventually(reader.feed_head().wait_for(|seen| *seen == head))
        .await
        .unwrap();
    writer.set_draining(me, true).await.unwrap();
    eventually(cluster.changed()).await.unwrap();
    writer.release(me, &[docs.lane()]).await.unwrap();
    eventually(cluster.changed()).await.unwrap();
    writer.leave(me).await.unwrap();
    eventually(cluster.changed()).await.unwrap();
    assert!(!trust.has_changed().unwrap(), "other writes do not count");
}
