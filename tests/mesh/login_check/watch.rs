//! The check that a monitor without a credential has by default.

use model::{Outcome, Reason, Step, Usage};
use probe::{Template, WatchedLogin};
use serde_json::json;
use support::mesh::{Agent, Coordinator};
use tokio_util::sync::CancellationToken;

use super::probes::Prober;
use super::site::{RESOURCE, SERVER, Site, pair};

impl Prober {
    /// Runs a confirmation of a monitor that does not set `login_check`.
    async fn watch(&self, site: &Site, has_worked: bool) -> (Outcome, Option<WatchedLogin>) {
        let definition = serde_json::from_value(json!({ "url": site.url() })).unwrap();
        let template = Template::new(&definition, Usage::Schedule).unwrap();
        let (contact, wall) = (probe::Contact::default(), telemetry::clock::wall());
        let mut job = template.job(template.plan.clone(), &contact, wall);

        let watch = job.login_watch.as_mut().unwrap();
        watch.has_worked = has_worked;
        watch.check.memory = self.memory();
        watch.check.has_history = true;
        // Responses are shared only between checks with the same settings.
        watch.check.settings = fastrand::u64(..);

        let cancel = CancellationToken::new();
        let survey = probe::survey(self.dialer(), &job, &cancel).await;
        (survey.report.outcome, survey.readings.login)
    }
}

#[tokio::test]
async fn the_401_stays_the_outcome_unless_a_login_that_has_worked_fails() {
    let (prober, (site, issuer)) = (Prober::new(), pair().await);
    issuer.advertise(
        "registration_endpoint",
        format!("{}/clients", issuer.origin),
    );

    let (outcome, login) = prober.watch(&site, false).await;
    assert_eq!(outcome.reason(), Some(Reason::AuthRequired));
    assert_eq!(login, Some(WatchedLogin::Works));
    assert_eq!(issuer.count("POST /clients"), 0);

    // A rate limit of the issuer is no failure of the login.
    issuer.set(SERVER, 429, "");
    assert_eq!(prober.watch(&site, true).await, (outcome.clone(), None));

    issuer.set(SERVER, 502, "");
    let (unproven, login) = prober.watch(&site, false).await;
    assert_eq!(unproven, outcome);
    let Some(WatchedLogin::Fails(failure)) = login else {
        panic!("{login:?}");
    };
    assert_eq!(
        (failure.step, failure.reason),
        (Step::Authorize, Reason::Upstream5xx)
    );
    assert_eq!(prober.watch(&site, true).await.0, Outcome::Failed(failure));

    // Nor is it a recovery.
    issuer.set(SERVER, 429, "");
    let (limited, _) = prober.watch(&site, true).await;
    assert_eq!(limited.reason(), Some(Reason::RateLimited));
}

#[tokio::test]
async fn a_server_that_wants_a_key_is_searched_at_most_once() {
    for (challenge, searches) in [(r#"Basic realm="notes""#, 0), ("Bearer", 1)] {
        let (prober, (site, _issuer)) = (Prober::new(), pair().await);
        site.set("/mcp", 401, challenge);
        site.set(RESOURCE, 404, "");

        assert_eq!(prober.watch(&site, false).await.1, None);
        let first = site.count(RESOURCE);
        assert_eq!(first.min(1), searches, "{challenge}");
        assert_eq!(prober.watch(&site, false).await.1, None);
        assert_eq!(site.count(RESOURCE), first, "{challenge}");
    }
}

#[tokio::test]
async fn a_login_that_only_the_well_known_url_names_is_checked_too() {
    let (prober, (site, _issuer)) = (Prober::new(), pair().await);
    site.set("/mcp", 401, "Bearer");
    for _ in 0..2 {
        assert_eq!(
            prober.watch(&site, false).await.1,
            Some(WatchedLogin::Works)
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_that_dies_during_a_restart_of_the_agent_is_an_outage() {
    let (coordinator, state) = (Coordinator::start().await, tempfile::tempdir().unwrap());
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(state.path().into())).await;
    let (site, issuer) = pair().await;
    let (broken, never) = pair().await;
    never.set(SERVER, 502, "");
    let spec = |site: &Site| json!({ "url": site.url(), "era": "modern", "interval": "10s" });
    let mut off = spec(&site);
    off["login_check"] = json!(false);
    coordinator.put("docs", &spec(&site)).await;
    coordinator.put("off", &off).await;
    coordinator.put("never", &spec(&broken)).await;
    for name in ["docs", "off", "never"] {
        coordinator.until_verdict(name, "auth_walled").await;
    }

    agent.stop().await;
    issuer.set(SERVER, 502, "");
    let _agent = Agent::restart(state.path().into());
    let is_down = async || coordinator.status("docs").await["scope"] == "login";
    support::wait::until(180, "the outage", is_down).await;
    assert_eq!(coordinator.status("docs").await["verdict"], "outage");
    for name in ["off", "never"] {
        assert_eq!(coordinator.status(name).await["verdict"], "auth_walled");
    }

    coordinator.put("docs", &off).await;
    coordinator.until_closed_by_edit("docs").await;
}
