//! Generates small databases, and command lines as people type them.

use crate::common::{Node, Rng, Tree};

/// Keys that are their own names. Few enough that the same name occurs in several buckets.
const PLAIN: &[&str] =
    &["a", "ab", "b", "1", "a b", "-r", ".h", "é", "^", "*", "a*", "[a]", "[", "auth", "cluster"];

/// Other keys, with their names.
const ENCODED: &[(&[u8], &str)] =
    &[(b"\0\xff", "0x00ff"), (b"a\0", "0x6100"), (b"a%", "a%25"), (b"..", "%2E%2E")];

/// A pattern, and the test for a text that it matches.
type Pattern = (&'static str, fn(&str) -> bool);

/// None starts with a dot: an old shell would match `..`, and leave the mount.
const PATTERNS: &[Pattern] = &[
    ("*", |_| true),
    ("*", |_| true),
    ("*", |_| true),
    ("a*", |text| text.starts_with('a')),
    ("*b", |text| text.ends_with('b')),
    ("?", |text| text.chars().count() == 1),
    ("a?", |text| text.starts_with('a') && text.chars().count() == 2),
    ("[a]", |text| text == "a"),
    ("[a-c]*", |text| text.starts_with(['a', 'b', 'c'])),
    ("[!a]*", |text| !text.starts_with('a')),
    ("[^a]*", |text| !text.starts_with('a')),
    ("a**", |text| text.starts_with('a')),
    ("[*", |text| text.starts_with('[')),
    ("[*]", |text| text == "*"),
    ("[]a]", |text| matches!(text, "]" | "a")),
    ("[[:digit:]]", |text| matches!(text.as_bytes(), [b'0'..=b'9'])),
    ("z*", |text| text.starts_with('z')),
];

/// Returns the file name of `key`.
fn name_of(key: &[u8]) -> &str {
    let encoded = ENCODED.iter().find(|(bytes, _)| *bytes == key);
    encoded.map_or_else(|| str::from_utf8(key).unwrap(), |(_, name)| name)
}

/// Returns true if the path component `typed` selects `key` in `bucket`. The name of an entry is no
/// pattern. A pattern matches the bytes of a key, and also its name unless the pattern has a class.
fn selects(typed: &str, bucket: &Tree, key: &[u8]) -> bool {
    match PATTERNS.iter().find(|(pattern, _)| *pattern == typed) {
        Some((_, matches)) if !bucket.nodes.contains_key(typed.as_bytes()) => {
            matches(&String::from_utf8_lossy(key))
                || (!typed.contains('[') && matches(name_of(key)))
        }
        _ => name_of(key) == typed,
    }
}

/// Returns the paths that `components` select in `bucket`, whose own path is `path`.
fn expand(path: &str, bucket: &Tree, components: &[&str]) -> Vec<String> {
    let [typed, rest @ ..] = components else {
        return vec![path.to_owned()];
    };
    // The content of an etcd database is that of `.etcd`.
    if matches!(*typed, "" | "." | ".etcd") {
        return expand(&format!("{path}/{typed}"), bucket, rest);
    }
    let mut paths = Vec::new();
    for (key, node) in bucket.nodes.iter().filter(|(key, _)| selects(typed, bucket, key)) {
        let path = format!("{path}/{}", name_of(key));
        match node {
            Node::Bucket(bucket) => paths.extend(expand(&path, bucket, rest)),
            Node::Value(_) => paths.extend(rest.is_empty().then_some(path)),
        }
    }
    paths
}

/// The options of a command, and the same job in a shell.
pub struct Form {
    pub boltfs: &'static str,
    pub shell: &'static str,
}

/// `ls` gets the heading that it omits for a single directory.
const FORMS: &[Form] = &[
    Form { boltfs: "ls", shell: r#"echo "./$1:"; ls -Ap "$@""# },
    Form { boltfs: "ls -d", shell: r#"ls -dp "$@""# },
    Form { boltfs: "ls -R", shell: r#"ls -ApR "$@""# },
    Form { boltfs: "cat", shell: r#"cat "$@""# },
    Form { boltfs: "grep", shell: r#"grep -r odd "$@""# },
    Form { boltfs: "grep -l", shell: r#"grep -rl odd "$@""# },
    Form { boltfs: "grep -c", shell: r#"grep -rc odd "$@""# },
    Form { boltfs: "put", shell: r#"cat >"$1""# },
    Form { boltfs: "put -p", shell: r#"mkdir -p "$(dirname "$1")" && cat >"$1""# },
    Form { boltfs: "mv", shell: r#"mv "$@""# },
    Form { boltfs: "rm", shell: r#"rm "$@""# },
    Form { boltfs: "rm -f", shell: r#"rm -f "$@""# },
    Form { boltfs: "rm -r", shell: r#"rm -r "$@""# },
    Form { boltfs: "rm -rf", shell: r#"rm -rf "$@""# },
    Form { boltfs: "rm -rf --files-from -", shell: r#"rm -rf "$@""# },
];

/// The content of a database.
pub struct Content {
    pub tree: Tree,
    /// The tree is stored as etcd's keys, not as buckets.
    pub is_etcd: bool,
    has_encoded_names: bool,
}

impl Content {
    pub fn random(rng: &mut Rng, is_etcd: bool) -> Content {
        let has_encoded_names = rng.one_in(3);
        let mut content = Content { tree: Tree::default(), is_etcd, has_encoded_names };
        content.tree = content.bucket(rng, 0);
        if is_etcd {
            // etcd has buckets with these names too.
            for name in ["auth", "cluster"] {
                content.tree.nodes.insert(name.into(), Node::Bucket(content.bucket(rng, 1)));
            }
        }
        content
    }

    /// Returns the buckets of the database. `etcd_buckets` is the content of any etcd database.
    pub fn stored(&self, etcd_buckets: &Tree) -> Tree {
        if !self.is_etcd {
            return self.tree.clone();
        }
        let mut records = Tree::default();
        for path in self.tree.bucket_paths() {
            for (name, node) in &self.tree.bucket(&path).unwrap().nodes {
                let Node::Value(value) = node else { continue };
                let key = [b"/", &path.join(&b'/')[..], b"/", name].concat();
                // Each number fits in one byte of the protobuf message `KeyValue`.
                let revision = 2 + records.nodes.len() as u8;
                let numbers = [0x10, revision, 0x18, revision, 0x20, 1, 0x2a, value.len() as u8];
                let record = [&[0x0a, key.len() as u8], &key[..], &numbers, value].concat();
                let id = [&u64::from(revision).to_be_bytes()[..], b"_", &[0; 8]].concat();
                records.nodes.insert(id, Node::Value(record));
            }
        }
        let mut stored = etcd_buckets.clone();
        stored.nodes.insert("key".into(), Node::Bucket(records));
        stored.bucket_mut(&["meta".into()]).unwrap().nodes.retain(|key, _| !key.ends_with(b"Rev"));
        stored
    }

    /// Returns true if a shell may select other entries for `operand` than boltfs must.
    pub fn needs_model(&self, operand: &Operand) -> bool {
        operand.patterns.iter().any(|pattern| self.depends_on_bytes(pattern))
            || self.has_name_after_pattern(operand)
    }

    /// Returns the words with which a shell selects the entries that boltfs must for `operand`.
    pub fn shell_words(&self, operand: &Operand) -> String {
        if !self.needs_model(operand) {
            return operand.word.clone();
        }
        let unquoted = operand.word.replace('\'', "");
        let components: Vec<_> = unquoted.split('/').skip(1).collect();
        let paths = expand(".", &self.tree, &components);
        // A shell passes on a pattern that matches nothing.
        format!("'{}'", if paths.is_empty() { unquoted } else { paths.join("' '") })
    }

    /// Returns true if `pattern` can select other keys by their bytes than by their names.
    fn depends_on_bytes(&self, pattern: &str) -> bool {
        self.has_encoded_names && pattern.contains('a') && pattern.contains(['*', '?'])
    }

    /// Returns true if a pattern in `operand` is followed by a name with a wildcard that some
    /// bucket has. No quoting tells a shell to expand that name only in the other buckets.
    fn has_name_after_pattern(&self, operand: &Operand) -> bool {
        let exists = |name: &str| {
            let has_name =
                |path: &Vec<_>| self.tree.bucket(path).unwrap().nodes.contains_key(name.as_bytes());
            self.tree.bucket_paths().iter().any(has_name)
        };
        operand.patterns.first().is_some_and(|pattern| {
            let mut later = operand.typed.split('/').skip_while(|name| name != pattern).skip(1);
            later.any(|name| name.contains(['*', '[']) && exists(name))
        })
    }

    fn bucket(&self, rng: &mut Rng, depth: usize) -> Tree {
        let mut tree = Tree { seq: (depth * rng.below(3)) as u64, ..Tree::default() };
        for _ in 0..[3, 6, rng.range(self.is_etcd.into(), 3)][depth] {
            let key = if self.has_encoded_names && rng.one_in(3) {
                rng.pick(ENCODED).0
            } else {
                rng.pick(PLAIN).as_bytes()
            };
            let node = if depth == 0 || (depth == 1 && rng.one_in(3)) {
                Node::Bucket(self.bucket(rng, depth + 1))
            } else {
                Node::Value(format!("{} {}\n", rng.pick(&["odd", "even"]), rng.next()).into())
            };
            tree.nodes.insert(key.to_vec(), node);
        }
        tree
    }
}

/// The way in which a path is typed.
#[derive(Clone, Copy)]
struct Habits {
    has_patterns: bool,
    /// Names may be missing, and keys may be treated as buckets.
    has_mistakes: bool,
    /// The path ends at one in so many buckets.
    stop: usize,
}

/// One path of a command line.
#[derive(Clone, Default)]
pub struct Operand {
    /// The argument of boltfs.
    pub typed: String,
    /// The word for a shell in the root of the mount. It never leads out of the mount.
    pub word: String,
    /// The components that the shell expands.
    pub patterns: Vec<String>,
}

impl Operand {
    /// Returns true if the path has `..` or a named class.
    pub fn is_unsupported(&self) -> bool {
        self.typed.contains("/..") || self.typed.contains("[:")
    }

    /// Returns true if one component opens a bracket, and a later one closes it.
    pub fn has_slash_in_class(&self) -> bool {
        let is_open = |component: &&str| component.contains('[') && !component.contains(']');
        self.typed.split('/').skip_while(|name| !is_open(name)).any(|name| name.contains(']'))
    }

    /// Walks down the content from its root.
    fn random(rng: &mut Rng, content: &Content, habits: Habits) -> Operand {
        let Habits { has_mistakes, stop, .. } = habits;
        let new = |typed: &str, word: &str| Operand {
            typed: typed.into(),
            word: word.into(),
            patterns: Vec::new(),
        };
        if !content.is_etcd && has_mistakes && rng.one_in(15) {
            return rng.pick(&[new("", "''"), new(".", "./."), new("/", "./")]).clone();
        }
        let mut operand = if content.is_etcd {
            new(rng.pick::<&str>(&["/", "/", "//", ".etcd/"]), "./.etcd/")
        } else {
            new(rng.pick::<&str>(&["", "", "", "/", "./"]), "./")
        };
        let mut bucket = Some(&content.tree);
        loop {
            bucket = operand.push_component(rng, bucket, habits);
            let ends =
                if bucket.is_some() { rng.one_in(stop) } else { !has_mistakes || !rng.one_in(12) };
            if ends {
                break;
            }
            operand.push_literal(rng.pick::<&str>(&["/", "/", "/", "/", "//", "/./"]));
        }
        if !has_mistakes && bucket.is_some() && rng.one_in(2) {
            operand.push_literal("/");
        } else if has_mistakes && rng.one_in(2) {
            operand.push_literal(rng.pick::<&str>(&["/", "/", "/", "/", "//", "/.", "/./", "/.."]));
        }
        operand
    }

    /// Appends a name in `bucket`, a missing name or a pattern. Returns the bucket to continue in.
    fn push_component<'t>(
        &mut self,
        rng: &mut Rng,
        bucket: Option<&'t Tree>,
        habits: Habits,
    ) -> Option<&'t Tree> {
        let nodes: Vec<_> = bucket.iter().flat_map(|bucket| &bucket.nodes).collect();
        if nodes.is_empty()
            || (habits.has_mistakes && rng.one_in(if habits.has_patterns { 15 } else { 4 }))
        {
            self.push_literal("new");
            return None;
        }
        let (mut key, mut node) = *rng.pick(&nodes);
        let mut pattern = (habits.has_patterns && rng.one_in(5)).then(|| rng.pick(PATTERNS).0);
        if let Some(exact) = nodes.iter().find(|(key, _)| pattern.map(str::as_bytes) == Some(key)) {
            (key, node) = *exact;
            pattern = None;
        }
        let name = name_of(key);
        if let Some(pattern) = pattern {
            self.typed += pattern;
            self.word += pattern;
            self.patterns.push(pattern.into());
        } else if habits.has_mistakes && rng.one_in(30) {
            self.push_literal(&format!("{name}/../{name}"));
        } else {
            self.push_literal(name);
        }
        match node {
            Node::Bucket(bucket) => Some(bucket),
            Node::Value(_) => None,
        }
    }

    fn push_literal(&mut self, text: &str) {
        self.typed += text;
        self.word += &format!("'{text}'");
    }
}

/// A command line.
pub struct Line {
    pub command: &'static str,
    pub form: &'static Form,
    pub operands: Vec<Operand>,
}

impl Line {
    pub fn random(rng: &mut Rng, content: &Content, command: &'static str) -> Line {
        let forms: Vec<_> = FORMS.iter().filter(|form| form.boltfs.starts_with(command)).collect();
        let mut line = Line { command, form: forms[rng.below(forms.len())], operands: Vec::new() };
        let has_patterns = command != "put" && !line.reads_list();
        let count = if command == "put" { 1 } else { *rng.pick(&[1, 1, 1, 2, 2, 3]) };
        // At most one operand has mistakes: a second would hide the handling of the first.
        let mistaken = rng.below(count + 1 + usize::from(command == "mv"));
        for index in 0..count {
            let habits = Habits { has_patterns, has_mistakes: index == mistaken, stop: 5 };
            let operand = match line.operands.last() {
                Some(last) if rng.one_in(6) => last.clone(),
                _ => Operand::random(rng, content, habits),
            };
            line.operands.push(operand);
        }
        if command == "mv" {
            let habits = Habits { has_patterns: false, has_mistakes: count == mistaken, stop: 2 };
            line.operands.push(Operand::random(rng, content, habits));
        }
        line
    }

    pub fn is_edit(&self) -> bool {
        matches!(self.command, "put" | "mv" | "rm")
    }

    /// Returns the line with the root for each empty path, and a missing name for each unsupported
    /// one.
    pub fn with_substitutes(&self) -> Line {
        let mut operands = self.operands.clone();
        for operand in &mut operands {
            if operand.typed.is_empty() {
                operand.word = "./".into();
            } else if operand.is_unsupported() {
                operand.word = "./missing".into();
            }
        }
        Line { operands, ..*self }
    }

    /// Returns true if boltfs reads the operands from standard input.
    pub fn reads_list(&self) -> bool {
        self.form.boltfs.contains("--files-from")
    }
}
