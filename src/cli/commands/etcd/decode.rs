//! `etcdctl get KEY | boltfs etcd decode`: decodes values from a running etcd.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde_json::Value;

use crate::cli::commands::args::KeyFileArgs;
use crate::cli::exit::{FAILURE, SUCCESS};
use crate::datadir::key_files::read_keys;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::printed;
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;
use crate::host::text::visible;
use crate::k8s::display::{ObjectForm, ShownValue};
use crate::k8s::encryption::EncryptionKeys;
use crate::k8s::format::cbor;
use crate::k8s::object::MAGIC;
use crate::k8s::object_key::ObjectKey;
use crate::k8s::schema::Schema;
use crate::k8s::verify::verify_encoding;
use crate::store::database::advice::for_path_error;
use crate::value::text;

/// Maximum input size, in bytes.
const MAX_INPUT: u64 = 1 << 30;

/// Decode the output of `etcdctl get`, Kubernetes objects as YAML
///
/// Typical use: etcdctl get KEY | boltfs etcd decode. Accepts etcdctl's default output,
/// --print-value-only and, for several keys, -w json. Exit status: 0 done; 1 a value was not
/// printed because it is encrypted, damaged, or binary while the output is a terminal.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd get db -o raw cm/app -n shop | boltfs etcd decode")]
pub struct DecodeArgs {
    /// The output of etcdctl (default: standard input)
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,

    /// The value's key in etcd, if etcdctl did not print it
    #[arg(long, value_name = "KEY")]
    key: Option<String>,

    /// Print JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    encryption: KeyFileArgs,
}

impl DecodeArgs {
    /// Prints the values. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        let keys = read_keys(&self.encryption.key_files)?;
        let input = read_input(&self)?;
        let key = self.key.as_deref().unwrap_or_default();
        let pairs = parse_pairs(&input, key.as_bytes());
        if pairs.is_empty() {
            return Err(Failure::new(
                "there is no value: etcd has no such key, or etcdctl has failed",
                Note::hint("see the keys").run("etcdctl get --prefix / --keys-only"),
            ));
        }
        let form = if self.json { ObjectForm::Json } else { ObjectForm::Yaml };
        let has_headings = pairs.len() > 1 && form == ObjectForm::Yaml;
        let mut out = io::stdout().lock();
        let mut status = SUCCESS;
        for pair in &pairs {
            match render_value(&keys, pair, form) {
                Ok(text) if out.is_terminal() && !text::is_text(&text) => {
                    let what = format!("{} is binary", pair.name());
                    say(Failure::new(what, "redirect the output, or add: | xxd"));
                    status = FAILURE;
                }
                Ok(mut text) => {
                    if out.is_terminal() {
                        let plain = String::from_utf8_lossy(&text);
                        text = visible::visible(&plain).as_bytes().to_vec();
                    }
                    let heading = if has_headings {
                        format!("---\n# {}\n", visible::key(&pair.key))
                    } else {
                        String::new()
                    };
                    let written = out.write_all(heading.as_bytes());
                    printed(written.and_then(|()| out.write_all(&text)))?;
                }
                Err(failure) => {
                    say(failure.with_all(advice_on_line_ends(&input)));
                    status = FAILURE;
                }
            }
        }
        Ok(status)
    }
}

/// An etcd key and its stored value.
struct Pair {
    /// Empty if unknown.
    key: Vec<u8>,
    value: Vec<u8>,
}

impl Pair {
    /// Returns the key as messages show it.
    fn name(&self) -> String {
        match &self.key[..] {
            b"" => "the value".to_owned(),
            key => visible::key(key),
        }
    }
}

fn read_input(args: &DecodeArgs) -> Result<Vec<u8>> {
    let mut input = Vec::new();
    let read = match &args.file {
        Some(path) => {
            File::open(path).and_then(|file| file.take(MAX_INPUT + 1).read_to_end(&mut input))
        }
        None if io::stdin().is_terminal() => {
            return Err(Failure::new(
                "no input: standard input is a terminal",
                Note::hint("type").run("etcdctl get KEY | boltfs etcd decode"),
            ));
        }
        None => io::stdin().lock().take(MAX_INPUT + 1).read_to_end(&mut input),
    };
    read.map_err(|e| {
        let from = args
            .file
            .as_ref()
            .map_or("standard input".to_owned(), |path| path.maybe_quote().to_string());
        Failure::new(format!("cannot read {from}: {e}"), for_path_error(&e))
    })?;
    if input.len() as u64 > MAX_INPUT {
        return Err(Failure::new(
            format!("the input is larger than {}", size(MAX_INPUT)),
            Note::hint("decode fewer keys at a time, or read a snapshot")
                .run(CommandLine::new("etcd get").placeholder("SNAPSHOT")),
        ));
    }
    Ok(input)
}

