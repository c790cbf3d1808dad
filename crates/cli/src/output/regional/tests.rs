use std::num::NonZeroU32;

use model::regional::{Absence, NoReport, RegionalProbe, RegionalResult};
use model::{Failure, Outcome, Phase, Reason, Report, Step};
use serde_json::Value;

use super::*;
use crate::exit;
use crate::sample;

/// Text that a malicious agent or target could send to inject markup or commands.
const HOSTILE: &str = "<b>&\"'|`x`](http://evil.example) {0} ##[add-mask]y ::error::z% 100,:";

fn failed(reason: Reason) -> Report {
    let mut report = sample::healthy();
    let failure = Failure {
        step: Step::ToolsList,
        phase: Phase::Wait,
        reason,
    };
    report.outcome = Outcome::of_failure(failure);
    report.summary = format!("tools_list failed in wait: {reason}: {HOSTILE}");
    report.steps[1].reason = Some(reason);
    report.steps[1].detail = Some(HOSTILE.to_owned());
    report
}

fn reported(region: &str, agent: &str, report: Report) -> RegionalResult {
    RegionalResult {
        region: region.to_owned(),
        agent: Some(agent.to_owned()),
        provider: Some("p".to_owned()),
        report: Some(report),
        no_report: None,
    }
}

fn absent(region: &str, reason: Absence) -> RegionalResult {
    let mut no_report = NoReport::new(reason, HOSTILE);
    no_report.retry_after_seconds = (reason == Absence::Held).then_some(30);
    RegionalResult {
        region: region.to_owned(),
        agent: None,
        provider: None,
        report: None,
        no_report: Some(no_report),
    }
}

fn run(results: Vec<RegionalResult>, min_regions_ok: u32) -> RegionalRun {
    let evaluator = Evaluator {
        fail_on_degraded: false,
        min_regions_ok: NonZeroU32::new(min_regions_ok),
    };
    let (code, document) = evaluator.evaluate(RegionalProbe {
        id: "r1".to_owned(),
        url: sample::healthy().url,
        started_at: "2026-11-20T12:00:00.5Z".to_owned(),
        elapsed_us: 1_500_000,
        results,
    });
    RegionalRun {
        document,
        code,
        evaluator,
        location: None,
    }
}

fn ok(region: &str) -> RegionalResult {
    reported(region, "a", sample::healthy())
}

#[test]
#[expect(clippy::too_many_lines, reason = "table of test cases")]
fn worst_region_decides_unless_enough_others_are_healthy() {
    let bad = |reason| reported("us", "u", failed(reason));
    let table = [
        (vec![ok("eu"), ok("us")], 0, 0, "healthy"),
        (vec![ok("eu"), bad(Reason::McpRpcError)], 0, 1, "unhealthy"),
        (vec![ok("eu"), bad(Reason::McpRpcError)], 1, 0, "healthy"),
        (vec![ok("eu"), bad(Reason::TcpRefused)], 0, 5, "unhealthy"),
        (vec![ok("eu"), bad(Reason::RateLimited)], 0, 4, "unhealthy"),
        // A broken server ranks above a broken network path.
        (
            vec![
                bad(Reason::TcpRefused),
                reported("ap", "b", failed(Reason::ToolError)),
            ],
            0,
            1,
            "unhealthy",
        ),
        (
            vec![ok("eu"), absent("us", Absence::NoAgent)],
            0,
            5,
            "inconclusive",
        ),
        (
            vec![ok("eu"), absent("us", Absence::AgentLost)],
            1,
            0,
            "healthy",
        ),
        (
            vec![ok("eu"), absent("us", Absence::Timeout)],
            0,
            6,
            "inconclusive",
        ),
        (
            vec![ok("eu"), absent("us", Absence::Held)],
            0,
            4,
            "inconclusive",
        ),
        (
            vec![ok("eu"), absent("us", Absence::NotSupported)],
            0,
            7,
            "inconclusive",
        ),
        (
            vec![ok("eu"), absent("us", Absence::Rejected)],
            0,
            2,
            "inconclusive",
        ),
        (
            vec![ok("eu"), absent("us", Absence::BadReport)],
            0,
            70,
            "inconclusive",
        ),
        // A region is healthy only if all of its agents report it as healthy.
        (
            vec![ok("eu"), reported("eu", "b", failed(Reason::ToolError))],
            1,
            1,
            "unhealthy",
        ),
        (vec![ok("eu")], 2, 1, "inconclusive"),
        (vec![], 0, 70, "inconclusive"),
    ];
    for (results, min_regions, code, word) in table {
        let run = run(results, min_regions);
        assert_eq!(
            (run.code, run.result_keyword()),
            (code, word),
            "{}",
            run.line()
        );
    }
}

