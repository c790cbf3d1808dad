//! Compares URLs and certificates with libpq's programs, and runs the documented backup commands.

use store_postgres::testing::{PASSWORD, Server};

use super::{coordinator, run};

const MANUAL: &str = include_str!("../../../docs/operations/cluster.md");

/// The kinds of certificates that PostgreSQL's manual creates, with only a common name. `v1` and
/// `client` are of X.509 version 1 unless OpenSSL is newer than 3.1.
const CERTIFICATES: &str = r#"
    umask 077
    new() { name=$1 subject=$2; shift 2; openssl req -new -nodes -keyout $name.key -subj /CN=$subject "$@"; }
    sign() { name=$1 ca=$2; shift 2; openssl x509 -req -in $name.csr -CA $ca.crt -CAkey $ca.key -CAcreateserial -out $name.crt "$@"; }
    echo basicConstraints=critical,CA:true > ca.ext
    new self localhost -x509 -out self.crt
    new root root -out root.csr
    openssl x509 -req -in root.csr -extfile ca.ext -signkey root.key -out root.crt
    new middle middle -out middle.csr; sign middle root -extfile ca.ext
    new v1 localhost -out v1.csr; sign v1 root
    new chain localhost -out chain.csr; sign chain middle; cat middle.crt >> chain.crt
    new second db/CN=localhost -out second.csr; sign second root
    new client parallax -out client.csr; sign client root
"#;

/// Runs a script in the server's directory, with the server's version of the client programs.
fn shell(server: &Server, script: &str) -> Result<String, String> {
    let psql = std::path::PathBuf::from(server.command("psql").get_program());
    let path = format!("{}:/usr/bin:/bin", psql.parent().unwrap().display());
    let mut command = server.command("/bin/sh");
    run(command.env_clear().env("PATH", path).args(["-ec", script]))
}

fn folder(server: &Server) -> String {
    server.key_file().parent().unwrap().display().to_string()
}

fn present(server: &mut Server, name: &str) {
    let folder = folder(server);
    let settings = format!(
        "ssl = on\nssl_cert_file = '{folder}/{name}.crt'\nssl_key_file = '{folder}/{name}.key'\n\
         ssl_ca_file = '{folder}/root.crt'"
    );
    server.configure(&settings).unwrap();
    server.restart().unwrap();
}

/// Connects with a long time limit, because SCRAM is slow in unoptimised builds.
fn migrate(url: &str) -> Result<String, String> {
    let separator = if url.contains('?') { '&' } else { '?' };
    let url = format!("{url}{separator}connect_timeout=60");
    coordinator(&["migrate", "--database-url", &url])
}

/// Returns the URLs for which the coordinator and `psql` disagree. URLs with parameters that this
/// version of `psql` does not have are skipped.
fn disagreements(server: &Server, table: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for row in table {
        let url = format!("postgres://{}", row.replace("ME", "parallax:SECRET"))
            .replace("SECRET", PASSWORD)
            .replace("PORT", &server.port().to_string())
            .replace("DIR", &folder(server));
        let peer = shell(server, &format!("psql -Xw '{url}' -c 'SELECT 1'"));
        let is_unknown = |error: &String| error.contains("invalid URI query parameter");
        if peer.as_ref().is_err_and(is_unknown) {
            continue;
        }
        let own = migrate(&url);
        if own.is_ok() != peer.is_ok() {
            found.push(format!("{row}\n  psql: {peer:?}\n  coordinator: {own:?}"));
        }
    }
    found
}

const URLS: &[&str] = &[
    "ME@localhost:PORT?keepalives=1&keepalives_idle=9&keepalives_interval=3&keepalives_count=2",
    "ME@localhost:PORT?keepalives=0&tcp_user_timeout=9000&connect_timeout=0&sslmode=disable",
    "ME@localhost:PORT?gssencmode=disable&client_encoding=LATIN1&fallback_application_name=a",
    "ME@localhost:PORT?load_balance_hosts=random&target_session_attrs=prefer-standby",
    "ME@localhost:PORT?ssl=true&sslsni=0&sslcompression=0&sslrootcert=&application%5Fname=a",
    "ME@localhost:PORT?ssl=false",
    "ME@localhost:PORT?sslnegotiation=postgres&sslcertmode=disable&max_protocol_version=latest",
    "ME@localhost:PORT?sslnegotiation=direct&sslmode=require&channel_binding=require",
    "ME@localhost:PORT?sslnegotiation=direct",
    "ME@localhost:PORT?sslmode=require&ssl_min_protocol_version=TLSv1.3",
    "ME@localhost:PORT?sslmode=require&ssl_max_protocol_version=TLSv1.2",
    "ME@localhost:PORT?ssl_min_protocol_version=TLSv1.3&ssl_max_protocol_version=TLSv1.2",
    // The server asks for SCRAM with TLS, for a plain password without, and for nothing on its socket.
    "ME@localhost:PORT?require_auth=scram-sha-256",
    "ME@localhost:PORT?require_auth=scram-sha-256&sslmode=disable",
    "ME@localhost:PORT?require_auth=md5,password&sslmode=disable",
    "ME@localhost:PORT?require_auth=!password&sslmode=disable",
    "ME@localhost:PORT?require_auth=!password,!md5",
    "ME@localhost:PORT?require_auth=password",
    "ME@localhost:PORT?require_auth=!md5,scram-sha-256",
    "ME@:PORT/parallax?host=DIR&require_auth=none",
    "ME@:PORT/parallax?host=DIR&require_auth=!none",
    "ME@/parallax?hostaddr=127.0.0.1&port=PORT",
    "ME@db.invalid:PORT/parallax?hostaddr=127.0.0.1",
    "ME@localhost:PORT/parallax?hostaddr=127.0.0.1,127.0.0.1",
    "ME@/parallax?host=DIR/missing,127.0.0.1&port=1,PORT",
    "ME@localhost/parallax?port=PORT,PORT",
    "ME@localhost:PORT/parallax?application_name=me@example",
    "localhost:PORT/parallax?user=parallax&password=SECRET&application_name=me@example",
];

