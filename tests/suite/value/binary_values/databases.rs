//! Generated databases with buckets in several formats and types, which often have equal content.
//! Files are edited, created, copied and moved in every form of editing, also by mistake. The real
//! decoder of each bucket must read what was typed, unless boltfs has refused or warned.

use std::fs;

use serde_json::{Value, json};

use super::judges::{self, Format, Type, gob};
use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::oracle::{Options, Oracle};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::{Node, Tree};

/// The struct of `gob("task")` with one more field.
const GROWN: Type = gob("grown");

const TYPES: [Type; 17] = [
    gob("int"),
    gob("float"),
    gob("string"),
    gob("strings"),
    gob("uints"),
    gob("counts"),
    gob("ratios"),
    gob("task"),
    gob("score"),
    Type { format: Format::Json, name: "int" },
    Type { format: Format::Json, name: "strings" },
    Type { format: Format::Json, name: "task" },
    Type { format: Format::MessagePack, name: "task" },
    Type { format: Format::MessagePack, name: "score" },
    Type { format: Format::MessagePack, name: "counts" },
    Type { format: Format::Protobuf, name: "server" },
    Type { format: Format::Protobuf, name: "label" },
];

/// Scripts that run `$edit` among the files of the database, and commit.
const FORMS: [&str; 3] = [
    r#"boltfs --values all db -- sh -ec "cd \$BOLTFS_MOUNT; $edit""#,
    r#"boltfs export --values all db files; (cd files; sh -ec "$edit"); boltfs apply files"#,
    r#"boltfs --values all db mnt
       (cd mnt; sh -ec "$edit")
       kill -9 $(jq .pid mnt/.boltfs/info)
       flock db true
       boltfs umount mnt 2>/dev/null || true
       boltfs --recover --values all db mnt 2>/dev/null
       boltfs umount mnt || { boltfs umount --discard mnt; exit 1; }"#,
];

/// Returns one of a few values, so that different types often have the same JSON.
fn random_value(rng: &mut Rng, it: Type) -> Value {
    let name = *rng.pick(&["ann", "bob"]);
    let whole = rng.below(3);
    let real = if rng.one_in(3) { json!(1.5) } else { json!(whole) };
    let tags = if rng.one_in(2) { json!([]) } else { json!(["new", name]) };
    let map = |rng: &mut Rng, item| if rng.one_in(3) { json!({}) } else { json!({name: item}) };
    match it.name {
        "int" => json!(whole),
        "float" => real,
        "string" => json!(name),
        "strings" => tags,
        "uints" => json!(vec![1; whole]),
        "counts" => map(rng, json!(whole)),
        "ratios" => map(rng, real),
        "task" => json!({"Name": name, "N": whole, "Tags": tags}),
        "grown" => json!({"Name": name, "N": whole, "Tags": tags, "Tries": rng.below(3)}),
        "score" => json!({"Name": name, "N": real, "Tags": tags}),
        "server" => json!({"1": name, "2": whole + 1, "3": tags}),
        _ => json!({"1": name, "2": "red", "3": tags}),
    }
}

/// Returns true if boltfs can tell that a value does not belong into a bucket of this type.
fn has_records(it: Type) -> bool {
    it.format != Format::Json || it.name == "task"
}

/// Removes the differences that have no meaning: the spelling of numbers, nil for an empty list or
/// map, and the zero fields of a struct.
fn normalized(it: Type, value: &Value) -> Value {
    let is_struct =
        it.format == Format::Protobuf || [gob("task"), gob("score"), GROWN].contains(&it);
    let zeros = [json!(null), json!(0.0), json!("")];
    match value {
        Value::Number(number) => json!(number.as_f64()),
        Value::Array(items) if items.is_empty() => Value::Null,
        Value::Array(items) => items.iter().map(|item| normalized(it, item)).collect(),
        Value::Object(members) => (members.iter())
            .map(|(name, member)| (name.clone(), normalized(it, member)))
            .filter(|(_, member)| !is_struct || !zeros.contains(member))
            .collect(),
        other => other.clone(),
    }
}

/// One action of a user.
struct Action {
    /// Shell commands among the files. `$typed` is a file with `typed`.
    edit: String,
    /// The same as a command without files, if there is one.
    command: Option<String>,
    typed: String,
    /// The path of the result, and the type as which the application reads it.
    target: (String, Type),
    /// The path and the type of a value that is moved without an edit.
    moved: Option<(String, Type)>,
    is_mistake: bool,
}

struct Database {
    case: Case,
    /// The type of the bucket `bN`, by N.
    types: Vec<Type>,
    content: Tree,
}

