//! `tests/probe/tls/certificates.rs` compares more chains with the real clients.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, GeneralSubtree, IsCa, KeyPair,
    NameConstraints,
};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};

use super::*;
use crate::keys::certified_key;

/// 2030-01-01
const NOW: u64 = 1_893_456_000;

fn fixture(pem: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
}

fn version_1() -> CertificateDer<'static> {
    fixture(include_str!("../../fixtures/version_1.pem"))
}

fn fixture_ca() -> CertificateDer<'static> {
    fixture(include_str!("../../fixtures/ca.pem"))
}

fn check(
    leaf: &CertificateDer<'_>,
    ca: &CertificateDer<'_>,
    (host, client): (Option<&ServerName<'_>>, Client),
    now: u64,
) -> Result<Verified, Error> {
    let chain = Chain {
        sent: &Sent::parse(leaf, &[])?,
        host,
        now: UnixTime::since_unix_epoch(Duration::from_secs(now)),
        client,
    };
    verify(
        chain,
        &Trusted::default().with(vec![ca.clone().into_owned()]),
    )
}

fn name(host: &'static str) -> ServerName<'static> {
    host.try_into().unwrap()
}

fn ca(permitted: Option<&str>) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.name_constraints = permitted.map(|domain| NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName(domain.to_owned())],
        excluded_subtrees: Vec::new(),
    });
    CertifiedIssuer::self_signed(
        params,
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
    )
    .unwrap()
}

fn leaf(ca: &CertifiedIssuer<'_, KeyPair>, common: &str, more: &[&str]) -> CertificateDer<'static> {
    let more: Vec<String> = more.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(more).unwrap();
    params.distinguished_name.push(DnType::CommonName, common);
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    params.signed_by(&key, ca).unwrap().into()
}

#[test]
fn version_1_is_valid_only_for_its_name_period_and_issuer() {
    let (localhost, other) = (name("localhost"), name("other.example"));
    let (leaf, issuer, host) = (version_1(), fixture_ca(), (Some(&localhost), Client::Https));
    let deviations = check(&leaf, &issuer, host, NOW)
        .unwrap()
        .remarks
        .deviations
        .concat();
    assert!(deviations.contains("version 1") && deviations.contains("common name"));
    assert!(check(&leaf, &issuer, (None, Client::Https), NOW).is_ok());
    assert!(check(&leaf, &issuer, (Some(&other), Client::Https), NOW).is_err());
    assert!(check(&leaf, &issuer, host, NOW / 2).is_err());
    assert!(check(&leaf, &issuer, host, NOW * 4).is_err());
    assert!(check(&leaf, ca(None).der(), host, NOW).is_err());
}

/// The tags of the certificate's outer elements are not signed, so this starts after them.
#[test]
fn no_byte_of_a_certificate_can_be_changed() {
    let (leaf, issuer) = (version_1(), fixture_ca());
    for index in 1..leaf.len() {
        let mut changed = leaf.to_vec();
        changed[index] ^= 0x10;
        let result = check(&changed.into(), &issuer, (None, Client::Https), NOW);
        assert!(result.is_err(), "byte {index}");
    }
}

/// RFC 6125 §6.4.3 and §6.4.4, and "SSL Support" in the manual of libpq.
#[test]
fn common_name_counts_only_without_other_names_of_its_kind() {
    let ca = ca(None);
    for (common, more, host, for_https, for_libpq) in [
        ("a.example", &[][..], "a.example", true, true),
        ("a.example", &["192.0.2.1"], "a.example", true, true),
        ("a.example", &["b.example"], "a.example", false, false),
        ("*.a.example", &[], "b.a.example", true, true),
        ("*.a.example", &[], "c.b.a.example", false, false),
        ("*.a.example", &[], "a.example", false, false),
        ("a.example\0.b.example", &[], "a.example", false, false),
        ("192.0.2.1", &[], "192.0.2.1", false, true),
        ("192.0.2.1", &[], "192.0.2.2", false, false),
        ("192.0.2.1", &["192.0.2.2"], "192.0.2.1", false, false),
    ] {
        let (leaf, name) = (leaf(&ca, common, more), name(host));
        let hosts = [(Some(&name), Client::Https), (Some(&name), Client::Libpq)];
        let accepted = hosts.map(|host| check(&leaf, ca.der(), host, NOW).is_ok());
        assert_eq!(accepted, [for_https, for_libpq], "{common} {more:?} {host}");
    }
}

#[test]
fn name_constraints_apply_to_the_common_name() {
    let ca = ca(Some("a.example"));
    for (host, is_valid) in [("mcp.a.example", true), ("mcp.b.example", false)] {
        let result = check(
            &leaf(&ca, host, &[]),
            ca.der(),
            (Some(&name(host)), Client::Https),
            NOW,
        );
        assert_eq!(result.is_ok(), is_valid, "{host}");
    }
}

#[test]
fn the_root_must_be_a_valid_ca_and_its_expiry_counts() {
    let run = |is_ca, now| {
        let mut params = CertificateParams::default();
        (params.is_ca, params.not_after) = (is_ca, rcgen::date_time_ymd(2030, 1, 1));
        let root = CertifiedIssuer::self_signed(
            params,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        )
        .unwrap();
        let result = check(
            &leaf(&root, "a", &["a.example"]),
            root.der(),
            (None, Client::Https),
            now,
        );
        result.map_err(|it| crate::rejection::Rejection::of(&it).unwrap().kind)
    };
    let verified = run(IsCa::Ca(BasicConstraints::Unconstrained), NOW - 9).unwrap();
    assert_eq!(u64::try_from(verified.not_after), Ok(NOW));
    assert_eq!(
        verified.remarks.missing,
        ["authorityKeyIdentifier", "keyUsage in a CA"]
    );
    assert_eq!(
        run(IsCa::Ca(BasicConstraints::Unconstrained), NOW + 1).unwrap_err(),
        RootExpired
    );
    assert_eq!(run(IsCa::ExplicitNoCa, NOW - 9).unwrap_err(), Invalid);
}

#[test]
fn version_1_is_presented_unchanged_and_only_with_its_key() {
    let key = PrivateKeyDer::from_pem_slice(include_bytes!("../../fixtures/version_1.key"));
    let certified = certified_key(vec![version_1()], key.unwrap(), &default_provider());
    assert_eq!(certified.unwrap().cert, [version_1()]);
    let other = PrivateKeyDer::Pkcs8(
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .unwrap()
            .serialize_der()
            .into(),
    );
    let error = certified_key(vec![version_1()], other, &default_provider()).unwrap_err();
    assert!(matches!(error, Error::InconsistentKeys(_)), "{error}");
}
