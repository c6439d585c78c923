//! The arguments of `boltfs etcd get`.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use clap::builder::{EnumValueParser, PossibleValue, TypedValueParser};
use clap::{Arg, Args, Command, ValueEnum};

use crate::bolt::Snapshot;
use crate::cli::commands::args::KeyFileArgs;
use crate::cli::commands::etcd::database_args::DatabaseArgs;
use crate::etcd::cluster::layout::all_roots;
use crate::etcd::cluster::selector::{ResourceSelector, is_key, join_kind_and_names};
use crate::etcd::mvcc::index::Index;
use crate::host::command_line::CommandLine;
use crate::host::failure::Failure;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::k8s::display::ObjectForm;
use crate::k8s::object_key::Roots;
use crate::k8s::resources::{ROOTS, full_name};

/// The output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Output {
    /// Kubernetes objects as YAML
    #[default]
    Yaml,
    /// Kubernetes objects as JSON
    Json,
    /// One value, byte for byte
    Raw,
    /// Keys only
    Keys,
    /// Kubernetes objects as a table, like kubectl get
    Table,
}

impl Output {
    /// Returns true if the format lists keys, without their values.
    pub fn is_listing(self) -> bool {
        matches!(self, Output::Keys | Output::Table)
    }

    /// Returns the syntax in which objects are printed.
    pub(super) fn form(self) -> ObjectForm {
        match self {
            Output::Json => ObjectForm::Json,
            Output::Yaml | Output::Raw | Output::Keys | Output::Table => ObjectForm::Yaml,
        }
    }
}

/// The value of `-o`.
#[derive(Debug, Clone)]
pub(super) enum Format {
    /// A format that boltfs prints.
    Own(Output),
    /// A format that only kubectl prints, such as `wide` or `jsonpath={.kind}`.
    Kubectl(String),
}

/// kubectl's own output formats, without the `=` and the template that most of them take.
const KUBECTL_FORMATS: [&str; 11] = [
    "custom-columns",
    "custom-columns-file",
    "go-template",
    "go-template-file",
    "jsonpath",
    "jsonpath-as-json",
    "jsonpath-file",
    "kyaml",
    "name",
    "template",
    "wide",
];

/// The parser of [`Format`]. The help and the completions list only boltfs' own formats.
#[derive(Clone)]
struct FormatParser;

impl TypedValueParser for FormatParser {
    type Value = Format;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Format, clap::Error> {
        let text = value.to_str().unwrap_or_default();
        if KUBECTL_FORMATS.contains(&text.split('=').next().unwrap_or(text)) {
            return Ok(Format::Kubectl(text.to_owned()));
        }
        EnumValueParser::new().parse_ref(command, arg, value).map(Format::Own)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let own = Output::value_variants().iter();
        Some(Box::new(own.filter_map(Output::to_possible_value)))
    }
}

/// Print etcd's keys, Kubernetes objects as YAML
///
/// A KEY that does not exist selects all keys below it, like a directory. Objects can also be named
/// as in kubectl: pods, deploy/web, nodes, -n shop secrets. For `all`, `describe`, -l, -o wide and
/// -o jsonpath, boltfs prints the `boltfs etcd shell` command that runs kubectl on the database.
///
/// With --namespace and no kind, or with --apply, prints the objects of a namespace or of the whole
/// cluster as manifests for `kubectl apply --server-side --field-manager=boltfs -f -`. Fields set
/// by the server are removed; a cluster IP or node that a client chose is kept. Objects that the
/// cluster recreates, and Jobs and Pods that have finished, are omitted and listed.
///
/// Exit status: 0 everything was found; 1 a key was not found, damage may hide keys, or an object
/// cannot be applied as it is; 2 the database cannot be read, or the request needs kubectl.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd get db /registry/configmaps/shop/app")]
pub struct GetArgs {
    #[command(flatten)]
    pub(super) file: DatabaseArgs,

    /// Keys, directories of keys, or kubectl-style names (default: all)
    #[arg(value_name = "KEY")]
    pub(super) keys: Vec<OsString>,