/// Parses the output of `etcdctl get` into keys and values.
fn parse_pairs(input: &[u8], key: &[u8]) -> Vec<Pair> {
    if let Some(pairs) = parse_json_pairs(input) {
        return pairs;
    }
    // etcdctl appends a newline to the value.
    let input = input.strip_suffix(b"\n").unwrap_or(input);
    let mut key = key;
    let mut value = input;
    // Without --print-value-only, the first line is the key.
    if key.is_empty()
        && input.starts_with(b"/")
        && let Some(end) = input.iter().position(|&byte| byte == b'\n')
        && let Some((first_line, [_newline, rest @ ..])) = input.split_at_checked(end)
    {
        key = first_line;
        value = rest;
    }
    if value.is_empty() {
        return Vec::new();
    }
    vec![Pair { key: key.to_vec(), value: value.to_vec() }]
}

/// Parses the output of `etcdctl get -w json`: a header, and base64-encoded keys and values.
fn parse_json_pairs(input: &[u8]) -> Option<Vec<Pair>> {
    let answer: Value = serde_json::from_slice(input).ok()?;
    // A stored value may be JSON too: only a response has a header with a revision.
    answer.get("header")?.get("revision")?;
    let kvs = answer.get("kvs").and_then(Value::as_array);
    let decode_field = |kv: &Value, name| {
        let text = kv.get(name).and_then(Value::as_str).unwrap_or_default();
        STANDARD.decode(text).ok()
    };
    let decode_pair =
        |kv| Some(Pair { key: decode_field(kv, "key")?, value: decode_field(kv, "value")? });
    Some(kvs.into_iter().flatten().filter_map(decode_pair).collect())
}

/// Decrypts a value, and formats it as a mount would.
fn render_value(keys: &EncryptionKeys, pair: &Pair, form: ObjectForm) -> Result<Vec<u8>> {
    let decrypted = match &pair.key[..] {
        b"" => keys.decrypt_anywhere(&pair.value),
        key => keys.decrypt(key, &pair.value),
    };
    let text = decrypted
        .map_err(|e| Failure::of(format!("{} is {e}", pair.name())).with_all(e.advice()))?;
    if must_be_object(&pair.key, &text)
        && let Err(why) = verify_encoding(Schema::get(), &text)
    {
        return Err(Failure::new(
            format!("{} is a damaged object: {why}", pair.name()),
            Note::hint("for several keys, or to rule out damage in transit")
                .run("etcdctl get KEY -w json | boltfs etcd decode"),
        ));
    }
    Ok(match ShownValue::of(&text, form) {
        ShownValue::Object(text) => text,
        ShownValue::AsStored => {
            let mut text = text::shown(&text).into_owned();
            if !text.ends_with(b"\n") {
                text.push(b'\n');
            }
            text
        }
    })
}

/// Returns true if `value` starts like a Kubernetes object, or `key` is that of a built-in one.
fn must_be_object(key: &[u8], value: &[u8]) -> bool {
    // `etcdctl get --keys-only` leaves out the values.
    if value.is_empty() {
        return false;
    }
    let prefixes = [MAGIC, cbor::MAGIC, br#"{"apiVersion":"#];
    prefixes.iter().any(|prefix| value.starts_with(prefix))
        || ObjectKey::of(key).is_some_and(|key| key.is_kubernetes() && key.known.is_some())
}

/// Returns the advice for input that has passed through a terminal, which puts a CR before each LF.
fn advice_on_line_ends(input: &[u8]) -> Vec<Note> {
    let count = |end: &[u8]| input.windows(end.len()).filter(|part| *part == end).count();
    let line_feeds = count(b"\n");
    if line_feeds == 0 || count(b"\r\n") < line_feeds {
        return Vec::new();
    }
    vec![
        Note::fact("each LF of the input has become CR LF, as it does in a terminal"),
        Note::hint("run kubectl exec, docker exec or ssh without -t"),
    ]
}
