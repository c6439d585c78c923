//! Prints the selected keys and values in an output format.

use std::io::{self, BufWriter, IsTerminal, Write};

use jiff::Timestamp;

use super::args::Output;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::stdout::printed;
use crate::host::text::{plural, visible};
use crate::k8s::columns;
use crate::k8s::display::ShownValue;
use crate::k8s::object::{self, ENCRYPTED, MAGIC};
use crate::k8s::object_key::Roots;
use crate::k8s::schema::Schema;
use crate::value::object::json;
use crate::value::text::{self, is_text};

/// Prints one table for each resource. Returns false if none of the keys has a row.
pub(super) fn print_table(
    pairs: &[KeyValue<'_>],
    roots: &Roots,
    is_one_namespace: bool,
) -> Result<bool> {
    let rows = pairs.iter().map(|kv| (kv.key, kv.value));
    let text = columns::format_tables(rows, roots, is_one_namespace, Timestamp::now());
    let mut out = io::stdout().lock();
    printed(out.write_all(text.as_bytes()).and_then(|()| out.flush()))?;
    let omitted_keys = pairs
        .iter()
        .filter(|kv| roots.split(kv.key).is_none())
        .count() as u64;
    if omitted_keys > 0 {
        say(&format!(
            "{} left out of the table: not Kubernetes objects. To list all keys: -o keys",
            plural::subject(omitted_keys, "key")
        ));
    }
    Ok(!text.is_empty())
}

/// Prints the value of the one key that the user has named.
pub(super) fn print_named(index: &Index, kv: &KeyValue<'_>, output: Output) -> Result<()> {
    if output != Output::Raw
        && let Some(failure) = decryption_failure(index, kv)
    {
        return Err(failure);
    }
    let mut out = BufWriter::new(io::stdout().lock());
    let written = print_one(&mut out, kv, output)?;
    printed(written.and_then(|()| out.flush()))
}

/// Prints values or keys. Returns false if encrypted values were left out.
pub(super) fn print(index: &Index, pairs: &[KeyValue<'_>], output: Output) -> Result<bool> {
    if output == Output::Raw {
        return Err(too_many_keys(pairs.len()));
    }
    let mut out = BufWriter::new(io::stdout().lock());
    let written = print_all(&mut out, pairs, output);
    printed(written.and_then(|()| out.flush()))?;
    // The other formats describe an encrypted value in its place.
    if output == Output::Json
        && let Some(failure) = pairs.iter().find_map(|kv| decryption_failure(index, kv))
    {
        say(&failure);
        return Ok(false);
    }
    Ok(true)
}

fn too_many_keys(count: usize) -> Failure {
    Failure::new(
        format!("-o raw prints one value, but {count} keys match"),
        "Name one key. To list the keys: -o keys",
    )
}

/// Returns the failure for an encrypted value that cannot be decrypted.
fn decryption_failure(index: &Index, kv: &KeyValue<'_>) -> Option<Failure> {
    let e = index.keys().decrypt(kv.key, kv.value).err()?;
    let next = e.advice().unwrap_or_default();
    Some(Failure::new(
        format!("{} is {e}", visible::key(kv.key)),
        format!("{next} To print the ciphertext: -o raw").trim_start(),
    ))
}

/// Prints a value as a mount shows it.
fn print_one(out: &mut dyn Write, kv: &KeyValue<'_>, output: Output) -> Result<io::Result<()>> {
    let shown = match output {
        Output::Raw => kv.value.to_vec(),
        _ => match ShownValue::of(kv.value, output.form()) {
            ShownValue::Object(text) => text,
            ShownValue::AsStored => text::shown(kv.value).into_owned(),
        },
    };
    if !is_text(&shown) && io::stdout().is_terminal() {
        return Err(Failure::new(
            format!("the value is binary ({})", describe_binary(kv.value)),
            "Write it to a file, or look at it with: | xxd | less",
        ));
    }
    Ok(out.write_all(&shown))
}

/// Prints several values, each preceded by its key. JSON output omits the keys, so that `jq` can
/// read it.
fn print_all(out: &mut dyn Write, pairs: &[KeyValue<'_>], output: Output) -> io::Result<()> {
    let mut omitted_values = 0;
    for kv in pairs {
        let key = visible::key(kv.key);
        if output == Output::Keys {
            writeln!(out, "{key}")?;
            continue;
        }
        let (text, is_json) = match ShownValue::of(kv.value, output.form()) {
            ShownValue::Object(text) => (text, true),
            ShownValue::AsStored => {
                let text = std::str::from_utf8(kv.value);
                let is_json = text.is_ok_and(|text| json::read(text).is_ok());
                (text::shown(kv.value).into_owned(), is_json)
            }
        };
        if output == Output::Json && !is_json {
            omitted_values += 1;
            continue;
        }
        if output == Output::Yaml {
            writeln!(out, "---\n# {key}")?;
        }
        if is_text(&text) {
            out.write_all(&text)?;
        } else {
            write!(out, "# {}", describe_binary(kv.value))?;
        }
        if !text.ends_with(b"\n") || !is_text(&text) {
            writeln!(out)?;
        }
    }
    if omitted_values > 0 {
        log::warn!(
            "{} left out: not JSON",
            plural::count(omitted_values, "value")
        );
    }
    Ok(())
}

/// Describes a binary value.
fn describe_binary(value: &[u8]) -> String {
    let len = value.len();
    if let Some(rest) = value.strip_prefix(ENCRYPTED) {
        // k8s:enc:PROVIDER:v1:KEY-NAME:
        let mut parts = rest.split(|&byte| byte == b':').map(visible::key);
        let provider = parts.next().unwrap_or_default();
        let key = parts.nth(1).unwrap_or_default();
        return format!("{len} bytes, encrypted by kube-apiserver ({provider}, key {key})");
    }
    match object::decode(Schema::get(), value) {
        Err(e) if value.starts_with(MAGIC) => format!("{len} bytes, a Kubernetes object: {e}"),
        _ => format!("{len} bytes of binary data"),
    }
}
