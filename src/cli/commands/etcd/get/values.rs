//! Prints many keys with their values, which are decoded on all cores.

use std::borrow::Cow;
use std::io::{self, Write};
use std::ops::ControlFlow::{Break, Continue};

use super::args::Output;
use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::host::pipeline::{Batch, with_pipeline};
use crate::host::terminal::logging;
use crate::host::text::{plural, visible};
use crate::k8s::display::ShownValue;
use crate::k8s::object::{self, ENCRYPTED, MAGIC};
use crate::k8s::schema::Schema;
use crate::value::object::json;
use crate::value::text::{self, is_text};

/// The result of rendering a key and its value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rendering {
    Done,
    /// The value is left out of JSON output.
    NotJson,
}

/// Prints the values at `positions` of the index, each preceded by its key. JSON output omits the
/// keys, so that `jq` can read it. Unreadable records are skipped.
pub fn print_all(
    out: &mut dyn Write,
    snapshot: &Snapshot,
    index: &Index,
    positions: &[usize],
    output: Output,
) -> io::Result<()> {
    let map = snapshot.map();
    let losses = map.losses();
    let render_again = |position| {
        let mut text = Vec::new();
        let rendering = render(&index.read(snapshot, position)?, output, &mut text);
        Some((rendering, Cow::Owned(text)))
    };
    let mut omitted_values = 0;
    let mut consume = |batch: &Batch<(usize, KeyValue<'_>), Rendering>| {
        let may_have_zeros = map.has_lost_since(losses);
        for (&(position, _), &rendering, text) in batch.rendered() {
            let verified = if may_have_zeros {
                map.steady(|| render_again(position))
            } else {
                Some((rendering, Cow::Borrowed(text)))
            };
            match verified {
                Some((Rendering::Done, text)) => {
                    out.write_all(&text).map_or_else(Break, Continue)?
                }
                Some((Rendering::NotJson, _)) => omitted_values += 1,
                None => {}
            }
        }
        Continue(())
    };
    let render_item =
        |(_, kv): &(usize, KeyValue<'_>), text: &mut Vec<u8>| render(kv, output, text);
    let flow = with_pipeline(&render_item, |pipeline| {
        for &position in positions {
            if let Some(kv) = index.read(snapshot, position) {
                let bytes = kv.key.len() + if output == Output::Keys { 0 } else { kv.value.len() };
                pipeline.push((position, kv), bytes, &mut consume)?;
            }
        }
        pipeline.flush(&mut consume)
    });
    if let Break(e) = flow {
        return Err(e);
    }
    if omitted_values > 0 {
        logging::warn(format!("{} left out: not JSON", plural::count(omitted_values, "value")));
    }
    Ok(())
}

/// Appends the lines for `kv` to `out`.
fn render(kv: &KeyValue<'_>, output: Output, out: &mut Vec<u8>) -> Rendering {
    let key = visible::key(kv.key);
    if output == Output::Keys {
        out.extend_from_slice(key.as_bytes());
        out.push(b'\n');
        return Rendering::Done;
    }
    let is_json = |value| str::from_utf8(value).is_ok_and(|text| json::read(text).is_ok());
    let text = match ShownValue::of(kv.value, output.form()) {
        ShownValue::Object(text) => Cow::Owned(text),
        ShownValue::AsStored if output == Output::Json && !is_json(kv.value) => {
            return Rendering::NotJson;
        }
        ShownValue::AsStored => text::shown(kv.value),
    };
    if output == Output::Yaml {
        out.extend_from_slice(format!("---\n# {key}\n").as_bytes());
    }
    if is_text(&text) {
        out.extend_from_slice(text.strip_suffix(b"\n").unwrap_or(&text));
    } else {
        out.extend_from_slice(format!("# {}", describe_binary(kv.value)).as_bytes());
    }
    out.push(b'\n');
    Rendering::Done
}

/// Describes a binary value.
pub fn describe_binary(value: &[u8]) -> String {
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
