//! The arguments of `boltfs etcd get`.

use std::ffi::{OsStr, OsString};

use clap::builder::{EnumValueParser, PossibleValue, TypedValueParser};
use clap::{Arg, Args, Command, ValueEnum};

use crate::cli::commands::args::KeyFileArgs;
use crate::cli::commands::etcd::database_args::DatabaseArgs;
use crate::k8s::display::ObjectForm;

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
        EnumValueParser::new()
            .parse_ref(command, arg, value)
            .map(Format::Own)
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
/// cluster as manifests for `kubectl apply --server-side -f -`. Fields set by the server are
/// removed. Objects that the cluster recreates, and Jobs and Pods that have finished, are omitted
/// and listed.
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
    #[arg(
        short = 'A',
        long,
        conflicts_with = "namespace",
        hide_short_help = true
    )]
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
