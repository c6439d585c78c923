//! Seeded property tests of the parsers for label selectors, field selectors and JSONPath.

use boltfs::k8s::api::json_path::JsonPath;
use boltfs::k8s::api::selectors::FieldSelector;
use boltfs::k8s::api::selectors::LabelSelector;
use boltfs::value::object::Node;
use boltfs::value::object::json;
use serde_json::{Map, Value, json};

use crate::common::Rng;
use crate::common::rng::{Floor, assert_floor, seeded};

fn to_node(value: &Value) -> Node {
    json::read(&value.to_string()).unwrap()
}

/// Returns a random requirement, and whether `labels` meet it.
fn random_requirement(rng: &mut Rng, labels: &Map<String, Value>) -> (String, bool) {
    let key = *rng.pick(&KEYS);
    let label = labels.get(key).and_then(Value::as_str);
    let a = *rng.pick(&VALUES);
    let b = *rng.pick(&VALUES);
    let number = label.and_then(|label| label.parse::<i64>().ok());
    let is_in = label == Some(a) || label == Some(b);
    let s = *rng.pick(&["", " ", " \t"]);
    match rng.below(9) {
        0 => (format!("{s}{key}{s}"), label.is_some()),
        1 => (format!("!{s}{key}"), label.is_none()),
        2 => (format!("{key}{s}={s}{a}"), label == Some(a)),
        3 => (format!("{key}{s}=={s}{a}"), label == Some(a)),
        4 => (format!("{key}{s}!={s}{a}"), label != Some(a)),
        5 => (format!("{key} in{s}({a}{s},{s}{b})"), is_in),
        6 => (format!("{key} notin{s}({s}{a},{b}{s})"), !is_in),
        7 => (format!("{key}{s}>{s}7"), number.is_some_and(|number| number > 7)),
        _ => (format!("{key}{s}<{s}10"), number.is_some_and(|number| number < 10)),
    }
}

const KEYS: [&str; 4] = ["app", "app.kubernetes.io/name", "index", "notin"];
const VALUES: [&str; 6] = ["", "web", "in", "7", "10", "a-b_c.d"];

#[test]
fn a_label_selector_matches_if_all_of_its_requirements_do() {
    seeded(0x305c_e065_dce9, 3000, |_, rng| {
        let mut labels = Map::new();
        for key in KEYS {
            if !rng.one_in(3) {
                labels.insert(key.to_owned(), Value::from(*rng.pick(&VALUES)));
            }
        }
        let (texts, results): (Vec<_>, Vec<_>) =
            (0..rng.below(4)).map(|_| random_requirement(rng, &labels)).unzip();
        let text = texts.join(",");
        let selector = LabelSelector::parse(&text).expect(&text);
        let object = to_node(&json!({"metadata": {"labels": labels}}));
        assert_eq!(selector.matches(&object), !results.contains(&false), "{text} on {labels:?}");
    });
    for text in ["a,", ",a", "=a", "a b", "!a=b", "a in b", "a in (b", "a>b", "a=b=c", "a=*", "a=ü"]
    {
        assert!(LabelSelector::parse(text).is_err(), "{text}");
    }
}

#[test]
fn a_field_selector_matches_if_all_of_its_terms_do() {
    const TEXTS: [&str; 7] = ["", "a", "a,b", "a=b", "a\\", "!ü", "true"];
    seeded(0x21b0_8f24_f106, 3000, |_, rng| {
        let name = *rng.pick(&TEXTS);
        let host = *rng.pick(&TEXTS);
        let is_set = rng.one_in(2);
        let mut pod = json!({"metadata": {"name": name}, "spec": {"nodeName": host}});
        if is_set {
            pod["spec"]["hostNetwork"] = true.into();
        }
        let fields = [
            ("metadata.name", name),
            ("spec.nodeName", host),
            ("spec.hostNetwork", if is_set { "true" } else { "false" }),
            ("spec.priority", "0"),
            ("status.phase", ""),
        ];
        let terms = (0..rng.below(4)).map(|_| {
            let (path, actual) = *rng.pick(&fields);
            let value = if rng.one_in(2) { actual } else { *rng.pick(&TEXTS) };
            let operator = *rng.pick(&["=", "==", "!="]);
            let escaped = value.replace('\\', "\\\\").replace(',', "\\,").replace('=', "\\=");
            (format!("{path}{operator}{escaped}"), (value == actual) != (operator == "!="))
        });
        let (texts, results): (Vec<_>, Vec<_>) = terms.unzip();
        let text = texts.join(",");
        let selector = FieldSelector::parse(&text, "v1", "Pod").expect(&text);
        let expected = !results.contains(&false);
        assert_eq!(selector.matches(&to_node(&pod)), expected, "{text} on {pod}");
        assert!(selector.admits("", name) || !expected, "{text} on {pod}");
    });
    for text in ["a", "=a", "spec=a", "spec.containers=a", "spec.nodeName.a=b", "spec.nodeName=\\a"]
    {
        assert!(FieldSelector::parse(text, "v1", "Pod").is_err(), "{text}");
    }
}

