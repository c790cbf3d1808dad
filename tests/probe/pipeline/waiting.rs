//! Tests of `--wait`, `--repeat` and interruption by a signal.

use super::*;

/// Simulates a deployment that returns 502, then 404, and then becomes healthy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wait_ends_when_the_deployment_is_healthy() {
    let server = server(Dialect::Modern).await;
    server.script(|script| script.status = Some(502));
    let url = server.url();
    let child = start(&[
        "probe",
        &url,
        "--wait=60s",
        "--interval=20ms",
        "--consecutive=3",
        "--output=json",
    ]);
    let before = request_count(&server, "server/discover");
    eventually("the probe is repeated", || {
        request_count(&server, "server/discover") > before + 2
    })
    .await;
    server.script(|script| script.status = Some(404));
    let before = request_count(&server, "server/discover");
    eventually("the probe is repeated", || {
        request_count(&server, "server/discover") > before + 2
    })
    .await;
    server.script(|script| script.status = None);
    let output = child.wait_with_output().await.unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let document = json(&output);
    let wait = &document["wait"];
    assert_eq!(
        (&wait["end"], &wait["streak"]),
        (&"healthy".into(), &3.into())
    );
    assert!(wait["attempts"].as_u64().unwrap() >= 5, "{wait}");
    let changes: Vec<&str> = wait["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|change| change["result"].as_str().unwrap())
        .collect();
    // A probe in between may have seen two different scripts.
    let ends = (changes.first(), changes.last());
    assert_eq!(ends, (Some(&"upstream_5xx at discover"), Some(&"ok")));
    assert!(changes.contains(&"not_found at initialize"), "{changes:?}");
    // Without a terminal, each change is printed on its own line, without cursor movement.
    let stderr = err(&output);
    assert_eq!(stderr.lines().count(), changes.len(), "{stderr}");
    assert!(!stderr.contains(['\r', '\x1b']), "{stderr:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wait_stops_at_a_permanent_failure() {
    let server = server(Dialect::Modern).await;
    server.script(|script| script.status = Some(401));
    let args = ["probe", &server.url(), "--wait=60s", "--output=json"];
    let output = run(&args).await;
    assert_eq!(output.status.code(), Some(4), "{output:?}");
    let document = json(&output);
    assert_eq!(document["outcome"]["reason"], "auth_malformed");
    assert_eq!(document["wait"]["end"], "incurable");
    assert_eq!(document["wait"]["attempts"], 1);
    let output = run(&["probe", "nonsense", "--wait=60s"]).await;
    assert_eq!(output.status.code(), Some(2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_result_decides_when_wait_times_out() {
    let server = server(Dialect::Modern).await;
    server.script(|script| script.status = Some(502));
    let wait = ["--wait=300ms", "--interval=50ms", "--output=json"];
    let closed = format!("http://{}/mcp", free_address());
    for (url, code) in [(server.url(), 1), (closed, 5)] {
        let output = run(&[&["probe", &url], &wait[..]].concat()).await;
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert_eq!(json(&output)["wait"]["end"], "time_up");
    }
    // An ingress without a backend may also return 403, so the probe keeps waiting.
    server.script(|script| script.status = Some(403));
    let output = run(&[&["probe", &server.url()], &wait[..]].concat()).await;
    assert_eq!(output.status.code(), Some(4), "{output:?}");
    assert_eq!(json(&output)["outcome"]["reason"], "forbidden");
    assert_eq!(json(&output)["wait"]["end"], "time_up");
    // A run that has begun may finish after the deadline.
    server.script(|script| script.status = None);
    let url = server.url();
    let args = [&["probe", &url, "--consecutive=10"], &wait[..]].concat();
    let output = run(&args).await;
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(json(&output)["wait"]["streak"], 10);
}

/// Sends the signal between probes, and during a probe that has an open session.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signal_stops_immediately_and_closes_the_session() {
    let server = server(Dialect::Legacy).await;
    server.script(|script| _ = script.status_on.insert("tools/list".into(), 502));
    let url = server.url();
    let pausing = start(&["probe", &url, "--wait=2h", "--interval=1h", "--output=json"]);
    eventually("a session is closed", || {
        server.log().sessions_closed() == 1
    })
    .await;
    terminate(&pausing);
    let output = pausing.wait_with_output().await.unwrap();
    assert_eq!(output.status.code(), Some(130), "{output:?}");
    assert_eq!(json(&output)["wait"]["end"], "interrupted");

    server.script(|script| {
        script.status_on.clear();
        _ = script.hang_on.insert("tools/list".into());
    });
    let before = request_count(&server, "tools/list");
    let args = [
        "probe",
        &url,
        "--wait=1h",
        "--timeout=1h",
        "--step-timeout=1h",
        "--output=json",
    ];
    let probing = start(&args);
    eventually("the probe requests the tool list", || {
        request_count(&server, "tools/list") > before
    })
    .await;
    terminate(&probing);
    let output = probing.wait_with_output().await.unwrap();
    assert_eq!(output.status.code(), Some(130), "{output:?}");
    assert_eq!(json(&output)["outcome"]["reason"], "cancelled");
    assert_eq!(server.log().sessions_opened(), 2);
    assert_eq!(server.log().sessions_closed(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeat_reports_the_distribution_of_results() {
    let server = server(Dialect::Modern).await;
    let args = ["probe", &server.url(), "--repeat=5", "--output=json"];
    let document = json(&run(&args).await);
    let repeat = &document["repeat"];
    assert_eq!(
        (&repeat["probes"], &repeat["healthy"]),
        (&5.into(), &5.into())
    );
    assert_eq!(
        repeat["addresses"][0]["value"],
        server.address().to_string()
    );
    assert_eq!(repeat["servers"][0]["count"], 5);
    let steps: Vec<&str> = repeat["steps"]
        .as_array()
        .unwrap()
        .iter()
        .map(|step| step["step"].as_str().unwrap())
        .collect();
    assert_eq!(steps, ["discover", "tools_list", "total"]);
    assert_eq!(request_count(&server, "tools/list"), 5);
    server.script(|script| script.status = Some(429));
    for retry_after in [None, Some("600".to_owned())] {
        server.script(|script| script.retry_after.clone_from(&retry_after));
        let output = run(&args).await;
        assert_eq!(output.status.code(), Some(4));
        assert_eq!(
            json(&output)["repeat"]["probes"],
            1,
            "repeating stops after a 429"
        );
    }
}
