//! Runs one random command on databases that differ only in entries that the command does not name.
//! bbolt creates each database, and reads the result.

use std::collections::BTreeMap;
use std::fs;

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::tree::to_hex;
use crate::common::{Node, Options, Oracle, Rng, Tree};

/// Keys that one could take for a glob, or for another spelling of one of the others.
const KEYS: &[&[u8]] = &[
    b"*",
    b"a*",
    b"a?",
    b"[a]",
    b"a",
    b"ab",
    b"a/b",
    b"a%2Fb",
    b"/a",
    b"a/",
    b"100%",
    b"https://x/y",
    b"A",
    b"0x41",
    b"\0\xff",
    b"0x00ff",
    b"7",
    b"10",
    b"100",
    b"\0\0\0\x07",
    b"\0\0\0\0\0\0\0\x02",
    b"\0\0\0\0\0\0\0\x07",
    b"\0\0\0\0\0\0\0\x0a",
    b"550e8400-e29b-41d4-a716-446655440000",
    b"\x55\x0e\x84\0\xe2\x9b\x41\xd4\xa7\x16\x44\x66\x55\x44\0\0",
    b"a~",
    b".a.swp",
    b"4913",
];

const VALUES: &[&[u8]] = &[
    b"",
    b"21",
    b"21\n",
    b"1.4.2",
    b"text\n",
    b"one\ntwo\n",
    b"{\"a\":1}",
    b"{\"a\":",
    b"\0\0\0\0\0\0\0\x03",
    b"\x03\0\0\0\0\0\0\0",
    b"\0\x01\0\0\0\0\0\0",
    b"\0\0\0\x03",
    b"\x0a\x02hi",
];

/// The entries that a command names.
struct Named {
    /// The path of their bucket.
    bucket: Vec<Vec<u8>>,
    key: Vec<u8>,
    /// The destination of a move.
    other_key: Vec<u8>,
    /// The command has `--int`, if it takes that option.
    int: bool,
    /// The content of the file `value`.
    value: Vec<u8>,
    /// The content of `bucket` without any other entry.
    content: Tree,
}

/// A command line after `boltfs COMMAND --exact db`, and what the promise says of its result.
pub struct Task {
    args: Vec<String>,
    /// The command must succeed, or must fail. `None` if that depends on the checks of `--strict`.
    succeeds: Option<bool>,
    /// The named entries after a success; `None` if that depends on the conversion of a value.
    content: Option<Tree>,
    stdout: Option<Vec<u8>>,
}

/// Makes a task for one command.
pub struct Generator(fn(&mut Rng, &Named) -> Task);

/// The commands with `--exact`, in the order of their names.
pub const COMMANDS: [(&str, Generator); 12] = [
    ("cat", Generator(cat)),
    ("dump", Generator(dump)),
    ("grep", Generator(grep)),
    ("load", Generator(load)),
    ("ls", Generator(ls)),
    ("mkdir", Generator(mkdir)),
    ("mv", Generator(mv)),
    ("put", Generator(put)),
    ("query", Generator(query)),
    ("rm", Generator(rm)),
    ("sequence", Generator(sequence)),
    ("update", Generator(update)),
];

/// Returns one of the names that stand for `key`.
fn name(rng: &mut Rng, key: &[u8], int: bool) -> String {
    if let (true, Ok(number @ [0, ..])) = (int, <[u8; 8]>::try_from(key)) {
        return u64::from_be_bytes(number).to_string();
    }
    if rng.one_in(5) {
        return format!("0x{}", to_hex(key).to_uppercase());
    }
    let starts_like_other_key =
        key.starts_with(b"0x") || (int && key.iter().all(u8::is_ascii_digit));
    let escape = |(index, &byte): (usize, &u8)| {
        if !byte.is_ascii_graphic()
            || b"%/".contains(&byte)
            || (index == 0 && starts_like_other_key)
        {
            format!("%{byte:02X}")
        } else {
            char::from(byte).to_string()
        }
    };
    key.iter().enumerate().map(escape).collect()
}

