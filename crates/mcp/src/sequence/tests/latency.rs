//! How long answers and calls may take.

use super::expecting::{demanding, shop};
use super::*;

#[test]
fn an_answer_must_begin_in_time_and_may_then_stream_for_long() {
    let late = "tools_call: the first byte after 500.0 ms, 499.0 ms are allowed";
    for (streams, most, said) in [
        (false, "499ms", Some(late)),
        (false, "500ms", None),
        (true, "499ms", None),
    ] {
        let plan = demanding(json!([{ "name": "echo" }]), json!({ "max_ttfb": most }));
        let run = run(plan, |request| {
            let answer = ok(request, json!({ "resultType": "complete", "content": [] }));
            match name_of(request).as_str() {
                "tools/call" if streams => Act::Late(vec![answer]),
                "tools/call" => Act::Slow(answer),
                _ => modern(request),
            }
        });
        let rows = run.findings.examined(&[].into());
        let row = rows.iter().find(|(row, _)| row.id == CheckId::PerfTtfb);
        assert_eq!(row.unwrap().0.detail.as_deref(), said);
        let checks = vec![CheckId::PerfTtfb];
        let outcome = said.map_or(Outcome::Ok, |_| Outcome::Degraded { checks });
        assert_eq!(run.outcome, outcome);
    }
}

#[test]
fn a_call_has_its_own_time() {
    let calls = json!([{ "name": "make", "expect": { "max": "1ms" } }]);
    let run = run(demanding(calls, json!({})), shop(""));
    let checks = vec![CheckId::PerfStep];
    assert_eq!(run.outcome, Outcome::Degraded { checks });
}
