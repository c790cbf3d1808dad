//! The web metric of Argo Rollouts. `resolveArgs` in `analysis/analysis.go` substitutes a Secret's
//! bytes as they are, and `metricproviders/webmetric/webmetric.go` sets the headers from the result.

use serde_json::{Value, json};

use super::{manifest, post, secret, start};

#[tokio::test]
async fn analysis_reads_the_decision_with_the_documented_secret() {
    let rig = start().await;
    let key = json!(secret(&rig).await).to_string();
    let spec = &manifest("rollouts/analysis-template.yaml")["spec"];
    let source = json!({ "secretKeyRef": { "name": "parallax", "key": "key" } });
    assert_eq!(spec["args"][3]["valueFrom"], source);
    let mut web = spec["metrics"][0]["provider"]["web"].to_string();
    for (name, value) in [
        ("key", key.trim_matches('"')),
        ("monitor", "docs-canary"),
        ("hash", "5d8f7c9b6"),
        ("step", "preview"),
    ] {
        web = web.replace(&format!("{{{{args.{name}}}}}"), value);
    }
    let web: Value = serde_json::from_str(&web).unwrap();
    let header = ["key", "value"].map(|field| web["headers"][0][field].as_str().unwrap());
    let headers = [header.into(), ("content-type", "application/json")];
    let measure = async || {
        let (url, body) = (web["url"].as_str().unwrap(), web["jsonBody"].to_string());
        let response = post(&rig, url, &headers, body).await;
        assert!(response.status < 300, "{}", response.body);
        response.json()["decision"].take()
    };
    assert_eq!(measure().await, "pending");
    let promote = json!({ "decision": "promote", "reason": "checked" });
    assert_eq!(
        rig.call("POST", "gates/1/override", &promote).await.status,
        200
    );
    assert_eq!(measure().await, "promote");
}