impl Named {
    fn random(rng: &mut Rng, takes_int: bool) -> Named {
        let bucket =
            if rng.one_in(2) { vec![b"b".to_vec()] } else { vec![b"p".to_vec(), b"b".to_vec()] };
        let first = rng.below(KEYS.len());
        let second = (first + 1 + rng.below(KEYS.len() - 1)) % KEYS.len();
        let (key, other_key) = (KEYS[first].to_vec(), KEYS[second].to_vec());
        let mut content = Tree { seq: *rng.pick(&[0, 3]), ..Tree::default() };
        let value = |rng: &mut Rng| rng.pick(VALUES).to_vec();
        match rng.below(5) {
            0 | 1 => {}
            2 => drop(
                content.nodes.insert(key.clone(), Node::Bucket(Tree { seq: 5, ..Tree::default() })),
            ),
            _ => drop(content.nodes.insert(key.clone(), Node::Value(value(rng)))),
        }
        if rng.one_in(4) {
            content.nodes.insert(other_key.clone(), Node::Value(value(rng)));
        }
        Named {
            bucket,
            key,
            other_key,
            int: takes_int && rng.one_in(2),
            value: value(rng),
            content,
        }
    }

    fn bucket_path(&self) -> String {
        String::from_utf8(self.bucket.join(&b'/')).unwrap()
    }

    fn path(&self, rng: &mut Rng, key: &[u8]) -> String {
        format!("{}/{}", self.bucket_path(), name(rng, key, self.int))
    }

    fn node(&self) -> Option<&Node> {
        self.content.nodes.get(&self.key)
    }

    /// Returns a task with `options` and the path of the key, which changes nothing.
    fn task(&self, rng: &mut Rng, options: &[&str], succeeds: bool) -> Task {
        let mut args: Vec<_> = options.iter().map(|&option| option.to_owned()).collect();
        args.push(self.path(rng, &self.key));
        Task { args, succeeds: Some(succeeds), content: Some(self.content.clone()), stdout: None }
    }

    /// Returns `task`, which puts `node` at the key. Half of such tasks have `--strict`.
    fn writing(&self, rng: &mut Rng, mut task: Task, node: Option<Node>) -> Task {
        task.content = node.map(|node| {
            let mut content = self.content.clone();
            content.nodes.insert(self.key.clone(), node);
            content
        });
        if rng.one_in(2) {
            task.args.push("--strict".to_owned());
            task.succeeds = task.succeeds.filter(|succeeds| !succeeds);
        }
        task
    }

    /// Returns `content` with the sequence that its new big-endian IDs need, if the sequence is in use.
    fn with_raised_sequence(&self, content: &Tree) -> Tree {
        let new_keys = content.nodes.keys().filter(|key| !self.content.nodes.contains_key(*key));
        if content.seq == 0 || highest_id(new_keys) <= content.seq {
            return content.clone();
        }
        // Each such raise skips IDs, so it goes to the highest one.
        Tree { seq: highest_id(content.nodes.keys()), ..content.clone() }
    }

    fn is_bucket(&self) -> bool {
        matches!(self.node(), Some(Node::Bucket(_)))
    }
}

/// Returns the highest of `keys` that is a big-endian ID, or 0.
fn highest_id<'a>(keys: impl Iterator<Item = &'a Vec<u8>>) -> u64 {
    keys.filter_map(|key| key[..].try_into().map(u64::from_be_bytes).ok()).max().unwrap_or(0)
}

fn cat(rng: &mut Rng, named: &Named) -> Task {
    let Some(Node::Value(value)) = named.node() else {
        return named.task(rng, &[], false);
    };
    if rng.one_in(2) {
        return named.task(rng, &[], true);
    }
    Task { stdout: Some(value.clone()), ..named.task(rng, &["--raw"], true) }
}

fn dump(rng: &mut Rng, named: &Named) -> Task {
    named.task(rng, &[], named.node().is_some())
}

fn grep(rng: &mut Rng, named: &Named) -> Task {
    let has_line = matches!(named.node(), Some(Node::Value(value)) if !value.is_empty());
    named.task(rng, &["-l", "-a", "^"], has_line)
}

fn load(rng: &mut Rng, named: &Named) -> Task {
    let text = if named.value.starts_with(b"21") { "21" } else { "1.4.2" };
    let line = serde_json::json!({ "path": named.path(rng, &named.key), "text": text });
    let args = vec![format!("<{line}")];
    let task = Task { args, succeeds: Some(!named.is_bucket()), content: None, stdout: None };
    named.writing(rng, task, Some(Node::Value(text.into())))
}

