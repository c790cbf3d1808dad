//! Serves the manual of this release, which therefore needs no internet access.

use axum::Extension;
use axum::extract::Path;
use axum::response::IntoResponse as _;
use http::{StatusCode, header};
use pages::{Article, ManualIndex, ManualPage, ManualSearchPage};

use super::failure::Failure;
use super::visit::{Page, Visit};

pub(super) async fn index(Extension(visit): Extension<Visit>) -> Page {
    let query = visit.query.get("q").trim();
    if !query.is_empty() {
        return search(&visit, query).await;
    }

    // A program that embeds the coordinator may have no manual.
    let text = (visit.state().options.manual)("README.md")
        .unwrap_or(b"# Manual\nThe manual is in the directory `docs` of Parallax's source code.");
    render(&visit, "README.md", text).await
}

pub(super) async fn show(Extension(visit): Extension<Visit>, Path(path): Path<String>) -> Page {
    let content = (visit.state().options.manual)(&path)
        .ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, "The manual has no such page."))?;

    let media_type = match path.rsplit('.').next() {
        Some("md") => return render(&visit, &path, content).await,
        Some("png") => "image/png",
        Some("svg") => "image/svg+xml",
        Some("json") => "application/json",
        Some(_) | None => "text/plain; charset=utf-8",
    };
    Ok(([(header::CONTENT_TYPE, media_type)], content).into_response())
}

async fn search(visit: &Visit, query: &str) -> Page {
    let read = visit.state().options.manual;
    let build = || tokio::task::spawn_blocking(move || ManualIndex::new(read));
    let index = visit.web.manual.get_or_try_init(build).await;

    visit.render(&ManualSearchPage {
        frame: visit.frame("").await?,
        query,
        hits: &index.map_err(Failure::internal)?.search(query),
    })
}

async fn render(visit: &Visit, path: &str, markdown: &[u8]) -> Page {
    visit.render(&ManualPage {
        frame: visit.frame("").await?,
        article: &Article::new(path, &String::from_utf8_lossy(markdown)),
    })
}
