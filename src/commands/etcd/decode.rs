//! `etcdctl get KEY | boltfs etcd decode`: what a living etcd holds, as text.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use os_display::Quotable;
use serde_json::Value;

use crate::commands::args::KeyFileArgs;
use crate::datadir::key_files::read_keys;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::stdout::printed;
use crate::k8s::display::{Form, Shown};
use crate::k8s::encryption::{DecryptError, EncryptionKeys};
use crate::view::{text, visible};

/// Longest input, in bytes.
const LONGEST: u64 = 1 << 30;

/// Print what `etcdctl get` has read, Kubernetes objects as YAML
///
/// As in: etcdctl get KEY | boltfs etcd decode. It takes what etcdctl prints: with
/// --print-value-only, without it, and for many keys with -w json. Exit status: 0 done; 1 a value
/// was not printed, as it is encrypted, damaged, or binary and meant for a terminal.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd get db -o raw cm/app -n shop | boltfs etcd decode")]
pub struct DecodeArgs {
    /// What etcdctl has printed (default: standard input)
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,

    /// The key that the value has in etcd, where etcdctl did not print it
    #[arg(long, value_name = "KEY")]
    key: Option<String>,

    /// Print JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    opening: KeyFileArgs,
}

impl DecodeArgs {
    /// Prints the values. Returns the exit status.
    ///
    /// # Errors
    /// Why a value cannot be printed.
    pub fn run(self) -> Result<u8> {
        let keys = read_keys(&self.opening.key_files)?;
        let input = read(&self)?;
        let given = self.key.as_deref().unwrap_or_default();
        let pairs = pairs(&input, given.as_bytes());
        if pairs.is_empty() {
            return Err(Failure::new(
                "there is no value: etcd has no such key, or etcdctl has failed",
                "See the keys: etcdctl get --prefix / --keys-only",
            ));
        }
        let form = match self.json {
            true => Form::Json,
            false => Form::Yaml,
        };
        let (many, mut out, mut status) = (pairs.len() > 1, io::stdout().lock(), 0);
        for pair in &pairs {
            match shown(&keys, pair, form) {
                Ok(text) if out.is_terminal() && !text::is_text(&text) => {
                    let what = format!("{} is binary", pair.name());
                    say(&Failure::new(what, "Redirect the output, or add: | xxd"));
                    status = 1;
                }
                Ok(mut text) => {
                    if out.is_terminal() {
                        let plain = String::from_utf8_lossy(&text);
                        text = visible::visible(&plain).as_bytes().to_vec();
                    }
                    let head = format!("---\n# {}\n", visible::key(&pair.key));
                    let head = if many && form == Form::Yaml {
                        &*head
                    } else {
                        ""
                    };
                    let written = io::Write::write_all(&mut out, head.as_bytes());
                    printed(written.and_then(|()| io::Write::write_all(&mut out, &text)))?;
                }
                Err(closed) => {
                    let what = format!("{} is {closed}", pair.name());
                    say(&Failure::new(what, closed.advice().unwrap_or_default()));
                    status = 1;
                }
            }
        }
        Ok(status)
    }
}

/// A key and its value, as etcd has them.
struct Pair {
    /// Empty if it is not known.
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

fn read(request: &DecodeArgs) -> Result<Vec<u8>> {
    let mut input = Vec::new();
    let read = match &request.file {
        Some(path) => File::open(path).and_then(|file| file.take(LONGEST).read_to_end(&mut input)),
        None if io::stdin().is_terminal() => {
            return Err(Failure::new(
                "nothing is piped to it",
                "Type: etcdctl get KEY | boltfs etcd decode",
            ));
        }
        None => io::stdin().lock().take(LONGEST).read_to_end(&mut input),
    };
    read.map_err(|e| {
        let from = request.file.as_ref();
        let from = from.map_or("standard input".to_owned(), |path| {
            path.maybe_quote().to_string()
        });
        Failure::new(format!("cannot read {from}: {e}"), "Check the path.")
    })?;
    Ok(input)
}

/// The keys and values in what etcdctl has printed.
fn pairs(input: &[u8], key: &[u8]) -> Vec<Pair> {
    if let Some(pairs) = from_json(input) {
        return pairs;
    }
    // It ends each line, that of a value too.
    let input = input.strip_suffix(b"\n").unwrap_or(input);
    let end = input.iter().position(|&byte| byte == b'\n');
    let first = end.and_then(|end| input.split_at_checked(end));
    let (key, value) = match first {
        Some((first, [_, value @ ..])) if key.is_empty() && first.starts_with(b"/") => {
            (first, value)
        }
        _ => (key, input),
    };
    if value.is_empty() {
        return Vec::new();
    }
    vec![Pair {
        key: key.to_vec(),
        value: value.to_vec(),
    }]
}

/// What `etcdctl get -w json` prints: a header, and keys and values as base64.
fn from_json(input: &[u8]) -> Option<Vec<Pair>> {
    let answer: Value = serde_json::from_slice(input).ok()?;
    answer.get("header")?.get("revision")?;
    let kvs = answer.get("kvs").and_then(Value::as_array);
    let bytes = |kv: &Value, name| {
        let text = kv.get(name).and_then(Value::as_str).unwrap_or_default();
        STANDARD.decode(text).ok()
    };
    let pair = |kv| {
        Some(Pair {
            key: bytes(kv, "key")?,
            value: bytes(kv, "value")?,
        })
    };
    Some(kvs.into_iter().flatten().filter_map(pair).collect())
}

/// A value as a mount shows it.
fn shown(
    keys: &EncryptionKeys,
    pair: &Pair,
    form: Form,
) -> std::result::Result<Vec<u8>, DecryptError> {
    let text = match &pair.key[..] {
        b"" => keys.decrypt_anywhere(&pair.value)?,
        key => keys.decrypt(key, &pair.value)?,
    };
    Ok(match Shown::of(&text, form) {
        Shown::Object(text) => text,
        Shown::AsStored => {
            let mut text = text::shown(&text, false).into_owned();
            if !text.ends_with(b"\n") {
                text.push(b'\n');
            }
            text
        }
    })
}
