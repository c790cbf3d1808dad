//! Compares `parallax probe` with OpenSSL, Python and Node.js on generated certificate chains.

use support::{process, real};

#[test]
fn the_probe_agrees_with_openssl() {
    let Some(real) = real::installed() else {
        return;
    };
    let mut python = real::python(&real);
    python.arg("-B").arg(real::fixture("clients/chains.py"));
    let output = python
        .arg(process::binary("parallax").parent().unwrap())
        .output()
        .unwrap();
    let [report, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(output.status.success(), "{report}{errors}");
}
