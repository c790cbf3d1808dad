use proptest::prelude::*;

use super::*;

/// Texts with their secrets between `«` and `»`. The keys are made up, in their providers' formats.
const PLANTED: &[&str] = &[
    "connect to postgres://app:«Wq7zXv2k»@db.internal/notes failed",
    "redis://:«hunter»@cache:6379/0",
    "mongodb+srv://app:«p@ss/w#rd?»@c0.example.net/db?w=1 timed out",
    "postgresql+asyncpg://app@server:«12345»@db:5432/x",
    "jdbc:mysql://app:«pässwort»@db/x",
    "['amqp://a:«Wq7zXv2k»@mq','ops@example.com']",
    "https://«ghp_Wq7zXv2kWq7zXv2kWq7zXv2kWq7zXv2k0000»:«x-oauth-basic»@github.com/a/b",
    r#"{"dsn":"postgres:\/\/app:«Wq7zXv2k»@db\/x"}"#,
    "next=postgres%3A%2F%2Fapp%3A«Wq7zXv2k»%40db",
    "dial app:«Wq7z@Xv2k»@tcp(db:3306)/notes: refused",
    "host=db user=app password=«hunter» dbname=notes",
    "host=db password='«correct horse»' dbname=notes",
    "Server=db;Password=«a;b&c!»;User Id=app",
    "Driver={ODBC};Pwd={«a;b=c»};Uid=app",
    "(PGPASSWORD=«x1»), DB_PASS=«Wq7z» --db-password=«Wq7z».",
    "spring.datasource.password = «Wq7zXv2k»",
    "GET /v1/search?q=a&api_key=«topsecret»&limit=5 failed",
    "GET /v1/search?key=«Wq7zXv2k»&sig=«Wq7z%2BXv2k%3D»",
    "AccountName=a;AccountKey=«Wq7zXv2k+/Wq7z==»;EndpointSuffix=core",
    "VAULT_TOKEN=«s.Wq7zXv2k» aws_secret_access_key=«Wq7z/Xv2k»",
    r#"{"user":"app","password":"«a \"b\" c»","port":5432}"#,
    r#"{"clientSecret": "«Wq7zXv2k»", "access_token" : "«opaque»", "password": «123456»}"#,
    r#"{"message":"bad {\"password\":\"«Wq7z Xv2k»\",\"db\":\"x\"}"}"#,
    r#"{"message":"with password=«Wq7zXv2k»\nat connect"}"#,
    "<pre>{&quot;password&quot;:&quot;«Wq7zXv2k»&quot;}</pre>",
    "{'user': 'app', 'password': '«hunter»'}",
    "{ user: 'app', password: '«hunter»', apiKey: '«Wq7zXv2k»' }",
    r#"{:password=>"«hunter»"}"#,
    "{User:app Password:«hunter2» DB:notes}",
    "X-Api-Key: «Wq7zXv2kWq7zXv2k» was rejected",
    "upstream rejected Authorization: Bearer «Wq7z.Xv2k-~+/==».",
    "invalid bearer token «Wq7zXv2k»",
    "Authorization: Basic «YXBwOmh1bnRlcg==»",
    r#"{"Authorization":"«Bearer Wq7zXv2k»"}"#,
    "jwt «eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.Wq7z-Xv_2k» expired.",
    "unsigned «eyJhbGciOiJub25lIn0.eyJzdWIiOiIxIn0».",
    "-----BEGIN RSA PRIVATE KEY-----\n«MIIEowIBAAKCAQEA\nWq7zXv2k»\n-----END RSA PRIVATE KEY----- is bad",
    r#"{"pem":"-----BEGIN PRIVATE KEY-----\n«MIIEvQIBADANBg\nWq7z»\n-----END PRIVATE KEY-----\n"}"#,
    "-----BEGIN OPENSSH PRIVATE KEY----- «b3BlbnNzaC1rZXktdjEAAAAA Wq7zXv2k»",
    "Incorrect API key provided: «sk-proj-Wq7zXv2kWq7zXv2kWq7z_Xv2k».",
    "keys «AKIAIOSFODNN7EXAMPLE», «xoxb-1234567890-1234567890123-Wq7zXv2k» and «sk_live_Wq7zXv2kWq7zXv2k»",
    r"line\n«glpat-Wq7zXv2kWq7zXv2kWq7z» «SG.Wq7zXv2kWq7zXv2k.Wq7zXv2k»",
    "Invalid API key: «Wq7zXv2k», client_secret: «Wq7zXv2k» and password=«<Wq7z»",
    "{'pass': '«Wq7zXv2k»'} dbPass=«Wq7zXv2k» PASSWORD_PROD=«Wq7zXv2k» OPENAI_KEY=«Wq7zXv2k»",
    r#"{"password":["«Wq7zXv2k»"]} Config { password: Some("«Wq7zXv2k»") }"#,
    "https://«Wq7zXv2kWq7zXv2k»@git.example/a postgres://app:«2024.Wq7z»@db mysql://app:«1234#Wq7z»@db",
    // An agent of 0.10.0 cuts a text without masking it.
    "connect to postgres://app:«Wq7z»…",
    r#"{"password":"«Wq7z X»…"#,
    "Bearer «Wq7z»…",
    "jwt «eyJhbGciOiJIUzI1NiJ9.ey»…",
    "key «ghp_Wq7z»…",
];