impl Database {
    fn generate(rng: &mut Rng) -> Database {
        let types: Vec<Type> = (0..8).map(|_| *rng.pick(&TYPES)).collect();
        let mut values = Vec::new();
        let mut paths = Vec::new();
        for (bucket, &it) in types.iter().enumerate() {
            // A large bucket has values that boltfs does not read for a new key.
            for key in 0..if rng.one_in(8) { 150 } else { 4 } {
                let mut value = random_value(rng, it);
                // An empty MessagePack map is not shown as JSON, and does not show its format.
                while it.format == Format::MessagePack && value == json!({}) {
                    value = random_value(rng, it);
                }
                values.push((it, value));
                paths.push((format!("b{bucket}"), format!("k{key}")));
            }
        }
        let mut content = Tree::default();
        for ((bucket, key), value) in paths.into_iter().zip(judges::encode(&values)) {
            let bucket = vec![bucket.into_bytes()];
            content.nodes.entry(bucket[0].clone()).or_insert(Node::Bucket(Tree::default()));
            content.bucket_mut(&bucket).unwrap().nodes.insert(key.into(), Node::Value(value));
        }
        let case =
            Case::with(|db| Oracle::shared().create(db, &content, Options::default()).unwrap());
        Database { case, types, content }
    }

    /// Returns the path of one of the keys that every bucket has at first, and its type.
    fn pick_key(&self, rng: &mut Rng) -> (String, Type) {
        let bucket = rng.below(self.types.len());
        (format!("b{bucket}/k{}", rng.below(4)), self.types[bucket])
    }

    fn random_action(&self, rng: &mut Rng, number: usize) -> Action {
        let (source, source_type) = self.pick_key(rng);
        let (old, it) =
            if rng.one_in(3) { (source.clone(), source_type) } else { self.pick_key(rng) };
        // The name of a new key can exist in the large buckets.
        let new = format!(
            "{}/{}",
            &old[..2],
            rng.pick(&[format!("n{number}"), format!("k{}", 160 + number)])
        );
        let path = if old != source && rng.one_in(2) { &old } else { &new };
        let shown = self.case.boltfs(&["cat", "--values", "all", "db", &source]).expect_success();
        let shown = String::from_utf8_lossy(&shown.stdout).into_owned();
        let is_json = serde_json::from_str::<Value>(&shown).is_ok();
        let correct = random_value(rng, it).to_string();
        let write = |path: &str, typed: String, is_mistake| Action {
            edit: format!("cat $typed >{path}"),
            command: Some(format!("boltfs put --values all db {path} typed")),
            typed,
            target: (path.to_owned(), it),
            moved: None,
            is_mistake,
        };
        match rng.below(9) {
            0 => Action {
                edit: format!("mv {old} {old}~; cat $typed >{old}; rm {old}~"),
                command: Some(format!("VISUAL=\"cp $typed\" boltfs edit --values all db {old}")),
                ..write(&old, correct, false)
            },
            1 => Action {
                edit: format!("cat $typed >{new}; mv {new} {old}"),
                ..write(&old, correct, false)
            },
            2 if is_json => Action {
                edit: format!("cp {source} {path}"),
                ..write(path, shown, it != source_type)
            },
            3 => Action {
                edit: format!("mv {source} {new}"),
                command: Some(format!("boltfs mv --values all db {source} {new}")),
                moved: Some((source, source_type)),
                ..write(&new, shown, it != source_type)
            },
            4 => Action {
                edit: format!("mv {old} {new}; cat $typed >{new}"),
                command: None,
                ..write(&new, correct, false)
            },
            // Equal JSON in other buckets may leave a doubt, so this counts as a mistake.
            5 if is_json => Action {
                edit: format!("mkdir copy; cp {source} copy"),
                command: None,
                target: (format!("copy/{}", &source[3..]), source_type),
                ..write(path, shown, true)
            },
            6 => write(path, random_value(rng, source_type).to_string(), it != source_type),
            7 if has_records(it) => write(
                path,
                (*rng.pick(&["", "some words\n", "{\n  \"Name\": ann\n}\n"])).into(),
                true,
            ),
            _ => write(path, correct, false),
        }
    }
}

fn value_at(content: &Tree, path: &str) -> Vec<u8> {
    let (bucket, key) = path.split_once('/').unwrap();
    content.value(&[bucket.into()], key.as_bytes()).unwrap().to_vec()
}