#[test]
fn wait_continues_while_enough_regions_can_recover() {
    let needs_auth = || reported("us", "u", failed(Reason::AuthRequired));
    let refused = || reported("us", "u", failed(Reason::TcpRefused));
    let table = [
        (vec![ok("eu"), refused()], 0, true),
        (vec![ok("eu"), needs_auth()], 0, false),
        (
            vec![
                reported("eu", "a", failed(Reason::TcpRefused)),
                needs_auth(),
            ],
            1,
            true,
        ),
        (vec![ok("eu"), absent("us", Absence::NoAgent)], 0, true),
        (
            vec![ok("eu"), absent("us", Absence::NotSupported)],
            0,
            false,
        ),
    ];
    for (results, min_regions, is_recoverable) in table {
        let run = run(results, min_regions);
        let observation = run.evaluator.observe(&run.document, run.code);
        assert_eq!(observation.is_recoverable, is_recoverable, "{}", run.line());
    }
    let held = run(vec![ok("eu"), absent("us", Absence::Held)], 0);
    let observation = held.evaluator.observe(&held.document, held.code);
    assert_eq!(
        observation.retry_after,
        Some(std::time::Duration::from_secs(30))
    );
    assert_eq!(observation.result, "eu/a ok, us held");
    // Two regions are enough, and two can be probed again immediately.
    let limited = run(vec![ok("eu"), refused(), absent("ap", Absence::Held)], 2);
    let observation = limited.evaluator.observe(&limited.document, limited.code);
    assert_eq!(
        (observation.is_recoverable, observation.retry_after),
        (true, None)
    );
    let with_auth = run(vec![ok("eu"), needs_auth(), absent("ap", Absence::Held)], 2);
    let observation = with_auth
        .evaluator
        .observe(&with_auth.document, with_auth.code);
    assert_eq!(
        observation.retry_after,
        Some(std::time::Duration::from_secs(30))
    );
}

/// Returns a run with one healthy region, one failing region and one without a report.
fn mixed(min_regions: u32) -> RegionalRun {
    let broken = reported("us", "u", failed(Reason::McpRpcError));
    run(
        vec![ok("eu"), broken, absent("ap", Absence::Timeout)],
        min_regions,
    )
}

const PLAIN: Canvas = Canvas {
    color: false,
    unicode: true,
    width: 80,
};

#[test]
fn every_format_names_region_and_agent_and_escapes_their_text() {
    let canvas = PLAIN;
    for format in [
        Format::Human,
        Format::Json,
        Format::Ndjson,
        Format::Junit,
        Format::Github,
        Format::Gitlab,
        Format::Sarif,
        Format::Prom,
        Format::Nagios,
    ] {
        let text = render(&mixed(0), format, canvas);
        for name in ["eu", "us", "u"] {
            let lists_healthy =
                format != Format::Github && format != Format::Gitlab && format != Format::Sarif;
            assert!(
                text.contains(name) || (name == "eu" && !lists_healthy),
                "{format:?}: {text}"
            );
        }
    }
    let human = render(&mixed(0), Format::Human, canvas);
    let rows: Vec<&str> = human.lines().collect();
    assert_eq!(
        rows[2],
        " REGION  AGENT  PROVIDER  RESULT                        TIME"
    );
    assert_eq!(
        rows[3],
        " eu      a      p         ok                            100 ms"
    );
    assert_eq!(
        rows[4],
        " us      u      p         JSON-RPC error on tools/list  100 ms"
    );
    assert!(
        human.contains("\n from us/u\n") && !human.contains("from eu/a"),
        "{human}"
    );
    let is_working = |row: &&&str| row.starts_with(" clients: ") && row.contains("SDKs work");
    assert_eq!(rows.iter().filter(is_working).count(), 1, "{human}");
    assert!(
        human.ends_with("\u{2718} healthy from 1 of 3 regions\n"),
        "{human}"
    );

    let github = render(&mixed(0), Format::Github, canvas);
    assert!(
        github.lines().all(|line| line.starts_with("::")),
        "{github}"
    );
    assert!(
        github.contains("::from us/u: tools_list failed"),
        "{github}"
    );

    let nagios = render(&mixed(0), Format::Nagios, canvas);
    assert_eq!(
        (nagios.lines().count(), nagios.matches('|').count()),
        (1, 1),
        "{nagios}"
    );
    assert_eq!(exit_code(&mixed(0), Format::Nagios), 2);
    assert_eq!(exit_code(&mixed(1), Format::Nagios), 0);
    let silent = run(vec![ok("eu"), absent("us", Absence::Timeout)], 0);
    assert_eq!(exit_code(&silent, Format::Nagios), 3);
    // The agent ran out of memory budget for the response.
    let busy = reported("us", "u", failed(Reason::BudgetExceeded));
    let busy = run(vec![ok("eu"), busy], 0);
    assert_eq!(exit_code(&busy, Format::Nagios), 3);
}

