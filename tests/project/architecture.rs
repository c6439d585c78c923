//! The layout is the architecture: imports run downward from module to module. Neither the files
//! of `src` nor the children of a module import each other in a cycle.
//!
//! The sources are parsed, and each path in them is followed to the file that defines what it
//! names: a re-export leads on to the file behind it. Test modules do not count.

mod entry_points;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;
use syn::visit::{self, Visit};

/// The top-level modules, from the lowest to the highest. So nothing below `k8s` knows Kubernetes
/// or etcd.
const LAYERS: [&str; 14] = [
    "bolt", "host", "guard", "value", "fs", "store", "ops", "mount", "k8s", "etcd", "datadir",
    "open", "etcd_ops", "cli",
];

/// Segments of a path, from the root of the crate.
type Module = Vec<String>;

/// The files or children that each file or child imports from.
type Imports<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// One file of `src`.
struct Source {
    /// The path below `src`.
    file: String,
    /// The targets of the names in scope: imports, and modules that the file declares.
    names: BTreeMap<String, Module>,
    /// The targets of its re-exports.
    exports: BTreeMap<String, Module>,
    /// Every path that the file uses, from the root of the crate.
    paths: BTreeSet<Module>,
}

/// All of `src`, by module.
struct Crate(BTreeMap<Module, Source>);

static SOURCES: LazyLock<Crate> = LazyLock::new(Crate::read);

fn source_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

fn collect_rust_files(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_rust_files(&path, found);
        } else if path.extension().is_some_and(|e| e == "rs") && !is_test_file(&path) {
            found.push(path);
        }
    }
}

/// Returns true if the file has only tests.
fn is_test_file(path: &Path) -> bool {
    path.ends_with("tests.rs") || path.parent().is_some_and(|dir| dir.ends_with("tests"))
}

/// Returns the module of the file at `path`, which is relative to `src`.
fn module_of(path: &Path) -> Module {
    let mut module: Module =
        path.with_extension("").iter().map(|part| part.to_str().unwrap().to_owned()).collect();
    if matches!(module.last().map(String::as_str), Some("lib" | "main")) {
        module.pop();
    }
    module
}

impl Crate {
    fn read() -> Crate {
        let root = source_dir();
        let mut files = Vec::new();
        collect_rust_files(&root, &mut files);
        let sources = files.iter().filter_map(|path| {
            let relative = path.strip_prefix(&root).unwrap();
            if relative == Path::new("main.rs") {
                return None;
            }
            let module = module_of(relative);
            let source = Source::parse(path, relative, &module);
            Some((module, source))
        });
        Crate(sources.collect())
    }

    /// Returns the file that defines the item at `path`, or `None` if `path` is a module.
    fn definition(&self, path: &Module) -> Option<&Source> {
        let mut path = path.clone();
        for _ in 0..16 {
            let module = (0..=path.len()).rev().find(|&n| self.0.contains_key(&path[..n]))?;
            let source = &self.0[&path[..module]];
            let name = path.get(module)?;
            match source.exports.get(name) {
                Some(target) => {
                    let rest = path.split_off(module + 1);
                    path = target.iter().cloned().chain(rest).collect();
                }
                None => return Some(source),
            }
        }
        panic!("re-exports lead in a cycle: {path:?}");
    }

    /// Returns the files that each file imports from.
    fn imports(&self) -> Imports<'_> {
        let imports = self.0.values().map(|source| {
            let named = source.paths.iter().filter_map(|path| self.definition(path));
            let others = named.map(|of| &*of.file).filter(|&file| file != source.file);
            (&*source.file, others.collect())
        });
        imports.collect()
    }
}

