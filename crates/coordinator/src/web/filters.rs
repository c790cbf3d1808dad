//! Keeps a page's filter form after a mistake in it.

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;

use super::failure::Failure;
use super::fields::Fields;
use super::visit::Visit;

/// If a page rejects its query, shows it with its default selection, the typed values and the error.
pub(super) async fn keep_form(request: Request, next: Next) -> Response {
    let (mut head, _) = request.into_parts();
    let run = |head| next.clone().run(Request::from_parts(head, Body::empty()));
    let response = run(head.clone()).await;

    let is_mistake = matches!(response.status().as_u16(), 400 | 403 | 404 | 422);
    if is_mistake
        && let Some(failure) = response.extensions().get::<Failure>()
        && let Some(mut visit) = head.extensions.remove::<Visit>()
        && !visit.query.0.is_empty()
    {
        let typed = std::mem::take(&mut visit.query);
        // A restricted key's pages never name another monitor.
        let is_forbidden = failure.status == http::StatusCode::FORBIDDEN;
        visit.rejected_query = Some(if is_forbidden {
            Fields::default()
        } else {
            typed
        });
        head.extensions.insert(visit.rejected(failure));
        return run(head).await;
    }
    response
}