// Proves V19, V20, V21.
#[test]
#[ignore = "slow: scripts/test --all"]
fn each_bucket_reads_what_was_typed_unless_boltfs_objects() {
    commit_unsafe_edits();
    let (mut decoded, mut objections) = (0, 0);
    seeded(0x72e0_0001, 30, |_, rng| {
        let mut db = Database::generate(rng);
        let (mut stored, mut expected) = (Vec::new(), Vec::new());
        for number in 0..15 {
            let action = db.random_action(rng, number);
            let (path, it) = &action.target;
            let form = match &action.command {
                Some(command) if rng.one_in(3) => command,
                _ => *rng.pick(&FORMS),
            };
            let before = fs::read(db.case.db()).unwrap();
            fs::write(db.case.join("typed"), &action.typed).unwrap();
            let script = format!("export typed=$PWD/typed; edit='{}'\n{form}", action.edit);
            let output = db.case.sh(&format!("rm -rf files db.boltfs-journal\n{script}"));
            let context = format!("{it:?}, typed {:?}\n{script}\n{output}", action.typed);

            let has_objected = !output.is_success() || output.stderr.contains("warning:");
            assert!(action.is_mistake || !has_objected, "a correct edit: {context}");
            objections += usize::from(has_objected);
            let content = db.case.content();
            if !output.is_success() {
                db.content.assert_same(&content, &context);
            }
            let is_kept_record = || {
                let kept = value_at(&content, path);
                let mut originals = (0..8).flat_map(|b| (0..150).map(move |k| (b, k)));
                action.typed.contains("\n  ")
                    && !kept.starts_with(b"{")
                    && !kept.starts_with(b"[")
                    && originals.any(|(b, k)| {
                        let key = format!("k{k}");
                        db.content.value(&[format!("b{b}").into()], key.as_bytes()) == Some(&kept)
                    })
            };
            match &action.moved {
                // An export does not record the move of plain JSON, which is then a copy.
                Some((source, from)) if from.format != Format::Json || form != FORMS[1] => {
                    assert_eq!(
                        value_at(&content, path),
                        value_at(&db.content, source),
                        "{context}"
                    );
                    let is_foreign = from.format != it.format && has_records(*it);
                    assert!(has_objected || !is_foreign, "no warning: {context}");
                }
                _ if has_objected => {}
                // A bucket without JSON objects does not convert a copied record.
                _ if action.is_mistake && !has_records(*it) && is_kept_record() => {}
                _ => {
                    let typed = serde_json::from_str(&action.typed);
                    let typed = typed.unwrap_or_else(|_| panic!("no warning: {context}"));
                    stored.push((*it, value_at(&content, path)));
                    expected.push((normalized(*it, &typed), context));
                }
            }
            // Later actions build on the correct writes.
            if action.is_mistake || action.edit.contains("mv ") {
                fs::write(db.case.db(), before).unwrap();
            } else {
                db.content = content;
            }
        }
        for (((it, _), read), (typed, context)) in
            stored.iter().zip(judges::decode(&stored)).zip(expected)
        {
            assert_eq!(normalized(*it, &read), typed, "{context}");
            decoded += 1;
        }
    });
    assert_floor("values that were decoded", decoded, Floor { quick: 15, full: 200 });
    assert_floor("refusals and warnings", objections, Floor { quick: 2, full: 50 });
}