impl Source {
    fn parse(path: &Path, relative: &Path, module: &Module) -> Source {
        let text = fs::read_to_string(path).unwrap();
        let syntax = syn::parse_file(&text).unwrap();
        let mut source = Source {
            file: relative.to_str().unwrap().to_owned(),
            names: BTreeMap::new(),
            exports: BTreeMap::new(),
            paths: BTreeSet::new(),
        };
        Declarations { source: &mut source, module }.visit_file(&syntax);
        Paths { source: &mut source, module }.visit_file(&syntax);
        source
    }
}

/// Makes `path` absolute, if it starts with `crate`, `self` or `super`.
fn absolute_path(path: &[String], module: &Module) -> Option<Module> {
    let (first, rest) = path.split_first()?;
    let mut from = match first.as_str() {
        "crate" => Vec::new(),
        "self" => module.clone(),
        "super" => module[..module.len().checked_sub(1)?].to_vec(),
        _ => return None,
    };
    for segment in rest {
        match segment.as_str() {
            "super" => {
                from.pop();
            }
            segment => from.push(segment.to_owned()),
        }
    }
    Some(from)
}

fn is_test(attributes: &[syn::Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        let list = attribute.meta.require_list();
        list.is_ok_and(|list| list.path.is_ident("cfg") && list.tokens.to_string() == "test")
    })
}

/// The first pass, which collects the imports, re-exports and modules of a file.
struct Declarations<'a> {
    source: &'a mut Source,
    module: &'a Module,
}

impl Declarations<'_> {
    fn add_tree(&mut self, tree: &syn::UseTree, prefix: &mut Vec<String>, exported: bool) {
        match tree {
            syn::UseTree::Path(path) => {
                prefix.push(path.ident.to_string());
                self.add_tree(&path.tree, prefix, exported);
                prefix.pop();
            }
            syn::UseTree::Group(group) => {
                for tree in &group.items {
                    self.add_tree(tree, prefix, exported);
                }
            }
            syn::UseTree::Name(name) => {
                let name = name.ident.to_string();
                self.add_name(name.clone(), name, prefix, exported);
            }
            syn::UseTree::Rename(rename) => {
                let name = rename.ident.to_string();
                let alias = rename.rename.to_string();
                self.add_name(name, alias, prefix, exported);
            }
            syn::UseTree::Glob(_) => {
                let path = [prefix.as_slice(), &["*".to_owned()]].concat();
                self.source.paths.extend(absolute_path(&path, self.module));
            }
        }
    }

    fn add_name(&mut self, name: String, mut alias: String, prefix: &[String], exported: bool) {
        let mut path = prefix.to_vec();
        if name == "self" {
            alias = prefix.last().cloned().unwrap_or(alias);
        } else {
            path.push(name);
        }
        let first = path.first().cloned().unwrap_or_default();
        let target = absolute_path(&path, self.module).or_else(|| {
            let child = [self.module.as_slice(), &[first]].concat();
            let file = source_dir().join(child.join("/"));
            let is_module = file.with_extension("rs").exists();
            is_module.then(|| [self.module.as_slice(), &path].concat())
        });
        let Some(target) = target else { return };
        if exported {
            self.source.exports.insert(alias.clone(), target.clone());
        } else {
            self.source.paths.insert(target.clone());
        }
        self.source.names.insert(alias, target);
    }
}

impl<'ast> Visit<'ast> for Declarations<'_> {
    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        let exported = !matches!(item.vis, syn::Visibility::Inherited) && !is_test(&item.attrs);
        self.add_tree(&item.tree, &mut Vec::new(), exported);
    }

    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if is_test(&item.attrs) {
            return;
        }
        let name = item.ident.to_string();
        if item.content.is_none() {
            let target = [self.module.as_slice(), std::slice::from_ref(&name)].concat();
            self.source.names.insert(name, target);
        }
        visit::visit_item_mod(self, item);
    }
}

/// The second pass, which collects every path that the file uses.
struct Paths<'a> {
    source: &'a mut Source,
    module: &'a Module,
}

