//! An oversized list of URLs is refused with little memory.

use std::process::Command;

use support::process::binary;

#[test]
fn a_list_with_too_many_rows_is_refused_within_150_mib() {
    let folder = tempfile::tempdir().unwrap();
    for (header, row) in [("", "a\n"), ("url\n", "a,b\n"), ("url\n", "\"a\nb\"\n")] {
        let list = header.to_owned() + &row.repeat(3_900_000 / row.len());
        std::fs::write(folder.path().join("list.csv"), list).unwrap();

        let output = Command::new("sh")
            .args([
                "-c",
                "ulimit -c 0; ulimit -d 153600; exec \"$0\" apply list.csv",
            ])
            .arg(binary("parallax"))
            .env("PARALLAX_API", "http://127.0.0.1:9")
            .current_dir(&folder)
            .output()
            .unwrap();

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains("has more than 10000 rows"), "{stderr}");
        assert_eq!(output.status.code(), Some(7));
    }
}
