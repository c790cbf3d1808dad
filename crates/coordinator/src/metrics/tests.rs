//! Tests of the detail levels, the series limit and the two formats.

mod window_parts;

use std::collections::{BTreeMap, BTreeSet};

use model::verdict::Verdict;
use prost::Message as _;

use super::MetricsDetail::{Full, Minimal, Standard};
use super::*;
use crate::status::monitor_rows::{MonitorRow, Part, Size};

const BUDGET_RULES: &str = include_str!("../../../../deploy/prometheus/budgets.rules.yml");
const RULES: [&str; 3] = [
    BUDGET_RULES,
    include_str!("../../../../deploy/prometheus/mesh.rules.yml"),
    include_str!("../../../../deploy/prometheus/verdicts.rules.yml"),
];
const DASHBOARDS: [&str; 5] = [
    include_str!("../../../../deploy/grafana/source/agents.yaml"),
    include_str!("../../../../deploy/grafana/source/coordinator.yaml"),
    include_str!("../../../../deploy/grafana/source/fleet.yaml"),
    include_str!("../../../../deploy/grafana/source/monitor.yaml"),
    include_str!("../../../../deploy/grafana/source/regions.yaml"),
];

fn encode(scrape: Scrape, monitors: &[MonitorRow], format: Format) -> Vec<u8> {
    let mut body = Vec::new();
    let encoded = scrape.encode(&|_| Box::new(monitors.iter().cloned()), format, &mut body);
    encoded.unwrap();
    body
}

fn text_of(scrape: Scrape, monitors: &[MonitorRow]) -> String {
    String::from_utf8(encode(scrape, monitors, Format::OpenMetrics)).unwrap()
}

fn text(detail: MetricsDetail, monitors: &[MonitorRow]) -> String {
    text_of(example::scrape(detail).unwrap(), monitors)
}

fn families(detail: MetricsDetail, monitors: &[MonitorRow]) -> Vec<MetricFamily> {
    let body = encode(example::scrape(detail).unwrap(), monitors, Format::Protobuf);
    let (mut body, mut families) = (&body[..], Vec::new());
    while !body.is_empty() {
        families.push(MetricFamily::decode_length_delimited(&mut body).unwrap());
    }
    families
}

fn samples(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.starts_with('#'))
}

fn named(name: &str) -> MonitorRow {
    MonitorRow {
        name: name.to_owned(),
        ..example::monitor().unwrap()
    }
}

/// Returns the names of the metrics and recorded series in a rule or dashboard.
fn names_in(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter(|line| !line.trim().starts_with('#'));
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"_:".contains(c);
    let words = lines.flat_map(move |line| line.split(is_separator));
    words.filter(|word| word.contains("parallax_") || word.starts_with("process_"))
}

/// Returns the metrics that the selected alerts read, also in annotations and recording rules.
fn read_by_alerts(is_selected: impl Fn(&str) -> bool) -> BTreeSet<&'static str> {
    let rules = || RULES.iter().flat_map(|file| file.split("\n      - "));
    let alerts = rules().filter(|rule| rule.starts_with("alert:") && is_selected(rule));
    let mut pending: Vec<&str> = alerts.flat_map(names_in).collect();
    let mut names = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if names.insert(name) {
            let head = format!("record: {name}\n");
            pending.extend(
                rules()
                    .filter(|rule| rule.starts_with(&head))
                    .flat_map(names_in),
            );
        }
    }
    names.retain(|name| !name.contains(':'));
    names
}

/// Returns those of `needed` for which a level has no series, although every condition holds.
fn missing(detail: MetricsDetail, needed: BTreeSet<&str>) -> Vec<&str> {
    let mut monitors = [named("docs"), named("paused")];
    let verdict = monitors[0].verdict.as_mut().unwrap();
    (verdict.verdict, verdict.reason) = (Verdict::Outage, Some("tcp_refused".to_owned()));
    (verdict.is_tool_outage, verdict.is_weak_outage) = (true, true);
    monitors[1].verdict.as_mut().unwrap().is_paused = true;
    let mut exported = families(detail, &monitors);
    exported.retain(|family| !family.metric.is_empty());
    let is_missing = |name: &&str| exported.iter().all(|family| family.name != *name);
    needed.into_iter().filter(is_missing).collect()
}

