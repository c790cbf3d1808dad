//! What changes around a mesh that nobody attends to.

use serde_json::json;
use support::process::binary;
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::ca::{Ca, Flaw};
use testbed::server::{Dialect, Options, Server};

#[tokio::test]
async fn a_new_system_root_is_trusted_without_a_restart() {
    let (old, new) = (Ca::new().unwrap(), Ca::new().unwrap());
    let mut options = Options::new(Dialect::Modern);
    options.tls = Some(new.loopback(Flaw::None).unwrap());
    let server = Server::start(options).await.unwrap();

    let mut rig = Rig::with_server().await;
    std::fs::write(rig.path("roots.pem"), old.pem()).unwrap();
    rig.variables.push(("SSL_CERT_FILE", rig.path("roots.pem")));
    rig.start_coordinator(&ALLOW).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("a", "eu/a", &canaries.args()).await;
    rig.put(json!({ "url": server.url(), "interval": "10s" }))
        .await;
    rig.until("monitors/docs/status", 60, |status| {
        status["reason"]
            .as_str()
            .is_some_and(|reason| reason.starts_with("tls_"))
    })
    .await;

    // The server is no webhook, so any HTTP status shows that TLS has worked.
    rig.call(
        "PUT",
        "channels/hook",
        &json!({ "type": "webhook", "url": server.url() }),
    )
    .await;
    let test = async || {
        rig.call("POST", "channels/hook/test", &json!(null))
            .await
            .body
    };
    let refused = test().await;
    assert!(refused.contains("certificate"), "{refused}");

    std::fs::write(rig.path("roots.pem"), [old.pem(), new.pem()].concat()).unwrap();
    rig.until("monitors/docs/status", 60, |status| {
        status["verdict"] == "up"
    })
    .await;
    let reached = test().await;
    assert!(reached.contains("HTTP 4"), "{reached}");
}

#[tokio::test]
async fn the_coordinator_warns_until_its_certificate_is_renewed() {
    let mut rig = Rig::with_server().await;
    let [certificate, key_file] = ["tls.crt", "tls.key"].map(|name| rig.path(name));
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    std::fs::write(&key_file, key.serialize_pem()).unwrap();
    let issue = |days: u64| {
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.not_after = (telemetry::clock::wall_as_system_time()
            + std::time::Duration::from_secs(days * 86_400))
        .into();
        std::fs::write(&certificate, params.self_signed(&key).unwrap().pem()).unwrap();
    };

    issue(10);
    rig.start_coordinator(&["--http-tls-cert", &certificate, "--http-tls-key", &key_file])
        .await;
    let show = async || {
        let line = format!(
            "incident show 1 --output json --api https://{} --api-ca-file {certificate}",
            rig.http
        );
        String::from_utf8(rig.command(&line).output().await.unwrap().stdout).unwrap()
    };
    wait::value(60, "the warning", &show, |text: &String| {
        text.contains("HTTPS certificate expires on")
    })
    .await;

    issue(90);
    wait::value(150, "the recovery", &show, |text: &String| {
        text.contains(r#""state": "resolved""#)
    })
    .await;
}

#[tokio::test]
async fn the_backup_job_deletes_old_backups_only_after_a_success() {
    let mut rig = Rig::start(&[]).await;
    let backups = rig.folder.path().join("backups");
    for name in ["2020-01-01T000000Z", "2020-01-02T000000Z", "before-move"] {
        std::fs::create_dir_all(backups.join(name)).unwrap();
        std::fs::write(backups.join(name).join("manifest.json"), "{}").unwrap();
    }
    let mut job = tokio::process::Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../deploy/debian/rotate-backups"
    ));
    job.arg(&backups)
        .env(
            "PATH",
            format!(
                "{}:/usr/bin:/bin",
                binary("parallax").parent().unwrap().display()
            ),
        )
        .env("PARALLAX_API", format!("http://{}", rig.http))
        .env("KEEP_BACKUPS", "2");

    for (key, succeeds) in [("absent.key", false), ("data/admin.key", true)] {
        let output = job
            .env("PARALLAX_API_KEY_FILE", rig.path(key))
            .output()
            .await
            .unwrap();

        assert_eq!(output.status.success(), succeeds, "{output:?}");
        assert_eq!(backups.join("2020-01-01T000000Z").exists(), !succeeds);
        assert_eq!(backups.read_dir().unwrap().count(), 3);
        assert!(backups.join("before-move").exists());
    }

    rig.start_coordinator(&[]).await;
    let metrics = support::http_client::send(rig.http, &rig.key(), "GET", "/metrics", "").await;
    assert!(
        metrics
            .body
            .contains("\nparallax_coordinator_last_backup_timestamp_seconds "),
        "{}",
        metrics.body
    );
}

#[tokio::test]
async fn an_offline_agents_version_survives_a_restart() {
    let mut rig = Rig::start(&ALLOW).await;
    let agent = rig.agent("a", "eu/a", &["--canaries="]).await;
    // Contacts are stored every 5 s.
    tokio::time::sleep(std::time::Duration::from_secs(12)).await;
    drop(agent);

    rig.start_coordinator(&ALLOW).await;
    let list = rig.get("agents").await;
    assert!(
        list["agents"][0]
            .to_string()
            .contains(env!("CARGO_PKG_VERSION")),
        "{list:#}"
    );
}
