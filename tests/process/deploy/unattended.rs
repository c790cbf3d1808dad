//! The commands with which a Kubernetes installation creates its keys and enrols its agents.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Output;

use serde_json::Value;
use support::cli::Cli;
use support::receiver::Receiver;
use support::rig::Rig;

/// Runs `parallax`. Spaces separate the arguments.
async fn parallax(args: String) -> Output {
    Cli::local().output(args.split(' ')).await
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Runs `key bootstrap` against a Kubernetes API that answers with `status`.
async fn bootstrap(rig: &Rig, status: u16) -> (Output, Receiver) {
    let cluster = Receiver::with_responder(move |_| (status, "", b"{}".to_vec())).await;
    std::fs::write(rig.path("token"), "service-account-token").unwrap();
    std::fs::write(rig.path("namespace"), "mesh").unwrap();
    let output = parallax(format!(
        "key bootstrap --keys-secret keys --tls-secret tls --host 127.0.0.1 --server http://{} \
         --service-account {}",
        cluster.address,
        rig.path("")
    ));
    (output.await, cluster)
}

#[tokio::test]
async fn coordinator_serves_with_the_bootstrapped_keys_and_certificate() {
    let mut rig = Rig::with_server().await;
    let (output, cluster) = bootstrap(&rig, 201).await;
    assert!(output.status.success(), "{}", stderr(&output));
    assert_eq!(cluster.requests().len(), 2);
    for request in cluster.requests() {
        let head = &request.head;
        assert!(head.starts_with("post /api/v1/namespaces/mesh/secrets "));
        assert!(head.contains("authorization: bearer service-account-token"));
        let secret: Value = serde_json::from_slice(&request.body).unwrap();
        for (name, value) in secret["stringData"].as_object().unwrap() {
            let value = value.as_str().unwrap();
            assert!(!stderr(&output).contains(value));
            std::fs::write(rig.path(name), value).unwrap();
            std::fs::set_permissions(rig.path(name), std::fs::Permissions::from_mode(0o440))
                .unwrap();
        }
    }
    let [admin, secrets, certificate, key, ca] =
        ["admin.key", "secrets.key", "tls.crt", "tls.key", "ca.crt"].map(|name| rig.path(name));
    let args = format!(
        "--admin-key-file {admin} --secrets-key-file {secrets} --http-tls-cert {certificate} \
         --http-tls-key {key}"
    );
    rig.start_coordinator(&args.split(' ').collect::<Vec<_>>())
        .await;
    let api = rig.http;
    let list = format!("key list --api https://{api} --api-key-file {admin} --api-ca-file {ca}");
    let output = parallax(list).await;
    assert!(output.status.success(), "{}", stderr(&output));
}

#[tokio::test]
async fn bootstrap_keeps_existing_secrets_and_explains_a_rejection() {
    let rig = Rig::with_server().await;
    let (output, cluster) = bootstrap(&rig, 409).await;
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(stderr(&output).contains("unchanged Secret mesh/tls"));
    assert_eq!(cluster.requests().len(), 2);

    let (output, _) = bootstrap(&rig, 403).await;
    assert_eq!(output.status.code(), Some(7));
    assert!(stderr(&output).contains("may create Secrets"));
}

#[tokio::test]
async fn token_is_created_only_for_an_agent_without_an_identity() {
    let mut rig = Rig::start(&[]).await;
    let file = rig.path("eu-1.token");
    let create = format!(
        "token create --region eu --provider a --agent eu-1 --replace --retry-for 2m --save {file} \
         --unless-enrolled {} --api http://{} --api-key-file {}",
        rig.path("eu-1"),
        rig.http,
        rig.path("data/admin.key")
    );
    // The command starts before the coordinator does.
    assert!(rig.coordinator.take().unwrap().terminate().await.success());
    let (output, ()) = tokio::join!(parallax(create.clone()), rig.start_coordinator(&[]));
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(output.stdout.is_empty());
    let mode = std::fs::metadata(&file).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let _agent = rig.start_agent("eu-1", &["--canaries="]).await;

    std::fs::remove_file(&file).unwrap();
    let output = parallax(create).await;
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(!std::fs::exists(&file).unwrap());
}
