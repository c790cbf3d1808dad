use super::*;
use rpc::v1::record::Kind;
use serde_json::{Value, json};
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

fn listing(names: &[&str]) -> Listing {
    Listing::Whole {
        tools: names.iter().map(|name| json!({ "name": name })).collect(),
        instructions: None,
    }
}

fn seen(generation: u64) -> v1::SurfaceSeen {
    v1::SurfaceSeen {
        monitor_id: "docs".into(),
        generation,
        ..Default::default()
    }
}

/// Simulates a probe that returns `listing`. Returns the records to upload.
async fn probe(tool_lists: &mut ToolLists, listing: Listing, at: Instant) -> Vec<Kind> {
    let change = tool_lists.comparer("docs").compare(Some(listing)).await;
    let records = tool_lists.handle_compared(seen(1), change.unwrap(), at);
    records.into_iter().map(|r| r.kind.unwrap()).collect()
}

fn only_report(kinds: &[Kind]) -> &v1::SurfaceSeen {
    match kinds {
        [Kind::SurfaceSeen(seen)] => seen,
        kinds => panic!("{kinds:?}"),
    }
}

fn request(fingerprint: &[u8]) -> v1::SurfaceRequest {
    v1::SurfaceRequest {
        monitor_id: "docs".into(),
        fingerprint: fingerprint.to_owned(),
    }
}

/// Joins the parts of an uploaded list.
fn reassemble(kinds: impl IntoIterator<Item = Kind>) -> Vec<u8> {
    let mut compressed = Vec::new();
    for (n, kind) in (0..).zip(kinds) {
        let Kind::SurfacePart(part) = kind else {
            panic!("{kind:?}");
        };
        assert!(part.part == n && part.data.len() <= limits::SURFACE_PART_BYTES);
        compressed.extend(part.data);
    }
    compressed
}

#[tokio::test]
async fn small_list_does_not_wait_for_the_conversion_of_large_ones() {
    let _busy = CONVERSIONS.acquire_many(2).await.unwrap();
    let is_converted = |name: &str| {
        let comparer = ToolLists::default().comparer("docs");
        let change = pin!(comparer.compare(Some(listing(&[name]))));
        let change = change.poll(&mut Context::from_waker(Waker::noop()));
        matches!(change, Poll::Ready(Some(ListChange::Changed(_, Ok(_)))))
    };
    assert!(is_converted("search"));
    assert!(!is_converted(&"x".repeat(32 * 1024)));
}

#[tokio::test]
async fn list_is_reported_initially_on_change_and_hourly() {
    let mut tool_lists = ToolLists::default();
    let (at, second) = (now(), Duration::from_secs(1));
    let first = probe(&mut tool_lists, listing(&["a", "b"]), at).await;
    let expected = Surface::new(&[json!({ "name": "a" }), json!({ "name": "b" })], None).unwrap();
    let fingerprint = contract::digest_of(expected.fingerprint()).unwrap();
    assert_eq!(only_report(&first).fingerprint, fingerprint);
    assert_eq!(
        (only_report(&first).tools, only_report(&first).is_sendable),
        (2, true)
    );

    let again = tool_lists
        .comparer("docs")
        .compare(Some(listing(&["a", "b"])));
    assert!(matches!(again.await, Some(ListChange::Unchanged)));
    assert_eq!(
        probe(&mut tool_lists, listing(&["a", "b"]), at + second).await,
        []
    );
    // A different order changes the raw hash but not the fingerprint.
    assert_eq!(
        probe(&mut tool_lists, listing(&["b", "a"]), at + second).await,
        []
    );
    let changed = probe(&mut tool_lists, listing(&["a"]), at + 2 * second).await;
    assert_ne!(only_report(&changed).fingerprint, fingerprint);
    let later = at + 2 * second + limits::SURFACE_AGAIN;
    assert_eq!(
        probe(&mut tool_lists, listing(&["a"]), later - second).await,
        []
    );
    let again = probe(&mut tool_lists, listing(&["a"]), later).await;
    assert_eq!(
        only_report(&again).fingerprint,
        only_report(&changed).fingerprint
    );
    assert_eq!(only_report(&again).tools, 1);
    tool_lists.handle_opened();
    let repeated = probe(&mut tool_lists, listing(&["a"]), later).await;
    assert_eq!(
        only_report(&repeated).fingerprint,
        only_report(&changed).fingerprint
    );
    // A probe without a list produces no comparison.
    assert!(tool_lists.comparer("docs").compare(None).await.is_none());
}

