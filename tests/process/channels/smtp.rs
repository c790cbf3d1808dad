//! Email, against the limits, replies and logins of hosted mail services.

use std::collections::BTreeMap;
use std::time::Duration;

use notify::{Capabilities, Change};
use serde_json::json;
use testbed::receivers::{Receiver, Reply, Service};
use tokio::net::TcpListener;

use super::errors::class;
use super::fixtures::{Channel, about, opened, outage, resolved, test};
use super::mail_server::{MailServer, Rules};

fn replying(replies: &[(&'static str, &'static str)]) -> Rules {
    Rules {
        replies: replies.to_vec(),
        ..Rules::default()
    }
}

#[tokio::test]
async fn a_refusal_that_every_mail_would_get_disables_the_channel() {
    let not_verified = "554 Message rejected: Email address is not verified.";
    for (command, reply, expected) in [
        ("EHLO", "554 5.7.1 Client host rejected", "disable"),
        ("EHLO", "250 mail without a login", "disable"),
        ("EHLO", "421 4.3.2 Service not available", "retry"),
        ("AUTH", "535 5.7.8 Authentication failed", "disable"),
        ("AUTH", "534 5.7.9 App password required", "disable"),
        ("AUTH", "454 4.7.0 Temporary failure", "retry"),
        ("MAIL", "530 5.7.0 Authentication required", "disable"),
        ("MAIL", "553 5.7.1 Sender not owned by user", "disable"),
        ("RCPT", "550 5.1.1 User unknown", "disable"),
        ("RCPT", "450 4.1.2 Domain not found", "retry"),
        ("RCPT", "421 4.7.0 Try again later", "retry"),
        (".", "554 5.2.252 SendAsDenied", "disable"),
        (".", not_verified, "disable"),
        (".", "432 4.3.2 Concurrent connections limit", "retry"),
        (".", "550 5.7.1 Message content rejected", "dead"),
    ] {
        let server = MailServer::start(replying(&[(command, reply)])).await;
        let mut channel = Channel::new(server.channel("alerts:s3cret@", ""));
        let outcome = channel.send(&opened()).await;
        assert_eq!(class(&outcome), expected, "{reply}: {outcome:?}");
        assert!(server.mails().is_empty());
    }
}

#[tokio::test]
async fn a_retry_goes_only_to_the_recipients_that_lack_the_mail() {
    let (gone, late) = (
        ("RCPT TO:<gone", "550 5.1.1 User unknown"),
        ("RCPT TO:<late", "450 4.2.0 Greylisted"),
    );
    let server = MailServer::start(replying(&[gone, late])).await;
    let mut spec = server.channel("", "");
    spec["to"] = json!(["gone@a.example", "late@a.example", "ops@a.example"]);
    let mut channel = Channel::new(spec);
    for _ in 0..2 {
        assert_eq!(class(&channel.send(&opened()).await), "retry");
    }
    assert_eq!(server.mails(), [["ops@a.example"]]);
    server.set(replying(&[gone]));
    assert_eq!(class(&channel.send(&opened()).await), "dead");
    assert_eq!(server.mails()[1..], [["late@a.example"]]);
    server.set(Rules::default());
    let resolution = about(Change::Resolved, resolved(outage()));
    channel.deliver(&resolution).await;
    assert_eq!(server.mails()[2].len(), 3);
}

#[tokio::test]
async fn a_long_list_is_sent_in_groups_within_the_rate_limit() {
    let to = Vec::from_iter((0..100).map(|n| format!("user{n}@example.com")));
    for (max_recipients, sizes) in [(None, vec![50, 50]), (Some(30), vec![30, 20, 30, 20])] {
        let server = MailServer::start(Rules {
            max_recipients,
            ..Rules::default()
        });
        let server = server.await;
        let mut spec = server.channel("", "");
        spec["to"] = json!(to);
        let mut channel = Channel::new(spec);
        channel.deliver(&opened()).await;
        assert_eq!(Vec::from_iter(server.mails().iter().map(Vec::len)), sizes);
        assert_eq!(server.mails().concat(), to);
        // Exchange Online takes 30 mails a minute.
        let rate = Capabilities::of(&channel.spec).rate;
        assert!(2 * (u128::from(rate.burst) + 59_999 / rate.interval.as_millis()) <= 30);
    }
}

#[tokio::test]
async fn a_slow_confirmation_is_awaited() {
    let server = MailServer::start(Rules {
        confirmation_delay: Duration::from_secs(31),
        ..Rules::default()
    });
    let server = server.await;
    let mut channel = Channel::new(server.channel("", ""));
    channel.deliver(&opened()).await;
    assert_eq!(server.mails().len(), 1);
}

/// A server that expects TLS from the start waits for the client.
#[tokio::test]
async fn the_wrong_scheme_is_reported_with_the_right_one() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = MailServer::start(Rules::default()).await;
    for (url, parts) in [
        (
            format!("smtp://{}", silent.local_addr().unwrap()),
            ["sent no greeting", "use smtps://"],
        ),
        (
            format!("smtps://{}", server.address),
            ["does not start with TLS", "use smtp://"],
        ),
    ] {
        let mut spec = server.channel("", "");
        spec["url"] = url.into();
        let outcome = Channel::new(spec).send(&test()).await;
        assert!(
            parts.iter().all(|it| outcome.detail().contains(it)),
            "{outcome:?}"
        );
    }
}