impl Paths<'_> {
    fn add(&mut self, segments: &[String]) {
        let known = segments.first().and_then(|first| self.source.names.get(first));
        let found = absolute_path(segments, self.module)
            .or_else(|| Some(known?.iter().chain(&segments[1..]).cloned().collect()));
        self.source.paths.extend(found);
    }

    /// Adds the paths in printed tokens that have a syntax of their own, such as the command table.
    fn add_tokens(&mut self, tokens: &str) {
        static PATH: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(?-u)\w+( :: \w+)+").unwrap());
        for path in PATH.find_iter(tokens) {
            self.add(&path.as_str().split(" :: ").map(str::to_owned).collect::<Vec<_>>());
        }
    }
}

impl<'ast> Visit<'ast> for Paths<'_> {
    fn visit_path(&mut self, path: &'ast syn::Path) {
        self.add(&path.segments.iter().map(|s| s.ident.to_string()).collect::<Vec<_>>());
        visit::visit_path(self, path);
    }

    fn visit_meta_list(&mut self, attribute: &'ast syn::MetaList) {
        self.add_tokens(&attribute.tokens.to_string());
    }

    fn visit_macro(&mut self, node: &'ast syn::Macro) {
        type List = syn::punctuated::Punctuated<syn::Expr, syn::Token![,]>;
        if let Ok(arguments) = node.parse_body_with(List::parse_terminated) {
            for argument in &arguments {
                self.visit_expr(argument);
            }
        } else {
            self.add_tokens(&node.tokens.to_string());
        }
    }

    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if !is_test(&item.attrs) {
            visit::visit_item_mod(self, item);
        }
    }
}

fn top_module(file: &str) -> &str {
    file.split(['/', '.']).next().unwrap_or(file)
}

fn layer_of(file: &str) -> Option<usize> {
    LAYERS.iter().position(|&module| module == top_module(file))
}

#[test]
fn imports_run_downward() {
    let sources = &*SOURCES;
    let mut upward = Vec::new();
    for (file, imports) in sources.imports() {
        if file == "lib.rs" {
            continue;
        }
        let from = layer_of(file)
            .unwrap_or_else(|| panic!("{file} is in no module of the list: add it to LAYERS"));
        for import in imports {
            let same_module = top_module(import) == top_module(file);
            if !same_module && layer_of(import).is_none_or(|to| to >= from) {
                upward.push(format!("{file} imports from {import}"));
            }
        }
    }
    assert!(upward.is_empty(), "imports that do not run downward:\n{}", upward.join("\n"));
}

#[test]
fn no_files_import_each_other_in_a_cycle() {
    assert_no_cycles(&SOURCES.imports());
}

/// The imports from one child of a module to another that close a cycle, each with its reason.
const MUTUAL_IMPORTS: [(&str, &str, &str); 7] = [
    ("host/mount", "host/file", "a mount point is a path, and a file's lock can belong to a mount"),
    ("host/process", "host/mount", "a daemon is known by its mount, and a mount by its daemon"),
    ("host/terminal", "host/failure", "a failure holds a message, and printing can fail"),
    ("k8s/scalar", "k8s/format", "the encoders take scalars, which follow YAML's rules"),
    ("value/decoded", "value/format", "the ranking of formats runs the parsers of the decoders"),
    ("value/gob", "value/decoded", "gob's one parser keeps the size limit of decoded text"),
    ("value/gob", "value/editable", "gob's one parser keeps the limits and times of editable JSON"),
];

/// Returns the child of a module that has `file`, such as `store/undo` for `store/undo/plan.rs`.
/// The module's own file is in no child: it declares them all, and has the types that they share.
fn child_of(file: &str) -> Option<&str> {
    let (module, below) = file.split_once('/')?;
    Some(&file[..module.len() + 1 + top_module(below).len()])
}

