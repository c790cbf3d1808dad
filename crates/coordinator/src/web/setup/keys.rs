//! The pages that list, create, rotate and delete API keys, and invite people.

use api_types::keys::{Key, KeyList};
use api_types::sessions::Invitation;
use axum::Extension;
use axum::extract::Path;
use http::{HeaderMap, Request, StatusCode, Uri, header};
use pages::{Input, KeysPage};
use serde_json::{Map, Value, json};
use store::{Kind, Store as _};

use crate::access::keys::{FILE_ID, INVITED, KeyRecord, Scope};
use crate::api::sessions::{host, is_https};
use crate::base::token_hash;
use crate::web::client::{decode, encode};
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done, offset};

const KEYS: (&str, &str) = ("/ui/keys", "API keys");
const SCOPES: [(&str, &str); 7] = [
    ("read", "See everything except the audit log (read)"),
    ("respond", "Act on incidents and gates (respond)"),
    ("probe", "Run probes on demand (probe)"),
    ("deploy", "Record deploys and run gates (deploy)"),
    ("write", "Change monitors and SLOs (write)"),
    ("agents", "Manage agents (agents)"),
    ("admin", "Do everything (admin)"),
];

async fn all(visit: &Visit) -> Result<Vec<Key>, Failure> {
    let KeyList { mut keys, .. } = visit.api.get("/keys").await?;
    keys.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(keys)
}

pub(super) async fn list(Extension(visit): Extension<Visit>) -> Page {
    let keys = all(&visit).await?;
    visit.render(&KeysPage {
        frame: visit.frame("").await?,
        keys: &keys,
        file_id: FILE_ID,
        invited: INVITED,
    })
}

/// Returns whether the session uses something other than the admin key file.
pub(super) async fn has_personal_login(visit: &Visit) -> Result<bool, Failure> {
    let stored = visit.state().store.entry(Kind::ApiKey, FILE_ID).await?;
    let shared = stored.as_deref().map(KeyRecord::decode).transpose()?;
    Ok(shared.is_none_or(|it| it.secret_sha256 != visit.key.secret_sha256))
}

/// Starts a form that describes a new key.
fn key_form<'a>(visit: &'a Visit, action: &str, title: &str) -> Result<Form<'a>, Failure> {
    let mut form = Form::new(visit, Scope::Admin, action, title, KEYS)?;
    let lifetimes = options([
        ("", "Never"),
        ("1", "In a day"),
        ("30", "In 30 days"),
        ("90", "In 90 days"),
        ("365", "In a year"),
    ]);
    form.row([
        field(
            "name",
            "Name",
            Input::Text,
            "Timelines and the audit log show it.",
        ),
        field("days", "The key expires", Input::Select(lifetimes), ""),
    ]);
    form.section("Permissions", "");
    form.row([field(
        "scopes",
        "Scopes",
        Input::Checks(options(SCOPES)),
        "Every key can read.",
    )]);
    form.section(
        "Restrict to some monitors",
        "By default, the key applies to all monitors.",
    )
    .is_folded = true;
    form.row([form.monitor_picker("monitors", "Monitors", "")]);
    Ok(form)
}

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = key_form(&visit, "/ui/keys/new", "Create an API key")?;
    form.content.buttons = vec![("save", "Create key")];
    if !visit.is_submission() {
        form.values.add("scopes", "read");
        return form.show(None).await;
    }
    let created = async { post(&form, "/keys", &key_request(&form).await?).await }.await;
    reveal(form, created).await
}

pub(super) async fn invite(
    Extension(visit): Extension<Visit>,
    uri: Uri,
    headers: HeaderMap,
) -> Page {
    let mut form = key_form(&visit, "/ui/keys/invite", "Invite a person")?;
    form.content.intro = "The link gives one person their own key, and logs them in.";
    form.content.buttons = vec![("save", "Create link")];
    if !visit.is_submission() {
        form.values.add("scopes", "respond");
        return form.show(None).await;
    }
    // Without `--external-url`, the link uses the address in the browser.
    let mut request = Request::post("/api/v1/invitations");
    if let Some(host) = host(&uri, &headers) {
        request = request.header(header::HOST, host.as_str());
    }
    if is_https(visit.state(), &headers) {
        request = request.header("x-forwarded-proto", "https");
    }
    let created: Result<Invitation, Failure> = async {
        let body = key_request(&form).await?;
        decode(visit.api.send(request, Some(&body)).await?).await
    }
    .await;
    if let Ok(invitation) = &created {
        let expiry = invitation.expires_at.0.strftime("%F %H:%M UTC");
        let text =
            format!("Copy the link now, and send it privately. It works once, until {expiry}.");
        form.content.title = format!("The invitation for {}", form.get("name"));
        form.content.command = Some(invitation.url.clone());
        form.content.progress = Some((true, text));
        form.content.buttons.clear();
    }
    form.show(created.err()).await
}