#[tokio::test]
async fn tls_none_skips_starttls_only_on_the_allow_list() {
    let server = MailServer::start(replying(&[("EHLO", "250-mail\r\n250 STARTTLS")])).await;
    let spec = server.channel("", "?tls=none");
    let outcome = Channel::with(spec.clone(), &[], Vec::new())
        .send(&opened())
        .await;
    let error = outcome.detail();
    assert!(error.starts_with("tls=none is allowed only"), "{error}");
    assert!(error.ends_with("--allow 127.0.0.1"), "{error}");
    Channel::new(spec).deliver(&opened()).await;
    assert_eq!(server.mails().len(), 1);
}

/// Returns Exchange Online, its token endpoint and a channel that logs in as `login`.
async fn microsoft_365(login: &str) -> (MailServer, Receiver, Channel) {
    let server = MailServer::start(Rules {
        xoauth2: Some("user=alerts@example.com\x01auth=Bearer eyJ0eXAi.t0ken\x01\x01"),
        ..Rules::default()
    });
    let (server, tokens) = (
        server.await,
        Receiver::start(Service::Webhook).await.unwrap(),
    );
    let client = "client_id=00001111-aaaa&client_secret=A1b~s3cret+.";
    let query = format!("?tenant_id=example.com&{client}&token_url={}", tokens.url());
    let channel = Channel::new(server.channel(login, &query));
    (server, tokens, channel)
}

fn token() -> Reply {
    let body =
        json!({ "token_type": "Bearer", "expires_in": 3599, "access_token": "eyJ0eXAi.t0ken" });
    Reply::json(200, body)
}

#[tokio::test]
async fn microsoft_365_accepts_a_token_and_refuses_a_password() {
    let (server, tokens, mut channel) = microsoft_365("").await;
    tokens.fail_next(token());
    channel.deliver(&opened()).await;
    assert_eq!(server.mails().len(), 1);
    let request = &tokens.requests()[0];
    let content_type = request.header("content-type");
    assert_eq!(content_type, "application/x-www-form-urlencoded");
    let form: BTreeMap<_, _> = url::form_urlencoded::parse(&request.body).collect();
    let expected = json!({
        "grant_type": "client_credentials", "client_id": "00001111-aaaa",
        "client_secret": "A1b~s3cret+.", "scope": "https://outlook.office365.com/.default",
    });
    assert_eq!(json!(form), expected);

    let mut with_password = Channel::new(server.channel("alerts:s3cret@", ""));
    let outcome = with_password.send(&opened()).await;
    assert_eq!(class(&outcome), "disable");
    assert!(outcome.detail().contains("?tenant_id="), "{outcome:?}");
}

#[tokio::test]
async fn oauth_failures_are_classified_and_reveal_no_secret() {
    let (server, tokens, mut channel) = microsoft_365("other%40example.com@").await;
    let error = |status, code, text| {
        Reply::json(status, json!({ "error": code, "error_description": text }))
    };
    let expired = "AADSTS7000222: The provided client secret keys are expired: A1b~s3cret+.";
    for (reply, expected, part) in [
        (
            error(401, "invalid_client", expired),
            "disable",
            "expired: (hidden)",
        ),
        (
            error(400, "invalid_request", "AADSTS90002"),
            "disable",
            "AADSTS90002",
        ),
        (
            error(400, "temporarily_unavailable", "AADSTS90033"),
            "retry",
            "OAuth",
        ),
        (Reply::status(503), "retry", "OAuth token: HTTP 503"),
        (Reply::json(200, json!({})), "retry", "`access_token`"),
        (token(), "disable", "unsuccessful (hidden)"),
    ] {
        tokens.fail_next(reply);
        let outcome = channel.send(&opened()).await;
        assert_eq!(class(&outcome), expected, "{outcome:?}");
        assert!(outcome.detail().contains(part), "{outcome:?}");
    }
    assert!(server.mails().is_empty());
}

#[tokio::test]
async fn a_refused_token_points_to_the_permissions_of_the_mailbox() {
    let (server, tokens, mut channel) = microsoft_365("").await;
    let refusal = "535 5.7.139 Authentication unsuccessful";
    // Gmail first sends the error as a challenge.
    for first in [refusal, "334 eyJzdGF0dXMiOiI0MDEifQ=="] {
        let replies = vec![
            ("EHLO", "250-mail\r\n250 AUTH XOAUTH2"),
            ("AUTH", first),
            ("", refusal),
        ];
        server.set(Rules {
            replies,
            ..Rules::default()
        });
        tokens.fail_next(token());
        let outcome = channel.send(&opened()).await;
        let has = |part| outcome.detail().contains(part);
        assert!(
            has("5.7.139") && has("permission") && !has("password"),
            "{outcome:?}"
        );
    }
}
