//! Formats one change for `boltfs etcd log`: as a line, as a diff, or as JSON.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::etcd::mvcc::history::authorship::Authorship;
use crate::etcd::mvcc::history::rebuilt::{UNORDERED_SUB, is_guess};
use crate::etcd::mvcc::record::{KeyValue, RecordKey};
use crate::host::text::visible::{self, line, visible};
use crate::k8s::apply_form;
use crate::k8s::display::{ObjectForm, write};
use crate::k8s::encryption::{DecryptError, EncryptionKeys};
use crate::ops::diff::compare;
use crate::value::text;

/// One listed change.
pub struct ListedChange<'a> {
    /// The revision and the tombstone mark.
    pub record: RecordKey,
    /// The key and the value.
    pub kv: KeyValue<'a>,
    pub author: Authorship,
    /// The raft index, for a request that could not be replayed.
    pub wal_index: Option<u64>,
    /// The `range_end` of such a request, if it deletes a range; otherwise empty.
    pub range_end: &'a [u8],
}

impl ListedChange<'_> {
    fn verb(&self) -> &'static str {
        if self.record.is_tombstone {
            "delete"
        } else {
            "put"
        }
    }

    /// Returns the change as one line of text.
    pub fn as_line(&self) -> String {
        let revision = match self.record.revision {
            revision if is_guess(revision) => format!("~{}", revision.main),
            revision if revision.sub >= UNORDERED_SUB => revision.main.to_string(),
            revision => revision.to_string(),
        };
        let verb = self.verb();
        let size = self.kv.value.len();
        let key = visible::key(self.kv.key);
        let mut text = format!("{revision:>10}  {verb:6} {size:>8}  {key}");
        if !self.range_end.is_empty() {
            text.push_str(&format!(" up to {}", visible::key(self.range_end)));
        }
        let (after, doubt) = if self.author.is_exact {
            ("", "")
        } else {
            ("after ", "?")
        };
        if let Some(time) = self.author.time {
            text.push_str(&format!("  {after}{time}"));
        }
        if let Some(manager) = &self.author.manager {
            text.push_str(&format!("  {}{doubt}", line(manager)));
        }
        if let Some(index) = self.wal_index {
            text.push_str(&format!("  (WAL entry {index}, not applied)"));
        }
        text
    }

    /// Returns the change as a JSON object. `with_value` adds the stored bytes, in base64.
    pub fn as_json(&self, with_value: bool) -> serde_json::Value {
        let ListedChange { record, author, .. } = self;
        let is_approximate = record.is_tombstone || (author.time.is_some() && !author.is_exact);
        let mut object = json!({
            "revision": record.revision.main,
            "revisionIsCertain": !is_guess(record.revision),
            "type": self.verb(),
            "key": String::from_utf8_lossy(self.kv.key),
            "bytes": self.kv.value.len(),
            "time": author.time.map(|time| time.to_string()),
            "timeIsAbout": is_approximate,
            "manager": author.manager,
            "managerIsCertain": author.manager.is_some() && author.is_exact,
        });
        if let Some(index) = self.wal_index {
            object["unappliedEntry"] = index.into();
        }
        if !self.range_end.is_empty() {
            object["rangeEnd"] = String::from_utf8_lossy(self.range_end).into();
        }
        if with_value && !record.is_tombstone {
            object["value"] = STANDARD.encode(self.kv.value).into();
        }
        object
    }

    /// Prints the diff from `before`, which is `None` if the previous value is unknown. Ciphertext
    /// that `keys` cannot decrypt is described in one line.
    pub fn print_patch(
        &self,
        out: &mut dyn Write,
        before: Option<&[u8]>,
        keys: &EncryptionKeys,
    ) -> io::Result<()> {
        let render = |value: &[u8]| {
            let value = keys.decrypt(self.kv.key, value)?;
            let text = match apply_form::read(&value) {
                Some(object) => write(&object, ObjectForm::Yaml),
                None => text::shown(&value).into_owned(),
            };
            Ok(String::from_utf8_lossy(&text).into_owned())
        };
        let new = match render(self.kv.value) {
            Ok(new) => new,
            Err(e) => return writeln!(out, "(the value is {})\n", describe(&e)),
        };
        let old = match before.map(render) {
            Some(Ok(old)) => old,
            Some(Err(e)) => {
                writeln!(out, "(the previous value is {})", describe(&e))?;
                String::new()
            }
            None => {
                writeln!(out, "(the previous value is unknown)")?;
                String::new()
            }
        };
        let old: Vec<&str> = old.split_terminator('\n').collect();
        let new: Vec<&str> = new.split_terminator('\n').collect();
        let diff = compare(&old, &new);
        let text = diff.unified_diff().context_radius(3).to_string();
        writeln!(out, "{}", visible(&text))
    }
}

/// Describes a value that cannot be decrypted.
fn describe(e: &DecryptError) -> String {
    let option = match e {
        DecryptError::NoKey { given, .. } if given.is_empty() => "; add --encryption-config FILE",
        _ => "",
    };
    format!("{}{option}", line(&e.to_string()))
}