#[test]
fn no_children_of_a_module_import_each_other_in_a_cycle() {
    let mut imports = Imports::new();
    for (file, imported) in SOURCES.imports() {
        let Some(child) = child_of(file) else { continue };
        let others = imported.into_iter().filter_map(child_of).filter(|&other| other != child);
        imports.entry(child).or_default().extend(others);
    }
    for (from, to, reason) in MUTUAL_IMPORTS {
        let closes_cycle = imports[from].contains(to) && reachable(&imports, to).contains(from);
        assert!(closes_cycle, "remove this pair from the list: {from} -> {to} ({reason})");
    }
    for (from, to, _) in MUTUAL_IMPORTS {
        imports.entry(from).or_default().remove(to);
    }
    assert_no_cycles(&imports);
}

/// The files that carry `--force` between a client and a daemon, and decide nothing by it.
const SENDERS_OF_FORCE: [&str; 4] = [
    "mount/control/client.rs",
    "mount/control/protocol.rs",
    "mount/control/server.rs",
    "store/commit/request.rs",
];

/// Counts the places where code holds or reads the flag `--force`.
#[derive(Default)]
struct ForceUses(usize);

impl ForceUses {
    fn count(code: &str) -> usize {
        let mut uses = ForceUses::default();
        uses.visit_file(&syn::parse_file(code).unwrap());
        uses.0
    }
}

impl<'ast> Visit<'ast> for ForceUses {
    fn visit_ident(&mut self, name: &'ast syn::Ident) {
        self.0 += usize::from(name == "force" || name == "sends_force");
    }

    fn visit_macro(&mut self, node: &'ast syn::Macro) {
        type List = syn::punctuated::Punctuated<syn::Expr, syn::Token![,]>;
        for argument in &node.parse_body_with(List::parse_terminated).unwrap_or_default() {
            self.visit_expr(argument);
        }
    }

    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if !is_test(&item.attrs) {
            visit::visit_item_mod(self, item);
        }
    }
}

#[test]
fn only_guard_reads_force_as_consent() {
    for code in [
        "struct Options { force: bool }",
        "fn write(force: bool) {}",
        "fn write() { if !request.force { refuse() } }",
        "fn write() { assert!(consent.sends_force()) }",
    ] {
        assert_eq!(ForceUses::count(code), 1, "{code}");
    }
    assert_eq!(ForceUses::count(r#"fn hint(force_new_cluster: bool) { add("--force") }"#), 0);

    let files = SOURCES.0.values().map(|source| &*source.file);
    let readers: BTreeSet<_> = files
        .filter(|file| !["cli", "guard"].contains(&top_module(file)))
        .filter(|file| {
            let code = fs::read_to_string(source_dir().join(file)).unwrap();
            code.contains("force") && ForceUses::count(&code) > 0
        })
        .collect();
    assert_eq!(
        readers,
        BTreeSet::from(SENDERS_OF_FORCE),
        "take a Consent, and add a rule to guard/rules.rs; or name the option for what it does"
    );
}

/// Returns everything that `from` imports, directly or not.
fn reachable<'a>(imports: &Imports<'a>, from: &str) -> BTreeSet<&'a str> {
    let mut seen = BTreeSet::new();
    let mut next = vec![from];
    while let Some(name) = next.pop() {
        for &import in imports.get(name).into_iter().flatten() {
            if seen.insert(import) {
                next.push(import);
            }
        }
    }
    seen
}

#[track_caller]
fn assert_no_cycles(imports: &Imports<'_>) {
    let reached: Imports<'_> =
        imports.keys().map(|&name| (name, reachable(imports, name))).collect();
    let mut in_cycles = Vec::new();
    for (from, imported) in imports {
        let leads_back = |to: &&&str| reached.get(**to).is_some_and(|names| names.contains(from));
        in_cycles.extend(imported.iter().filter(leads_back).map(|to| format!("{from} -> {to}")));
    }
    assert!(in_cycles.is_empty(), "these imports form cycles:\n{}", in_cycles.join("\n"));
}
