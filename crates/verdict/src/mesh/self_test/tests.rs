//! Checks the documented self-test decisions against the code.

use super::*;

const DOCS: &str = include_str!("../../../../../docs/reference/verdicts.md");

/// Each combination of canary and peer results must match the table in the manual.
#[test]
fn documented_self_test_table_matches_the_code() {
    let mesh = Mesh::default();
    let rows = [(5, 5), (5, 4), (5, 3), (5, 2), (5, 0), (2, 2), (0, 0)];
    for (asked, answered) in rows {
        let decide = |(peers, peers_ok)| {
            let test = SelfTest {
                asked: (1 << asked) - 1,
                answered: (1 << answered) - 1,
                peers,
                peers_ok,
                ..SelfTest::default()
            };
            match mesh.examine("agent", &test) {
                Attested::Full => "counts",
                Attested::Weak => "counts weakly",
                Attested::Bad(_) => "excused",
            }
        };
        let name = match asked {
            0 => "none configured".to_owned(),
            _ => format!("{answered} of {asked}"),
        };
        let [all, few, none] = [(7, 7), (7, 3), (0, 0)].map(decide);
        let row = format!("| {name} | {all} | {few} | {none} |\n");
        assert!(
            DOCS.contains(&row),
            "docs/reference/verdicts.md does not contain: {row}"
        );
    }
}
