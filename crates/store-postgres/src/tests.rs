//! Tests against a real PostgreSQL server, which each test starts for itself.

use std::cell::Cell;
use std::time::Duration;

use tokio::runtime::Handle;

use crate::testing::Server;
use crate::{Options, PostgresStore};

fn options() -> Options {
    Options {
        flush_interval: Duration::from_millis(20),
        ..Options::default()
    }
}

async fn open_with(server: &Server, url: &str, options: Options) -> PostgresStore {
    PostgresStore::connect(&url.parse().unwrap(), &server.key_file(), options)
        .await
        .unwrap()
}

/// Returns a function that opens a store on a new database.
fn fresh_stores(server: &Server) -> impl Fn(usize) -> PostgresStore {
    let count = Cell::new(0);
    move |feed_capacity| {
        let url = server
            .create_database(&format!("db{}", count.replace(count.get() + 1)))
            .unwrap();
        let options = Options {
            feed_capacity,
            ..options()
        };
        tokio::task::block_in_place(|| Handle::current().block_on(open_with(server, &url, options)))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn passes_the_conformance_suite() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let fresh = fresh_stores(&server);
    store::conformance::all(|| fresh(store::DEFAULT_FEED_CAPACITY)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn passes_the_extended_conformance_suite() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    store::conformance::extended(fresh_stores(&server)).await;
}
