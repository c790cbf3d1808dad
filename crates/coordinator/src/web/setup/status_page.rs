//! The list of status pages, and the form that adds or edits one.

use std::sync::LazyLock;

use api_types::resources::StoredStatusPages;
use axum::Extension;
use axum::extract::Path;
use axum::response::IntoResponse as _;
use http::{StatusCode, header};
use pages::Input;
use resource::{ComponentSpec, StatusPageSpec};
use serde_json::{Value, json};

use super::{PAGES, former_monitors, open, spec_of};
use crate::access::keys::Scope;
use crate::status_pages::HOW_TO_PUBLISH;
use crate::web::client::encode;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::typed::{joined, joined_pairs};
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

const PARTS: [&str; 4] = ["name", "monitors", "group", "description"];
/// The names of the fields of each possible component.
static ROWS: LazyLock<Vec<[String; 4]>> = LazyLock::new(|| {
    (0..100)
        .map(|n| PARTS.map(|part| format!("components/{n}/{part}")))
        .collect()
});

pub(super) async fn list(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(&visit, Scope::Admin, PAGES.0, PAGES.1, (PAGES.0, ""))?;
    let (list, pages): (StoredStatusPages, _) = (
        visit.api.get("/status-pages").await?,
        &visit.state().features.status_pages,
    );
    // A key that cannot change the pages can still read the list.
    let is_admin = visit.has_scope(Scope::Admin);
    form.content.warnings.clear();
    if list
        .status_pages
        .iter()
        .any(|page| pages.url(&page.id).is_none())
    {
        let warning = format!(
            "A page without a View link is only a preview. To publish it, {HOW_TO_PUBLISH}."
        );
        form.content.warnings.push(warning);
    }
    let rows = list.status_pages.into_iter().map(|page| {
        let name = page.id;
        let mut links = Vec::from_iter(pages.url(&name).map(|url| (url, "View")));
        links.push((format!("/ui/status-pages/{name}/preview/"), "Preview"));
        links.extend(is_admin.then(|| (format!("/ui/status-pages/{name}/edit"), "Edit")));
        links.extend(former_monitors::link(&visit, &name));
        (name, page.spec.title, links)
    });
    form.content.lists = vec![("Pages", "There is none yet.", rows.collect())];
    form.content.links =
        Vec::from_iter(is_admin.then(|| ("/ui/status-pages/new".to_owned(), "Add status page")));
    form.show(None).await
}

pub(super) async fn add(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(
        &visit,
        Scope::Admin,
        "/ui/status-pages/new",
        "Add a status page",
        PAGES,
    )?;
    form.row([field(
        "name",
        "Name",
        Input::Text,
        "The last part of its address, such as main.",
    )]);
    run(form, &Value::Null).await
}

pub(super) async fn edit(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let (mut form, stored) =
        open(&visit, Scope::Admin, ("status-pages", &name), PAGES, values).await?;
    form.content
        .links
        .extend(former_monitors::link(&visit, &name));
    run(form, &stored).await
}

pub(super) async fn preview(visit: Extension<Visit>, Path(name): Path<String>) -> Page {
    preview_file(visit, Path((name, String::new()))).await
}

/// Serves a file of a page to a key that may read the page, even without a public listener.
pub(super) async fn preview_file(
    Extension(visit): Extension<Visit>,
    Path((name, path)): Path<(String, String)>,
) -> Page {
    visit
        .api
        .fetch(&format!("/status-pages/{}", encode(&name)))
        .await?;
    let missing = || Failure::new(StatusCode::NOT_FOUND, "There is no page at this address.");
    let pages = &visit.state().features.status_pages;
    let files = pages.files(&pages.named(&name).ok_or_else(missing)?).await;
    let files = files.ok_or_else(|| Failure::internal("the status page was not rendered"))?;
    let file = files.below(&path).ok_or_else(missing)?;
    Ok((
        [(header::CONTENT_TYPE, file.content_type)],
        file.body.clone(),
    )
        .into_response())
}

fn values(spec: &StatusPageSpec) -> Fields {
    let mut values = Fields::of([
        ("title", spec.title.clone()),
        ("description", joined(&spec.description)),
        ("link", joined(&spec.link)),
        ("domain", joined(&spec.domain)),
        ("regions", joined_pairs(&spec.regions)),
    ]);
    for ([name, monitors, group, description], component) in ROWS.iter().zip(&spec.components) {
        values.add(name, &component.name);
        values.add(monitors, joined(&component.monitors));
        values.add(group, joined(&component.group));
        values.add(description, joined(&component.description));
    }
    values
}

