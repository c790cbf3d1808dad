use super::*;

#[test]
fn a_url_does_not_change_the_servers_name_in_a_degraded_report() {
    let url = "http://127.0.0.1:9/github-mcp-server-v2/mcp"
        .parse()
        .unwrap();
    let plan = Plan::new(url, mcp::ClientInfo::parallax());
    let probed = Probed {
        sequence: Box::new(Sequence::new(plan.clone(), now())),
        plan,
        facts: Facts::default(),
        received_bytes: 0,
        health: None,
        http3: None,
        access: Access::default(),
        challenges: None,
        secrets: Vec::new(),
        header_values: Vec::new(),
        wall: jiff::Timestamp::UNIX_EPOCH,
        elapsed: Duration::ZERO,
    };
    let mut survey = assemble(probed, None);
    survey.report.outcome = Outcome::Degraded {
        checks: vec![CheckId::NetTls],
    };
    let server = serde_json::json!({ "name": "github-mcp-server", "version": "1 s3cr3t" });
    survey.report.server = serde_json::from_value(server).unwrap();
    let secrets = vec!["s3cr3t".to_owned()];
    let survey = finish(survey, None, secrets, || Sent::new(Vec::new(), &[]));
    let server = survey.report.server.unwrap();
    assert_eq!(
        (&*server.name, &*server.version),
        ("github-mcp-server", "1 [redacted]")
    );
}
