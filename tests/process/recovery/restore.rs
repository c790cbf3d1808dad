//! Access that a restore must not bring back.

use serde_json::json;
use support::http_client::{Response, client};
use support::rig::Rig;

#[tokio::test]
async fn a_restore_voids_invitations_and_sessions_and_keeps_accepted_keys() {
    let mut rig = Rig::start(&[]).await;
    let ui = format!("http://{}/ui", rig.http);
    let mut forms = Vec::new();
    for name in ["before", "after"] {
        let request = json!({ "name": name, "scope": "admin" });
        let invitation = rig.call("POST", "invitations", &request).await.json();
        forms.push(
            invitation["url"]
                .as_str()
                .unwrap()
                .split_once('?')
                .unwrap()
                .1
                .to_owned(),
        );
    }
    let accept = async |form: &str| {
        let request = client()
            .post(format!("{ui}/invitation"))
            .body(form.to_owned());
        Response::fetch(request.header("content-type", "application/x-www-form-urlencoded")).await
    };
    let joined = accept(&forms[0]).await;
    let cookie = joined.header("set-cookie").unwrap();
    let visit = async || {
        Response::fetch(client().get(&ui).header("cookie", cookie))
            .await
            .status
    };
    assert_eq!(visit().await, 200);
    rig.parallax("backup --to backup").await;
    assert_eq!(accept(&forms[1]).await.status, 200);

    rig.coordinator.take().unwrap().terminate().await;
    std::fs::remove_dir_all(rig.path("data/db")).unwrap();
    let restore = support::process::command("parallax-coordinator")
        .args([
            "restore",
            &rig.path("backup"),
            "--data-dir",
            &rig.path("data"),
        ])
        .output()
        .unwrap();
    assert!(restore.status.success(), "{restore:?}");
    rig.start_coordinator(&[]).await;

    assert_eq!(accept(&forms[1]).await.status, 401);
    assert_eq!(visit().await, 303);
    let keys = rig.parallax("key list").await;
    assert!(keys.contains("before") && !keys.contains("after"), "{keys}");
    assert!(format!("{restore:?}").contains("invitations are void"));
}
