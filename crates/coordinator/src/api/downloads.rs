//! Serves the release files that install an agent or the CLI. They need no API key.

use std::fs::File;
use std::io::{self, Read as _};
use std::sync::Arc;

use api_types::Installer;
use aws_lc_rs::digest::{SHA256, digest};
use axum::body::Body;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use http::{HeaderMap, StatusCode, Uri, header};
use tokio::task::spawn_blocking;
use url::Url;

use super::problem::Problem;
use super::{Shared, load_shedding, sessions};
use crate::state::AppState;

const SCRIPT: &str = "install.sh";
/// The only files that are served, whatever else the directory holds.
const FILES: [&str; 6] = [
    SCRIPT,
    "SHA256SUMS",
    "parallax-agent-x86_64.tar.gz",
    "parallax-agent-aarch64.tar.gz",
    "parallax-cli-x86_64.tar.gz",
    "parallax-cli-aarch64.tar.gz",
];
/// The part of a file that one download holds in memory.
const CHUNK_BYTES: u64 = 32 << 10;
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

pub(super) fn router(state: Arc<AppState>) -> Router {
    let limit = axum::middleware::from_fn_with_state(
        Arc::clone(&state.clients.access),
        load_shedding::limit_anonymous,
    );
    Router::new()
        .route("/download/{name}", get(download))
        .route_layer(limit)
        .with_state(state)
}

async fn download(State(state): Shared, Path(name): Path<String>) -> Result<Response, Problem> {
    let (file, length) = open(&state, &name).await?;
    let chunks = futures_util::stream::try_unfold(file, async |file| {
        let (chunk, file) = read(file, CHUNK_BYTES).await?;
        io::Result::Ok((!chunk.is_empty()).then_some((chunk, file)))
    });
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_LENGTH, length.to_string()),
    ];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

pub(super) async fn installer(
    State(state): Shared,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<Installer>, Problem> {
    let (file, _) = open(&state, SCRIPT).await?;
    let (script, _) = read(file, MAX_SCRIPT_BYTES)
        .await
        .map_err(|error| missing(format!("release-dir: cannot read {SCRIPT}: {error}")))?;
    let base = sessions::base_url(&state, &uri, &headers)
        .ok()
        .filter(|it| is_protected(it));
    let base = base.ok_or_else(|| missing("external-url: agents download their binary only over HTTPS; set it to the coordinator's https:// address".to_owned()))?;
    let sha256 = hex::encode(digest(&SHA256, &script));
    Ok(Json(Installer {
        url: format!("{base}/download"),
        sha256,
    }))
}

/// Applies the install script's own rule, so that no token is created for a line that it would reject.
fn is_protected(base: &str) -> bool {
    Url::parse(base).is_ok_and(|it| {
        it.scheme() == "https" || matches!(it.host_str(), Some("127.0.0.1" | "localhost"))
    })
}

async fn open(state: &AppState, name: &str) -> Result<(File, u64), Problem> {
    let Some(folder) = &state.features.ui.release_dir else {
        return Err(missing("release-dir: is not set, so this coordinator serves no release files; set it to a directory with the files from `make release-agent`".to_owned()));
    };
    if !FILES.contains(&name) {
        return Err(missing(format!(
            "no such file; the files are {}",
            FILES.join(", ")
        )));
    }
    let path = folder.join(name);
    let opened = spawn_blocking(move || {
        // Opening a FIFO would block.
        if !path.metadata()?.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        Ok((file, length))
    });
    opened.await.unwrap_or_else(|error| Err(error.into())).map_err(|error| missing(format!("release-dir: cannot read {name}: {error}; copy the files from `make release-agent` there")))
}

async fn read(file: File, limit: u64) -> io::Result<(Vec<u8>, File)> {
    spawn_blocking(move || {
        let mut bytes = Vec::new();
        (&file).take(limit).read_to_end(&mut bytes)?;
        Ok((bytes, file))
    })
    .await?
}

fn missing(detail: String) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "not-found", detail)
}
