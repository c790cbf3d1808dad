use serde_json::{Value, json};

use crate::{Channel, Kind, Service, Spec};

/// The example secret of the Standard Webhooks libraries, which has 24 bytes.
const WHSEC: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const URL: &str = "http://127.0.0.1:9/s3cret";

fn channels() -> Vec<Value> {
    let base = "http://127.0.0.1:9";
    vec![
        json!({ "type": "slack", "url": URL }),
        json!({ "type": "slack", "token": "xoxb-s3cret", "channel": "#ops", "base_url": base }),
        json!({ "type": "pagerduty", "routing_key": "s3cret", "base_url": base }),
        json!({ "type": "teams", "url": URL }),
        json!({ "type": "discord", "url": URL }),
        json!({ "type": "telegram", "token": "1:s3cret", "chat_id": "-100", "base_url": base }),
        json!({ "type": "ntfy", "url": URL, "token": "tk_s3cret" }),
        json!({
            "type": "email", "url": "smtp://me:s3cret@127.0.0.1:9",
            "from": "Ops <ops@example.com>", "to": ["a@example.com"],
        }),
        json!({ "type": "webhook", "url": URL, "secrets": [WHSEC] }),
        json!({ "type": "alertmanager", "urls": [URL, "http://127.0.0.1:9/2/s3cret"] }),
        json!({ "type": "google_chat", "url": URL }),
    ]
}

fn channel(value: Value) -> Channel {
    serde_json::from_value(value).unwrap()
}

#[test]
fn every_channel_type_round_trips_and_hides_its_secrets() {
    let mut types = Vec::new();
    for written in channels() {
        let spec = Spec::read(Kind::Channel, written.clone()).unwrap();
        assert_eq!(spec.to_json_with_secrets(), written);
        let redacted = serde_json::to_value(&spec).unwrap();
        let shown = format!("{spec:?} {redacted}");
        assert!(
            !shown.contains("s3cret") && !shown.contains("whsec_"),
            "{shown}"
        );
        let (stored, mut edited) = (channel(written), channel(redacted));
        assert_eq!(edited.problems(), []);
        edited.keep_secrets(Some(&stored)).unwrap();
        assert_eq!(edited, stored);
        types.push(stored.service());
    }
    types.dedup();
    assert_eq!(types, Service::ALL);
}

#[test]
fn stored_secret_is_not_sent_to_a_new_destination() {
    let other = "http://127.0.0.1:10/other";
    for (n, field, value, pointer) in [
        (1, "base_url", other, "/token"),
        (2, "base_url", other, "/routing_key"),
        (3, "type", "discord", "/url"),
        (6, "url", other, "/token"),
        (8, "url", other, "/secrets/0"),
    ] {
        let stored = channel(channels().remove(n));
        let mut edited = serde_json::to_value(&stored).unwrap();
        edited[field] = value.into();
        let errors = channel(edited).keep_secrets(Some(&stored)).unwrap_err();
        assert_eq!(errors[0].pointer, pointer);
        assert!(errors[0].detail.contains(&format!("changing `{field}`")));
    }
    let mut new = channel(json!({ "type": "teams", "url": "(hidden)" }));
    let errors = new.keep_secrets(None).unwrap_err();
    assert!(errors[0].detail.starts_with("there is no stored secret"));
}

/// Asserts that setting `field` of `valid` gives one error at `pointer` that contains `fix`.
fn assert_rejects(
    kind: Kind,
    valid: &Value,
    (field, value, pointer, fix): (&str, Value, &str, &str),
) {
    let mut fields = valid.clone();
    fields[field] = value;
    let errors = Spec::read(kind, fields.clone()).unwrap_err();
    assert_eq!(errors.len(), 1, "{fields}: {errors:?}");
    assert_eq!(errors[0].pointer, pointer, "{fields}");
    assert!(errors[0].detail.contains(fix), "{fields}: {errors:?}");
    assert!(!errors[0].detail.contains("s3cret"), "{errors:?}");
}

#[test]
fn a_secret_is_not_mistaken_for_a_field_name_or_a_host() {
    for (name, pointer) in [
        ("routing_key s3cret", "/routing_key …"),
        ("routing_key:s3cret", "/routing_key:…"),
        ("xoxb-s3cret", "/…"),
        ("routing-keys", "/routing-keys"),
    ] {
        let case = (name, Value::Null, pointer, "unknown field");
        assert_rejects(Kind::Channel, &channels()[2], case);
    }
    for password in ["25/s3cret", "a@s3cret/b", "a@s3cret?b", "a@s3cret#b"] {
        let url = json!(format!("smtp://me:{password}@127.0.0.1:9"));
        let case = ("url", url, "/url", "percent-encode");
        assert_rejects(Kind::Channel, &channels()[7], case);
    }
}