#[test]
fn minimal_has_every_metric_of_the_paging_alerts() {
    let needed = read_by_alerts(|rule| rule.contains("severity: critical"));
    // One is read by an expression, one by an annotation and one through three recording rules.
    for name in [
        "coordinator_store_ok",
        "monitor_weak_evidence",
        "probe_results_total",
    ] {
        assert!(needed.contains(&*format!("parallax_{name}")), "{needed:?}");
    }
    assert_eq!(missing(Minimal, needed), [""; 0]);
}

#[test]
fn standard_has_every_metric_of_the_alerts_and_dashboards_except_phases() {
    let mut needed = read_by_alerts(|_| true);
    let in_dashboards = DASHBOARDS.into_iter().flat_map(names_in);
    needed.extend(in_dashboards.filter(|name| !name.contains(':')));
    assert_eq!(missing(Full, needed.clone()), [""; 0]);
    let phases = "parallax_probe_phase_duration_seconds";
    assert_eq!(missing(Standard, needed), [phases]);
}

#[test]
fn critical_incident_is_exported_beyond_the_limit_and_for_another_replica() {
    let mut scrape = example::scrape(Standard).unwrap();
    scrape.max_series = 0;
    let series =
        "parallax_monitor_critical_incident{monitor=\"docs\",kind=\"mesh\",scope=\"protocol\"} 1";
    assert!(text_of(scrape, &[named("a")]).contains(series));
}

#[test]
fn series_limit_removes_only_the_warnings_of_monitors() {
    let warnings = |max_series, local: &str| {
        let mut scrape = example::scrape(Standard).unwrap();
        scrape.max_series = max_series;
        let text = text_of(scrape, &[named(local)]);
        let series = samples(&text).filter_map(|line| line.strip_prefix("parallax_open_warning"));
        Vec::from_iter(series.map(str::to_owned))
    };
    let widget = r#"{monitor="docs",kind="availability",reason="widget_broken"} 1"#;
    assert_eq!(warnings(1000, "docs")[0], widget);
    // Another replica evaluates `docs`.
    assert_eq!(warnings(1000, "a")[0], widget);
    assert_eq!(
        warnings(0, "docs"),
        [
            r#"{agent="eu-1",kind="mesh",reason="agent_route"} 1"#,
            r#"{kind="mesh",reason="disk_space_low"} 1"#
        ]
    );
}

#[test]
fn standard_is_a_subset_of_full() {
    let monitors = [named("docs")];
    let (standard, full) = (text(Standard, &monitors), text(Full, &monitors));
    let full: BTreeSet<&str> = samples(&full).collect();
    for line in samples(&standard).filter(|line| line.contains("monitor=")) {
        assert!(full.contains(line), "{line}");
    }
}

/// The example has one probe for every outcome and reason.
#[test]
fn minimal_merges_results_as_the_error_budget_rules_select_them() {
    let excluded = BUDGET_RULES.split("reason!~\"").nth(1).unwrap();
    let excluded = excluded.split('"').next().unwrap();
    let is_excluded = |reason: &str| {
        excluded.split('|').any(|one| match one.strip_suffix(".+") {
            Some(prefix) => reason.starts_with(prefix),
            None => reason == one,
        })
    };
    let mut monitor = named("docs");
    for result in std::mem::take(&mut monitor.regions[0].results) {
        let ((outcome, reason), _) = result;
        let expected = match outcome {
            "inconclusive" => None,
            "ok" => Some("outcome=\"ok\",reason=\"\"} 2"),
            "failed" if !is_excluded(reason) => Some("outcome=\"failed\"} 2"),
            _ => Some("outcome=\"other\"} 2"),
        };
        monitor.regions[0].results = vec![result; 2];
        let text = text(Minimal, std::slice::from_ref(&monitor));
        let prefix = "parallax_probe_results_total{monitor=\"docs\",region=\"eu\",";
        let found: Vec<&str> = text
            .lines()
            .filter_map(|it| it.strip_prefix(prefix))
            .collect();
        assert_eq!(found, Vec::from_iter(expected), "{outcome} {reason}");
    }
}

