//! `parallax key bootstrap`: generates a new coordinator's keys as Kubernetes Secrets.
//!
//! Manifests cannot contain generated values, because GitOps controllers render them again at each
//! sync. A Job therefore runs this command in the cluster.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use http::StatusCode;
use model::TargetUrl;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use serde_json::{Value, json};

use crate::api::{Error, Options, Request, segment};
use crate::redacting_parser::redacted;
use crate::style;

/// Nothing renews the certificate, so it lasts as long as the mesh's own CA.
const LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// Allows for nodes whose clocks are behind.
const BACKDATED: Duration = Duration::from_secs(24 * 3600);

/// Arguments of `parallax key bootstrap`.
#[derive(Debug, Args)]
#[group(id = "bootstrap")]
pub(super) struct BootstrapArgs {
    /// Name of the Secret for `admin.key` and `secrets.key`
    #[arg(long, value_name = "NAME", required_unless_present = "tls_secret")]
    keys_secret: Option<String>,
    /// Name of the Secret for the API's `tls.crt`, `tls.key` and `ca.crt`
    #[arg(long, value_name = "NAME", requires = "hosts")]
    tls_secret: Option<String>,
    /// Host name or IP address for which the certificate is valid. Repeatable
    #[arg(long = "host", value_name = "HOST", requires = "tls_secret")]
    hosts: Vec<String>,
    /// URL of the Kubernetes API
    #[arg(long, value_name = "URL", default_value = "https://kubernetes.default.svc",
        value_parser = redacted::<TargetUrl>())]
    server: TargetUrl,
    /// Directory with the service account's `token`, `namespace` and `ca.crt`
    #[arg(
        long,
        value_name = "DIR",
        default_value = "/var/run/secrets/kubernetes.io/serviceaccount"
    )]
    service_account: PathBuf,
}

/// Creates each requested Secret unless it exists. An existing Secret is neither read nor changed.
pub(super) async fn run(args: BootstrapArgs) -> Result<(), Error> {
    let read = |name| {
        let path = args.service_account.join(name);
        let origin = format!("--service-account: {}", path.display());
        input::file::secret(&path).map_err(|error| {
            let fix = "run this command in a Pod that mounts a service account token";
            invalid(&origin, format!("{error}; {fix}"))
        })
    };
    let (token, namespace) = (read("token")?, read("namespace")?);
    let mut secrets = Vec::new();
    if let Some(name) = &args.keys_secret {
        secrets.push((name, "Opaque", keys()?));
    }
    if let Some(name) = &args.tls_secret {
        let data = certificate(&args.hosts).map_err(|error| invalid("--host", error))?;
        secrets.push((name, "kubernetes.io/tls", data));
    }
    let ca_file = Some(args.service_account.join("ca.crt")).filter(|path| path.exists());
    let cluster = Options::new(args.server.clone(), None, ca_file);
    let path = format!("/api/v1/namespaces/{}/secrets", segment(&namespace));
    for (name, kind, data) in secrets {
        let request = Request::post(&path).json(&json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": { "name": name, "labels": { "app.kubernetes.io/part-of": "parallax" } },
            "type": kind,
            "stringData": data,
        }));
        let result = match cluster.send_once(&request, Some(&token)).await {
            Ok(_) => "created",
            Err(Error::Refused { status, .. }) if status == StatusCode::CONFLICT => "unchanged",
            Err(error) => return Err(explain(error, &namespace, name)),
        };
        style::eprint(&format!("{result} Secret {namespace}/{name}\n"));
    }
    Ok(())
}

fn invalid(origin: &str, problem: impl ToString) -> Error {
    Error::Key {
        origin: origin.to_owned(),
        problem: problem.to_string(),
    }
}

/// Rewords an error of the API client, whose messages are about the coordinator.
fn explain(error: Error, namespace: &str, name: &str) -> Error {
    let origin = format!("cannot create the Secret {namespace}/{name}");
    if let Error::Refused { status, .. } = &error {
        let fix = "check the name, and that the service account may create Secrets";
        return invalid(&origin, format!("Kubernetes returned {status}; {fix}"));
    }
    if let Error::Unreachable { api, problem } = &error {
        let fix = "check --server, and that network policies allow the connection";
        return invalid(&origin, format!("{api}: {problem}; {fix}"));
    }
    error
}

/// Generates the admin key and the key that encrypts the store.
fn keys() -> Result<Value, Error> {
    let random = || {
        let mut bytes = [0_u8; 32];
        aws_lc_rs::rand::fill(&mut bytes)
            .map_err(|_| invalid("--keys-secret", "the random number generator failed"))?;
        Ok::<_, Error>(hex::encode(bytes))
    };
    Ok(json!({ "admin.key": format!("plxk_file_{}", random()?), "secrets.key": random()? }))
}

/// Generates a certificate for `hosts`. The key of its CA is discarded, so a client that trusts the
/// CA trusts nothing but this certificate.
fn certificate(hosts: &[String]) -> Result<Value, rcgen::Error> {
    let now = telemetry::clock::wall_as_system_time();
    let named = |mut params: CertificateParams, name: &str| {
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_before = (now - BACKDATED).into();
        params.not_after = (now + LIFETIME).into();
        params
    };
    let mut ca = named(CertificateParams::default(), "Parallax API CA");
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let ca_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
    let ca_pem = ca.self_signed(&ca_key)?.pem();

    let mut leaf = named(CertificateParams::new(hosts.to_vec())?, "Parallax API");
    leaf.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    leaf.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
    let pem = leaf.signed_by(&key, &Issuer::new(ca, ca_key))?.pem();
    Ok(json!({ "tls.crt": pem, "tls.key": key.serialize_pem(), "ca.crt": ca_pem }))
}
