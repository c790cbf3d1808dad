//! What differs when a person uses the CLI.

use serde_json::json;
use support::mesh::Coordinator;
use support::terminal::{self, Caller};

use super::{URL, User, get, ids};

/// Runs `parallax` on a terminal of 60 columns, types `answer`, and returns the screen.
async fn on_terminal(user: &User, line: &str, answer: &str) -> String {
    let variables = [("HOME", user.home.path().as_os_str())];
    terminal::run(Caller::Person, &variables, line, answer).await
}

#[tokio::test]
async fn a_person_sees_problems_first_and_a_pipe_keeps_its_order() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    coordinator.put("archive", &json!({ "url": URL })).await;
    user.run("monitor pause archive").await.ok();
    on_terminal(
        &user,
        "monitor add https://wiki.example/mcp --no-probe --no-wait",
        "",
    )
    .await;
    let screen = on_terminal(&user, "status", "").await;
    assert!(
        screen.trim().starts_with("2 monitors: 1 unknown, 1 paused"),
        "{screen}"
    );
    assert!(screen.find("\nwiki ").unwrap() < screen.find("\narchive ").unwrap());
    assert!(
        screen.lines().all(|it| it.chars().count() <= 60),
        "{screen}"
    );
    let piped = user.run("status").await.ok().stdout;
    let words = Vec::from_iter(piped.split_whitespace().take(7));
    assert_eq!(
        words,
        [
            "MONITOR", "VERDICT", "SCOPE", "SINCE", "URL", "WHY", "archive"
        ]
    );
    coordinator.stop().await;
}

#[tokio::test]
async fn only_a_person_is_asked_and_only_if_something_would_break() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let file = json!({
        "monitors": { "docs": { "url": URL }, "shop": { "url": URL }, "spare": { "url": URL } },
        "channels": { "ops": { "type": "slack", "url": "https://chat.example/hook" } },
        "routes": { "all": { "channels": ["ops"] }, "docs": { "channels": ["ops"], "match": { "monitors": ["docs"] } } },
    });
    user.write("all.json", &file.to_string());
    user.run("apply all.json").await.ok();
    for (line, answer, expected) in [
        ("monitor delete spare", "n", "spare: deleted"),
        ("monitor delete shop docs", "n", "nothing was deleted"),
        ("route delete all", "n", "no longer send an alert: shop"),
        ("route delete all", "y", "all: deleted"),
    ] {
        let screen = on_terminal(&user, line, answer).await;
        assert!(screen.contains(expected), "{line}: {screen}");
    }
    assert_eq!(
        user.run("monitor delete docs").await.ok().stdout,
        "docs: deleted\n"
    );
    assert_eq!(
        ids(&get(&coordinator, "monitors").await["monitors"]),
        ["shop"]
    );
    coordinator.stop().await;
}

#[tokio::test]
async fn agents_are_named_after_their_place() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let line = "token create --region eu --provider Example --endpoint localhost:7443 -o json";
    let (first, second) = tokio::join!(user.run(line), user.run(line));
    let mut names = [first, second].map(|it| it.json()["agent"].as_str().unwrap().to_owned());
    names.sort();
    assert_eq!(names, ["eu-example", "eu-example-2"]);
    coordinator.stop().await;
}