/// Returns a monitor in four regions, each of which has seen every result a few thousand times.
fn large_monitor() -> MonitorRow {
    let mut monitor = named("payments-gateway-prod-00000");
    let labels = [
        ("env", "production"),
        ("slo", "99.95"),
        ("team", "payments"),
    ];
    monitor.labels = labels
        .map(|(name, value)| (name.into(), value.into()))
        .into();
    let mut row = monitor.regions.remove(0);
    for ((outcome, _), counter) in &mut row.results {
        counter.count = if *outcome == "ok" { 500_000 } else { 50 };
    }
    for region in ["ap-southeast-1", "eu-central-1", "us-east-1", "us-west-2"] {
        region.clone_into(&mut row.region);
        monitor.regions.push(row.clone());
    }
    monitor.size.regions = 4;
    let verdict = monitor.verdict.as_mut().unwrap();
    (verdict.failing_share, verdict.place) = (None, None);
    verdict.network_findings.clear();
    monitor
}

/// Returns the series and bytes that one more copy of a monitor adds, with an SLO that selects it.
fn growth(detail: MetricsDetail, monitor: &MonitorRow, max_series: u64) -> (usize, usize) {
    let mut scrape = example::scrape(detail).unwrap();
    scrape.max_series = max_series;
    let values = &mut scrape.control.as_mut().unwrap().1;
    values.objectives.insert(monitor.name.clone(), 99.95);
    let text = text_of(scrape, std::slice::from_ref(monitor));
    let own = samples(&text).filter(|line| line.contains(&monitor.name));
    own.fold((0, 0), |(series, bytes), line| {
        (series + 1, bytes + line.len() + 1)
    })
}

#[test]
fn minimal_stays_under_16_mib_with_10_000_monitors_in_4_regions() {
    let (series, bytes) = growth(Minimal, &large_monitor(), 1000);
    assert_eq!(series, 3 + 4 * 3);
    let rest = text(Minimal, &[]).len();
    assert!(10_000 * bytes + rest < 16 << 20, "{bytes} per monitor");
}

/// Returns a monitor with no failures, and eight phase histograms in each of four regions.
fn healthy_monitor() -> MonitorRow {
    let mut monitor = large_monitor();
    for row in &mut monitor.regions {
        row.results.retain(|((outcome, _), _)| *outcome == "ok");
        (row.confirmations, row.missed) = (Vec::new(), Vec::new());
        row.phases.truncate(8);
        row.protocols.pop_first();
    }
    (monitor.size.results, monitor.size.phases) = (4, 32);
    monitor
}

#[test]
fn fine_buckets_end_before_a_scrape_reaches_16_mib() {
    let monitor = healthy_monitor();
    let copy = |number| MonitorRow {
        name: format!("{number:063}"),
        ..monitor.clone()
    };
    // The reference gives these numbers.
    for (detail, most) in [(Standard, 146), (Full, 76)] {
        let monitors: Vec<MonitorRow> = (0..=most).map(copy).collect();
        let (fine, coarse) = (text(detail, &monitors[..most]), text(detail, &monitors));
        let count = |text: &str| text.matches("probe_duration_seconds_bucket").count();
        assert_eq!(count(&fine), most * 4 * 149, "{detail}");
        assert_eq!(count(&coarse), (most + 1) * 4 * 16, "{detail}");
        assert!(fine.len() < 16 << 20, "{detail}: {}", fine.len());
    }
}

