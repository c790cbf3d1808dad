//! A generated month, whose figures are calculated here from its hours.

use jiff::ToSpan as _;
use jiff::tz::TimeZone;
use model::MonitorId;
use serde_json::{Value, json};
use store::{Collection, EvidenceKey, History as _, RollupKey, Store as _, Transaction};
use store_postgres::testing::Server;
use store_rocksdb::{Durability, Options, RocksStore};
use support::http_client::send;
use support::rig::Rig;
use window::{Level, Rollup};

use crate::monitor_options::{restart, run_offline, stop};

const HOUR_MS: u64 = 3_600_000;

/// The hours since the start of the month at which each verdict began.
const VERDICTS: [(u64, &str); 10] = [
    (24, "up"),
    (100, "outage"),
    (102, "up"),
    (200, "maintenance"),
    (206, "up"),
    (300, "regional"),
    (301, "up"),
    (500, "outage"),
    (503, "up"),
    (600, "unknown"),
];
/// The coordinator was stopped.
const GAP: [u64; 2] = [400, 470];

async fn seed(rig: &Rig, names: &[String], start: u64) {
    let options = Options {
        durability: Durability::Process,
        seed: 1,
        secrets_key: None,
    };
    let store = RocksStore::open(rig.path("data").as_ref(), &options).unwrap();
    let [from, to] = GAP.map(|hour| start + hour * HOUR_MS);
    let gaps = json!({ "past": [{ "start": from, "end": to }] }).to_string();
    let write = Transaction::new().put(
        Collection::named("status-page-gaps"),
        "coordinator",
        gaps.into_bytes(),
    );
    assert!(store.commit(write).await.unwrap().is_committed());

    for (name, hour) in names.iter().zip(0..) {
        let id: MonitorId = name.parse().unwrap();
        store
            .put_monitor(&id, model::MonitorDefinition::new(rig.url.parse().unwrap()))
            .await
            .unwrap();
        let fence = store.take_shard(id.lane()).await.unwrap();
        let mut previous = "unknown";
        for ((hour, verdict), number) in VERDICTS.into_iter().zip(0..) {
            let at = start + hour * HOUR_MS;
            let row = json!({ "version": 1, "change": {
                "at": at, "since": at, "previous": previous, "verdict": verdict, "flags": [], "why": "",
                "page": verdict == "outage", "evidence": verdict::Evidence::default(),
            } });
            assert!(
                store
                    .transition(fence, &id, number, row.to_string().into_bytes())
                    .await
                    .unwrap()
            );
            previous = verdict;
        }

        // Probes took 100 ms on the 25 days before the month, and 200 ms on its first 25.
        let rollups = |level| {
            Vec::from_iter((0..50).flat_map(|day| {
                ["eu", "us"].map(|region| {
                    let mut rollup = Rollup::default();
                    rollup.add_outcome(
                        &model::Outcome::Ok,
                        if day < 25 { 100_000 } else { 200_000 },
                    );
                    let begin = start / 1000 + day * 86_400 - 25 * 86_400;
                    (
                        RollupKey {
                            level,
                            begin,
                            monitor: id.clone(),
                            region: region.into(),
                        },
                        rollup,
                    )
                })
            }))
        };
        let through = EvidenceKey {
            hour,
            lane: id.lane(),
            position: 1,
        };
        for level in [Level::Hour, Level::Day] {
            let written = store.roll_up(level, 0, through, rollups(level));
            assert!(written.await.unwrap());
        }
    }
}

async fn assert_figures(rig: &Rig, month: &str, days: i8) {
    let report: Value = serde_json::from_str(
        &rig.parallax(&format!("report --month {month} -o json"))
            .await,
    )
    .unwrap();
    assert_eq!(report["monitors"].as_array().unwrap().len(), 2);

    // Hours 24 to 600, without the gap, are 506. Maintenance takes 6 of them, and outages 5.
    for monitor in report["monitors"].as_array().unwrap() {
        let hours = ["outage", "partial_outage", "maintenance", "unobserved"]
            .map(|name| monitor[format!("{name}_seconds")].as_i64().unwrap());
        assert_eq!(
            hours,
            [5, 1, 6, 24 * i64::from(days) - 506].map(|hours| hours * 3600),
            "{monitor}"
        );
        assert_eq!(monitor["uptime_percent"], 99.0);
        assert_eq!(
            monitor["observed_percent"],
            [75.29, 72.70, 70.27, 68.01][usize::try_from(days - 28).unwrap()]
        );
        assert_eq!(monitor["outages"].as_array().unwrap().len(), 3);
        assert_eq!(
            monitor["outages"][0]["from"],
            format!("{month}-05T04:00:00Z")
        );
        assert_eq!(monitor["probe_success_percent"], 100.0);
        assert_eq!(monitor["degraded_seconds"], 0);
        assert_eq!(monitor["regions"][0]["availability_percent"], 99.0);
        assert_eq!(monitor["previous"]["uptime_percent"], Value::Null);

        for (period, ms) in [("current", 200.0), ("previous", 100.0)] {
            let latency = &monitor["regions"][0][period];
            assert!(
                (latency["p50_ms"].as_f64().unwrap() / ms - 1.0).abs() < 0.05,
                "{latency}"
            );
            assert_eq!(latency["samples"], 25);
        }
    }
    assert_eq!(
        rig.get("status-pages/main/status").await["components"][0]["uptime"],
        99.0
    );
}

