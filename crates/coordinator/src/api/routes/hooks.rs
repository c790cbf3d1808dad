//! The operations for the hooks of deployment controllers.

use api_types::hooks::{ArgoCdReport, FlaggerHook, FluxEvent, HookResponse};
use http::StatusCode;
use serde_json::json;

use super::OK;
use crate::access::keys::Scope::Deploy;
use crate::api::hooks;
use crate::api::operation::Operation;
use crate::api::policy::Auth::Key;
use crate::api::policy::Restriction::CheckedByHandler;
use crate::api::policy::TokenSource;
use crate::api::query::QueryRule;

pub(super) fn operations() -> Vec<Operation> {
    let all = flagger().into_iter().chain(gitops());
    all.map(|operation| {
        operation
            .response::<HookResponse>(OK)
            .errors(&[StatusCode::NOT_FOUND])
    })
    .collect()
}

fn flagger() -> [Operation; 5] {
    let flagger = [
        Operation::post(
            "/api/v1/hooks/flagger/start",
            Key(Deploy, CheckedByHandler),
            hooks::flagger_start,
        )
        .named(
            "startFlaggerRollout",
            "Record a deploy and start its gate, as Flagger's `pre-rollout` hook.",
        ),
        Operation::post(
            "/api/v1/hooks/flagger/promote",
            Key(Deploy, CheckedByHandler),
            hooks::flagger_promote,
        )
        .named(
            "confirmFlaggerPromotion",
            "Succeed only if the gate promotes, as Flagger's `confirm-promotion` hook.",
        )
        .errors(&[StatusCode::CONFLICT]),
        Operation::post(
            "/api/v1/hooks/flagger/rollback",
            Key(Deploy, CheckedByHandler),
            hooks::flagger_rollback,
        )
        .named(
            "confirmFlaggerRollback",
            "Succeed only if the gate rolls back, as Flagger's `rollback` hook.",
        )
        .errors(&[StatusCode::CONFLICT]),
        Operation::post(
            "/api/v1/hooks/flagger/finish",
            Key(Deploy, CheckedByHandler),
            hooks::flagger_finish,
        )
        .named(
            "finishFlaggerRollout",
            "Record the result of a rollout, as Flagger's `post-rollout` hook.",
        ),
        Operation::post(
            "/api/v1/hooks/flagger/event",
            Key(Deploy, CheckedByHandler),
            hooks::flagger_event,
        )
        .named(
            "reportFlaggerEvent",
            "End the rollouts that another revision has replaced, as Flagger's `event` hook.",
        ),
    ];
    flagger.map(|operation| {
        operation
            .token_source(TokenSource::HeaderOrMetadata)
            .request_body::<FlaggerHook>()
    })
}

fn gitops() -> [Operation; 2] {
    let gitops = [
        Operation::post(
            "/api/v1/hooks/argocd",
            Key(Deploy, CheckedByHandler),
            hooks::argocd,
        )
        .named(
            "reportArgoCdState",
            "Record or update the deploy of an Argo CD application's latest sync.",
        )
        .request_body::<ArgoCdReport>(),
        Operation::post(
            "/api/v1/hooks/flux",
            Key(Deploy, CheckedByHandler),
            hooks::flux,
        )
        .named(
            "reportFluxEvent",
            "Record or update the deploy that a Flux event describes.",
        )
        .request_body::<FluxEvent>(),
    ];
    let with_monitor = |operation: Operation| {
        let description = "The monitor whose server is deployed. Required; repeat it for several.";
        operation
            .query_param("monitor", description, json!({ "type": "string" }))
            .query_rules(&[
                QueryRule::IgnoreUnknown,
                QueryRule::AllowRepeated,
                QueryRule::IgnoreEmpty("monitor"),
            ])
    };
    gitops.map(with_monitor)
}
