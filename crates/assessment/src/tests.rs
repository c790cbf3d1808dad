//! The expected values are those of `docs/reference/incidents.md` and `docs/reference/refusals.md`.

use model::verdict::Verdict;
use model::{Failure, Outcome, Phase, Reason, Step};
use verdict::AccessHistory;

use crate::*;

fn refused(reason: &str, credential: Credential, is_near_rotation: bool) -> Assessment {
    let access = Access {
        has_worked: true,
        credential,
        is_near_deploy: true,
        is_near_rotation,
        is_total_limit: false,
        is_total_challenge: false,
        pages_on_refusal: false,
        is_disallowed: false,
        answer: Answer::Other,
    };
    Assessment::of_verdict(Verdict::AuthWalled, Some(reason), None, false).with_access(&access)
}

#[test]
fn each_verdict_has_its_alert_delay_and_public_state() {
    use Alert::{Clear, Critical, Warning};
    use Service::{Degraded, Down, Partial, Unseen, Up};
    for (state, alert, minutes, service) in [
        ("outage server_5xx", Critical, 0, Down),
        ("regional tcp_refused region:eu", Warning, 0, Partial),
        ("regional forbidden region:eu", Warning, 0, Up),
        ("degraded server_5xx", Warning, 0, Degraded),
        ("degraded latency", Warning, 10, Degraded),
        ("degraded latency region:eu", Warning, 0, Up),
        ("degraded mixed_rollout", Warning, 10, Up),
        ("degraded flapping", Clear, 0, Up),
        ("auth_walled forbidden", Warning, 0, Unseen),
        ("rate_limited", Warning, 1, Unseen),
        ("unknown no_evidence", Warning, 15, Unseen),
    ] {
        let mut words = state.split(' ');
        let verdict = words.next().unwrap().parse().unwrap();
        let it = Assessment::of_verdict(verdict, words.next(), words.next(), true);
        assert_eq!(
            it.response(),
            Response {
                alert,
                delay: minutes * 60_000,
                service
            },
            "{state}"
        );
    }
}

#[test]
fn rotated_key_pages_but_stays_off_the_public_page() {
    for (is_rotation, service) in [(false, Service::Down), (true, Service::Unseen)] {
        let response = refused("auth_token_rejected", Credential::Stored, is_rotation).response();
        assert_eq!(
            (response.alert, response.service),
            (Alert::Critical, service)
        );
    }
}

#[test]
fn lockout_claims_only_what_was_seen_and_offers_its_fix() {
    let mut it = refused("forbidden", Credential::Absent, false);
    for agents in [1, 2] {
        it.place.agents = agents;
        assert_eq!(
            it.headline("", Number::Singular).contains("every client"),
            agents > 1
        );
    }
    assert!(
        refused("auth_required", Credential::Absent, false)
            .remark()
            .unwrap()
            .contains("login_check")
    );
}

#[test]
fn result_is_graded_by_the_usual_answer() {
    use Grade::{Bad, Good, NoEvidence};
    let mut history = AccessHistory::default();
    history.set_challenged(true, 10);
    history.set_challenged(false, 20);
    history.begin(30);
    for (reason, expected) in [
        (Reason::AuthRequired, [Good, NoEvidence, Bad]),
        (Reason::Forbidden, [NoEvidence, NoEvidence, Bad]),
        (Reason::Server5xx, [Bad; 3]),
    ] {
        let outcome = Outcome::Failed(Failure {
            step: Step::Initialize,
            phase: Phase::Wait,
            reason,
        });
        assert_eq!(
            [15, 25, 35].map(|at| Grade::of(&outcome, true, Some(&history), at)),
            expected
        );
        assert_eq!(Grade::of(&outcome, false, Some(&history), 35), NoEvidence);
    }
}

#[test]
fn login_that_ends_after_a_deploy_is_a_lockout_unless_it_only_expired() {
    for (is_revoked, lockout) in [(true, Some(Lockout::AfterDeploy)), (false, None)] {
        let credential = Credential::LoginEnded {
            detail: String::new(),
            url: None,
            is_revoked,
        };
        let assessment = refused("auth_token_rejected", credential, false);
        assert_eq!(assessment.lockout(), lockout);
    }
}