async fn assert_restricted(rig: &Rig) {
    let key = rig
        .call(
            "POST",
            "keys",
            &json!({ "name": "team", "scopes": ["read"], "monitors": ["docs"] }),
        )
        .await
        .json();
    let get = async |route: &str| {
        send(
            rig.http,
            key["key"].as_str().unwrap(),
            "GET",
            &format!("/api/v1/{route}"),
            "",
        )
        .await
    };

    for (name, monitors) in [
        ("own", json!(["docs"])),
        ("both-1e5", json!(["docs", "1e5"])),
    ] {
        let slo = json!({ "monitors": monitors, "objective": 99.5 });
        assert_eq!(
            rig.call("PUT", &format!("slos/{name}"), &slo).await.status,
            201
        );
    }
    rig.until("report?monitor=docs", 30, |report| {
        report["monitors"][0]["slos"][1]["objective"] == 99.5
    })
    .await;
    assert!(
        get("report?format=csv")
            .await
            .body
            .contains("own: 99.5% no data")
    );

    for route in ["report", "report?format=csv"] {
        let body = get(route).await.body;
        assert!(body.contains("docs") && !body.contains("1e5"), "{body}");
    }
    for route in [
        "report?monitor=docs,1e5",
        "report?monitor=absent",
        "monitors/1e5/past-status",
        "settings",
    ] {
        assert_eq!(get(route).await.status, 403, "{route}");
    }
}

/// The first outage is from 04:00 to 06:00 UTC on the 5th. Honolulu is always 10 hours behind UTC.
async fn assert_dates_and_zones(rig: &Rig, month: &str) {
    let (day, zone) = (format!("{month}-04"), "Pacific/Honolulu");
    let report = rig
        .get(&format!("report?from={day}&to={day}&time_zone={zone}"))
        .await;
    assert_eq!(report["from"], format!("{month}-04T10:00:00Z"));
    assert_eq!(report["to"], format!("{month}-05T10:00:00Z"));
    assert_eq!(report["monitors"][0]["outage_seconds"], 7200);

    let report = rig
        .get(&format!("report?month={month}&time_zone={zone}"))
        .await;
    assert_eq!(report["from"], format!("{month}-01T10:00:00Z"));
    let text = rig
        .parallax(&format!(
            "report --since {day} --until {day} --time-zone {zone}"
        ))
        .await;
    assert!(text.contains(&format!("{day}T18:00:00-10:00")), "{text}");

    let history = rig
        .get(&format!("monitors/docs/history?from={day}&to={day}"))
        .await;
    assert_eq!(history["to"], format!("{month}-05T00:00:00Z"));

    let export = format!("export docs --of evidence --since {month}-01 --until {month}-01");
    let output = rig.command(&export).output().await.unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && error.contains("have expired"),
        "{error}"
    );
}

async fn assert_deleted_monitor_is_reported(rig: &Rig, month: &str) {
    let response = rig.call("DELETE", "monitors/1e5", &Value::Null).await;
    assert!(response.status < 300, "{}", response.body);

    let has_note = |report: &Value| {
        report["monitors"][0]["notes"]
            .to_string()
            .contains("was deleted")
    };
    for selection in ["", "&monitor=1e5"] {
        let report = rig
            .until(&format!("report?month={month}{selection}"), 30, has_note)
            .await;
        assert_eq!(report["monitors"][0]["monitor"], "1e5");
        assert_eq!(report["monitors"][0]["uptime_percent"], 99.0);
    }
    let earlier = rig.get("report?month=2020-01").await;
    assert_eq!(earlier["monitors"][0]["monitor"], "docs");

    let rows = rig
        .parallax(&format!(
            "export 1e5 --of days --since {month}-02 --until {month}-02"
        ))
        .await;
    assert_eq!(rows.lines().count(), 2, "{rows}");
    assert_eq!(rig.get("monitors/1e5/evidence").await["records"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn report_equals_the_calculation_and_the_status_page_on_both_stores() {
    let first = TimeZone::UTC
        .to_datetime(telemetry::clock::wall())
        .date()
        .first_of_month()
        - 1.month();
    let start = TimeZone::UTC
        .to_timestamp(first.into())
        .unwrap()
        .as_millisecond()
        .unsigned_abs();
    let month = first.strftime("%Y-%m").to_string();
    let mut rig = Rig::start(&[]).await;
    stop(&mut rig).await;
    seed(&rig, &["1e5".into(), "docs".into()], start).await;

    restart(&mut rig, None).await;
    let page = json!({ "title": "Docs", "components": [{ "name": "Docs", "monitors": ["docs"] }] });
    assert_eq!(
        rig.call("PUT", "status-pages/main", &page).await.status,
        201
    );
    assert_figures(&rig, &month, first.days_in_month()).await;
    assert_restricted(&rig).await;
    assert_dates_and_zones(&rig, &month).await;

    assert!(
        rig.parallax(&format!("report 1e5 --month {month} -o csv"))
            .await
            .contains("\r\n\"'1e5\",")
    );
    let cursor = rig.get("report?limit=1").await["next_cursor"].take();
    assert_eq!(
        rig.get(&format!("report?cursor={}", cursor.as_str().unwrap()))
            .await["monitors"][0]["monitor"],
        "docs"
    );
    let past = rig
        .get(&format!(
            "monitors/docs/past-status?at={month}-09T10:00:00Z"
        ))
        .await;
    assert_eq!(
        (&past["reason"], &past["details_expired"]),
        (&json!("maintenance"), &json!(true))
    );

    let server = Server::start_or_skip();
    if let Some(server) = &server {
        run_offline(&mut rig, &["import", "--database-url", &server.url()]).await;
        restart(&mut rig, Some(&server.url())).await;
        assert_figures(&rig, &month, first.days_in_month()).await;
    }
    assert_deleted_monitor_is_reported(&rig, &month).await;
}