#[test]
fn duration_starts_at_zero_after_the_first_successful_probe() {
    let zero = "parallax_probe_duration_seconds_count{monitor=\"docs\",region=\"eu\"} 0\n";
    let mut monitors = [named("docs")];
    monitors[0].regions[0].duration = window::Buckets::default();
    assert!(text(Standard, &monitors).contains(zero));
    monitors[0].regions[0].exemplars = crate::status::monitor_states::Exemplars::default();
    assert!(!text(Standard, &monitors).contains(zero));
}

#[test]
fn the_reference_gives_the_size_of_each_level() {
    let monitor = healthy_monitor();
    let reference = include_str!("../../../../docs/reference/metrics.md");
    for detail in MetricsDetail::ALL {
        let (series, bytes) = growth(detail, &monitor, 2000);
        let start = format!("| `{detail}` | {series} | ");
        let row = reference.lines().find_map(|line| line.strip_prefix(&start));
        let (kb, monitors) = row.expect(&start).split_once(" KB | ").unwrap();
        let monitors = monitors.replace([',', ' ', '|'], "");
        let bytes = f64::from(u32::try_from(bytes).unwrap());
        // The reference rounds its figures.
        for (written, exact) in [(kb, bytes / 1e3), (&monitors, f64::from(16 << 20) / bytes)] {
            let ratio = written.parse::<f64>().unwrap() / exact;
            assert!((0.92..1.08).contains(&ratio), "{detail}: {exact}");
        }
    }
}

#[test]
fn the_series_limit_keeps_paging_series_at_every_level() {
    let size = Size {
        regions: 10,
        results: 10,
        ..Size::default()
    };
    let monitors = ["a", "b", "c", "d", "e"].map(|name| MonitorRow {
        size,
        ..named(name)
    });
    let table = [
        (Minimal, 5, 0, "{series=\"non_paging\"} 0"),
        (Standard, 5, 3, "{series=\"non_paging\"} 2"),
        (Full, 5, 1, "{series=\"non_paging\"} 4"),
    ];
    for (detail, paging, detailed, unexported) in table {
        let mut scrape = example::scrape(detail).unwrap();
        scrape.max_series = 1000;
        let text = text_of(scrape, &monitors);
        let count = |part: &str| samples(&text).filter(|line| line.contains(part)).count();
        assert_eq!(count("state=\"up\"} 1"), paging, "{detail}");
        assert_eq!(count("parallax_monitor_info"), paging, "{detail}");
        let ok = samples(&text).filter(|line| line.starts_with("parallax_probe_results_total"));
        assert_eq!(
            ok.filter(|it| it.contains("outcome=\"ok\"")).count(),
            paging
        );
        assert_eq!(count("parallax_probe_duration_seconds_sum"), detailed);
        assert_eq!(count(unexported), 1, "{detail}");
    }
}

#[test]
fn only_measured_phases_have_a_median() {
    let mut monitor = named("docs");
    monitor.regions[0].recent_phases = [None, Some(20_000), None, Some(80_000), Some(0)];
    let text = text(Standard, &[monitor]);
    let prefix = r#"parallax_region_phase_duration_seconds{monitor="docs",region="eu",phase=""#;
    let found = text.lines().filter_map(|line| line.strip_prefix(prefix));
    let expected = ["connect\"} 0.02", "network\"} 0.08", "server\"} 0.0"];
    assert_eq!(found.collect::<Vec<_>>(), expected);
}

