use std::time::Duration;

use model::report::CertificateFault as Fault;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::client::danger::ServerCertVerifier as _;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::*;
use crate::trust::Trust;
use crate::verify::Recorder;

/// 2030-01-01
const NEW_YEAR: i64 = 1_893_456_000;
const HOST: &str = "mcp.example";

type Ca = CertifiedIssuer<'static, KeyPair>;
type Years = (i32, i32);

const LONG: Years = (2020, 2040);

fn params(name: &str, (first, end): Years) -> CertificateParams {
    let mut params = CertificateParams::new([HOST.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = rcgen::date_time_ymd(first, 1, 1);
    params.not_after = rcgen::date_time_ymd(end, 1, 1);
    if name != HOST {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    params
}

struct Server {
    root: CertificateDer<'static>,
    chain: Vec<CertificateDer<'static>>,
}

/// Creates a leaf, an intermediate and a root that are valid in these years.
fn server([leaf, intermediate, root]: [Years; 3]) -> Server {
    let key = || KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let root = Ca::self_signed(params("root", root), key()).unwrap();
    let issuer = Ca::signed_by(params("issuer", intermediate), key(), &root).unwrap();
    let leaf = params(HOST, leaf).signed_by(&key(), &issuer).unwrap();
    Server {
        root: root.der().clone(),
        chain: vec![leaf.into(), issuer.der().clone()],
    }
}

fn system() -> Trust {
    Trust::new(default_provider().signature_verification_algorithms)
}

fn verify(trust: &Trust, chain: &[CertificateDer<'_>], host: &str, at: i64) -> Arc<Verification> {
    let recorder = Recorder::new(Arc::new(trust.clone()), crate::Hello::Node, None);
    let at = UnixTime::since_unix_epoch(Duration::from_secs(at.unsigned_abs()));
    let name = host.try_into().unwrap();
    let result = recorder.verify_server_cert(&chain[0], &chain[1..], &name, &[], at);
    let seen = recorder.seen();
    assert_eq!(result.is_ok(), seen.faults.is_empty());
    seen
}

#[test]
fn a_result_is_reused_for_thirty_minutes_even_with_a_new_copy_of_the_roots() {
    let (system, Server { root, chain }) = (system(), server([LONG; 3]));
    let at = |time| verify(&system.with(vec![root.clone()]), &chain, HOST, time);
    let first = at(NEW_YEAR);
    assert_eq!(first.faults, []);
    assert!(Arc::ptr_eq(&first, &at(NEW_YEAR + 1799)));
    assert!(!Arc::ptr_eq(&first, &at(NEW_YEAR + 1800)));
}

#[test]
fn a_cached_chain_fails_outside_the_dates_of_each_certificate() {
    // A built-in CA has no dates.
    for (position, is_built_in) in [(0, false), (1, false), (2, false), (0, true), (1, true)] {
        // In the second case, the clock is set back.
        for (years, step) in [((2020, 2030), 1), ((2030, 2040), -1)] {
            let mut all = [LONG; 3];
            all[position] = years;
            let Server { root, chain } = server(all);
            let trust = if is_built_in {
                system().built_in(root)
            } else {
                system().with(vec![root])
            };
            let is_valid = |time| verify(&trust, &chain, HOST, time).faults.is_empty();
            assert!(is_valid(NEW_YEAR - step), "{all:?}");
            assert!(!is_valid(NEW_YEAR + step), "{all:?}");
        }
    }
}

#[test]
fn a_cached_chain_fails_for_another_name_other_roots_or_without_its_intermediate() {
    let (system, Server { root, chain }) = (system(), server([LONG; 3]));
    let (trust, other) = (system.with(vec![root]), server([LONG; 3]));
    assert_eq!(verify(&trust, &chain, HOST, NEW_YEAR).faults, []);
    assert_eq!(
        verify(&trust, &chain, "other.example", NEW_YEAR).faults,
        [Fault::WrongName]
    );
    for (trust, chain) in [
        (&system, &chain[..]),
        (&system.with(vec![other.root]), &chain),
        (&trust, &chain[..1]),
        (&trust, &[chain[0].clone(), other.chain[1].clone()]),
    ] {
        assert_ne!(verify(trust, chain, HOST, NEW_YEAR).faults, []);
    }
}

#[test]
fn the_size_of_an_entry_includes_its_names() {
    let Server { root, chain } = server([LONG; 3]);
    let mut seen = Verification::clone(&verify(&system().with(vec![root]), &chain, HOST, NEW_YEAR));
    seen.chain[0].names = vec!["n".repeat(100); 10];
    let cache = ChainCache::default();
    cache.insert(Digest::EMPTY, seen.into(), 0..1);
    assert!(cache.entries.lock().bytes > ENTRY_BYTES + 1000);
}

#[test]
fn a_digest_depends_on_the_boundaries_of_its_parts() {
    let of = |parts: [&str; 2]| Digest::EMPTY.with(parts.map(str::as_bytes));
    assert_ne!(of(["ab", "c"]), of(["a", "bc"]));
}

#[test]
fn a_full_cache_keeps_its_size_and_still_serves_part_of_a_cycle() {
    let cache = ChainCache {
        max_bytes: 1000 * ENTRY_BYTES,
        ..ChainCache::default()
    };
    let keys = Vec::from_iter((0..1200_u32).map(|n| Digest::EMPTY.with([&n.to_be_bytes()[..]])));
    let mut hits = 0;
    for key in keys.iter().chain(&keys) {
        match cache.get(*key, 0) {
            Some(_) => hits += 1,
            None => cache.insert(*key, Arc::default(), 0..1),
        }
    }
    assert_eq!(cache.entries.lock().by_key.len(), 1000);
    assert!((400..=1000).contains(&hits), "{hits}");
}
