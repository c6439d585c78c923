//! Objects that are stored as JSON are shown as YAML, and keep their JSON formatting.

use boltfs::k8s::display::{ObjectForm, Saved, ShownValue, save};
use boltfs::k8s::{custom_resources, object};

use super::fixture_values;

const WIDGET: &str = "/registry/example.com/widgets/default/w1";

fn yaml(stored: &[u8]) -> String {
    match ShownValue::of(stored, ObjectForm::Yaml) {
        ShownValue::Object(text) => String::from_utf8(text).unwrap(),
        ShownValue::AsStored => panic!("not shown as an object"),
    }
}

// Proves K91.
#[test]
fn an_edit_as_yaml_changes_one_value_of_the_json() {
    let mut values = fixture_values("k136.snap.db");
    let mut objects = 0;
    values.retain(|_, value| custom_resources::read(value).is_some());
    for (key, stored) in &values {
        let shown = yaml(stored);
        assert!(shown.starts_with("apiVersion: "), "{key}: {shown}");
        assert_eq!(save(shown.as_bytes(), Some(stored)), Ok(Saved::Same), "{key}");
        assert_eq!(save(stored, Some(stored)), Ok(Saved::Same), "{key}");
        let uid = object::read(stored).unwrap().text_at(&["metadata", "uid"]).to_owned();
        let other = uid.replace(|c: char| c.is_ascii_digit(), "7");
        let Ok(Saved::Changed(changed)) =
            save(shown.replace(&uid, &other).as_bytes(), Some(stored))
        else {
            panic!("the edit of {key} is not saved as a change");
        };
        // The fields keep their order.
        let expected = String::from_utf8(stored.clone()).unwrap().replace(&uid, &other);
        assert_eq!(String::from_utf8(changed).unwrap(), expected, "{key}");
        objects += 1;
    }
    assert!(objects > 20, "{objects} objects");
}

// Proves K91.
#[test]
fn json_is_accepted_in_place_of_yaml() {
    let stored = &fixture_values("k136.snap.db")[WIDGET];
    let text = String::from_utf8(stored.clone()).unwrap();
    let spec = "\"spec\":{";
    let edited = text.replace(spec, "\"spec\":{\"added\": [1,  true],");
    let compact = text.replace(spec, "\"spec\":{\"added\":[1,true],");
    assert_eq!(save(edited.as_bytes(), Some(stored)), Ok(Saved::Changed(compact.into_bytes())));
    let broken = text.replace(spec, "\"spec\":{\"added\" 1,");
    let refusal = save(broken.as_bytes(), Some(stored)).unwrap_err();
    assert!(refusal.to_string().contains("spec.added: "), "{refusal}");
}

#[test]
fn unquoted_scalars_are_read_as_kubectl_reads_them() {
    let object = "apiVersion: example.com/v1\nkind: Foo\nspec:\n";
    for (written, stored) in [
        ("yes", "true"),
        ("0644", "420"),
        ("1_000", "1000"),
        ("1.50", "1.50"),
        (".5", "0.5"),
        ("12:30", "\"12:30\""),
        ("2026-12-23", "\"2026-12-23\""),
        ("~", "null"),
        ("\"yes\"", "\"yes\""),
    ] {
        let text = format!("{object}  a: {written}\n");
        let expected =
            format!(r#"{{"apiVersion":"example.com/v1","kind":"Foo","spec":{{"a":{stored}}}}}"#)
                + "\n";
        assert_eq!(save(text.as_bytes(), None), Ok(Saved::Changed(expected.into_bytes())));
    }
    let label = format!("{object}  a: b\nmetadata:\n  labels:\n    a: 5\n");
    let refusal = save(label.as_bytes(), None).unwrap_err();
    assert!(
        refusal.to_string().starts_with("line 7: metadata.labels.a: expected a string"),
        "{refusal}"
    );
}

#[test]
fn an_unknown_metadata_field_does_not_hide_a_wrong_type() {
    for unknown_field in ["colour: red", "ownerReferences: [{colour: red}]"] {
        let object =
            format!("apiVersion: example.com/v1\nkind: Foo\nmetadata:\n  {unknown_field}\n");
        assert!(save(object.as_bytes(), None).is_ok(), "{object}");

        let wrong_type = format!("{object}  finalizers: 5\n");
        let refusal = save(wrong_type.as_bytes(), None).unwrap_err().to_string();
        assert!(refusal.contains("metadata.finalizers"), "{refusal}");
    }
}
