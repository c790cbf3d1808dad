//! Tests of the rendered pages.
//!
//! To look at them, set `PARALLAX_PAGES_DIR`, run the tests and serve that directory over HTTP.

mod blank;
mod headline;
mod incident_page;
pub(crate) mod sample;
mod site;

use std::collections::BTreeSet;
use std::path::Path;

use api_types::deploys::DeployDetail;
use api_types::incidents::Incident;
use api_types::slos::SloStatus;

use crate::OverviewRow;
use crate::overview::{PAGE_SIZE, Query};
use crate::*;
use sample::{Decoder, MONITORS};
use site::{ALL_SCOPES, Site, entry, frame, row};

const PLAIN: Decoder = Decoder { suffix: "" };

/// Returns the values of all attributes with a name.
fn attributes<'a>(html: &'a str, name: &str) -> Vec<&'a str> {
    let start = format!(" {name}=\"");
    html.split(&start)
        .skip(1)
        .map(|rest| rest.split('"').next().unwrap())
        .collect()
}

#[test]
fn every_page_is_complete_and_fits_the_content_security_policy() {
    let site = Site::new(ALL_SCOPES, "");
    if let Some(directory) = std::env::var_os("PARALLAX_PAGES_DIR") {
        let directory = Path::new(&directory);
        std::fs::create_dir_all(directory.join("ui/assets")).unwrap();
        for asset in ASSETS {
            std::fs::write(directory.join(&asset.path[1..]), asset.body).unwrap();
        }
        for (name, html) in &site.pages {
            std::fs::write(directory.join(format!("{name}.html")), html).unwrap();
        }
        let suffix = "_with_a_very_long_name_that_has_no_place_for_a_line_break";
        for (name, html) in Site::new(ALL_SCOPES, suffix).pages {
            std::fs::write(directory.join(format!("{name}-long.html")), html).unwrap();
        }
    }
    for (name, html) in &site.pages {
        assert_eq!(html.matches("<h1>").count(), 1, "{name}");
        assert_eq!(html.matches("<script").count(), 1, "{name}");
        for forbidden in [" style=", "<style", " onclick=", "NaN", "inf%", "Some("] {
            assert!(!html.contains(forbidden), "{name} contains {forbidden}");
        }
        for source in attributes(html, "src") {
            assert!(
                ASSETS.iter().any(|asset| source.starts_with(asset.path)),
                "{name}: {source}"
            );
        }
        // The script matches elements by ID when it refreshes a page.
        let ids = attributes(html, "id");
        assert_eq!(
            ids.iter().collect::<BTreeSet<_>>().len(),
            ids.len(),
            "{name}: {ids:?}"
        );
        for symbol in attributes(html, "href")
            .iter()
            .filter_map(|href| href.strip_prefix('#'))
        {
            assert!(ids.contains(&symbol), "{name} lacks #{symbol}");
        }
        assert_eq!(
            html.matches("class=\"plot").count(),
            html.matches("Show as a table").count(),
            "{name}"
        );
    }
}

#[test]
fn markup_in_text_stays_text() {
    let site = Site::new(ALL_SCOPES, "<xss a='b'>\" xss=\"");
    for (name, html) in &site.pages {
        for markup in ["<xss", "a='b'", "\" xss="] {
            assert!(!html.contains(markup), "{name} contains {markup}");
        }
        let has_text =
            !["overview-empty", "add-empty", "slos-empty", "mesh-empty"].contains(&&**name);
        assert_eq!(html.contains("&#60;xss"), has_text, "{name}");
    }
}

#[test]
fn only_web_urls_become_links() {
    for (url, is_link) in [
        ("https://ci.example.com/1", true),
        ("javascript:alert(1)", false),
        ("data:text/html,x", false),
    ] {
        let mut detail: DeployDetail = PLAIN.decode(sample::deploy_detail());
        detail.deploy.url = Some(url.to_owned());
        let mut incident: Incident = PLAIN.decode(sample::incidents()[0].take());
        incident.members[0].runbook = Some(url.to_owned());
        incident.deploy.as_mut().unwrap().url = Some(url.to_owned());
        let frame = frame(ALL_SCOPES);
        let deploy = DeployPage {
            frame,
            detail: &detail,
            gates: &[],
            incidents: &[],
            false_alarms: &[],
        };
        let incident = blank::incident(frame, &incident);
        let html = format!("{deploy}{incident}");
        let links = attributes(&html, "href")
            .into_iter()
            .filter(|href| *href == url);
        assert_eq!(links.count(), if is_link { 3 } else { 0 }, "{url}");
    }
}