#[tokio::test]
async fn new_generation_or_credential_is_reported() {
    let mut tool_lists = ToolLists::default();
    probe(&mut tool_lists, listing(&["a"]), now()).await;
    let records = tool_lists.handle_compared(seen(2), ListChange::Unchanged, now());
    assert_eq!(records.len(), 1);
    let with_key = v1::SurfaceSeen {
        credential: "authorization".into(),
        ..seen(2)
    };
    let records = tool_lists.handle_compared(with_key, ListChange::Unchanged, now());
    assert_eq!(records.len(), 1);
}

#[tokio::test]
async fn requested_list_is_uploaded_from_the_cache_or_after_the_next_probe() {
    let mut tool_lists = ToolLists::default();
    let first = probe(&mut tool_lists, listing(&["a"]), now()).await;
    let fingerprint = only_report(&first).fingerprint.clone();
    let parts = tool_lists.handle_request(request(&fingerprint));
    let compressed = reassemble(parts.into_iter().map(|record| record.kind.unwrap()));
    let surface = Surface::unpack(&compressed).unwrap();
    assert_eq!(
        contract::digest_of(surface.fingerprint()).unwrap(),
        fingerprint
    );

    tool_lists.cache = Cache::default();
    assert_eq!(tool_lists.handle_request(request(&fingerprint)), []);
    let next = probe(&mut tool_lists, listing(&["a"]), now()).await;
    assert_eq!(reassemble(next), compressed);
    assert_eq!(probe(&mut tool_lists, listing(&["a"]), now()).await, []);
    assert_eq!(
        tool_lists.handle_request(request(&[7; 32])),
        [],
        "never seen"
    );
    tool_lists.remove("docs");
    assert_eq!(tool_lists.handle_request(request(&fingerprint)), []);
}

/// Returns pseudo-random hexadecimal text, which compresses poorly.
fn noise(bytes: usize) -> String {
    let mut state = 1_u64;
    let mut text = String::new();
    while text.len() < bytes {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        text.push_str(&format!("{state:016x}"));
    }
    text
}

fn listing_of(tools: Vec<Value>) -> Listing {
    Listing::Whole {
        tools,
        instructions: None,
    }
}

#[tokio::test]
async fn oversized_list_is_reported_but_not_cached() {
    let mut tool_lists = ToolLists::default();
    let large = noise(3 * limits::MAX_SURFACE_BYTES);
    let large = listing_of(vec![json!({ "name": "a", "description": large })]);
    let found = probe(&mut tool_lists, large, now()).await;
    let found = only_report(&found).clone();
    assert!(!found.is_sendable && found.fingerprint.len() == 32);
    assert_eq!(tool_lists.handle_request(request(&found.fingerprint)), []);
    assert!(tool_lists.cache.lists.is_empty());

    let found = probe(&mut tool_lists, Listing::TooLarge, now()).await;
    assert_eq!(only_report(&found).unfit, "too_large");
    assert!(only_report(&found).fingerprint.is_empty());
    assert_eq!(probe(&mut tool_lists, Listing::TooLarge, now()).await, []);
    let found = probe(&mut tool_lists, listing_of(vec![json!({})]), now()).await;
    assert_eq!(only_report(&found).unfit, "nameless");
}

#[tokio::test]
async fn cache_is_bounded_and_the_largest_list_fits_into_a_frame() {
    use prost::Message as _;
    let mut tool_lists = ToolLists::default();
    for n in 0..20 {
        let text = noise(limits::MAX_SURFACE_BYTES / 2 + n);
        let listing = listing_of(vec![json!({ "name": "a", "description": text })]);
        let name = format!("m{n}");
        let change = tool_lists.comparer(&name).compare(Some(listing)).await;
        let seen = v1::SurfaceSeen {
            monitor_id: name,
            ..seen(1)
        };
        tool_lists.handle_compared(seen, change.unwrap(), now());
    }
    let lists = &tool_lists.cache.lists;
    let cached_bytes: usize = lists.values().map(|compressed| compressed.len()).sum();
    assert!(cached_bytes <= cache::MAX_CACHE_BYTES && lists.len() > 1);
    let monitor = "m".repeat(64);
    let records: Vec<_> = parts(&monitor, &[1; 32], &[0; limits::MAX_SURFACE_BYTES]).collect();
    let slice = records.iter().take(limits::SLICE_RECORDS);
    let bytes: usize = slice.map(|record| record.encoded_len() + 8).sum();
    assert!(limits::FRAME_BYTES + bytes <= limits::MAX_FRAME_BYTES);
}
