//! The list of status pages, and the form that adds or edits one.

use std::sync::LazyLock;

use axum::Extension;
use axum::extract::Path;
use pages::internal::Input;
use serde_json::{Value, json};

use super::{PAGES, items, open, typed, typed_fields};
use crate::access::keys::Scope;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

const TEXTS: [&str; 4] = ["title", "description", "link", "domain"];
const PARTS: [&str; 4] = ["name", "monitors", "group", "description"];
/// The names of the fields of each possible component.
static ROWS: LazyLock<Vec<[String; 4]>> = LazyLock::new(|| {
    (0..100)
        .map(|n| PARTS.map(|part| format!("components/{n}/{part}")))
        .collect()
});

pub(super) async fn list(Extension(visit): Extension<Visit>) -> Page {
    let mut form = Form::new(&visit, Scope::Admin, PAGES.0, PAGES.1, ("/ui", "Overview"))?;
    let (list, pages): (Value, _) = (
        visit.api.get("/status-pages").await?,
        &visit.state().features.status_pages,
    );
    if pages.url("").is_none() {
        form.content.warnings.push(
            "No page is served. Start the coordinator with `--public-listen 0.0.0.0:7081`."
                .to_owned(),
        );
    }
    let rows = items(&list["status_pages"]).iter().map(|page| {
        let name = typed(&page["id"]);
        let mut links = Vec::from_iter(pages.url(&name).map(|url| (url, "View")));
        links.push((format!("/ui/status-pages/{name}/edit"), "Edit"));
        (name, typed(&page["spec"]["title"]), links)
    });
    form.content.lists = vec![("Pages", "There is none yet.", rows.collect())];
    form.content.links = vec![("/ui/status-pages/new".to_owned(), "Add status page")];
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
    let (form, stored) = open(&visit, Scope::Admin, ("status-pages", &name), PAGES, values).await?;
    run(form, &stored).await
}

fn values(spec: &Value) -> Fields {
    let mut values = typed_fields(spec, &TEXTS);
    values.add("regions", typed(&spec["regions"]));
    for (names, component) in ROWS.iter().zip(items(&spec["components"])) {
        for (name, part) in names.iter().zip(PARTS) {
            values.add(name, typed(&component[part]));
        }
    }
    values
}

/// Removes the empty rows, so that the API's errors point to the right ones. Returns how many remain.
fn compact(form: &mut Form<'_>) -> usize {
    let rows = ROWS
        .iter()
        .map(|names| names.each_ref().map(|name| form.get(name).to_owned()));
    let filled = Vec::from_iter(rows.filter(|row| !row.concat().is_empty()));
    form.values
        .0
        .retain(|(name, _)| !name.starts_with("components/"));
    form.values
        .0
        .extend(ROWS.iter().flatten().cloned().zip(filled.concat()));
    filled.len()
}

fn declare(form: &mut Form<'_>, has_logo: bool, rows: usize) {
    form.content.intro = "The page is public. It never shows the names or addresses of monitors.";
    form.row([
        field("title", "Title", Input::Text, ""),
        field(
            "description",
            "Introduction",
            Input::Text,
            "Optional. It appears below the title.",
        ),
    ]);
    let hint = if has_logo || !form.get("logo").is_empty() {
        "Leave this empty to keep the image."
    } else {
        "Optional. PNG, JPEG or WebP."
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
                "Optional, such as https://example.com.",
            ),
            field("logo", "Logo", Input::Image, hint),
        ]
        .into_iter()
        .chain(removal),
    );
    form.row([
        field(
            "domain",
            "Domain",
            Input::Text,
            "Optional, such as status.example.com.",
        ),
        field(
            "regions",
            "Regions to show",
            Input::Text,
            "Optional, such as eu=Europe, us=North America.",
        ),
    ]);
    for [name, monitors, group, description] in ROWS.iter().take(rows) {
        form.row([
            field(
                name,
                "Component",
                Input::Text,
                "Its public name. An empty row is ignored.",
            ),
            field(
                monitors,
                "Monitors",
                Input::Text,
                "Names, separated by commas.",
            ),
            field(group, "Group", Input::Text, "Optional."),
            field(description, "Description", Input::Text, "Optional."),
        ]);
    }
    form.content.buttons = vec![("save", "Publish"), ("more", "More components")];
}

async fn run(mut form: Form<'_>, stored: &Value) -> Page {
    let (count, wants_more) = (compact(&mut form), form.get("action") == "more");
    let rows = if wants_more {
        count + 5
    } else {
        3.max(count + 1)
    };
    declare(&mut form, stored["spec"]["logo"].is_string(), rows);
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
    let mut spec = stored["spec"].as_object().cloned().unwrap_or_default();
    form.copy(&TEXTS, &mut spec);
    if !form.get("logo").is_empty() || form.get("remove") == "logo" {
        form.copy(&["logo"], &mut spec);
    }
    let mut spec = Value::from(spec);
    // A stored name can contain a comma, which the field cannot express.
    if form.get("regions") != typed(&stored["spec"]["regions"]) {
        spec["regions"] = form.pairs("regions")?;
    }
    let optional = |name: &str| Some(form.get(name)).filter(|it| !it.is_empty());
    let components = ROWS
        .iter()
        .take(count)
        .map(|[name, monitors, group, description]| {
            json!({
                "name": form.get(name), "monitors": form.list(monitors),
                "group": optional(group), "description": optional(description),
            })
        });
    spec["components"] = components.collect();
    super::save(form, "status-pages", stored, spec).await
}