#[test]
fn junit_has_a_suite_per_agent_and_fails_with_the_run() {
    for (run, suites, bad) in [(mixed(0), 4, true), (mixed(1), 4, false)] {
        let xml = machine::junit(&run);
        let document = roxmltree::Document::parse(&xml).unwrap();
        let root = document.root_element();
        let count = |name: &str| root.descendants().filter(|n| n.has_tag_name(name)).count();
        assert_eq!(count("testsuite"), suites);
        for (attribute, name) in [
            ("tests", "testcase"),
            ("failures", "failure"),
            ("errors", "error"),
        ] {
            assert_eq!(
                root.attribute(attribute),
                Some(count(name).to_string().as_str()),
                "{xml}"
            );
        }
        assert_eq!(count("failure") + count("error") > 0, bad, "{xml}");
        let url = sample::healthy().url;
        let name = root.children().find_map(|suite| suite.attribute("name"));
        assert_eq!(name, Some(format!("{url} from eu/a").as_str()));
    }
}

#[test]
fn sarif_and_gitlab_distinguish_regions() {
    let both = vec![
        reported("eu", "e", failed(Reason::McpRpcError)),
        reported("us", "u", failed(Reason::McpRpcError)),
    ];
    let run = run(both, 0);
    let log: Value = serde_json::from_str(&sarif::render(&run)).unwrap();
    let sarif = &log["runs"][0];
    let rules = sarif["tool"]["driver"]["rules"].as_array().unwrap();
    let mut ids: Vec<_> = rules.iter().map(|rule| rule["id"].to_string()).collect();
    ids.dedup();
    assert_eq!(ids.len(), rules.len(), "rules are unique (§3.19.23)");
    let results = sarif["results"].as_array().unwrap();
    let issues: Value = serde_json::from_str(&gitlab::render(&run)).unwrap();
    let issues = issues.as_array().unwrap();
    assert_eq!((results.len(), issues.len()), (2, 2));
    assert_ne!(issues[0]["fingerprint"], issues[1]["fingerprint"]);
    for result in results {
        let index = usize::try_from(result["ruleIndex"].as_u64().unwrap()).unwrap();
        assert_eq!(result["ruleId"], rules[index]["id"]);
    }
}

#[test]
fn prometheus_groups_families_and_labels_region_and_agent() {
    let page = machine::prom(&mixed(0));
    let mut named: Vec<&str> = Vec::new();
    for line in page.lines().filter(|line| !line.starts_with("# TYPE")) {
        let name = line
            .trim_start_matches("# HELP ")
            .split(['{', ' '])
            .next()
            .unwrap();
        if named.last() != Some(&name) {
            assert!(!named.contains(&name), "{name} appears twice:\n{page}");
            named.push(name);
        }
    }
    let labels =
        "target=\"https://mcp.example.com/mcp?a=b,c\",region=\"us\",agent=\"u\",provider=\"p\"";
    assert!(
        page.contains(&format!("parallax_probe_success{{{labels}}} 0\n")),
        "{page}"
    );
    assert!(
        page.contains("region=\"ap\",agent=\"\",provider=\"\",reason=\"timeout\"} 1\n"),
        "{page}"
    );
    assert!(!page.contains("evil.example"), "{page}");
}

#[test]
fn json_contains_every_full_report() {
    let json: Value = serde_json::from_str(&line(&mixed(0).document)).unwrap();
    assert_eq!(
        (&json["schema_version"], &json["verdict"]),
        (&1.into(), &"unhealthy".into())
    );
    let report: Report = serde_json::from_value(json["results"][0]["report"].clone()).unwrap();
    assert_eq!(report, sample::healthy());
    assert_eq!(json["results"][2]["no_report"]["reason"], "timeout");
    assert_eq!(
        json["regions"],
        serde_json::json!({ "ap": false, "eu": true, "us": false })
    );
    assert_eq!(exit_code(&mixed(0), Format::Json), exit::UNHEALTHY);
}
