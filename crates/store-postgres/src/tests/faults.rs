//! The store while the database, the network or another replica fails.

use futures_util::FutureExt as _;
use store::Kind;

use super::proxy::{Fault, Proxy};
use super::*;
use crate::queue::MAX_QUEUED_BYTES;
use crate::sql::sql;
use crate::{Renewal, testing};

const TTL: Duration = Duration::from_secs(600);

#[tokio::test(flavor = "multi_thread")]
async fn queues_a_bounded_amount_during_a_restart_and_then_resumes() {
    let Some(mut server) = Server::start_or_skip() else {
        return;
    };
    let store = open(&server).await;
    let me = store.join("a", Vec::new()).await.unwrap();
    let fence = store.claim(me, &[3]).await.unwrap()[0].1;
    durable(&store, store.append(fence, batch(3, 0)).await.unwrap()).await;
    server.kill().unwrap();
    assert!(store.renew(me, TTL).await.unwrap_err().is_retryable());
    let mut trust = store.trust_changes();

    let large = |seq| Batch {
        records: vec![(seq, vec![0; MAX_QUEUED_BYTES / 8])],
        ..batch(3, seq)
    };
    let mut positions = Vec::new();
    while let Some(position) = store
        .append(fence, large(positions.len() as u64 + 1))
        .now_or_never()
    {
        positions.push(position.unwrap());
        assert!(positions.len() <= 16, "the queue and the flush are bounded");
    }
    assert!(*store.durable().borrow() < positions[0]);

    server.restart().unwrap();
    durable(&store, *positions.last().unwrap()).await;
    assert_eq!(
        stored(&store).await,
        Vec::from_iter(0..=positions.len() as u64)
    );
    assert!(matches!(
        retry(async || store.renew(me, TTL).await).await,
        Renewal::Renewed(_)
    ));
    eventually(trust.changed()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn stores_a_flush_once_if_the_reply_to_its_commit_is_lost() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let proxy = Proxy::start(server.port()).await;
    let store = open_with(&server, &testing::url(&[proxy.port], "parallax"), options()).await;
    let fence = store.take_shard(3).await.unwrap();
    durable(&store, store.append(fence, batch(3, 0)).await.unwrap()).await;
    proxy.fault.send_replace(Fault::LoseCommitReply);
    let unconfirmed = store.append(fence, batch(3, 1)).await.unwrap();
    wait_for_sql(&server, "SELECT count(*) FROM parallax.evidence", "2").await;
    assert!(*store.durable().borrow() < unconfirmed);
    let last = store.append(fence, batch(3, 2)).await.unwrap();
    proxy.fault.send_replace(Fault::None);
    durable(&store, last).await;
    assert_eq!(stored(&store).await, [0, 1, 2]);
    assert_eq!(
        store.applied("agent", 1).await,
        Ok(vec![(3, batch(3, 2).applied)])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn fails_over_from_a_black_hole_to_a_promoted_standby() {
    let Some(mut primary) = Server::start_or_skip() else {
        return;
    };
    let standby = primary.standby().unwrap();
    let proxy = Proxy::start(primary.port()).await;
    let url = testing::url(&[standby.port(), proxy.port], "parallax");
    let store = open_with(&primary, &url, options()).await;
    let me = store.join("a", Vec::new()).await.unwrap();
    let fence = store.claim(me, &[3]).await.unwrap()[0].1;
    durable(&store, store.append(fence, batch(3, 0)).await.unwrap()).await;

    proxy.fault.send_replace(Fault::BlackHole);
    let queued = store.append(fence, batch(3, 1)).await.unwrap();
    let calls = async { tokio::join!(store.renew(me, TTL), store.entry(Kind::Agent, "a")) };
    let (renewed, read) = eventually(calls).await;
    assert!(renewed.unwrap_err().is_retryable() && read.unwrap_err().is_retryable());
    assert!(*store.durable().borrow() < queued);

    primary.kill().unwrap();
    standby.promote().unwrap();
    durable(&store, queued).await;
    assert_eq!(stored(&store).await, [0, 1]);
    assert!(matches!(
        retry(async || store.renew(me, TTL).await).await,
        Renewal::Renewed(_)
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_transaction_blocks_neither_its_renewal_nor_a_takeover() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let options = Options {
        pool_size: 1,
        ..options()
    };
    let (old, new) = (
        open_with(&server, &server.url(), options).await,
        open(&server).await,
    );
    let a = old.join("a", Vec::new()).await.unwrap();
    let b = new.join("b", Vec::new()).await.unwrap();
    let fence = old.claim(a, &[3]).await.unwrap()[0].1;
    let mut frozen = old.fenced_by(3, fence).begin().await.unwrap();
    let write = sql("INSERT INTO parallax.consumers VALUES ('frozen', 0)");
    frozen.run(vec![write]).await.unwrap();
    assert!(matches!(
        old.renew(a, Duration::ZERO).await,
        Ok(Renewal::Renewed(_))
    ));

    assert_eq!(retry(async || new.claim(b, &[3]).await).await.len(), 1);
    let error = StoreError::from(frozen.commit(Vec::new()).await.unwrap_err());
    assert!(error.is_retryable(), "{error}");
    assert_eq!(new.consumers().await, Ok(Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_freezes_within_a_message_does_not_block_a_takeover() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let proxy = Proxy::start(server.port()).await;
    let old = open_with(&server, &testing::url(&[proxy.port], "parallax"), options()).await;
    let new = open(&server).await;
    let a = old.join("a", Vec::new()).await.unwrap();
    let b = new.join("b", Vec::new()).await.unwrap();
    let leader = old.fenced_by(3, old.claim(a, &[3]).await.unwrap()[0].1);
    old.renew(a, Duration::ZERO).await.unwrap();
    proxy.fault.send_replace(Fault::FreezeLargeRequest);
    tokio::spawn(async move { leader.mark_spool("agent", 1, vec![0; 1 << 20]).await });
    let stuck = "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND wait_event = 'ClientRead' AND backend_xid IS NOT NULL";
    wait_for_sql(&server, stuck, "1").await;
    assert_eq!(retry(async || new.claim(b, &[3]).await).await.len(), 1);
}