/// Wraps `inner` in a random container. Returns the container, and the step that leads to `inner`.
fn wrap(rng: &mut Rng, inner: Value) -> (Value, String) {
    match rng.below(8) {
        0 => (json!({"z": 0, "a": inner}), ".a".to_owned()),
        1 => (json!({"a": 0, "a.b/c": inner}), ".a\\.b/c".to_owned()),
        2 => (json!({"a b": inner}), "['a b']".to_owned()),
        3 => (json!([0, inner, 2]), rng.pick(&["[1]", "[-2]", "[1:2]"]).to_string()),
        4 => (json!([0, 1, inner]), "[-1:]".to_owned()),
        5 => (json!([{}, {"v": inner}]), rng.pick(&["[*].v", "[?(@.v)].v"]).to_string()),
        _ => {
            let items =
                json!([{"v": 0}, {"t": "No", "n": 1, "v": 1}, {"t": "a.b", "n": 2, "v": inner}]);
            let filter = rng.pick(&["@.t==\"a.b\"", "@.t == 'a.b'", "@.t!='No'", "@.n==2"]);
            (items, format!("[?({filter})].v"))
        }
    }
}

#[test]
fn a_json_path_finds_the_value_that_it_was_built_for() {
    seeded(0x6dab_8b01_a504, 2000, |_, rng| {
        let mut value = json!("found");
        let mut path = String::new();
        for _ in 0..rng.range(1, 5) {
            let step;
            (value, step) = wrap(rng, value);
            path.insert_str(0, &step);
        }
        let object = to_node(&value);
        let found = JsonPath::parse(&path).expect(&path).first(&object);
        assert_eq!(found.and_then(Node::as_text), Some("found"), "{path} in {value}");
    });
}

#[test]
fn no_text_makes_a_parser_panic() {
    let pieces = "a|ü| |\u{a0}|,|=|!|<|(|)|in|\\|.|[|]|[?(|)]|@|'|\"|*|:|-|1|-9223372036854775808";
    let pieces: Vec<&str> = pieces.split('|').collect();
    let object = to_node(&json!({"metadata": {"labels": {"a": "1"}}, "a": [{"a": [1]}, 2]}));
    let mut labels = 0;
    let mut fields = 0;
    let mut paths = 0;
    seeded(0x1e1e_e21e_9217, 20_000, |_, rng| {
        let text: String = (0..rng.below(10)).map(|_| *rng.pick(&pieces)).collect();
        let by_label = LabelSelector::parse(&text).map(|selector| selector.matches(&object));
        labels += usize::from(by_label.is_ok());
        let by_field =
            FieldSelector::parse(&text, "a/v1", "A").map(|selector| selector.matches(&object));
        fields += usize::from(by_field.is_ok());
        for path in [format!(".a{text}"), format!(".a[{text}]"), format!(".a[?(@{text})]")] {
            let found = JsonPath::parse(&path).map(|path| path.first(&object));
            paths += usize::from(found.is_some());
        }
    });
    assert_floor("label selectors evaluated", labels, Floor { quick: 100, full: 1000 });
    assert_floor("field selectors evaluated", fields, Floor { quick: 100, full: 1000 });
    assert_floor("paths evaluated", paths, Floor { quick: 300, full: 3000 });
}
