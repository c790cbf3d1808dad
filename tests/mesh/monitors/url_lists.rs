//! Applying text and CSV lists of URLs.

use serde_json::json;
use support::mesh::Coordinator;

use super::{URL, User, get, ids, stored_secret};

#[tokio::test]
async fn a_list_is_applied_whole_and_keeps_what_it_cannot_express() {
    let coordinator = Coordinator::start().await;
    coordinator
        .put(
            "docs",
            &json!({ "url": URL, "headers": { "x-key": "s3cret" } }),
        )
        .await;
    let user = User::logged_in(&coordinator).await;
    let list =
        format!("URL;Interval;Labels\r\n{URL};5m;a=1, b=2\r\nhttps://docs.example/mcp;;\r\n");
    user.write(
        "bad.csv",
        &format!("{list}\r\nhttps://c.example/mcp;often;\r\n"),
    );
    user.run("apply -f bad.csv")
        .await
        .fails(7, "bad.csv:5:1: interval: ");
    assert_eq!(
        ids(&get(&coordinator, "monitors").await["monitors"]),
        ["docs"]
    );

    user.write("good.csv", &list);
    assert_eq!(
        ids(&user.run("apply -f good.csv -o json").await.json()["monitors"]),
        ["docs", "docs-2"]
    );
    let spec = &get(&coordinator, "monitors/docs").await["spec"];
    assert_eq!(spec["labels"], json!({ "a": "1", "b": "2" }));
    assert_eq!(spec["interval"], "5m");
    assert_eq!(stored_secret(&coordinator).await, "s3cret");

    user.write(
        "urls.txt",
        &format!("https://docs.example/mcp\n{URL}\n{URL}\n"),
    );
    assert_eq!(
        user.run("apply -f urls.txt -o json").await.json()["unchanged"],
        2
    );
    coordinator.stop().await;
}
