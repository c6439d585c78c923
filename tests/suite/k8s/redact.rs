//! Redacted objects stay decodable, and keep none of their content.

use boltfs::etcd_ops::redact::values::{Redacted, RedactionContext};
use boltfs::k8s::object;
use boltfs::k8s::schema::Schema;
use boltfs::k8s::verify::verify;
use boltfs::k8s::well_known_types::is_quantity;
use boltfs::value::object::{Node, Value};

use super::fixture_values;

/// The field names of an object, and its strings outside of `apiVersion`, `kind` and `metadata`.
#[derive(Default)]
struct Content {
    names: Vec<String>,
    texts: Vec<String>,
}

impl Content {
    fn of(object: &Node) -> Content {
        let mut content = Content::default();
        content.collect(object);
        content
    }

    fn collect(&mut self, node: &Node) {
        match &node.value {
            Value::Map(members) => {
                for member in members {
                    self.names.push(member.name.to_string());
                    if !["apiVersion", "kind", "metadata"].contains(&&*member.name) {
                        self.collect(&member.node);
                    }
                }
            }
            Value::List(items) => items.iter().for_each(|item| self.collect(item)),
            Value::Text(text) => self.texts.push(text.to_string()),
            _ => {}
        }
    }
}

// Proves U9.
#[test]
fn a_redacted_object_stays_decodable_and_keeps_only_its_names() {
    let context = RedactionContext::default();
    let mut objects = 0;
    for file in ["k136.snap.db", "k134-cbor.db"] {
        for (key, value) in fixture_values(file) {
            let Some(before) = object::read(&value) else {
                continue;
            };
            let Redacted::Object(after) = context.redact(key.as_bytes(), &value) else {
                panic!("{key} is not redacted as an object");
            };
            assert_eq!(verify(Schema::get(), &after), Ok(()), "{key}");
            assert_eq!(object::kind_of(&after), object::kind_of(&value), "{key}");
            let after = object::read(&after).unwrap();
            let original = Content::of(&before);
            let redacted = Content::of(&after);
            assert_eq!(redacted.names, original.names, "{key}");
            if !key.contains("/secrets/") {
                let is_left = |text: &&String| text.bytes().any(|byte| byte != b'x');
                let left = redacted.texts.iter().filter(is_left);
                // Amounts keep their units.
                let left: Vec<_> = left
                    .filter(|text| original.texts.contains(text) && !is_quantity(text))
                    .collect();
                assert_eq!(left, [""; 0], "{key}");
            }
            for name in ["name", "namespace", "uid"] {
                let path = ["metadata", name];
                assert_eq!(after.text_at(&path), before.text_at(&path), "{key}");
            }
            objects += 1;
        }
    }
    assert!(objects > 400, "{objects} objects");
}