fn ls(rng: &mut Rng, named: &Named) -> Task {
    let mut task = named.task(rng, &["-d"], named.node().is_some());
    if rng.one_in(2) {
        let from = name(rng, &named.key, named.int);
        let to = named.path(rng, &named.key);
        task.args = vec![named.bucket_path(), format!("--from={from}"), format!("--to={to}")];
        task.succeeds = Some(true);
        task.stdout = named.node().is_none().then(Vec::new);
    }
    task
}

fn mkdir(rng: &mut Rng, named: &Named) -> Task {
    let task = named.task(rng, &[], named.node().is_none());
    named.writing(rng, task, Some(Node::Bucket(Tree::default())))
}

fn mv(rng: &mut Rng, named: &Named) -> Task {
    let is_blocked = named.is_bucket() && named.content.nodes.contains_key(&named.other_key);
    let mut task = named.task(rng, &[], named.node().is_some() && !is_blocked);
    task.args.push(named.path(rng, &named.other_key));
    let mut content = named.content.clone();
    if let Some(node) = content.nodes.remove(&named.key) {
        content.nodes.insert(named.other_key.clone(), node);
    }
    Task { content: Some(content), ..named.writing(rng, task, None) }
}

fn put(rng: &mut Rng, named: &Named) -> Task {
    let is_raw = rng.one_in(3);
    let mut task = named.task(rng, if is_raw { &["--raw"] } else { &[] }, !named.is_bucket());
    task.args.push("value".to_owned());
    let is_new = named.node().is_none();
    let stored = if !is_raw && is_new && named.int && named.value.starts_with(b"21") {
        Some(21u64.to_be_bytes().to_vec())
    } else if is_raw || is_new {
        Some(named.value.clone())
    } else {
        // With `--int`, numeric text over a short binary value is refused.
        task.succeeds = task.succeeds.filter(|succeeds| !succeeds || !named.int);
        None
    };
    named.writing(rng, task, stored.map(Node::Value))
}

fn query(rng: &mut Rng, named: &Named) -> Task {
    let is_key = matches!(named.node(), Some(Node::Value(_)));
    let stdout = Some(if is_key { b"1\n".to_vec() } else { Vec::new() });
    Task { stdout, ..named.task(rng, &["1"], named.node().is_some()) }
}

fn update(rng: &mut Rng, named: &Named) -> Task {
    let mut task = named.task(rng, &["--strict", "objects | .a = 2"], named.node().is_some());
    if let Some(Node::Value(value)) = task.content.as_mut().unwrap().nodes.get_mut(&named.key)
        && value == b"{\"a\":1}"
    {
        *value = b"{\"a\":2}".to_vec();
    }
    task
}

fn rm(rng: &mut Rng, named: &Named) -> Task {
    let mut task = match rng.below(3) {
        0 => named.task(rng, &["--strict"], matches!(named.node(), Some(Node::Value(_)))),
        1 => named.task(rng, &["--strict", "-f"], !named.is_bucket()),
        _ => named.task(rng, &["--strict", "-rf"], true),
    };
    task.content.as_mut().unwrap().nodes.remove(&named.key);
    task
}

/// A new sequence is compared with all keys of its bucket. The bucket here is the named entry.
fn sequence(rng: &mut Rng, named: &Named) -> Task {
    let mut task = named.task(rng, &[], named.is_bucket());
    if rng.one_in(2) {
        return Task { stdout: named.is_bucket().then(|| b"5\n".to_vec()), ..task };
    }
    task.args.push("9".to_owned());
    named.writing(rng, task, Some(Node::Bucket(Tree { seq: 9, ..Tree::default() })))
}

/// The entries of a database that the command does not name.
#[derive(Default)]
struct Others {
    /// The other entries of the bucket.
    neighbors: BTreeMap<Vec<u8>, Node>,
    /// The buckets beside the bucket.
    siblings: BTreeMap<Vec<u8>, Node>,
}

impl Others {
    fn random(rng: &mut Rng, named: &Named) -> Others {
        // Values of one kind are a model for a new value, and so are keys of one length.
        let value = Node::Value(rng.pick(VALUES).to_vec());
        let has_only_ids = rng.one_in(4);
        let mut neighbors = BTreeMap::new();
        for key in KEYS.iter().filter(|key| !has_only_ids || key.len() == 8) {
            if !rng.one_in(3) {
                let node =
                    if rng.one_in(12) { Node::Bucket(Tree::default()) } else { value.clone() };
                neighbors.insert(key.to_vec(), node);
            }
        }
        if rng.one_in(4) {
            neighbors.insert(b"__storm_metadata".to_vec(), Node::Bucket(Tree::default()));
        }
        let sibling = Node::Bucket(Tree { seq: 0, nodes: neighbors.clone() });
        let siblings =
            [&b"a"[..], b"c", b"_index:b:Name"].map(|name| (name.to_vec(), sibling.clone()));
        neighbors.retain(|key, _| *key != named.key && *key != named.other_key);
        Others { neighbors, siblings: siblings.into() }
    }

