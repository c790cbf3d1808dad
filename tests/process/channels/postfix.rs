//! Email, against Debian's Postfix with the package's TLS defaults.

use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command};

use rustix::process::{Pid, Signal, geteuid, kill_process};
use serde_json::json;
use support::eventually;
use support::real::fixture;
use tempfile::TempDir;

use super::errors::class;
use super::fixtures::{Channel, opened, until};

/// A private instance that cannot relay. `postfix.sh` lists the recipients that it accepts.
struct Postfix {
    master: Child,
    address: SocketAddr,
    folder: TempDir,
}

impl Postfix {
    async fn start() -> Option<Self> {
        let real = support::real::installed()?;
        if !real.join("postfix/complete").exists() || !geteuid().is_root() {
            let problem = "Postfix needs root and `make postfix`";
            let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
            assert!(!required, "{problem}");
            eprintln!("skipped: {problem}");
            return None;
        }
        let (folder, address) = (tempfile::tempdir().unwrap(), testbed::free_address());
        let master = Command::new(fixture("postfix/postfix.sh"))
            .arg("run")
            .arg(folder.path())
            .arg(address.port().to_string())
            .spawn()
            .unwrap();
        let postfix = Self {
            master,
            address,
            folder,
        };
        eventually("Postfix listens", || TcpStream::connect(address).is_ok()).await;
        Some(postfix)
    }

    fn channel(&self, to: &[String]) -> Channel {
        let url = format!("smtp://localhost:{}", self.address.port());
        Channel::new(json!({ "type": "email", "url": url, "from": "a@example.com", "to": to }))
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(file)).unwrap_or_default()
    }

    /// Waits until the queue is empty, and returns the number of mails that each user has.
    async fn delivered(&self, users: &[&str]) -> Vec<usize> {
        let is_idle = |log: &String| {
            let (accepted, removed) = (log.matches("message-id="), log.matches(": removed"));
            log.contains(": removed") && accepted.count() == removed.count()
        };
        until(60, async || self.read("log"), is_idle).await;
        let count = |user| {
            self.read(&format!("mail/{user}"))
                .matches("\nSubject: ")
                .count()
        };
        users.iter().map(count).collect()
    }
}

impl Drop for Postfix {
    /// The master stops its daemons on `SIGTERM`.
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.master), Signal::TERM);
        let _ = self.master.wait();
    }
}

fn addresses(user: &str, count: usize) -> Vec<String> {
    (0..count)
        .map(|n| format!("{user}{n}@example.com"))
        .collect()
}

#[tokio::test]
async fn a_deferred_recipient_gets_the_mail_later_and_the_others_get_it_once() {
    let Some(postfix) = Postfix::start().await else {
        return;
    };
    let mut channel = postfix.channel(&["new@example.com".into(), "ops@example.com".into()]);
    for _ in 0..2 {
        let outcome = channel.send(&opened()).await;
        assert_eq!(class(&outcome), "retry");
        assert!(outcome.detail().contains("deferred new@"), "{outcome:?}");
        assert_eq!(postfix.delivered(&["ops", "new"]).await, [1, 0]);
    }
    assert!(postfix.read("mail/ops").contains("with ESMTPS"));
    std::fs::write(postfix.folder.path().join("late"), "new@example.com new\n").unwrap();
    channel.deliver(&opened()).await;
    let is_there = |mail: &String| !mail.is_empty();
    until(60, async || postfix.read("mail/new"), is_there).await;
    assert_eq!(postfix.delivered(&["ops", "new"]).await, [1, 1]);
}

/// Postfix hangs up after 20 errors (`smtpd_hard_error_limit`).
#[tokio::test]
async fn many_unknown_recipients_do_not_keep_the_mail_from_the_others() {
    let Some(postfix) = Postfix::start().await else {
        return;
    };
    let to = [
        addresses("user", 1),
        addresses("gone", 25),
        vec!["ops@example.com".into()],
    ];
    let outcome = postfix.channel(&to.concat()).send(&opened()).await;
    assert!(outcome.detail().contains("and 23 more"), "{outcome:?}");
    assert!(postfix.read("log").contains("too many errors"));
    assert_eq!(postfix.delivered(&["user0", "ops"]).await, [1, 1]);
}

#[tokio::test]
async fn a_server_that_relays_for_no_recipient_disables_the_channel() {
    let Some(postfix) = Postfix::start().await else {
        return;
    };
    let mut channel = postfix.channel(&["ops@example.org".into()]);
    let outcome = channel.send(&opened()).await;
    assert_eq!(class(&outcome), "disable");
    assert!(
        outcome.detail().contains("Relay access denied"),
        "{outcome:?}"
    );
}