const HARMLESS: &[&str] = &[
    r#"FATAL: password authentication failed for user "app""#,
    "Access denied for user 'app'@'10.0.0.7' (using password: YES)",
    r#"Bearer realm="mcp", error="invalid_token", error_description="The token has expired""#,
    r#"Bearer resource_metadata="https://a.example/.well-known/oauth-protected-resource""#,
    "Bearer token is missing; use Bearer authentication, as in Authorization: Bearer YOUR_API_KEY",
    "send Authorization: Bearer <token> or ?api_key=${KEY} or password=$DB_PASSWORD",
    "request 550e8400-e29b-41d4-a716-446655440000 (req_011CSHoEeqs5C35K2UUqR7Fy) failed",
    "image sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
    "trace_id=4bf92f3577b34da6a3ce929d0e0e4736 idempotency_key=4bf92f3577b34da6",
    "max_tokens=4096 issue_key=OPS-1234 token_type=bearer page_token=Wq7zXv2k key=user:1234",
    r#"{"progressToken":"a1b2c3","cursor":"eyJvZmZzZXQiOjEwMH0=","token":"is required"}"#,
    r#"{"password":null,"secret":"","token":"expired","api_key":"***"}"#,
    r#"{"password":{"type":"string"},"passwd":["is too short"]}"#,
    "no access to arn:aws:secretsmanager:eu-west-1:123456789012:secret:prod/db-AbC123xyz0",
    "secret=arn:aws:secretsmanager:eu-west-1:123456789012:secret:db",
    "GET https://api.example.com:8443/users?email=a@example.com: 502",
    "http://[::1]:8080/@me, ssh://git@example.com/a.git and http://localhost:8080…",
    "Invalid URL: http://localhost:undefined/mcp",
    "postgres://app:***@db/x and https://a.example/mcp?api_key=(hidden)",
    "SyntaxError: Unexpected token: '<'; invalid token: signature is invalid",
    "failed at token: upstream_5xx: POST https://auth.example.com/oauth2/token: 502",
    "failed to get token: oauth2.googleapis.com:443 unreachable",
    "failed to read password: /run/secrets/db_password: no such file",
    "failed to get secret: projects/1234567/secrets/db/versions/3 or secret: prod/payments/db-v2",
    "Failed to get access_token: ConnectionRefusedError(111); invalid password: ValidationError",
    "failed to refresh token: 2027-01-08T19:00:00Z is past; token: 'signature has expired at 12:00'",
    r#"{"password":"Field required"} auth=failed authorization=denied max_token=4096"#,
    "pod sk-payments-7d9f8b6c5d-x2x4z OOMKilled; pass=3 ISSUE_KEY=OPS-1234 MAX_TOKENS=4096",
    "host=db password= user=app PWD=/srv/app",
    r#"there is no "password=" in the connection string"#,
    "npm_config_registry, hf_hub_download_timeout, sk-learn-preprocessing and task-1234567890abcdefgh",
    "expected -----BEGIN PRIVATE KEY----- at the start",
    "-----BEGIN CERTIFICATE-----\nMIIBszCCAVmgAwIBAgIU\n-----END CERTIFICATE-----",
];

/// Returns a planted text as a server sends it, and as it must be shown.
fn sent_and_shown(planted: &str) -> (String, String) {
    let parts = planted.split(['«', '»']).enumerate();
    let shown = parts.map(|(index, part)| if index % 2 == 0 { part } else { REDACTED });
    (planted.replace(['«', '»'], ""), shown.collect())
}

#[test]
fn masks_each_shape_of_secret_and_nothing_else() {
    let mut wrong = Vec::new();
    for planted in PLANTED.iter().chain(HARMLESS) {
        let (sent, shown) = sent_and_shown(planted);
        for text in [&sent, &shown] {
            if secrets(text) != shown {
                wrong.push(format!("{text}\n  gave {}", secrets(text)));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn no_cut_shows_the_start_of_a_secret() {
    for planted in PLANTED {
        let (sent, _) = sent_and_shown(planted);
        for max in 0..sent.len() {
            let shown = line(&sent, max);
            assert!(!shown.contains("Wq"), "{shown}");
        }
    }

    // The long token shrinks, which brings the end of the searched text into view.
    for length in START_BYTES - 50..START_BYTES {
        let sent = format!("token={} redis://app:Wq7zXv2k@db", "a".repeat(length));
        assert!(!line(&sent, 200).contains("Wq"), "{length}");
    }
}

/// Quadratic time would exceed the test's time limit many times over.
#[test]
fn repeated_beginnings_of_secrets_are_searched_once() {
    for unit in [
        "token:",
        "a://b:",
        "a:",
        "eyJ.",
        "sk-a.",
        "Bearer a=",
        "password=\" ",
        "password=;a ",
        "-----BEGIN PRIVATE KEY----- ",
        "%25",
    ] {
        let text = unit.repeat(300_000 / unit.len()) + " password=Wq7z the end";
        let masked = secrets(&text);
        assert!(!masked.contains("Wq7z"), "{unit}");
    }
}

proptest! {
    #[test]
    fn any_text_is_masked_without_a_panic(
        text in "(password|token|Bearer|a://|sk-|eyJ|-----BEGIN PRIVATE KEY-----|Wq7zXv2k|[=:@\"' \\\\%&;{.é…]){0,16}",
    ) {
        prop_assert!(secrets(&text).len() <= text.len() * REDACTED.len());
    }
}