async fn key_request(form: &Form<'_>) -> Result<Value, Failure> {
    let has_name = |it: &Key| it.name.trim_end_matches(INVITED) == form.get("name");
    if all(form.visit).await?.iter().any(has_name) {
        return Err(Failure::field(
            "/name",
            "A key has this name. Choose another one, or rotate or delete that key.",
        ));
    }
    let mut scopes = form.values.all("scopes");
    if scopes.is_empty() {
        scopes.push(Scope::Read.as_str().to_owned());
    }
    let mut request = json!({ "name": form.get("name"), "scopes": scopes });
    if !form.get("monitors").is_empty() {
        request["monitors"] = form.list("monitors").into();
    }
    if !form.get("days").is_empty() {
        let days: u16 = form
            .get("days")
            .parse()
            .map_err(|_| Failure::field("/days", "Choose one of the options."))?;
        request["expires_at"] = offset(telemetry::clock::wall(), i64::from(days) * 86_400).into();
    }
    Ok(request)
}

async fn post(form: &Form<'_>, path: &str, request: &Value) -> Result<Key, Failure> {
    decode(form.visit.api.post(path, request).await?).await
}

/// Shows a new secret, or the form again with its failure.
async fn reveal(mut form: Form<'_>, result: Result<Key, Failure>) -> Page {
    if let Ok(key) = &result {
        form.content.title = format!("The key {}", key.name);
        form.content.command.clone_from(&key.key);
        form.content.progress = Some((true, "Copy the key now. It is not shown again.".to_owned()));
        form.content.buttons.clear();
    }
    form.show(result.err()).await
}

/// Starts the form for an action on a key.
async fn confirm<'a>(
    visit: &'a Visit,
    id: &str,
    (action, label): (&'static str, &'static str),
) -> Result<Form<'a>, Failure> {
    let mut form = Form::new(
        visit,
        Scope::Admin,
        &format!("/ui/keys/{}/{action}", encode(id)),
        "",
        KEYS,
    )?;
    let key = all(visit).await?.into_iter().find(|it| it.id == id);
    let key = key.ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, "This key does not exist."))?;
    form.content.title = format!("{label} the key {}?", key.name);
    form.content.buttons = vec![(action, label)];
    Ok(form)
}

pub(super) async fn rotate(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    let mut form = confirm(&visit, &id, ("rotate", "Rotate")).await?;
    let overlaps = options([("24h", "In 24 hours"), ("1h", "In an hour"), ("", "Now")]);
    form.row([field(
        "overlap",
        "The present secret stops working",
        Input::Select(overlaps),
        "Its sessions end with it.",
    )]);
    // A reload would rotate again, and so revoke the secret that programs still use.
    let stored = visit.state().store.entry(Kind::ApiKey, &id).await?;
    let current = token_hash::hash(&KeyRecord::decode(&stored.unwrap_or_default())?.secret_sha256);
    let detail =
        "The key has been rotated since you opened this form, so it was not rotated again.";
    let stale = (form.get("seen") != current).then(|| Failure::new(StatusCode::CONFLICT, detail));
    form.content.hidden.push(("seen".to_owned(), current));
    if stale.is_some() {
        return form.show(stale.filter(|_| visit.is_submission())).await;
    }
    let mut request = Map::new();
    form.copy(&["overlap"], &mut request);
    let rotated = post(
        &form,
        &format!("/keys/{}/rotate", encode(&id)),
        &request.into(),
    )
    .await;
    reveal(form, rotated).await
}

pub(super) async fn delete(Extension(visit): Extension<Visit>, Path(id): Path<String>) -> Page {
    let mut form = confirm(&visit, &id, ("delete", "Delete")).await?;
    form.content.intro = "The programs and sessions that use it lose access at once.";
    if !visit.is_submission() {
        return form.show(None).await;
    }
    match visit
        .api
        .send(
            Request::delete(format!("/api/v1/keys/{}", encode(&id))),
            None,
        )
        .await
    {
        Ok(_) => done(KEYS.0, "deleted"),
        Err(failure) => form.show(Some(failure)).await,
    }
}
