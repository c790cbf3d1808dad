//! Checks the key of the mesh's root certificate.

use api_types::authority::Authority;

use super::{Check, CheckResult};
use crate::api::{Options, Request};

/// Returns `None` if the coordinator does not state the key. The check `api_key` explains a failed request.
pub(super) async fn check(api: Option<&Options>) -> Option<CheckResult> {
    judge(&api?.call(&Request::get("/api/v1/authority")).await.ok()?)
}

fn judge(authority: &Authority) -> Option<CheckResult> {
    let key = model::text::line(&authority.key.as_ref()?.to_string(), 40);
    let detail = format!("the mesh's root certificate has a {key} key");
    Some(if authority.has_outdated_key() {
        let hint = "P-384 is now recommended; replace the root with `parallax agents rotate-ca`";
        CheckResult::warning(Check::MeshCa, detail, hint)
    } else {
        CheckResult::pass(Check::MeshCa, detail)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::Status;
    use super::*;

    #[test]
    fn a_p256_root_warns_without_failing() {
        let root =
            json!({ "phase": "single", "lacking": [], "trusting_former": [], "key": "P-256" });
        let result = judge(&crate::sample::parse(&root)).unwrap();
        assert_eq!((result.result, result.is_warning), (Status::Skipped, true));
        assert!(result.detail.contains("P-256") && result.hint.contains("rotate-ca"));
    }
}
