//! The form that adds or edits a channel, and tests it.

use api_types::deliveries::ChannelTest;
use axum::Extension;
use axum::extract::Path;
use http::StatusCode;
use pages::internal::{Field, Input};
use serde_json::{Value, json};

use super::{ALERTS, items, typed, typed_fields};
use crate::access::keys::Scope;
use crate::web::client::decode;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

/// Each type with its label and its fields.
const TYPES: [(&str, &str, &[&str]); 9] = [
    ("slack", "Slack", &["url"]),
    ("pagerduty", "PagerDuty", &["routing_key"]),
    ("teams", "Microsoft Teams", &["url"]),
    ("discord", "Discord", &["url"]),
    ("telegram", "Telegram", &["token", "chat_id"]),
    ("ntfy", "ntfy", &["url", "token"]),
    ("email", "Email", &["url", "from", "to"]),
    ("webhook", "Webhook", &["url", "secrets"]),
    ("alertmanager", "Alertmanager", &["urls"]),
];

/// Returns the fields of a type. A stored Slack channel may use an app instead of a webhook.
fn names_of(index: usize, stored: &Value) -> &'static [&'static str] {
    let ((kind, _, names), spec) = (TYPES[index], &stored["spec"]);
    if kind == "slack" && spec["type"] == kind && spec["token"].is_string() {
        &["token", "channel"]
    } else {
        names
    }
}

fn is_read_by_people(kind: &str) -> bool {
    !matches!(kind, "pagerduty" | "webhook" | "alertmanager")
}

fn fields() -> [Field; 9] {
    [
        field(
            "url",
            "URL",
            Input::Secret,
            "The webhook or topic. For email, smtps://USER:PASSWORD@HOST.",
        ),
        field(
            "urls",
            "URLs",
            Input::Secret,
            "One for each replica, separated by commas.",
        ),
        field(
            "routing_key",
            "Routing key",
            Input::Secret,
            "The key of an Events API v2 integration.",
        ),
        field(
            "token",
            "Token",
            Input::Secret,
            "The bot's token. It is optional for ntfy.",
        ),
        field(
            "secrets",
            "Signing secrets",
            Input::Secret,
            "Optional. Each starts with whsec_.",
        ),
        field("channel", "Slack channel", Input::Text, ""),
        field("chat_id", "Chat ID", Input::Text, ""),
        field("from", "From", Input::Text, "The sender's address."),
        field("to", "To", Input::Text, "Addresses, separated by commas."),
    ]
}

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(
        &visit,
        Scope::Admin,
        "/ui/channels/new",
        "Add a channel",
        ALERTS,
    )?;
    form.content.intro = "A channel is where alerts arrive. Its secrets are stored encrypted, and never shown again.";
    form.row([field("name", "Name", Input::Text, "Such as on-call.")]);
    run(form, &Value::Null).await
}

pub(super) async fn edit(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let (form, stored) = open(&visit, &name).await?;
    run(form, &stored).await
}

async fn open<'a>(visit: &'a Visit, name: &str) -> Result<(Form<'a>, Value), Failure> {
    let values = |spec: &Value| {
        typed_fields(
            spec,
            &["type", "channel", "chat_id", "from", "to", "ack_links"],
        )
    };
    let (mut form, stored) =
        super::open(visit, Scope::Admin, ("channels", name), ALERTS, values).await?;
    form.content.intro = "Leave a URL, key or token empty to keep the stored one.";
    Ok((form, stored))
}

async fn run(mut form: Form<'_>, stored: &Value) -> Page {
    let visit = form.visit;
    let stale = form.check_unchanged(stored).err();
    if !visit.is_submission() || stale.is_some() {
        return show(form, stored, stale).await;
    }
    let name = match save(&form, stored).await {
        Ok(saved) => typed(&saved["id"]),
        Err(failure) => return show(form, stored, Some(failure)).await,
    };
    if let Err(problem) = test(visit, &name).await {
        let saved = Visit {
            form: Fields::default(),
            ..visit.clone()
        };
        let detail = format!("The channel was saved, but its test message failed: {problem}");
        let (mut form, stored) = open(&saved, &name).await?;
        form.check_unchanged(&stored)?;
        return show(
            form,
            &stored,
            Some(Failure::new(StatusCode::FAILED_DEPENDENCY, detail)),
        )
        .await;
    }
    let routes: Value = visit.api.get("/routes").await?;
    let is_for_incidents = |it: &Value| typed(&it["spec"]["events"]).contains("incident");
    if stored.is_null() && items(&routes["routes"]).iter().any(is_for_incidents) {
        done("/ui/routes/new", &format!("unrouted&channel={name}"))
    } else {
        done(ALERTS.0, "tested")
    }
}

async fn show(mut form: Form<'_>, stored: &Value, failure: Option<Failure>) -> Page {
    let types = Input::Switch(options(TYPES.map(|(kind, label, _)| (kind, label))));
    let fields = fields().map(|it| Field {
        cases: (1..=TYPES.len())
            .filter(|case| names_of(case - 1, stored).contains(&it.name))
            .collect(),
        ..it
    });
    let fields = fields.into_iter().filter(|it| !it.cases.is_empty());
    form.row([field("type", "Type", types, "")].into_iter().chain(fields));
    let offer = Input::Checks(options([(
        "true",
        "Put an acknowledge link into each alert",
    )]));
    form.row([Field {
        cases: (1..=TYPES.len())
            .filter(|case| is_read_by_people(TYPES[case - 1].0))
            .collect(),
        ..field(
            "ack_links",
            "Acknowledging",
            offer,
            "Anyone who can read the channel can then acknowledge, without a login.",
        )
    }]);
    form.content.buttons = vec![("save", "Save and send a test")];
    form.show(failure).await
}

async fn save(form: &Form<'_>, stored: &Value) -> Result<Value, Failure> {
    let index = TYPES.iter().position(|it| it.0 == form.get("type"));
    let index = index.ok_or_else(|| Failure::field("/type", "Choose one of the options."))?;
    let (kind, names) = (TYPES[index].0, names_of(index, stored));
    let mut spec = Some(stored["spec"].clone())
        .filter(|it| it["type"] == kind)
        .unwrap_or_else(|| json!({ "type": kind }));
    for Field { name, input, .. } in fields().into_iter().filter(|it| names.contains(&it.name)) {
        let is_optional = (kind, name) == ("ntfy", "token")
            || name == "secrets"
            || input == Input::Secret && stored["spec"]["type"] == kind;
        match form.secret(name)? {
            Some(text) if matches!(name, "urls" | "to" | "secrets") => {
                spec[name] = text.split(',').map(str::trim).collect()
            }
            Some(text) => spec[name] = text.into(),
            None if is_optional => {}
            None => return Err(Failure::field(&format!("/{name}"), "This type needs it.")),
        }
    }
    spec["ack_links"] = (is_read_by_people(kind) && form.get("ack_links") == "true").into();
    super::save(form, "channels", stored, spec).await
}

async fn test(visit: &Visit, name: &str) -> Result<(), String> {
    let sent = async {
        decode(
            visit
                .api
                .post(&format!("/channels/{name}/test"), &json!({}))
                .await?,
        )
        .await
    };
    let test: ChannelTest = sent.await.map_err(|it: Failure| it.message())?;
    if test.ok { Ok(()) } else { Err(test.detail) }
}
