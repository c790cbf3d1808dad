use super::*;

fn after_redirect(probed: &str, target: &str, has_credential: bool) -> String {
    let given = Circumstances {
        redirect: target.parse().ok(),
        has_credential,
        ..Circumstances::default()
    };
    redirect::next_step(&probed.parse().unwrap(), &given)
}

#[test]
fn a_redirect_that_leaves_https_leads_to_the_https_url() {
    let step = after_redirect("https://a.example:8443/mcp", "http://a.example/mcp/", true);
    assert!(
        step.contains("leaves HTTPS") && step.contains("X-Forwarded-Proto"),
        "{step}"
    );
    assert!(
        step.contains("probe https://a.example:8443/mcp/ instead"),
        "{step}"
    );
}

#[test]
fn no_step_names_a_plain_url_for_a_credential_or_the_url_that_failed() {
    let probed = ["https://a.example/mcp", "http://a.example/mcp"];
    let targets = [
        "http://a.example/mcp",
        "http://a.example/mcp/",
        "http://b.example/mcp",
        "http://127.0.0.1:8000/mcp/",
        "https://a.example/mcp",
    ];
    for probed in probed {
        for target in targets {
            let step = after_redirect(probed, target, true);
            let urls = Vec::from_iter(step.split(' ').filter(|word| word.contains("://")));
            assert!(
                urls.iter()
                    .all(|url| url.starts_with("https://") && *url != probed),
                "{probed}: {step}"
            );
        }
    }
}

#[test]
fn a_redirect_to_the_address_behind_a_proxy_names_the_host_header() {
    let step = after_redirect("https://a.example/mcp", "http://backend:8000/mcp/", false);
    assert!(step.contains("Host header"), "{step}");
}