#[test]
fn urls_work_as_in_psql() {
    for mut server in Server::each_version() {
        shell(&server, CERTIFICATES).unwrap();
        present(&mut server, "self");
        let found = disagreements(&server, URLS);
        assert!(found.is_empty(), "{}", found.join("\n"));
    }
}

#[test]
fn certificates_are_accepted_as_in_psql() {
    let modes = [
        "ME@localhost:PORT",
        "ME@localhost:PORT?sslmode=require&channel_binding=require",
        "ME@127.0.0.1:PORT?sslmode=verify-ca&sslrootcert=DIR/root.crt",
        "ME@127.0.0.1:PORT?sslmode=verify-ca&sslrootcert=DIR/self.crt",
        "ME@localhost:PORT?sslmode=verify-full&sslrootcert=DIR/root.crt",
        "ME@localhost:PORT?sslmode=verify-full&sslrootcert=DIR/self.crt",
        "ME@localhost:PORT?sslmode=verify-full&sslrootcert=DIR/middle.crt",
        "ME@db.invalid:PORT?hostaddr=127.0.0.1&sslmode=verify-full&sslrootcert=DIR/root.crt",
        "ME@127.0.0.1:PORT?sslmode=verify-full&sslrootcert=DIR/self.crt",
    ];
    let clients = [
        "parallax@localhost:PORT?sslcert=DIR/client.crt&sslkey=DIR/client.key",
        "parallax@localhost:PORT?sslcert=DIR/client.crt&sslkey=DIR/client.key&ssl_max_protocol_version=TLSv1.2",
        "parallax@localhost:PORT?sslcert=DIR/client.crt&sslkey=DIR/client.key&sslcertmode=disable",
        "parallax@localhost:PORT?sslcert=DIR/client.crt&sslkey=DIR/v1.key",
        "parallax@localhost:PORT?sslcert=DIR/v1.crt&sslkey=DIR/v1.key",
    ];
    for mut server in Server::each_version() {
        shell(&server, CERTIFICATES).unwrap();
        let mut found = Vec::new();
        for name in ["self", "v1", "chain", "second"] {
            present(&mut server, name);
            let rows = disagreements(&server, &modes).into_iter();
            found.extend(rows.map(|row| format!("{name}: {row}")));
        }
        let access = "local all all trust\nhostssl all all 127.0.0.1/32 cert\n";
        server.write_file("data/pg_hba.conf", access).unwrap();
        present(&mut server, "v1");
        found.extend(disagreements(&server, &clients));
        assert!(found.is_empty(), "{}", found.join("\n"));
    }
}

/// Returns the line of the manual that contains `text`.
fn documented(text: &str) -> &'static str {
    let mut lines = MANUAL
        .lines()
        .map(str::trim)
        .filter(|line| line.contains(text));
    let line = lines.next().expect(text);
    assert_eq!(lines.next(), None, "several lines contain `{text}`");
    line
}

#[test]
fn documented_backup_restores_for_an_owner_and_for_a_role_with_only_its_schema() {
    for mut server in Server::each_version() {
        shell(&server, CERTIFICATES).unwrap();
        present(&mut server, "v1");
        let use_database = |name: &str| {
            let address = format!("localhost:{}/{name}", server.port());
            let script = documented("echo 'postgres://")
                .replace("PASSWORD", PASSWORD)
                .replace("db.example.com/parallax", &address)
                .replace("/etc/parallax/database-ca.pem", "DIR/root.crt")
                .replace("DIR", &folder(&server));
            shell(&server, &script).unwrap();
            shell(&server, "cat database.url").unwrap()
        };
        migrate(use_database("parallax").trim()).unwrap();
        let fill = "SET ROLE parallax; SELECT parallax.add_partition('evidence', 7);
            INSERT INTO parallax.evidence VALUES (7, 1, 2, 3, 'body');
            RESET ROLE; CREATE PUBLICATION changes FOR TABLE parallax.monitors";
        server.sql("parallax", fill).unwrap();
        shell(&server, documented("pg_dump ")).unwrap();

        server.create_database("owned").unwrap();
        server.sql("postgres", "CREATE DATABASE shared").unwrap();
        let grant = "CREATE SCHEMA parallax AUTHORIZATION parallax";
        server.sql("shared", grant).unwrap();
        for name in ["owned", "shared"] {
            let url = use_database(name);
            if name == "owned" {
                shell(&server, documented("CREATE SCHEMA parallax'")).unwrap();
            }
            shell(&server, documented("pg_restore ")).unwrap();
            assert!(migrate(url.trim()).unwrap().contains("nothing was changed"));
            let read = "SET ROLE parallax; SELECT encode(body, 'escape') FROM parallax.evidence";
            assert_eq!(server.sql(name, read).unwrap(), "body");
        }
    }
}
