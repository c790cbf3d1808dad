//! Generates the table of `docs/reference/failure-reasons.md`, and checks that it is current.

use std::path::Path;

use model::{Class, Reason, next_step};
use settings::reference::hold;

/// Returns the doc comment of a reason in `source`, as one line.
fn meaning(source: &str, reason: Reason) -> String {
    let declaration = format!(" {reason:?} = \"{reason}\"");
    let (before, _) = source.split_once(&declaration).unwrap();
    let lines = before.trim_end().lines().rev();
    let mut comment: Vec<&str> = lines
        .map_while(|line| line.trim().strip_prefix("/// "))
        .collect();
    assert!(!comment.is_empty(), "{reason} needs a doc comment");
    comment.reverse();
    comment.join(" ")
}

#[test]
fn failure_reasons_page_is_current() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let source = std::fs::read_to_string(root.join("crates/model/src/reason.rs")).unwrap();
    let mut reasons = Reason::ALL.to_vec();
    reasons.sort_by_key(|reason| reason.class());
    let mut table =
        "| Reason | Class | Meaning | What to do first |\n|---|---|---|---|\n".to_owned();
    for reason in reasons {
        let class = reason.class();
        let meaning = meaning(&source, reason);
        let step = next_step(reason.as_str()).unwrap();
        table.push_str(&format!(
            "| `{reason}` | `{class}` | {meaning} | {step} |\n"
        ));
    }
    let page = root.join("docs/reference/failure-reasons.md");
    assert_eq!(hold(&page, "failure reasons", &table), Ok(()));
    let text = std::fs::read_to_string(page).unwrap();
    for class in Class::ALL {
        assert!(
            text.contains(&format!("\n| `{class}` |")),
            "describe the class {class}"
        );
    }
}