    /// All keys that start with KEY
    #[arg(long, requires = "keys")]
    pub(super) prefix: bool,

    /// Select a namespace; without a kind, print its objects as manifests
    #[arg(short, long, value_name = "NAME")]
    pub(super) namespace: Option<String>,

    /// Select all namespaces (the default)
    #[arg(short = 'A', long, conflicts_with = "namespace", hide_short_help = true)]
    pub(super) all_namespaces: bool,

    /// Print objects as manifests, for kubectl apply
    #[arg(long)]
    pub(super) apply: bool,

    /// Include objects that the cluster recreates, and finished Jobs and Pods
    #[arg(long)]
    pub(super) all: bool,

    /// Output format (default: yaml)
    #[arg(short, long, value_name = "FORM", value_parser = FormatParser)]
    pub(super) output: Option<Format>,

    /// Print the command that selects by label, with kubectl
    #[arg(short = 'l', long, value_name = "LABELS", hide_short_help = true)]
    pub(super) selector: Option<String>,

    /// Print the command that selects by field, with kubectl
    #[arg(long, value_name = "FIELDS", hide_short_help = true)]
    pub(super) field_selector: Option<String>,

    #[command(flatten)]
    pub(super) encryption: KeyFileArgs,

    /// Read at this revision
    #[arg(long, value_name = "REV", value_parser = clap::value_parser!(i64).range(1..))]
    pub(super) revision: Option<i64>,
}

// Translates a request that only kubectl can answer to a `boltfs etcd shell` command line.

/// Returns the message with the command to run instead, if the request needs kubectl.
pub(super) fn kubectl_referral(
    get: &GetArgs,
    snapshot: &Snapshot,
    index: &Index,
) -> Option<Failure> {
    let first_word = first_kubectl_word(get, snapshot, index).unwrap_or_default();
    let is_describe = first_word == "describe";
    let feature = if is_describe {
        "describe".to_owned()
    } else if first_word.split(',').any(|kind| kind == "all") {
        "the category all".to_owned()
    } else if let Some(Format::Kubectl(format)) = &get.output {
        format!("-o {}", format.split('=').next()?)
    } else if get.selector.is_some() {
        "-l".to_owned()
    } else if get.field_selector.is_some() {
        "--field-selector".to_owned()
    } else {
        return None;
    };

    let words = if is_describe { get.keys.get(1..)? } else { &get.keys };
    let format = if is_describe { None } else { kubectl_format(get) };
    let verb = if is_describe { "describe" } else { "get" };
    let mut line = format!("{} -- kubectl {verb}", shell_command(get));
    let mut arguments = object_arguments(get, words, snapshot, index);
    let options = [
        ("-l", get.selector.as_deref()),
        ("--field-selector", get.field_selector.as_deref()),
        ("-o", format),
    ];
    for (option, value) in options {
        if let Some(value) = value {
            arguments.extend([option, value].map(OsString::from));
        }
    }
    for argument in arguments {
        line.push_str(&format!(" {}", argument.maybe_quote()));
    }
    Some(Failure::new(
        format!("{feature} needs kubectl"),
        Note::hint("kubectl can read this database too").run(line),
    ))
}

/// Returns the first operand if it can be a verb or a kind of kubectl: it is not an etcd key, and
/// the database holds a Kubernetes cluster.
fn first_kubectl_word<'a>(get: &'a GetArgs, snapshot: &Snapshot, index: &Index) -> Option<&'a str> {
    let first = get.keys.first()?;
    let bytes = first.as_bytes();
    if get.prefix || bytes.starts_with(b"/") || is_key(snapshot, index, bytes) {
        return None;
    }
    let has_keys = |root: &&str| !index.range(snapshot, root.as_bytes()).is_empty();
    let has_cluster = ROOTS.iter().any(has_keys) || !all_roots(snapshot, index).all().is_empty();
    if has_cluster { first.to_str() } else { None }
}