#[test]
fn channel_errors_name_the_field_and_never_quote_a_secret() {
    let injected = json!(["a@example.com\r\nBcc: b@example.com"]);
    let table = [
        (0, ("type", json!("slak"), "/type", "`slack`")),
        (0, ("type", Value::Null, "/type", "is required")),
        (0, ("urll", json!(URL), "/urll", "did you mean `url`")),
        (0, ("url", json!("s3cret"), "/url", "https or http URL")),
        (
            0,
            ("url", json!("file:///s3cret"), "/url", "https or http URL"),
        ),
        (0, ("url", json!(["s3cret"]), "/url", "must be a string")),
        (0, ("url", Value::Null, "/url", "is required")),
        (
            0,
            ("token", json!("s3cret"), "/token", "cannot be combined"),
        ),
        (1, ("channel", Value::Null, "/channel", "is required")),
        (1, ("token", json!("s3cret\nX: y"), "/token", "printable")),
        (1, ("token", json!("<token>"), "/token", "placeholder")),
        (
            2,
            (
                "base_url",
                json!("http://a:s3cret@b/"),
                "/base_url",
                "password",
            ),
        ),
        (5, ("token", json!("../s3cret"), "/token", "bot token")),
        (5, ("chat_id", json!("ops"), "/chat_id", "@name")),
        (6, ("url", json!("http://127.0.0.1:9"), "/url", "topic")),
        (7, ("url", json!(URL), "/url", "smtp://")),
        (7, ("to", injected, "/to/0", "one address")),
        (7, ("to", json!([]), "/to", "at least one")),
        (
            8,
            ("secrets", json!(["whsec_s3cret"]), "/secrets/0", "24 to 64"),
        ),
        (9, ("urls", json!([]), "/urls", "at least one")),
    ];
    for (n, case) in table {
        assert_rejects(Kind::Channel, &channels()[n], case);
    }
    let errors = Spec::read(Kind::Channel, json!({ "type": "teams" })).unwrap_err();
    assert_eq!(errors[0].pointer, "/url");
}

#[test]
fn mail_parameters_and_telegram_topics_are_validated() {
    let client = "client_id=a&client_secret=s3cret";
    for (url, fix) in [
        ("smtp://relay?tls=s3cret", "use tls=none"),
        ("smtp://relay?tls=none&tls=none", "one value"),
        ("smtps://relay?tls=none", "use smtp://"),
        ("smtp://me:s3cret@relay?tls=none", "unencrypted"),
        ("smtp://relay?s3cret=1", "unknown parameter"),
        ("smtp://relay?tenant_id=t&client_id=a", "`client_secret`"),
        ("smtp://relay?tenant_id=t&client_secret=", "not empty"),
        (&format!("smtp://relay?{client}"), "`tenant_id`"),
        (
            &format!("smtp://relay?tenant_id=a/b&{client}"),
            "`tenant_id`",
        ),
        (
            &format!("smtp://relay?token_url=s3cret&{client}"),
            "`token_url`",
        ),
        (
            &format!("smtp://relay?tenant_id=t&{client}&tls=none"),
            "unencrypted",
        ),
        (
            &format!("smtp://me:pw@relay?tenant_id=t&{client}"),
            "remove the password",
        ),
    ] {
        let case = ("url", json!(url), "/url", fix);
        assert_rejects(Kind::Channel, &channels()[7], case);
    }
    for chat in ["-100/", "-100/0", "-100/x", "-100/1/2", "/2"] {
        let case = ("chat_id", json!(chat), "/chat_id", "for a topic");
        assert_rejects(Kind::Channel, &channels()[5], case);
    }
    for (n, field, value) in [
        (5, "chat_id", "-100/42"),
        (5, "chat_id", "@ops/42"),
        (7, "url", "smtp://relay:25?tls=none"),
    ] {
        let mut fields = channels()[n].clone();
        fields[field] = json!(value);
        Spec::read(Kind::Channel, fields).unwrap();
    }
}

/// The endpoint and the scope are those in Microsoft's guide to OAuth for SMTP.
#[test]
fn a_tenant_selects_the_microsoft_token_endpoint() {
    let url = "smtp://smtp.office365.com?tenant_id=example.com&client_id=a&client_secret=b+~%26";
    let options = crate::MailOptions::parse(&url.parse().unwrap());
    let client = options.unwrap().oauth.unwrap();
    assert_eq!(
        client.token_url,
        "https://login.microsoftonline.com/example.com/oauth2/v2.0/token"
    );
    assert_eq!(client.scope, "https://outlook.office365.com/.default");
    assert_eq!(client.secret.expose(), "b+~&");
}

