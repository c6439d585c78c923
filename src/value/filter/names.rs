//! Rule 2, "a name must exist": the member names that a filter spells out.
//!
//! In jq, a misspelt member is null, so `.stauts != "done"` selects every record. A member that some
//! records omit is ordinary, so only a name that no object has had counts as a mistake.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use jaq_json::{Map, Val};
use jaq_std::ValT as _;

/// A name in a filter. All threads record their lookups here.
pub struct Name {
    pub text: &'static str,
    /// An object had this member, or the filter assigns it.
    is_known: AtomicBool,
    first_miss: OnceLock<UnknownName>,
}

/// A name that a filter has looked up in objects, and that none of them had.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnknownName {
    /// The name.
    pub name: &'static str,
    /// The path of a record that lacks it.
    pub path: String,
    /// A member of that record with a similar name.
    pub similar: Option<String>,
}

impl Name {
    pub fn new(text: &'static str) -> Name {
        Name { text, is_known: AtomicBool::new(false), first_miss: OnceLock::new() }
    }

    /// Returns the name as a value.
    pub fn value(&self) -> Val {
        Val::utf8_str(self.text)
    }

    pub fn is_known(&self) -> bool {
        self.is_known.load(Ordering::Relaxed)
    }

    pub fn mark_as_known(&self) {
        // Once the flag is set, the threads only read its cache line.
        if !self.is_known() {
            self.is_known.store(true, Ordering::Relaxed);
        }
    }

    /// Returns the first lookup in an object that lacked the member.
    pub fn first_miss(&self) -> Option<&UnknownName> {
        self.first_miss.get()
    }

    /// Returns this member of `object`, and records the outcome. `path` returns that of the record.
    pub fn look_up<'o>(&self, object: &'o Map, path: &dyn Fn() -> String) -> Option<&'o Val> {
        let member = object.get(&self.value());
        if member.is_some() {
            self.mark_as_known();
        } else {
            self.first_miss.get_or_init(|| UnknownName {
                name: self.text,
                path: path(),
                similar: self.most_similar(object),
            });
        }
        member
    }

    /// Returns the name in `object` that differs from this one only in case, or by a typo.
    fn most_similar(&self, object: &Map) -> Option<String> {
        let own = self.text.to_lowercase();
        let max_distance = (own.len() / 3).min(2);
        let names = object.keys().filter_map(|name| str::from_utf8(name.as_bytes()?).ok());
        names
            .filter(|name| name.len().abs_diff(own.len()) <= max_distance)
            .map(|name| (strsim::osa_distance(&own, &name.to_lowercase()), name))
            .min()
            .filter(|&(distance, _)| distance <= max_distance)
            .map(|(_, name)| name.to_owned())
    }
}

/// Returns the filter for the member `name`, such as `.id` or `."2"`.
pub fn member_path(name: &str) -> String {
    if is_identifier(name) {
        format!(".{name}")
    } else {
        format!(".{}", serde_json::Value::from(name))
    }
}

/// Returns true if `name` needs no quotes after a dot.
pub fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}
