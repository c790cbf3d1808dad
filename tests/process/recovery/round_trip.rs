//! Whatever the API accepts survives a restart, an export and `apply`. `PROPTEST_RNG_SEED` selects the cases.

use fastrand::Rng;
use serde_json::{Value, json};
use support::rig::Rig;

/// The documented limit of a request's body.
const MAX_BODY_BYTES: usize = 64 << 10;
const LISTS: [&str; 5] = ["monitors", "channels", "routes", "slos", "status-pages"];
/// Texts that have a meaning in YAML, in TOML or in the expansion of variables.
const TEXTS: [&str; 24] = [
    "",
    " a ",
    "<<",
    "null",
    "~",
    "no",
    "1e3",
    "0x1F",
    "2027-01-10",
    "${A}",
    "$${A}",
    "a: b",
    "# c",
    "*a",
    "!t",
    "- a",
    "a\r\nb",
    "\n a\n\n",
    "a\u{a0}",
    "\u{feff}a",
    "a\u{2028}b\u{85}",
    "\"'\\",
    "\0\t",
    "---",
];

fn text(rng: &mut Rng) -> &'static str {
    rng.choice(TEXTS).unwrap()
}

fn nested(rng: &mut Rng, depth: usize) -> Value {
    (0..depth).fold(json!(text(rng)), |inner, _| {
        if rng.bool() {
            json!([inner])
        } else {
            json!({ text(rng): inner })
        }
    })
}

/// Returns a monitor with `value` in one of the fields that take any JSON.
fn monitor(rng: &mut Rng, value: &Value) -> Value {
    let call = match rng.u8(..4) {
        0 => json!({ "name": "t", "arguments": { "a": value } }),
        1 => json!({ "name": "t", "answers": { "a": value } }),
        2 => json!({ "name": "t", "expect": { "schema": { "const": value } } }),
        _ => json!({ "name": "t", "expect": { "assert": [{ "path": "$.a", "equals": value }] } }),
    };
    json!({ "url": "http://127.0.0.1:9/", "calls": [call] })
}

/// Returns a body near the size limit. Its secrets, defaults and numbers are longer in an export.
fn large_monitor(rng: &mut Rng) -> String {
    let mut calls = vec![
        json!({ "name": "t", "expect": { "assert": [{ "path": "$.a", "exists": true }] } });
        rng.usize(1..=16)
    ];
    calls[0]["arguments"] =
        json!({ "numbers": vec!["NUMBER"; rng.usize(..20)], "text": "PADDING" });
    let headers = Value::from_iter((0..rng.u8(..4)).map(|n| (format!("x-{n}"), "s")));
    let body = json!({ "url": "http://127.0.0.1:9", "calls": calls, "headers": headers });
    let body = body.to_string().replace("\"NUMBER\"", "1e9");
    body.replace(
        "PADDING",
        &"x".repeat(MAX_BODY_BYTES - body.len() - rng.usize(..600)),
    )
}

fn monitors(rng: &mut Rng) -> Vec<String> {
    let mut bodies = Vec::new();
    for depth in (22..=30).chain(22..=28).chain([60, 119, 120, 121]) {
        let value = nested(rng, depth);
        bodies.push(monitor(rng, &value).to_string());
    }
    let texts = Value::from_iter(TEXTS.map(|it| (it, it)));
    for arguments in [
        texts,
        json!({ "\u{a0}a": 1 }),
        json!({ "a": nested(rng, 26) }),
        json!({ "a": nested(rng, 123) }),
    ] {
        let calls = json!([{ "name": "t", "arguments": arguments }]);
        bodies.push(json!({ "url": "http://127.0.0.1:9/", "calls": calls }).to_string());
    }
    bodies.extend((0..8).map(|_| large_monitor(rng)));
    bodies
}

/// Returns resources whose texts and lists are at their limits, or just beyond.
fn resources(rng: &mut Rng, monitors: &[String]) -> Vec<(&'static str, Value)> {
    let mut all = Vec::new();
    for excess in [0, 0, 1] {
        let labels = Value::from_iter((0..32 + excess).map(|n| {
            (
                format!("{n:0128}"),
                format!("{:x<120}", rng.choice(&TEXTS[2..16]).unwrap()),
            )
        }));
        let components = Vec::from_iter((0..100 + excess).map(|n| json!({ "name": format!("{n:\u{1f6a6}<128}"), "monitors": monitors[..rng.usize(1..=10)] })));
        let url = format!(
            "http://127.0.0.1:9/{}",
            "x".repeat(rng.usize(1900..2000) + 100 * excess)
        );
        all.extend([
            ("channel", json!({ "type": "webhook", "url": url })),
            (
                "route",
                json!({ "match": { "labels": labels }, "channels": ["r0"] }),
            ),
            (
                "slo",
                json!({ "labels": labels, "objective": 99.0 + rng.f64() * 0.9 }),
            ),
            (
                "status_page",
                json!({ "title": "${A}", "components": components }),
            ),
        ]);
    }
    all
}

async fn definitions(rig: &Rig) -> Vec<Value> {
    let mut lists = Vec::new();
    for route in LISTS {
        lists.push(rig.get(route).await[route.replace('-', "_")].take());
    }
    lists
}

#[tokio::test]
async fn definitions_at_the_limits_are_refused_or_survive_unchanged() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut rng = Rng::with_seed(seed);
    let mut rig = Rig::start(&[]).await;
    let mut accepted = Vec::new();
    for (n, body) in monitors(&mut rng).iter().enumerate() {
        let name = format!("m{n:062}");
        let path = format!("/api/v1/monitors/{name}");
        let response = support::http_client::send(rig.http, &rig.key(), "PUT", &path, body).await;
        if response.status == 201 {
            rig.call("POST", &format!("monitors/{name}/pause"), &Value::Null)
                .await;
            accepted.push(name);
        } else {
            assert_eq!(response.status, 422, "{}", response.body);
            let is_about_limit = ["too deeply", "the limit is", "no-break space"]
                .iter()
                .any(|it| response.body.contains(it));
            assert!(is_about_limit, "{}", response.body);
        }
    }
    for (n, (kind, spec)) in resources(&mut rng, &accepted).into_iter().enumerate() {
        let batch =
            json!({ "resources": [{ "kind": kind, "name": format!("r{n}"), "spec": spec }] });
        let outcome = rig.call("POST", "apply/resources", &batch).await.json();
        let is_refused = outcome["failures"][0]["problem"]["status"] == 422;
        assert!(
            is_refused || outcome["resources"][0]["result"] == "created",
            "{outcome}"
        );
    }

    rig.parallax("monitor list").await;
    let saved = definitions(&rig).await;
    for (route, list) in LISTS.iter().zip(&saved) {
        assert!(list[0].is_object(), "all {route} were refused");
    }
    rig.start_coordinator(&[]).await;
    for file in ["all.yaml", "all.json", "all.toml"] {
        let printed = rig.parallax(&format!("export --output {file}")).await;
        assert!(!printed.contains("omitted"), "{printed}");
        let printed = rig.parallax(&format!("apply {file}")).await;
        assert!(
            printed.contains("0 created, 0 changed"),
            "{file}: {printed}"
        );
    }
    assert!(definitions(&rig).await == saved);
}
