use proptest::prelude::*;
use proptest::sample::select;
use serde_json::json;

use super::*;

fn find(path: &str, document: &Value) -> Value {
    json!(path.parse::<JsonPath>().unwrap().find(document))
}

/// Uses the example from RFC 9535 §1.5.
#[test]
fn paths_match_the_rfc_example() {
    let store = json!({ "store": { "book": [
        { "author": "Nigel Rees", "price": 8.95 },
        { "author": "Evelyn Waugh", "price": 12.99 },
    ], "bicycle": { "price": 399 } } });
    for (path, expected) in [
        (
            "$.store.book[*].author",
            json!(["Nigel Rees", "Evelyn Waugh"]),
        ),
        ("$.store.book[-1].price", json!([12.99])),
        ("$..book[?@.price<10].author", json!(["Nigel Rees"])),
        ("$.nothing", json!([])),
    ] {
        assert_eq!(find(path, &store), expected, "{path}");
    }
}

/// Uses table 11 of RFC 9535, except that absent values have no order, as in earlier releases.
#[test]
fn comparisons_match_the_rfc() {
    let document = json!({ "obj": { "x": "y" }, "arr": [2, 3] });
    let holds = |comparison: &str| find(&format!("$[?{comparison}]"), &document) != json!([]);
    let true_ones = "$.absent1 == $.absent2; $.absent != 'g'; 1 <= 2; \
        'a' <= 'b'; $.obj != $.arr; $.obj == $.obj; $.arr == $.arr; $.obj != 17; $.obj <= $.obj; \
        $.arr <= $.arr; true <= true";
    let false_ones = "$.absent == 'g'; $.absent1 != $.absent2; 1 > 2; 13 == '13'; 'a' > 'b'; \
        $.obj == $.arr; $.obj != $.obj; $.arr != $.arr; $.obj == 17; $.obj <= $.arr; $.obj < $.arr; \
        1 <= $.arr; 1 >= $.arr; 1 > $.arr; 1 < $.arr; true > true; $.absent1 <= $.absent2; \
        $.absent1 >= $.absent2";

    for comparison in true_ones.split("; ") {
        assert!(holds(comparison), "{comparison}");
    }
    for comparison in false_ones.split("; ") {
        assert!(!holds(comparison), "{comparison}");
    }
}

#[test]
fn an_error_states_the_place_and_what_belongs_there() {
    let nested_calls = format!("$[?{}", "length((".repeat(60));
    for (path, words) in [
        (
            "store",
            "`store` is not a valid JSONPath (RFC 9535): expected `$` at character 1",
        ),
        ("$.a[0", "expected `]` at character 6"),
        (
            "$[?match(@, 'a')]",
            "length(), count() or value() at character 4",
        ),
        (r"$['\u", "expected an escape"),
        (&nested_calls, "at character 11"),
    ] {
        let error = path.parse::<JsonPath>().unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn the_deepest_paths_fit_the_stack() {
    let deep = (0..127).fold(json!(1), |inner, _| json!([inner]));
    let parentheses = format!("$..[?{}@{}]", "!(".repeat(168), ")".repeat(168));
    assert_eq!(find(&parentheses, &deep).as_array().unwrap().len(), 127);
    assert_eq!(find(&format!("${}", ".*".repeat(127)), &deep), json!([1]));
    assert!(
        format!("$[?{}", "(".repeat(509))
            .parse::<JsonPath>()
            .is_err()
    );
}

/// Generates paths. The reference departs from the RFC for `>` and `>=` between values without an
/// order, and for negative indexes in comparisons, so those are left out.
fn paths() -> impl Strategy<Value = String> {
    let bound = "(|-?[1-4]|0) ?";
    let operand = r#"(@|@\.[ab]|\$\.a|@\[[01]\]|1|1\.0|-0|2e0|'a'|"\\u0062"|true|null|length\( ?@(\.a)?\)|(count|value)\(@\.\.?[a*] ?\))"#;
    let term = format!(r"(!? ?@\.[ab*]|{operand} ?(==|!=|<|<=) ?{operand}|{operand} >=? 1)");
    let filter = format!(r"\? ?!?\({term}( ?(&&|\|\|) ?{term}){{0,2}}\)");
    let selector = format!(r"('a'|\*|-?[12]|0|{bound}: ?{bound}(: ?{bound})?|{filter})");
    let path = format!(r"\$( ?\.[ab*]|\.\.[a*]|(\.\.)?\[ ?{selector}( ?, ?{selector})?\]){{0,3}}");
    proptest::string::string_regex(&path).unwrap()
}

fn documents() -> impl Strategy<Value = Value> {
    let scalars = select(vec![
        json!(0),
        json!(1),
        json!(2),
        json!("a"),
        json!("b"),
        json!(true),
        json!(null),
    ]);
    scalars.prop_recursive(4, 40, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
            prop::collection::vec(("[ab]", inner), 0..3).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn selects_the_same_values_as_the_reference(path in paths(), document in documents()) {
        let reference = serde_json_path::JsonPath::parse(&path).unwrap();
        let segments = parse::path(&path).unwrap();
        let meter = Meter::unlimited();
        let found = Evaluator::new(Some(&document), &meter).all(&segments, &document).unwrap();
        prop_assert_eq!(found, reference.query(&document).all());
    }

    /// Releases up to 0.8.0 parse with the reference. Their stored paths must stay valid, and their
    /// agents must accept every new one.
    #[test]
    fn accepts_the_same_paths_as_the_reference(
        mut path in paths(),
        position in any::<prop::sample::Index>(),
        replacement in r#"[ .*?!@$,:()\[\]'"\\0-2eE+=<aé-]{0,2}"#,
        removed in 0..2_usize,
    ) {
        let start = position.index(path.len());
        path.replace_range(start..start + removed, &replacement);
        let is_valid = serde_json_path::JsonPath::parse(&path).is_ok();
        prop_assert_eq!(parse::path(&path).is_ok(), is_valid, "{}", path);
    }
}