/// Removes the empty rows, so that the API's errors point to the right ones. Returns how many remain.
fn compact(form: &mut Form<'_>) -> usize {
    let rows = ROWS
        .iter()
        .map(|names| names.each_ref().map(|name| joined(form.values.all(name))));
    let filled = Vec::from_iter(rows.filter(|row| !row.concat().trim().is_empty()));
    form.values
        .0
        .retain(|(name, _)| !name.starts_with("components/"));
    form.values
        .0
        .extend(ROWS.iter().flatten().cloned().zip(filled.concat()));
    filled.len()
}

fn declare(form: &mut Form<'_>, has_logo: bool, rows: usize) {
    form.content.intro =
        "Anybody can read a published page. It never shows the names or addresses of monitors.";
    let pages = &form.visit.state().features.status_pages;
    if !pages.has_listener() && form.get("domain").is_empty() {
        form.content.warnings.push(format!(
            "Without a domain, this page will be only a preview. To publish it, {HOW_TO_PUBLISH}."
        ));
    }

    form.row([field("title", "Title", Input::Text, "")]);
    declare_components(form, rows);
    form.section("Appearance", "An introduction, your website and a logo.")
        .is_folded = !has_logo;
    form.row([field(
        "description",
        "Introduction",
        Input::Text,
        "It appears below the title.",
    )]);
    let hint = if has_logo || !form.get("logo").is_empty() {
        "Leave this empty to keep the image."
    } else {
        "PNG, JPEG or WebP."
    };
    let removal = has_logo.then(|| {
        field(
            "remove",
            "Stored logo",
            Input::Checks(options([("logo", "Remove it")])),
            "",
        )
    });
    form.row(
        [
            field(
                "link",
                "Website",
                Input::Text,
                "Such as https://example.com.",
            ),
            field("logo", "Logo", Input::Image, hint),
        ]
        .into_iter()
        .chain(removal),
    );
    form.section(
        "Domain and regions",
        "Your own address, and the state in each region.",
    );
    form.row([
        field(
            "domain",
            "Domain",
            Input::Text,
            "Publishes the page at this name, such as status.example.com. The name then serves nothing else, so do not use that of this site.",
        ),
        field(
            "regions",
            "Regions to show",
            Input::Text,
            "Such as eu=Europe, us=North America.",
        ),
    ]);
    form.content.buttons = vec![("save", "Publish"), ("more", "More components")];
}

/// Adds a section for each component. The spare ones are folded.
fn declare_components(form: &mut Form<'_>, rows: usize) {
    for (number, [name, monitors, group, description]) in (1..=rows).zip(ROWS.iter()) {
        let is_spare = number > 1 && !form.values.has(name);
        let intro = if is_spare {
            "Ignored while it is empty."
        } else {
            ""
        };
        form.section(&format!("Component {number}"), intro)
            .is_folded = is_spare;
        form.row([
            field(name, "Component", Input::Text, "Its public name."),
            form.monitor_picker(monitors, "Monitors", ""),
            field(group, "Group", Input::Text, "").with_default("No group"),
            field(description, "Description", Input::Text, ""),
        ]);
    }
}

async fn run(mut form: Form<'_>, stored: &Value) -> Page {
    let (count, wants_more) = (compact(&mut form), form.get("action") == "more");
    let rows = if wants_more {
        count + 5
    } else {
        3.max(count + 1)
    };
    let has_logo = spec_of::<StatusPageSpec>(stored)?.is_some_and(|spec| spec.logo.is_some());
    declare(&mut form, has_logo, rows);
    let stale = form.check_unchanged(stored).err();
    if !form.visit.is_submission() || wants_more || stale.is_some() {
        return form.show(stale).await;
    }
    let Err(failure) = save(&form, stored, count.max(1)).await else {
        return done(PAGES.0, "saved");
    };
    if failure.errors.iter().any(|it| it.pointer == "/logo") {
        form.values.0.retain(|(name, _)| name != "logo");
    }
    form.show(Some(failure)).await
}

async fn save(form: &Form<'_>, stored: &Value, count: usize) -> Result<Value, Failure> {
    let mut spec = spec_of(stored)?.unwrap_or_else(|| StatusPageSpec::new("", Vec::new()));
    (spec.title, spec.domain) = (form.text("title").unwrap_or_default(), form.text("domain"));
    (spec.description, spec.link) = (form.text("description"), form.text("link"));
    if !form.get("logo").is_empty() || form.get("remove") == "logo" {
        spec.logo = form.text("logo");
    }
    form.update_pairs("regions", &mut spec.regions)?;
    spec.components.clear();
    for [name, monitors, group, description] in ROWS.iter().take(count) {
        spec.components.push(ComponentSpec {
            name: form.text(name).unwrap_or_default(),
            monitors: form.read_list(monitors)?,
            group: form.text(group),
            description: form.text(description),
        });
    }
    super::save(form, "status-pages", stored, json!(spec)).await
}
