use assessment::{Access, Answer, Assessment, Credential, Lockout};

use super::*;

fn access(credential: Credential, is_near_deploy: bool) -> Access {
    Access {
        has_worked: true,
        credential,
        is_near_deploy,
        pages_on_refusal: false,
        is_disallowed: false,
        is_near_rotation: false,
        is_total_limit: false,
        is_total_challenge: false,
        answer: Answer::Other,
    }
}

fn issuer_down() -> Credential {
    Credential::IssuerDown {
        since: START,
        detail: Some("returned 500".to_owned()),
    }
}

fn observe(change: VerdictChange, access: &Access) -> [crate::Update; 2] {
    let assessment = change.assess().with_access(access);
    crate::updates(change, assessment, Some("returned 500"))
}

fn lockout(access: &Access, verdict: Verdict, reason: Option<&str>) -> Option<Lockout> {
    Assessment::of_verdict(verdict, reason, None, false)
        .with_access(access)
        .lockout()
}

impl World {
    fn set_with(&mut self, change: VerdictChange, access: &Access) {
        let [seen, _] = observe(change, access);
        self.engine.handle(seen, self.now());
        self.commit();
        self.restart();
    }

    /// Reads `change` again as a scan does, and returns whether that changed anything.
    fn scan(&mut self, change: &VerdictChange, access: &Access, troubled: &[&str]) -> bool {
        let (now, troubled) = (self.now(), troubled.iter().map(ToString::to_string));
        let is_due = self.engine.under_review(troubled.collect(), now) == ["a"];
        let [seen, _] = observe(change.clone(), access);
        let is_news = is_due && self.engine.review_access(seen, now);
        self.commit();
        self.restart();
        is_news
    }
}

#[test]
fn only_refusals_that_affect_users_are_lockouts() {
    use Credential::{Absent, Expired, NewTokenRejected, Renewable, Stored};
    let (demand, deploy) = (Some(Lockout::NewDemand), Some(Lockout::AfterDeploy));
    let (token, issuer) = (Some(Lockout::NewTokenRejected), Some(Lockout::IssuerDown));
    // The last two columns are the results without and with a deploy.
    let table = [
        (Absent, "auth_required", demand, demand),
        (Absent, "auth_malformed", demand, demand),
        (Absent, "auth_client_certificate", demand, demand),
        (
            Absent,
            "forbidden",
            Some(Lockout::RefusesAll),
            Some(Lockout::RefusesAll),
        ),
        (Absent, "waf_challenge", None, None),
        (Stored, "auth_token_rejected", None, deploy),
        (Stored, "auth_client_certificate", None, deploy),
        (Stored, "forbidden", None, deploy),
        (Stored, "waf_challenge", None, None),
        (Expired, "auth_token_rejected", None, None),
        (Renewable, "auth_token_rejected", None, None),
        (Renewable, "forbidden", None, deploy),
        (NewTokenRejected, "auth_token_rejected", token, token),
        (NewTokenRejected, "waf_challenge", None, None),
        (issuer_down(), "auth_token_rejected", issuer, issuer),
    ];
    for (credential, reason, without, with) in table {
        for (is_near_deploy, expected) in [(false, without), (true, with)] {
            let mut access = access(credential.clone(), is_near_deploy);
            let found = lockout(&access, Verdict::AuthWalled, Some(reason));
            assert_eq!(found, expected, "{reason} {access:?}");
            access.has_worked = false;
            assert_eq!(lockout(&access, Verdict::AuthWalled, Some(reason)), None);
        }
    }
    for verdict in [Verdict::Outage, Verdict::Maintenance, Verdict::Unknown] {
        assert_eq!(lockout(&access(issuer_down(), true), verdict, None), None);
    }
}

#[test]
fn late_deploy_pages_once_and_only_a_success_ends_the_alert() {
    let mut world = World::default();
    let (plain, deployed) = (
        access(Credential::Stored, false),
        access(Credential::Stored, true),
    );
    let refusal = world.change("a", "auth_walled auth_token_rejected");
    world.set_with(refusal.clone(), &plain);
    assert!(!world.scan(&refusal, &plain, &[]));
    assert_eq!(world.outline(), "warning");
    assert!(world.incident(1).title.contains("Parallax cannot see"));
    world.wait(30);
    assert!(world.scan(&refusal, &deployed, &[]));
    assert!(!world.scan(&refusal, &deployed, &[]));
    for state in [
        "unknown no_evidence",
        "auth_walled forbidden",
        "rate_limited",
    ] {
        world.set_with(world.change("a", state), &plain);
        world.wait(9999);
        assert_eq!((world.outline().as_str(), world.pages), ("critical", 1));
    }
    world.set_with(world.change("a", "up"), &plain);
    world.wait(60);
    assert_eq!(world.outline(), "resolved");
}

#[test]
fn failing_authorization_server_pages_while_the_last_token_still_works() {
    let mut world = World::default();
    let (up, down) = (world.change("a", "up"), access(issuer_down(), false));
    assert!(world.scan(&up, &down, &["a"]));
    assert!(world.incident(1).summary.contains("returned 500"));
    assert_eq!(world.engine.known_access("a").issuer_down_at, Some(START));
    world.wait(9999);
    assert!(!world.scan(&up, &down, &[]));
    assert_eq!((world.outline().as_str(), world.pages), ("critical", 1));
    assert!(world.scan(&up, &access(Credential::Renewable, false), &[]));
    world.wait(59);
    assert_eq!(world.outline(), "critical");
    world.wait(1);
    assert_eq!(world.outline(), "resolved");
    assert!(
        world
            .engine
            .under_review(Vec::new(), world.now())
            .is_empty()
    );
}

#[test]
fn option_pages_for_any_refusal_of_a_monitor_that_has_worked() {
    for (state, has_worked, expected) in [
        ("auth_walled waf_challenge", true, "critical"),
        ("rate_limited", true, "critical"),
        ("degraded", true, "warning"),
        ("auth_walled auth_required", false, "warning"),
    ] {
        let mut world = World::default();
        let change = world.change("a", state);
        let access = Access {
            pages_on_refusal: true,
            has_worked,
            ..access(Credential::Absent, false)
        };
        world.set_with(change, &access);
        world.wait(600);
        assert_eq!(world.outline(), expected, "{state}");
        assert_eq!(world.engine.known_access("a").is_setup_mistake, !has_worked);
    }
}

#[test]
fn a_refusal_is_reviewed_before_it_opens_an_incident() {
    let world = World::run("a rate_limited; =");
    assert_eq!(world.engine.under_review(Vec::new(), world.now()), ["a"]);
}

#[test]
fn a_lockout_widens_the_page_about_a_tool_and_a_mere_refusal_does_not() {
    for (credential, is_about_tool) in [(Credential::Absent, false), (Credential::Stored, true)] {
        let mut world = World::run("a outage server_5xx in tool x; 60");
        world.set_with(
            world.change("a", "auth_walled forbidden"),
            &access(credential, false),
        );
        let paging = world.engine.open_alerts(IncidentSeverity::Critical);
        assert_eq!(paging[0].is_about_tool, is_about_tool);
    }
}