#[test]
fn other_kinds_have_defaults_and_reject_invalid_values() {
    let defaults = |kind, fields| Spec::read(kind, fields).unwrap().to_json_with_secrets();
    let route = defaults(Kind::Route, json!({ "channels": ["ops"] }));
    let expected = json!({
        "channels": ["ops"], "events": ["incident"], "repeat": "4h",
        "match": { "min_severity": "warning" },
    });
    assert_eq!(route, expected);
    for case in [
        ("channels", json!([]), "/channels", "at least one"),
        ("channels", json!([URL]), "/channels/0", "name of a channel"),
        ("channels", json!(["a", "a"]), "/channels/1", "twice"),
        ("repeat", json!("often"), "/repeat", "`never`"),
        (
            "match",
            json!({ "kinds": ["down"] }),
            "/match/kinds/0",
            "availability",
        ),
        (
            "escalate",
            json!({ "channels": ["a"] }),
            "/escalate/after",
            "is required",
        ),
    ] {
        assert_rejects(Kind::Route, &route, case);
    }
    let slo = defaults(Kind::Slo, json!({ "monitors": ["docs"] }));
    let expected = json!({
        "monitors": ["docs"], "objective": 99.9, "window": "30d", "include_regional": false,
    });
    assert_eq!(slo, expected);
    for case in [
        ("objective", json!(100), "/objective", "percentage"),
        ("objective", json!(0.999), "/objective", "such as 99.9"),
        ("window", json!("7d"), "/window", "28d, 30d"),
        ("labels", json!({ "a": "b" }), "/labels", "only one"),
        ("monitors", json!([]), "/monitors", "is required"),
    ] {
        assert_rejects(Kind::Slo, &slo, case);
    }
    let part = json!({ "name": "API", "monitors": ["docs"] });
    let page = defaults(
        Kind::StatusPage,
        json!({ "title": "A", "components": [part] }),
    );
    assert_eq!(page["days"], 90);
    for case in [
        ("title", json!("a\nb"), "/title", "single line"),
        ("days", json!(0), "/days", "between 1 and"),
        ("domain", json!("https://a.example"), "/domain", "host name"),
        (
            "components",
            json!([part, part]),
            "/components/1/name",
            "unique",
        ),
    ] {
        assert_rejects(Kind::StatusPage, &page, case);
    }
}

#[test]
fn google_chat_keeps_its_type_and_has_no_field_of_slack() {
    let given = json!({ "type": "google_chat", "url": URL });
    let spec = Spec::read(Kind::Channel, given.clone()).unwrap();
    assert_eq!(spec.to_json_with_secrets(), given);
    assert!(!json!(spec).to_string().contains(URL));

    for (fields, pointer) in [
        (json!({ "type": "google_chat" }), "/url"),
        (
            json!({ "type": "slack", "url": URL, "base_url": "https://chat.googleapis.com" }),
            "/base_url",
        ),
        (json!({ "type": "google_chat", "url": "chat" }), "/url"),
        (
            json!({ "type": "google_chat", "url": URL, "token": "a" }),
            "/token",
        ),
    ] {
        assert_eq!(
            Spec::read(Kind::Channel, fields).unwrap_err()[0].pointer,
            pointer
        );
    }
}

#[test]
fn an_unknown_field_gets_a_suggestion_or_the_list_of_fields() {
    for (kind, fields, hint) in [
        (
            Kind::Channel,
            json!({ "type": "slack", "ack_link": true }),
            "did you mean `ack_links`?",
        ),
        (
            Kind::StatusPage,
            json!({ "descripton": "" }),
            "did you mean `description`?",
        ),
        (
            Kind::StatusPage,
            json!({ "colour": "" }),
            "description, link, logo, frame_ancestors",
        ),
        (
            Kind::StatusPage,
            json!({ "components": [{ "grop": "" }] }),
            "did you mean `group`?",
        ),
    ] {
        let errors = Spec::read(kind, fields).unwrap_err();
        assert!(errors[0].detail.ends_with(hint), "{errors:?}");
    }
}

#[test]
fn a_channel_for_programs_can_only_turn_acknowledge_links_off() {
    let read = |links| {
        Spec::read(
            Kind::Channel,
            json!({ "type": "pagerduty", "routing_key": "0a", "ack_links": links }),
        )
    };
    assert!(read(json!(false)).is_ok() && read(json!(null)).is_ok());
    assert_eq!(read(json!(true)).unwrap_err()[0].pointer, "/ack_links");
}