/// The promised result of a copy.
enum Promise {
    /// The target has the bytes of the value at this path.
    BytesOf(&'static str),
    /// The real decoder reads this value.
    Reads(Type, Value),
    /// The same, unless the commit is refused.
    ReadsOrRefused(Type, Value),
    /// The commit is refused.
    Refused,
    /// The target is this text.
    Text(&'static str),
}

/// Returns a database with a `record`, a `lone` gob value, text, and both versions of a struct.
fn database_for_copies(rng: &mut Rng, record: (Type, &Value), lone: (Type, &Value)) -> Tree {
    let task = |name: &str| json!({"Name": name, "N": 1, "Tags": [], "Tries": 2});
    let mut paths = Vec::from(
        ["a/record", "lone/x", "lone/y", "jobs/z", "newer/a", "newer/b"].map(String::from),
    );
    let mut values = Vec::from([record, lone, lone].map(|(it, value)| (it, value.clone())));
    values.extend(["zed", "amy", "ben"].map(|name| (GROWN, task(name))));
    for number in 0..*rng.pick(&[2, 150]) {
        paths.push(format!("jobs/k{number}"));
        values.push((gob("task"), task(&format!("job {number}"))));
    }
    let plain: [(&str, &[u8]); 4] = [
        ("a/count", b"\x03\x04\0\x0e"),
        ("a/time", b"\x01\0\0\0\x0e\xdc\xe5\xe8\x01\0\0\x04\xd2\xff\xff"),
        ("text/version", rng.pick(&["3", "v1.2", "true", "some words"]).as_bytes()),
        ("objects/config", br#"{"on":true}"#),
    ];
    let plain = plain.map(|(path, value)| (path.to_owned(), value.to_vec()));
    let mut content = Tree::default();
    for (path, value) in paths.into_iter().zip(judges::encode(&values)).chain(plain) {
        let (bucket, key) = path.split_once('/').unwrap();
        content.nodes.entry(bucket.into()).or_insert(Node::Bucket(Tree::default()));
        content.bucket_mut(&[bucket.into()]).unwrap().nodes.insert(key.into(), Node::Value(value));
    }
    content
}

// Proves V21.
#[test]
#[ignore = "slow: scripts/test --all"]
fn copies_beside_text_among_older_records_and_in_new_buckets_stay_readable() {
    use Promise::{BytesOf, Reads, ReadsOrRefused, Refused, Text};
    let mut broken = Vec::new();
    seeded(0x79c0_0001, 10, |seed, rng| {
        let is_record =
            |it: &Type| it.format != Format::Json && ["task", "server"].contains(&it.name);
        let record_type = *rng.pick(&Vec::from_iter(TYPES.into_iter().filter(is_record)));
        let record = random_value(rng, record_type);
        let (lone_type, lone, edited) = rng
            .pick(&[
                (gob("string"), json!("dark"), json!("grey")),
                (gob("strings"), json!(["dark"]), json!(["grey"])),
            ])
            .clone();
        let content = database_for_copies(rng, (record_type, &record), (lone_type, &lone));
        let json = Type { format: Format::Json, name: "task" };
        let grown = |name| json!({"Name": name, "N": 1, "Tags": [], "Tries": 2});
        let rows = [
            ("cp a/record $to", "text/new", BytesOf("a/record")),
            ("cp a/time $to", "text/new", BytesOf("a/time")),
            ("echo {} >$to", "text/new", Text("{}")),
            ("echo 41 >$to", "text/x", Text("41\n")),
            ("mkdir new; echo 41 >$to", "new/count", Text("41\n")),
            (r#"mkdir new; printf \"grey\" >$to"#, "new/x", Text(r#""grey""#)),
            ("cp lone/x $to; $change $to", "a/x", Refused),
            ("cp lone/x $to; $change $to", "text/other", Refused),
            ("jq -c . jobs/z >$to", "text/new", Reads(json, grown("zed"))),
            ("cp jobs/z $to", "objects/new", Refused),
            ("cp jobs/z $to", "jobs/new", BytesOf("jobs/z")),
            ("cp jobs/z $to", "jobs/k0", BytesOf("jobs/z")),
            ("cp newer/a $to", "jobs/k1", BytesOf("newer/a")),
            ("cp jobs/k1 $to", "jobs/z", BytesOf("jobs/k1")),
            ("cp jobs/k1 $to", "newer/new", BytesOf("jobs/k1")),
            ("sed s/zed/eve/ jobs/z >$to", "jobs/new", Reads(GROWN, grown("eve"))),
            ("cp -a lone new; $change $to", "new/x", Refused),
            ("$change lone/x; mkdir new; mv lone/x $to", "new/x", Refused),
            (
                "mkdir new; cp lone/x $to; $change $to",
                "new/other",
                ReadsOrRefused(lone_type, edited),
            ),
        ];
        for (edit, to, promise) in rows {
            let case =
                Case::with(|db| Oracle::shared().create(db, &content, Options::default()).unwrap());
            let form = *rng.pick(&FORMS);
            let output = case
                .sh(&format!("export to={to} change='sed -i s/dark/grey/'; edit='{edit}'\n{form}"));
            let stored = || value_at(&case.content(), to);
            let is_kept = match promise {
                ReadsOrRefused(..) | Refused if !output.is_success() => case.content() == content,
                Refused => false,
                _ if !output.is_success() => false,
                BytesOf(source) => stored() == value_at(&content, source),
                Text(text) => stored() == text.as_bytes(),
                Reads(it, value) | ReadsOrRefused(it, value) => {
                    normalized(it, &judges::decode(&[(it, stored())])[0]) == normalized(it, &value)
                }
            };
            if !is_kept {
                broken.push(format!("seed {seed}: {edit}, to {to}: {}", output.stderr));
            }
        }
    });
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}