/// Returns the `etcd shell` command that serves the same data.
fn shell_command(get: &GetArgs) -> CommandLine {
    let mut command = get.file.command("etcd shell");
    if let Some(revision) = get.revision {
        command = command.option("--revision", revision);
    }
    let wait = get.file.target.lock.wait;
    if wait.is_zero() { command } else { command.option("--wait", wait.as_secs()) }
}

/// Returns kubectl's equivalent of `-o`; `None` for its default table.
fn kubectl_format(get: &GetArgs) -> Option<&str> {
    match get.output.as_ref()? {
        Format::Kubectl(format) => Some(format),
        Format::Own(Output::Yaml | Output::Raw) => Some("yaml"),
        Format::Own(Output::Json) => Some("json"),
        Format::Own(Output::Keys) => Some("name"),
        Format::Own(Output::Table) => None,
    }
}

/// Returns kubectl's arguments for the selected objects and their namespace. Without `-n`, boltfs
/// reads all namespaces, but kubectl only `default`; and kubectl does not accept a name with `-A`.
fn object_arguments(
    get: &GetArgs,
    words: &[OsString],
    snapshot: &Snapshot,
    index: &Index,
) -> Vec<OsString> {
    let roots = all_roots(snapshot, index);
    let mut namespaces = BTreeSet::new();
    let mut kinds = Vec::new();
    let mut names = Vec::new();
    for word in join_kind_and_names(snapshot, index, words) {
        let word = if word.as_bytes().starts_with(b"/") {
            resource_from_key(word.as_bytes(), &roots, snapshot, index, &mut namespaces)
        } else {
            word.into_owned()
        };
        if word.as_bytes().contains(&b'/') {
            names.push(word);
        } else {
            kinds.push(word);
        }
    }

    if namespaces.is_empty() {
        let positions = names
            .iter()
            .filter_map(|name| ResourceSelector::read(snapshot, index, name.as_bytes(), None))
            .flat_map(|selector| selector.positions(snapshot, index));
        for position in positions {
            if let Some(kv) = index.get(snapshot, position)
                && let Some(key) = roots.object(kv.key)
                && let Some(namespace) = key.namespace
            {
                namespaces.insert(namespace.to_owned());
            }
        }
    }
    let namespace = get.namespace.as_ref().or(namespaces.first());
    let scope = match namespace {
        // The objects are in several namespaces: print a placeholder for the user to fill in.
        Some(_) if get.namespace.is_none() && namespaces.len() > 1 => vec!["-n", "NAMESPACE"],
        Some(namespace) => vec!["-n", namespace],
        None if names.is_empty() => vec!["-A"],
        None => Vec::new(),
    };
    let has_keys = words.iter().any(|word| word.as_bytes().starts_with(b"/"));
    if has_keys && !kinds.is_empty() {
        kinds = vec![kinds.join(OsStr::new(","))];
    } else if words.is_empty() {
        kinds = vec!["all".into()];
    }
    let scope = scope.into_iter().map(OsString::from);
    kinds.into_iter().chain(names).chain(scope).collect()
}

/// Translates the key of an object to `RESOURCE/NAME`, and a directory of keys to `RESOURCE`.
/// Adds the namespace in the key to `namespaces`.
fn resource_from_key(
    key: &[u8],
    roots: &Roots,
    snapshot: &Snapshot,
    index: &Index,
    namespaces: &mut BTreeSet<String>,
) -> OsString {
    let directory = [key.strip_suffix(b"/").unwrap_or(key), b"/"].concat();
    let is_directory = !index.range(snapshot, &directory).is_empty();
    let Some(key) = roots.split(if is_directory { &directory } else { key }) else {
        return "all".into();
    };
    if let Some(namespace) = key.namespace {
        namespaces.insert(namespace.to_owned());
    }
    let (plural, group) = key.plural_and_group();
    let resource = full_name(plural, group.unwrap_or_default());
    match key.name {
        "" => resource.into(),
        name => format!("{resource}/{name}").into(),
    }
}
