use std::num::NonZeroU32;

use model::regional::RegionalResult;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::sample;

/// Returns an API response with one healthy region.
fn healthy() -> String {
    let report = sample::healthy();
    let probe = RegionalProbe {
        id: "r1".to_owned(),
        url: report.url.clone(),
        started_at: report.started_at.clone(),
        elapsed_us: 1,
        results: vec![RegionalResult {
            region: "eu".to_owned(),
            agent: Some("eu-1".to_owned()),
            provider: None,
            report: Some(report),
            no_report: None,
        }],
    };
    http("200 OK", &serde_json::to_string(&probe).unwrap())
}

fn http(head: &str, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {head}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}")
}

/// Returns a 429 response with a `Retry-After` header.
fn rate_limited(after: u64) -> String {
    let problem = r#"{"type":"urn:parallax:problem:too-many-probes","detail":"60 a minute"}"#;
    let head = format!("429 Too Many Requests\r\nretry-after: {after}");
    http(&head, problem)
}

/// Waits for two consecutive healthy results from a mock API that sends `responses` in order and
/// then stops.
async fn wait_for(limit: u64, responses: Vec<String>) -> Result<Option<(Regional, u8)>, Error> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let serving = tokio::spawn(async move {
        for response in responses {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"}") {
                stream.read_buf(&mut request).await.unwrap();
            }
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(key.path(), "key").unwrap();
    let api = Options::new(url.parse().unwrap(), Some(key.path().to_owned()), None);
    let mut session = Session {
        api: &api,
        request: Request {
            calls: Vec::new(),
            written_calls: Vec::new(),
            secrets: model::UrlSecrets::default(),
            body: sample::parse(&json!({})),
            time: Duration::from_secs(30),
        },
        evaluator: Evaluator {
            fail_on_degraded: false,
            min_regions_ok: NonZeroU32::new(1),
        },
        progress: Progress::for_stderr(true),
        streams: false,
        cancel: CancellationToken::new(),
    };
    let args = wait::WaitArgs {
        wait: None,
        interval: Some("1ms".parse().unwrap()),
        consecutive: 2,
    };
    let result = session.wait(Duration::from_secs(limit), &args).await;
    serving.await.unwrap();
    result
}

/// Rate limits, restarts and dropped connections of the coordinator say nothing about the target.
#[tokio::test]
async fn coordinator_errors_do_not_count_as_attempts() {
    let unavailable = http("503 Service Unavailable", "<html>");
    let responses = vec![
        rate_limited(0),
        healthy(),
        unavailable,
        String::new(),
        rate_limited(0),
        healthy(),
    ];
    let (document, code) = wait_for(60, responses).await.unwrap().unwrap();
    let summary = document.wait.unwrap();
    assert_eq!((code, summary.end), (exit::HEALTHY, End::Healthy));
    assert_eq!((summary.attempts, summary.streak), (2, 2));
    assert_eq!(summary.changes.len(), 1);
}

/// A coordinator failure must produce an error message, and never the exit status of an unhealthy
/// target.
#[tokio::test]
async fn coordinator_errors_have_their_own_exit_statuses() {
    let unavailable = || http("502 Bad Gateway\r\nretry-after: 600", "");
    for (responses, code, message) in [
        (vec![rate_limited(600)], exit::REFUSED, "60 a minute"),
        (vec![unavailable()], exit::UNREACHABLE, "502"),
        (vec![healthy(), unavailable()], exit::UNREACHABLE, "502"),
        (vec![http("404 Not Found", "")], exit::UNREACHABLE, "404"),
    ] {
        let error = wait_for(60, responses).await.unwrap_err();
        assert_eq!(error.exit_code(), code, "{error}");
        assert!(error.to_string().contains(message), "{error}");
    }
    // The result from before the rate limit is final: healthy once, where twice was required.
    let result = wait_for(60, vec![healthy(), rate_limited(600)])
        .await
        .unwrap();
    let (document, code) = result.unwrap();
    assert_eq!((code, document.wait.unwrap().streak), (exit::TIMEOUT, 1));
}
