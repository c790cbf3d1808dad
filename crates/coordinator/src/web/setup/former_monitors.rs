//! The form that removes the history of former monitors from a status page.

use api_types::ObservedPage;
use axum::Extension;
use axum::extract::Path;
use http::Request;
use pages::Input;

use super::PAGES;
use crate::access::keys::Scope;
use crate::web::client::encode;
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit, done};

/// Returns the link to the form, if the page has former monitors and the key may remove them.
pub(super) fn link(visit: &Visit, page: &str) -> Option<(String, &'static str)> {
    let pages = &visit.state().features.status_pages;
    let is_useful = visit.has_scope(Scope::Admin) && !pages.former_monitors(page).is_empty();
    is_useful.then(|| {
        (
            format!("{}/{page}/former-monitors", PAGES.0),
            "Former monitors",
        )
    })
}

pub(super) async fn remove(Extension(visit): Extension<Visit>, Path(name): Path<String>) -> Page {
    let path = format!("/status-pages/{}", encode(&name));
    let mut form = Form::new(
        &visit,
        Scope::Admin,
        &format!("/ui{path}/former-monitors"),
        &format!("Former monitors of {name}"),
        PAGES,
    )?;
    let page: ObservedPage = visit.api.get(&format!("{path}/status")).await?;
    if page.former_monitors.is_empty() {
        form.content.intro = "The page shows only the history of its present monitors.";
        return form.show(None).await;
    }

    form.content.intro = "A component keeps the history of the monitors that have left it. Remove those that were there by mistake.";
    let former = options(page.former_monitors.iter().map(|name| (name, name)));
    form.row([field(
        "monitors",
        "Monitors",
        Input::Checks(former),
        "Their outages and notes leave this page. Reports, SLOs and other pages do not change.",
    )]);
    form.content.buttons = vec![("remove", "Remove their history")];
    if !visit.is_submission() {
        return form.show(None).await;
    }

    let selected = form.values.all("monitors");
    if selected.is_empty() {
        let failure = Failure::field("/monitors", "Select at least one monitor.");
        return form.show(Some(failure)).await;
    }
    for monitor in selected {
        let url = format!("/api/v1{path}/former-monitors/{}", encode(&monitor));
        visit.api.send(Request::delete(url), None).await?;
    }
    done(PAGES.0, "saved")
}
