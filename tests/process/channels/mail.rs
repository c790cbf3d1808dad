//! Email, against mailpit.

use notify::Change;
use serde_json::{Value, json};

use super::errors::class;
use super::fixtures::{
    Channel, HOSTILE, OPENED_TEXT, about, filled_with, opened, outage, resolved,
};
use super::real::{Mailpit, Security, installed};

fn trusting(mailpit: &Mailpit, spec: Value) -> Channel {
    Channel::with(spec, &["127.0.0.0/8"], vec![mailpit.certificate()])
}

#[tokio::test]
async fn mail_is_threaded_and_a_repeat_has_the_same_id() {
    let Some(real) = installed() else { return };
    for security in [Security::None, Security::StartTls, Security::ImplicitTls] {
        let mailpit = Mailpit::start(&real, security, &[]).await;
        let mut channel = trusting(&mailpit, mailpit.channel());
        for notification in [
            opened(),
            opened(),
            about(Change::Resolved, resolved(outage())),
        ] {
            channel.deliver(&notification).await;
        }
        let [first, repeat, last] = &mailpit.messages().await[..] else {
            panic!("expected three mails with {security:?}");
        };
        assert_eq!(first["Subject"], opened().headline());
        let text = first["Text"].as_str().unwrap().replace('\r', "");
        assert_eq!(text.trim_end(), OPENED_TEXT);
        assert_eq!(first["MessageID"], repeat["MessageID"]);
        assert_ne!(first["MessageID"], last["MessageID"]);
        let references = format!("References: <{}>", first["MessageID"].as_str().unwrap());
        assert!(
            last["Raw"].as_str().unwrap().contains(&references),
            "{last}"
        );
    }
}

#[tokio::test]
async fn hostile_text_adds_no_header_and_no_line_is_too_long() {
    let Some(real) = installed() else { return };
    let mailpit = Mailpit::start(&real, Security::None, &[]).await;
    let mut spec = mailpit.channel();
    spec["to"] = (0..100)
        .map(|n| format!("recipient-{n}@example.com"))
        .collect();
    spec["to"][0] = json!("J. Müller <j@example.com>");
    spec["from"] = json!("\"Überwachung, Ops\" <parallax@example.com>");
    let mut channel = Channel::new(spec);
    for text in [HOSTILE.to_owned(), "x".repeat(3_000), "🔥".repeat(3_000)] {
        channel
            .deliver(&about(Change::Opened, filled_with(&text, 9)))
            .await;
    }
    let mails = mailpit.messages().await;
    assert_eq!(mails.len(), 6);
    assert!(
        mails[0]["Subject"]
            .as_str()
            .unwrap()
            .contains("x Bcc: evil@")
    );
    assert_eq!(mails[0]["To"][0]["Name"], "J. Müller");
    for mail in mails {
        assert_eq!(mail["To"].as_array().unwrap().len(), 50);
        assert_eq!(mail["From"]["Name"], "Überwachung, Ops");
        assert_eq!((&mail["Bcc"], &mail["HTML"]), (&json!([]), &json!("")));
        assert!(
            mail["Text"]
                .as_str()
                .unwrap()
                .contains("Details: https://mesh")
        );
        for line in mail["Raw"].as_str().unwrap().lines() {
            assert!(line.len() <= 998 && line.is_ascii(), "{line}");
        }
    }
}

#[tokio::test]
async fn a_server_on_loopback_needs_no_trusted_certificate() {
    let Some(real) = installed() else { return };
    for security in [Security::StartTls, Security::ImplicitTls] {
        let mailpit = Mailpit::start(&real, security, &[]).await;
        Channel::new(mailpit.channel()).deliver(&opened()).await;
        assert_eq!(mailpit.messages().await.len(), 1);
    }
}

#[tokio::test]
async fn a_wrong_password_disables_the_channel() {
    let Some(real) = installed() else { return };
    let mailpit = Mailpit::start(&real, Security::StartTls, &[]).await;
    let wrong = mailpit.channel().to_string().replace("ssword", "sswrong");
    let mut channel = trusting(&mailpit, serde_json::from_str(&wrong).unwrap());
    let outcome = channel.send(&opened()).await;
    assert_eq!(class(&outcome), "disable");
    assert!(outcome.error().unwrap().contains("535"), "{outcome:?}");
    assert_eq!(mailpit.messages().await, [Value::Null; 0]);
}

#[tokio::test]
async fn a_4xx_reply_is_retried_and_a_5xx_reply_is_final() {
    let Some(real) = installed() else { return };
    for (trigger, expected) in [
        ("Sender:451:100", "retry"),
        ("Recipient:550:100", "disable"),
    ] {
        let mailpit = Mailpit::start(&real, Security::None, &["--chaos-triggers", trigger]).await;
        let outcome = Channel::new(mailpit.channel()).send(&opened()).await;
        assert_eq!(class(&outcome), expected, "{outcome:?}");
    }
}

#[tokio::test]
async fn a_refused_recipient_does_not_keep_the_mail_from_the_others() {
    let Some(real) = installed() else { return };
    let only_ops = ["--smtp-allowed-recipients", "^ops@"];
    let mailpit = Mailpit::start(&real, Security::None, &only_ops).await;
    let mut spec = mailpit.channel();
    spec["to"] = json!(["gone@example.com", "ops@example.com"]);
    let outcome = Channel::new(spec).send(&opened()).await;
    assert_eq!(class(&outcome), "dead");
    assert!(
        outcome
            .error()
            .unwrap()
            .contains("refused gone@example.com"),
        "{outcome:?}"
    );
    assert_eq!(mailpit.messages().await.len(), 1);
}
