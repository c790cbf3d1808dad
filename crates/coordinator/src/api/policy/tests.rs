use super::*;
use crate::api::routes::operations;

fn find(method: &str, template: &str) -> Arc<Matched> {
    let policies = Policies::new(&operations(false));
    Arc::clone(policies.find(&method.parse().unwrap(), template).unwrap())
}

#[test]
fn audits_every_change_except_on_demand_probes() {
    for operation in operations(false) {
        let matched = find(operation.method.as_str(), operation.path);
        assert_eq!(matched.id, operation.id);
        let is_change = operation.method != Method::GET && operation.id != "runProbe";
        assert_eq!(matched.policy.is_audited, is_change, "{}", operation.id);
    }
    assert!(!find("PATCH", "/api/v1/keys/{id}").policy.is_audited);
}

#[test]
fn only_requests_that_wait_for_a_change_or_another_server_have_a_longer_timeout() {
    let operations = operations(false).into_iter();
    let longer = operations.filter(|operation| operation.policy.timeout > DEFAULT_TIMEOUT);
    assert_eq!(
        Vec::from_iter(longer.map(|it| it.id)),
        [
            "listChanges",
            "runProbe",
            "runMonitorProbe",
            "tryMonitorEdit",
            "beginServerLogin",
            "finishServerLogin"
        ]
    );
}

#[test]
fn parameters_are_not_decoded() {
    let matched = find(
        "GET",
        "/api/v1/monitors/{id}/contract/surfaces/{fingerprint}",
    );
    let values = matched.parameters("/api/v1/monitors/%64ocs/contract/surfaces/ab");
    assert_eq!(Vec::from_iter(values), ["%64ocs", "ab"]);
}

/// The guard would otherwise compare a key's monitors with the name of something else.
#[test]
fn monitor_in_path_is_declared_exactly_where_the_path_names_a_monitor() {
    for operation in operations(false) {
        assert_eq!(
            matches!(
                operation.policy.auth,
                Auth::Key(_, Restriction::MonitorInPath)
            ),
            operation.path.starts_with("/api/v1/monitors/{id}"),
            "{}",
            operation.id
        );
    }
}