    /// Returns the database in which the bucket of `named` has `content`, beside these entries.
    fn around(&self, named: &Named, content: &Tree) -> Tree {
        let mut tree = content.clone();
        tree.nodes.extend(self.neighbors.clone());
        let mut nodes = self.siblings.clone();
        for key in named.bucket.iter().rev() {
            nodes.insert(key.clone(), Node::Bucket(tree));
            tree = Tree { seq: 0, nodes: std::mem::take(&mut nodes) };
        }
        tree
    }
}

/// The part of a result that the promise covers, except for the database.
#[derive(Debug, PartialEq, Eq)]
struct Observed {
    status: Option<i32>,
    stdout: Vec<u8>,
    /// The report and the warnings, without hints and notes.
    messages: Vec<String>,
}

/// Runs `task` on the database `before`. Returns the result, and the content that bbolt then reads.
fn run(command: &str, task: &Task, named: &Named, before: &Tree) -> (Observed, Tree) {
    let case = Case::with(|db| Oracle::shared().create(db, before, Options::default()).unwrap());
    fs::write(case.join("value"), &named.value).unwrap();
    let mut args = vec![command, "--exact", "db"];
    args.extend(named.int.then_some("--int"));
    for arg in &task.args {
        // `<LINE` stands for a file with that line.
        if let Some(line) = arg.strip_prefix('<') {
            fs::write(case.join("lines"), line).unwrap();
            args.push("lines");
        } else {
            args.push(arg);
        }
    }
    let output = case.boltfs(&args);
    let is_advice = |line: &&str| line.starts_with("hint: ") || line.starts_with("note: ");
    let messages =
        output.stderr.lines().filter(|line| !is_advice(line)).map(String::from).collect();
    (Observed { status: output.code(), stdout: output.stdout, messages }, case.content())
}

// Proves U350, U351, U353.
#[test]
#[ignore = "slow: scripts/test --all"]
fn other_keys_change_neither_the_bytes_nor_the_warnings_nor_the_exit_status() {
    commit_unsafe_edits();
    let (mut changes, mut warnings) = (0, 0);
    seeded(0xe8ac_7000, 960, |seed, rng| {
        let (command, Generator(generate)) = COMMANDS[seed as usize % COMMANDS.len()];
        let named = Named::random(rng, !matches!(command, "dump" | "load"));
        let task = generate(rng, &named);
        let what =
            format!("{command} {:?} (--int: {}) on {:?}", task.args, named.int, named.content);

        let (alone, after) =
            run(command, &task, &named, &Others::default().around(&named, &named.content));
        let content = after.bucket(&named.bucket).unwrap();
        let has_succeeded = alone.status == Some(0);
        assert!(task.succeeds.is_none_or(|it| it == has_succeeded), "{what}: {alone:?}");
        assert!(task.stdout.as_ref().is_none_or(|it| *it == alone.stdout), "{what}: {alone:?}");
        if !has_succeeded {
            named.content.assert_same(content, &what);
        } else if let Some(expected) = &task.content {
            named.with_raised_sequence(expected).assert_same(content, &what);
        }
        changes += usize::from(*content != named.content);
        warnings += usize::from(
            alone.messages.iter().any(|line| line.contains("warning") || line.contains("unsafe")),
        );

        for _ in 0..2 {
            let others = Others::random(rng, &named);
            let (observed, after) =
                run(command, &task, &named, &others.around(&named, &named.content));
            assert_eq!(observed, alone, "{what}");
            let mut expected = others.around(&named, content);
            if content.seq > named.content.seq {
                // This is the one result that depends on other keys.
                let bucket = expected.bucket_mut(&named.bucket).unwrap();
                bucket.seq = highest_id(bucket.nodes.keys());
            }
            expected.assert_same(&after, &what);
        }
    });
    assert_floor(
        "commands that have changed the database",
        changes,
        Floor { quick: 15, full: 180 },
    );
    assert_floor("commands with a warning", warnings, Floor { quick: 0, full: 10 });
}