/// Release 0.4.0 charged 130 series for each of these monitors.
#[test]
fn phase_gauges_do_not_displace_other_series() {
    let monitors = ["a", "b", "c"].map(|name| MonitorRow {
        name: name.to_owned(),
        ..healthy_monitor()
    });
    // Each monitor has 20 medians and 20 p95 gauges. The medians of all monitors come first.
    for room in 0..=6_usize {
        let (with_medians, with_p95) = (room.min(3), room.saturating_sub(3));
        let mut scrape = example::scrape(Standard).unwrap();
        scrape.max_series = 3 * 130 + 20 * room as u64;
        let text = text_of(scrape, &monitors);
        let count = |name: &str| {
            text.matches(&format!("parallax_region_phase_{name}{{"))
                .count()
        };
        assert_eq!(count("duration_seconds"), 20 * with_medians);
        assert_eq!(count("duration_p95_seconds"), 20 * with_p95);
        assert!(text.contains("{series=\"non_paging\"} 0"));
        assert!(text.contains(&format!("{{series=\"phases\"}} {}", 3 - with_p95)));
    }
}

#[test]
fn the_setting_selects_the_buckets_and_keeps_every_sample() {
    let lines = |buckets| {
        let mut scrape = example::scrape(Standard).unwrap();
        scrape.buckets = buckets;
        let text = text_of(scrape, &[named("docs")]);
        let prefix = r#"parallax_probe_duration_seconds_bucket{le=""#;
        let labels = r#"",monitor="docs",region="eu"}"#;
        let buckets = text.lines().filter_map(|line| line.strip_prefix(prefix));
        Vec::from_iter(buckets.map(|line| line.split(" #").next().unwrap().replace(labels, "")))
    };

    assert_eq!(lines(LatencyBuckets::Auto).len(), 149);
    assert_eq!(lines(LatencyBuckets::Coarse).len(), 16);
    // The only sample, of 20 ms, is below the first bound.
    let few = "0.05 1, 0.1 1, 0.2 1, 0.5 1, 1.0 1, 2.0 1, 5.0 1, 10.0 1, 30.0 1, +Inf 1";
    assert_eq!(lines(LatencyBuckets::Few).join(", "), few);
}

#[test]
fn a_paused_monitor_has_no_state() {
    let mut monitor = named("docs");
    monitor.verdict.as_mut().unwrap().is_paused = true;
    for detail in MetricsDetail::ALL {
        let text = text(detail, std::slice::from_ref(&monitor));
        let lines = samples(&text).filter(|line| line.contains("monitor=\"docs\""));
        let lines = lines.filter(|line| !line.contains("deploy") && !line.contains("objective"));
        let expected = [
            "parallax_monitor_info{label_team=\"a\",monitor=\"docs\"} 1",
            "parallax_monitor_paused{monitor=\"docs\"} 1",
        ];
        assert_eq!(lines.collect::<Vec<_>>(), expected);
    }
}

/// A family that both planes exported would be counted twice in a cluster.
#[test]
fn each_family_belongs_to_one_plane() {
    let monitors = [named("docs")];
    let mut counts = BTreeMap::<String, u32>::new();
    for family in families(Full, &monitors) {
        *counts.entry(family.name).or_default() += 1;
    }
    assert!(counts.values().all(|count| *count == 1), "{counts:?}");
    let mut follower = example::scrape(Full).unwrap();
    follower.control = None;
    follower.data.gauges.push(Gauge {
        name: "shards",
        help: "Shards.",
        value: 3.0,
    });
    let text = text_of(follower, &monitors);
    for name in [
        "monitor_state",
        "probe_results",
        "coordinator_store_ok",
        "build",
    ] {
        assert!(text.contains(&format!("parallax_{name}")), "{name}");
    }
    for name in [
        "agent",
        "peer",
        "channel",
        "slo",
        "incidents",
        "deploy",
        "credential",
    ] {
        assert!(!text.contains(&format!("parallax_{name}")), "{name}");
    }
    assert!(text.contains("\nshards 3.0\n"));
}