#[test]
fn each_scope_shows_only_its_own_actions() {
    let none = Scopes::default();
    let cases = [
        (none, ""),
        (
            Scopes {
                write: true,
                ..none
            },
            "add approve bulk pause traces",
        ),
        (
            Scopes {
                probe: true,
                ..none
            },
            "probe",
        ),
        (
            Scopes {
                respond: true,
                ..none
            },
            "ack notes override resolve",
        ),
        (
            Scopes {
                admin: true,
                ..none
            },
            "retry test",
        ),
    ];
    for (scopes, expected) in cases {
        let site = Site::new(scopes, "");
        let mut actions = BTreeSet::new();
        for (name, html) in site
            .pages
            .iter()
            .filter(|page| !page.0.starts_with("login"))
        {
            for form in html.split(" method=\"post\"").skip(1) {
                let form = form.split("</form>").next().unwrap();
                assert!(
                    form.contains(r#"name="csrf" value="token""#),
                    "{name}: {form}"
                );
                let urls = [attributes(form, "action"), attributes(form, "formaction")].concat();
                let paths = urls.iter().filter_map(|url| url.split('?').next());
                actions.extend(paths.filter_map(|path| path.rsplit('/').next()));
            }
        }
        assert!(actions.remove("logout"));
        assert_eq!(Vec::from_iter(actions).join(" "), expected);
    }
}

#[test]
fn pages_state_the_essential_facts() {
    let site = Site::new(ALL_SCOPES, "");
    let facts = [
        ("overview", "1 outage, 1 regional fault, 1 degraded"),
        ("overview-empty", "parallax monitor add"),
        ("monitor", "Outage confirmed 4m 14s ago"),
        (
            "monitor",
            r#"<td>Deploy 1.5.0 (<time datetime="2026-11-20T13:59"#,
        ),
        (
            "monitor",
            r#"<td>Incident #42 (<time datetime="2026-11-20T14:00"#,
        ),
        ("monitor", "HTTP 502 from the gateway on initialize"),
        (
            "monitor",
            "Connect 30 ms · TLS 60 ms · Network and server 90 ms",
        ),
        ("monitor", "Latency by region (p50)"),
        ("monitor", r#"Uptime</dt><dd class="value">92.50%<"#),
        ("monitor", "in the last 1h, 62% observed, 99.95% in 30d"),
        ("monitor", "TLS time by region"),
        (
            "monitor",
            r#"data-label="TLS">44 ms<span class="sub">p95 66 ms"#,
        ),
        ("incident", "/ui/monitors/docs?incident=42"),
        ("monitor", "61 days"),
        (
            "monitor-drift",
            "the argument <code>currency</code> is now required",
        ),
        ("monitor-regional", "last shared"),
        ("monitor-regional", ", from region eu"),
        ("overview", "from <b>region eu</b>"),
        ("incident-regional", "parallax monitor probe tickets"),
        ("paths-12", "No response after hop 3"),
        ("paths-30-hops", "Routing loop"),
        ("add-rejected", "aria-invalid"),
        (
            "incident",
            "Deploy 1.5.0 by ci, 41 s before the first failure.",
        ),
        ("incident", "GitOps health"),
        ("incident-empty", "Resolved after 35m"),
        ("deploy", "More errors"),
        ("deploy-empty", "Config change"),
        ("gate", r#"cx="73%""#),
        ("gate-rollback", r#"cx="100%""#),
        ("slo", "/ui/slos/docs/report.csv?month=2026-11"),
        ("slo", "?month=2026-10"),
        ("slo-empty", "No data"),
        ("mesh", "4 independent agents"),
        ("mesh", "12% loss"),
        ("mesh-shared-network", "2 independent agents"),
        ("mesh-shared-network", "suggest 4 independent agents"),
    ];
    for (page, fact) in facts {
        assert!(site.page(page).contains(fact), "{page} lacks {fact}");
    }
    assert!(!site.page("slo").contains("Next month"));
}

#[test]
fn override_does_not_change_when_the_gate_decided() {
    let site = Site::new(ALL_SCOPES, "");
    let (current, old) = (site.page("gate-override"), site.page("gate-old-override"));
    let overridden = r#"Overridden after</dt><dd class="value">5m 13s<"#;
    for fact in [
        r#"Decided after</dt><dd class="value">1m 5s<"#,
        "decided rollback after 1m 5s</b>: Failures remain",
        overridden,
    ] {
        assert!(current.contains(fact), "{fact}: {current}");
    }

    // An older release did not store the time of the gate's own decision.
    assert!(old.contains("from rollback: Expected") && old.contains(overridden));
    assert!(!old.contains("Decided after"));
}

#[test]
fn round_trips_mark_each_interval_with_loss_and_empty_cards_are_hidden() {
    let site = Site::new(ALL_SCOPES, "");
    let html = site.page("routes-2-latency");
    assert!(html.contains("usually 20 ms · loss in 18 of 240 probes"));
    // The legend has one of each.
    assert_eq!(html.matches(r#"class="lost""#).count(), 1 + 9);
    assert_eq!(html.matches("series usual").count(), 1 + 2);
    assert!(!site.page("monitor").contains("Round trip by agent"));
    for page in ["monitor", "paths-untraced"] {
        assert!(!site.page(page).contains("Network paths"), "{page}");
    }
}

/// Renders the list of SLOs and the page of one SLO.
fn slo_pages(slo: &SloStatus) -> [String; 2] {
    let (frame, slos) = (Frame::default(), std::slice::from_ref(slo));
    [
        SlosPage { frame, slos }.render(),
        SloPage {
            frame,
            slo,
            login_only: &[],
        }
        .render(),
    ]
    .map(Result::unwrap)
}

#[test]
fn overspent_budget_is_shown_as_time_only_if_the_data_covers_the_window() {
    let mut slo = PLAIN.decode::<Vec<SloStatus>>(sample::slos()).remove(0);
    (slo.figures.total, slo.figures.failed, slo.figures.slow) = (100, 20, 0);
    slo.figures.budget_remaining = Some(-199.0);
    slo.figures.budget_remaining_minutes = Some(-199.0 * 43.2);
    slo.burn_down.last_mut().unwrap().budget_remaining = -199.0;
    for html in slo_pages(&slo) {
        assert!(html.contains("5d 23h over budget"));
    }
    slo.burn_down.drain(..slo.burn_down.len() - 2);
    for html in slo_pages(&slo) {
        assert!(html.contains(">Spent<") && html.contains("20 bad of 100 probes"));
        assert!(!html.contains("over budget") && !html.contains("19900%"));
    }
}

#[test]
fn a_small_sample_is_judged_only_if_many_probes_are_bad() {
    let mut slo = PLAIN.decode::<Vec<SloStatus>>(sample::slos()).remove(0);
    slo.objective = 99.9;
    slo.figures.slow = 0;
    for (failed, total, is_too_few) in [
        (0, 9, true),
        (2, 999, true),
        (2, 1000, false),
        (6, 9, false),
    ] {
        slo.figures.failed = failed;
        slo.figures.total = total;
        slo.figures.budget_remaining = Some(if failed == 0 { 1.0 } else { -1.0 });

        let pages = slo_pages(&slo);
        for html in &pages {
            assert_eq!(
                html.contains("Too few probes"),
                is_too_few,
                "{failed} of {total}"
            );
            assert_eq!(html.contains(">Spent<"), !is_too_few, "{failed} of {total}");
        }
        assert_eq!(pages[1].contains("exits with 1"), is_too_few && failed > 0);
    }
}

#[test]
fn high_burn_rate_is_shown_without_an_alert() {
    let mut slo = PLAIN.decode::<Vec<SloStatus>>(sample::slos()).remove(0);
    assert!(slo.alerts.is_empty());
    for (rate, is_burning) in [
        (None, false),
        (Some(5.9), false),
        (Some(6.0), true),
        (Some(28.5), true),
    ] {
        slo.burn_rates
            .iter_mut()
            .find(|burn| burn.window == "1h")
            .unwrap()
            .rate = rate;
        for html in slo_pages(&slo) {
            assert_eq!(html.contains("Burning"), is_burning, "{rate:?}");
            assert_eq!(html.contains("On track"), !is_burning, "{rate:?}");
        }
    }
}

#[test]
fn timeline_leaves_deliveries_to_their_own_list_and_a_closure_is_no_recovery() {
    let mut incident = sample::incidents()[0].take();
    assert!(incident.to_string().contains("ops received"));
    incident["state"] = "resolved".into();
    incident["resolved_at"] = incident["opened_at"].clone();
    incident["resolved_by"] = "ci".into();
    let html = blank::incident(frame(ALL_SCOPES), &PLAIN.decode(incident)).to_string();
    assert!(!html.contains("ops received") && !html.contains("Resolved"));
    assert!(html.contains("Closed by ci") && html.contains("without a recovery"));
}

#[test]
fn rejected_note_is_shown_again() {
    let draft = [("text", "a <b> note"), ("public", "true")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    let frame = Frame {
        draft: &draft,
        notice: Some(Notice::Failed("<b>")),
        ..frame(ALL_SCOPES)
    };
    let incident = &PLAIN.decode(sample::incidents()[0].take());
    let html = blank::incident(frame, incident).to_string();
    assert!(html.contains(">a &#60;b&#62; note</textarea>"));
    assert!(html.contains(r#"value="true" checked"#));
    assert!(html.contains("<span>&#60;b&#62;</span>"));
}

#[test]
fn overview_filters_and_sorts_problems_first() {
    let rows = MONITORS.map(|monitor| row(PLAIN, monitor));
    let cases = [
        ("", "problems", "", "docs tickets search"),
        ("", "paused", "", ""),
        ("", "maintenance", "", "legacy-erp"),
        ("", "nonsense", "", ""),
        (" PLATFORM ", "", "", "search code-review"),
        ("platform review.example", "", "", "code-review"),
        ("", "up", "team=data", "analytics warehouse"),
        ("", "outage", "team, team = docs", "docs"),
        ("", "", "team=dat", ""),
    ];
    for (q, verdict, label, expected) in cases {
        let query = Query {
            q: q.into(),
            verdict: verdict.into(),
            label: label.into(),
            page: "x".into(),
        };
        assert_eq!(
            query.select(rows.iter().map(entry)).names.join(" "),
            expected,
            "{query:?}"
        );
    }
}

#[test]
fn overview_of_ten_thousand_monitors_is_paged_and_small() {
    let mut template = row(PLAIN, MONITORS[9]);
    let region = template.status.regions[0].clone();
    let regions = (0..20).map(|index| api_types::status::RegionStatus {
        region: format!("region-number-{index}"),
        ..region.clone()
    });
    template.status.regions = regions.collect();
    template.labels = (0..32)
        .map(|index| (format!("label-{index}"), "v".repeat(20)))
        .collect();
    let names: Vec<_> = (0..10_000).map(|index| format!("{index:064}")).collect();
    for (page, first, has_next) in [("", 0, true), ("2", 50, true), ("9999", 9950, false)] {
        let query = &Query {
            page: page.to_owned(),
            ..Query::default()
        };
        let selection = &query.select(names.iter().map(|name| overview::Entry {
            name,
            ..entry(&template)
        }));
        assert_eq!(selection.names, names[first..first + PAGE_SIZE]);
        let named = |name: &String| {
            let mut row = template.clone();
            row.status.monitor.clone_from(name);
            row
        };
        let rows: &Vec<OverviewRow> = &selection.names.iter().map(named).collect();
        let html = OverviewPage {
            rows,
            agents: 8,
            ..blank::overview(frame(ALL_SCOPES), query, selection)
        }
        .to_string();
        assert!(html.len() < 150_000, "{} bytes", html.len());
        assert!(html.contains("10,000 degraded"));
        assert_eq!(html.contains(r#"rel="next""#), has_next);
    }
}

#[test]
fn overview_does_not_report_health_without_a_connected_agent() {
    let query = &Query::default();
    let selection = &query.select([overview::Entry {
        name: "docs",
        url: "",
        labels: &std::collections::BTreeMap::new(),
        verdict: model::verdict::Verdict::Up,
        paused: false,
    }]);
    for agents in [0, 1] {
        let page = OverviewPage {
            agents,
            ..blank::overview(frame(ALL_SCOPES), query, selection)
        };
        let html = page.to_string();
        assert_eq!(html.contains("All monitors are up"), agents > 0);
        assert_eq!(html.contains("may still be probing"), agents == 0);
    }
}

#[test]
fn every_tab_of_a_monitor_has_the_verdict_and_only_its_own_parts() {
    let site = Site::new(ALL_SCOPES, "");
    let parts = [
        ("summary", "regions"),
        ("latency", "distribution"),
        ("probes", "probes"),
        ("tools", "contract"),
        ("details", "recipients"),
    ];
    for (tab, own) in parts {
        let html = site.page(&format!("monitor-{tab}"));
        assert!(html.contains("Outage confirmed 4m 14s ago"), "{tab}");
        for (_, part) in parts {
            assert_eq!(
                html.contains(&format!(r#" id="{part}""#)),
                part == own,
                "{part} in {tab}"
            );
        }
    }
}
