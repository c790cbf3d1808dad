//! Orders a certificate from the CA, and asks when to renew it.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use anyhow::Context as _;
use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeType, Error, Identifier, Key,
    NewOrder, Order, OrderStatus, RetryPolicy,
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair, PKCS_ECDSA_P384_SHA384};

use super::Shared;
use super::resolver::Resolver;
use super::schedule::Suggestion;
use super::transport::Transport;

const POLLING: RetryPolicy = RetryPolicy::new()
    .backoff(1.5)
    .timeout(Duration::from_secs(120));

/// Returns a new private key and its certificate chain, as PEM.
pub(super) async fn obtain(
    shared: &Shared,
    transport: &Transport,
    domain: &str,
    replaces: Option<CertificateIdentifier<'static>>,
) -> anyhow::Result<String> {
    let account = account(shared, transport).await?;
    let mut order = new_order(&account, transport, domain, replaces)
        .await
        .context("the CA did not accept the order")?;
    validate(&mut order, &shared.resolver).await.context("validation failed; the name must resolve to this host, and port 443 must reach http-listen or public-listen without a proxy that terminates TLS")?;

    let key = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384)?;
    let mut params = CertificateParams::new([domain.to_owned()])?;
    // A CA rejects a request with the default common name, which is not a name of the order.
    params.distinguished_name = DistinguishedName::new();
    let request = params.serialize_request(&key)?;
    order.finalize_csr(request.der()).await?;

    Ok(key.serialize_pem() + &order.poll_certificate(&POLLING).await?)
}

async fn account(shared: &Shared, transport: &Transport) -> anyhow::Result<Account> {
    let _guard = shared.account_lock.lock().await;
    let key = shared.enrolment.account_key().await?;
    let key = (Key::from_pkcs8_der(key.clone_key())?, key.into());
    // The CA returns the existing account of a key that it knows (RFC 8555 §7.3.1).
    let (account, _) = Account::builder_with_http(Box::new(transport.clone()))
        .create_from_key(key, shared.enrolment.directory.to_string())
        .await
        .context("cannot use the CA at acme-directory")?;
    Ok(account)
}

/// Creates an order. Naming the former certificate can exempt it from rate limits (RFC 9773 §5).
async fn new_order(
    account: &Account,
    transport: &Transport,
    domain: &str,
    replaces: Option<CertificateIdentifier<'static>>,
) -> Result<Order, Error> {
    let names = [Identifier::Dns(domain.to_owned())];
    if let Some(id) = replaces {
        match account.new_order(&NewOrder::new(&names).replaces(id)).await {
            Err(Error::Unsupported(_)) => {}
            // The certificate may belong to another account, or another order may have replaced it.
            Err(_) if transport.retry_after().is_none() => {}
            result => return result,
        }
    }
    account.new_order(&NewOrder::new(&names)).await
}

/// Proves control of the order's name.
async fn validate(order: &mut Order, resolver: &Resolver) -> anyhow::Result<()> {
    let mut authorizations = order.authorizations();
    while let Some(mut authorization) = authorizations.next().await.transpose()? {
        if authorization.status == AuthorizationStatus::Valid {
            continue;
        }
        let mut challenge = authorization
            .challenge(ChallengeType::TlsAlpn01)
            .context("the CA does not offer the TLS-ALPN-01 challenge")?;
        resolver.start_challenge(
            challenge.identifier().to_string(),
            challenge.key_authorization().digest().as_ref(),
        )?;
        challenge.set_ready().await?;
    }
    if order.poll_ready(&POLLING).await? == OrderStatus::Ready {
        return Ok(());
    }
    // Let's Encrypt gives the cause only in the challenge.
    let mut authorizations = order.authorizations();
    while let Some(mut authorization) = authorizations.next().await.transpose()? {
        let challenges = &authorization.refresh().await?.challenges;
        if let Some(problem) = challenges.iter().find_map(|it| it.error.as_ref()) {
            anyhow::bail!("{problem}");
        }
    }
    anyhow::bail!("the CA gave no cause")
}

/// Returns the renewal information of a certificate, or [`Error::Unsupported`] if the CA offers none.
pub(super) async fn suggestion(
    shared: &Shared,
    transport: &Transport,
    id: &CertificateIdentifier<'_>,
) -> Result<Suggestion, Error> {
    // The library requires an account, but the request is unauthenticated.
    let (_, unused_key) = Key::generate_pkcs8()?;
    let client = Account::builder_with_http(Box::new(transport.clone()))
        .from_parts(
            String::new(),
            unused_key,
            shared.enrolment.directory.to_string(),
        )
        .await?;
    let (info, _) = client.renewal_info(id).await?;
    let window = info.suggested_window;
    Ok(Suggestion {
        window: window.start.unix_timestamp()..window.end.unix_timestamp(),
        seed: BuildHasherDefault::<DefaultHasher>::new().hash_one(&id.serial),
    })
}