/// Each family makes at most one pass, and the verdict families share one.
#[test]
fn minimal_makes_three_passes_over_the_monitors() {
    let passes = Mutex::new(Vec::new());
    let scrape = example::scrape(Minimal).unwrap();
    let encoded = scrape.encode(
        &|part| {
            passes.lock().push(part);
            Box::new(std::iter::once(named("docs")))
        },
        Format::OpenMetrics,
        &mut io::sink(),
    );
    encoded.unwrap();
    assert_eq!(*passes.lock(), [Part::Verdict, Part::Labels, Part::Results]);
}

#[test]
fn protobuf_splits_only_large_families_and_loses_no_series() {
    let verdict = named("docs").verdict;
    let monitor = |number| MonitorRow {
        name: format!("m{number:05}"),
        verdict: verdict.clone(),
        labels: vec![("note".to_owned(), "x".repeat(1000))],
        ..MonitorRow::default()
    };
    let monitors: Vec<MonitorRow> = (0..6500).map(monitor).collect();
    let families = families(Minimal, &monitors);
    let sizes = |name: &str| -> Vec<usize> {
        let messages = families.iter().filter(|family| family.name == name);
        let messages = messages.inspect(|it| assert!(it.r#type == 1 && !it.help.is_empty()));
        messages.map(|family| family.metric.len()).collect()
    };
    assert_eq!(sizes("parallax_monitor_state"), [6500]);
    let info = sizes("parallax_monitor_info");
    assert_eq!((info.len(), info.iter().sum()), (2, 6500));
}

#[test]
fn label_values_are_escaped() {
    let mut monitor = named("docs");
    monitor.labels = vec![("team".to_owned(), "a\\b\"c\nd".to_owned())];
    assert!(text(Minimal, &[monitor]).contains(r#"{label_team="a\\b\"c\nd",monitor="docs"} 1"#));
}

/// In OpenMetrics 1.0, an exemplar has labels, a value within its bucket and a Unix timestamp.
#[test]
fn failure_counters_and_buckets_have_exemplars() {
    let monitors = [named("docs")];
    let text = text(Full, &monitors);
    let began = "# {probe_at=\"2023-11-14T22:13:20.25Z\"}";
    let labels = "monitor=\"docs\",region=\"eu\"";
    for line in [
        format!(
            "parallax_probe_results_total{{{labels},outcome=\"failed\",reason=\"tcp_refused\"}} 1 \
             {began} 1.0 1700000000.25\n"
        ),
        format!(
            "parallax_probe_duration_seconds_bucket{{le=\"0.02\",{labels}}} 1 \
             {began} 0.02 1700000000.25\n"
        ),
        format!("parallax_probe_duration_seconds_bucket{{le=\"0.05\",{labels}}} 1\n"),
        format!("parallax_probe_duration_seconds_bucket{{le=\"+Inf\",{labels}}} 1\n"),
        format!("parallax_probe_duration_seconds_sum{{{labels}}} 0.02\n"),
    ] {
        assert!(text.contains(&line), "{line}\n{text}");
    }
    assert!(text.ends_with("# EOF\n"));
    assert_eq!(
        text.matches("# TYPE parallax_probe_duration_seconds ")
            .count(),
        1
    );

    let families = families(Full, &monitors);
    let family = |name: &str| families.iter().find(|family| family.name == name).unwrap();
    let duration = family("parallax_probe_duration_seconds").metric[0]
        .histogram
        .clone();
    let duration = duration.unwrap();
    assert_eq!((duration.schema, duration.positive_delta), (5, vec![1]));
    let bucket = duration.bucket.iter().find(|it| it.upper_bound >= 0.02);
    let exemplar = bucket.unwrap().exemplar.as_ref().unwrap();
    assert_eq!(exemplar.label[0].value, "2023-11-14T22:13:20.25Z");
    let results = family("parallax_probe_results_total").metric.iter();
    for counter in results.map(|metric| metric.counter.as_ref().unwrap()) {
        let start = counter.start_timestamp.as_ref().unwrap();
        assert_eq!((start.seconds, start.nanos), (1_700_000_000, 0));
    }
}
