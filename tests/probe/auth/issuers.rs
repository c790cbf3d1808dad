//! A credential goes only to the issuer that the user named, in the form that the issuer expects.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use support::cli::Cli;
use support::issuer::{CERTIFICATE, KEY, KEY_ID, Provider};
use support::receiver::Receiver;
use testbed::oauth::{CLIENT, Flaw, Walled};
use testbed::server::{Dialect, Options, Server};

/// Runs `parallax` in a directory that has the files `secret`, `key` and `certificate`. Returns
/// its exit status and output.
async fn parallax(command: &str) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let write = |path: &Path, text| {
        std::fs::write(path, text).unwrap();
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).unwrap();
    };
    for (name, text) in [
        ("secret", CLIENT.1),
        ("key", KEY),
        ("certificate", CERTIFICATE),
    ] {
        write(&folder.path().join(name), text);
    }
    let run = Cli::in_folder(folder.path()).run(command).await;
    (Some(run.status), run.text())
}

#[tokio::test]
async fn no_other_server_stands_in_for_a_named_issuer() {
    let walled = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let url = walled.url();
    let other_issuer = format!(
        r#"{{"issuer":"{0}","token_endpoint":"{0}/token"}}"#,
        walled.issuer()
    );
    let redirect = format!(
        "location: {}/.well-known/oauth-authorization-server\r\n",
        walled.issuer()
    );
    for reply in [
        (404, "", Vec::new()),
        (403, "", Vec::new()),
        (429, "", Vec::new()),
        (503, "", Vec::new()),
        (302, &*redirect.leak(), Vec::new()),
        (200, "", b"<html>".to_vec()),
        (200, "", other_issuer.into_bytes()),
    ] {
        let status = reply.0;
        let issuer = Receiver::with_responder(move |_| reply.clone()).await;
        let client = format!(
            "--client-id c --client-secret-file secret --issuer http://{}/realms/typo",
            issuer.address
        );
        let (code, text) =
            parallax(&format!("auth login {url} --out t --timeout 1s {client}")).await;
        assert_eq!(code, Some(4), "{status}: {text}");
        assert!(text.contains("check --issuer"), "{status}: {text}");
        assert!(!text.contains("/authorize"), "{status}: {text}");
        let (code, text) = parallax(&format!("probe {url} {client}")).await;
        assert_eq!(code, Some(4), "{status}: {text}");
        let requests = issuer.requests();
        assert!(requests.iter().all(|it| it.head.starts_with("get ")));
    }
    assert_eq!(walled.paths(), Vec::<String>::new());
}

#[tokio::test]
async fn assertions_fit_hosted_providers() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let okta = format!("--key-id {KEY_ID} --assertion-audience ORIGIN/token --issuer ORIGIN");
    for (provider, options, expected) in [
        (Provider::Auth0, "--issuer ORIGIN/", 0),
        (Provider::Auth0, "--issuer ORIGIN", 4),
        (Provider::Okta, &okta, 0),
        (Provider::Okta, "--issuer ORIGIN", 4),
        (Provider::Entra, "--key-certificate certificate", 0),
        (Provider::Entra, "", 4),
        (Provider::Entra, "--key-certificate key", 7),
    ] {
        let origin = format!("http://{}", provider.start().await.address);
        let command = format!(
            "probe {} --client-id c --private-key-file key --token-url ORIGIN/token {options}",
            server.url()
        );
        let (code, text) = parallax(&command.replace("ORIGIN", &origin)).await;
        assert_eq!(code, Some(expected), "{provider:?} {options}: {text}");
    }
}

/// A server that the target chose could replay an assertion that has another server's audience.
#[tokio::test]
async fn assertion_options_need_a_private_key_and_a_named_server() {
    let walled = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    for (options, hint) in [
        ("--private-key-file key --assertion-audience a", "--issuer"),
        ("--client-secret-file secret --key-id k", "--key-id"),
    ] {
        let command = format!("probe {} --client-id c {options}", walled.url());
        let (code, text) = parallax(&command).await;
        assert_eq!(code, Some(2), "{text}");
        assert!(text.contains(hint), "{text}");
    }
}
