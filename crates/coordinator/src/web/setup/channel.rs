//! The form that adds or edits a channel, and tests it.

mod smtp;
mod types;

use api_types::deliveries::ChannelTest;
use api_types::resources::StoredRoutes;
use axum::Extension;
use axum::extract::Path;
use http::StatusCode;
use pages::{Field, Input};
use resource::{Channel, RouteEvent, Service};
use serde_json::{Value, json};

use self::types::{Description, PARTS, describe};
use super::{ALERTS, spec_of, typed, typed_fields};
use crate::access::keys::Scope;
use crate::web::client::decode;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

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
    let values = |spec: &Channel| {
        let shown = PARTS.iter().filter(|it| !it.is_secret).map(|it| it.name);
        typed_fields(
            &json!(spec),
            &Vec::from_iter(shown.chain(["type", "ack_links", "time_zone"])),
        )
    };
    let (mut form, stored) =
        super::open(visit, Scope::Admin, ("channels", name), ALERTS, values).await?;
    form.content.intro = "Leave a URL, key, token or password empty to keep the stored one.";
    if !visit.is_submission() {
        smtp::fill(&mut form, &stored);
    }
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
    let StoredRoutes { routes, .. } = visit.api.get("/routes").await?;
    if stored.is_null()
        && routes
            .iter()
            .any(|it| it.spec.events.contains(&RouteEvent::Incident))
    {
        done("/ui/routes/new", &format!("unrouted&channel={name}"))
    } else {
        done(ALERTS.0, "tested")
    }
}

async fn show(mut form: Form<'_>, stored: &Value, failure: Option<Failure>) -> Page {
    let old = spec_of::<Channel>(stored)?;
    let all = Vec::from_iter(
        Service::ALL
            .iter()
            .map(|&kind| describe(kind, old.as_ref())),
    );
    let types = options(
        Service::ALL
            .iter()
            .zip(&all)
            .map(|(kind, it)| (kind.as_str(), it.label)),
    );
    let cases = |applies: &dyn Fn(&Description) -> bool| {
        Vec::from_iter(
            (1..)
                .zip(&all)
                .filter(|(_, it)| applies(it))
                .map(|(case, _)| case),
        )
    };
    let fields = PARTS.map(|part| Field {
        cases: cases(&|it| it.has(&part)),
        ..part.field()
    });
    let fields = fields.into_iter().filter(|it| !it.cases.is_empty());
    form.section("Destination", "");
    form.row(
        [field("type", "Type", Input::Switch(types), "")]
            .into_iter()
            .chain(fields),
    );
    smtp::declare(&mut form);
    let hint = "For the times in messages, such as Europe/Berlin. The default is UTC.";
    form.row([field("time_zone", "Time zone", Input::Text, hint)]);
    let offer = Input::Checks(options([(
        "true",
        "Put an acknowledge link into each alert",
    )]));
    form.row([Field {
        cases: cases(&|it| it.is_for_people),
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
    let kind = form
        .get("type")
        .parse::<Service>()
        .map_err(|_| Failure::field("/type", "Choose one of the options."))?;
    let old = spec_of::<Channel>(stored)?.filter(|spec| spec.service() == kind);
    let description = describe(kind, old.as_ref());
    let mut spec = old
        .as_ref()
        .map_or_else(|| json!({ "type": kind.as_str() }), |it| json!(it));
    for part in PARTS.iter().filter(|it| description.has(it)) {
        match form.secret(part.name)? {
            _ if old.is_some() && !part.is_secret && form.is_untouched(part.name) => {}
            Some(text) => spec[part.name] = part.value(&text),
            None if old.is_some() && part.is_secret || description.optional.contains(part) => {}
            None => {
                return Err(Failure::field(
                    &format!("/{}", part.name),
                    "This type needs it.",
                ));
            }
        }
    }
    if kind == Service::Email
        && let Some(url) = smtp::read(form, stored, old.is_some())?
    {
        spec["url"] = url.into();
    }
    spec["time_zone"] = form.text("time_zone").into();
    spec["ack_links"] = (description.is_for_people && form.get("ack_links") == "true").into();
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
