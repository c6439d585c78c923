//! The text that is written, in lines, and of a bounded length. Or nothing is written, to find out
//! whether a value can be read, or which part of it holds a byte.

use std::fmt::{Arguments, Write};
use std::ops::Range;

use crate::codec::hex;

/// Most bytes that are written; what comes later is left out.
pub(super) const MOST: usize = 4 << 20;

/// Levels of values in values.
pub(super) const DEEPEST: usize = 16;

/// Writes a value that is inside of another one, and is called so there, at this depth.
pub(super) type Inner = fn(&mut Out, &str, &[u8], usize);

/// What is wanted of a value.
#[derive(Default)]
enum Wanted {
    /// The text.
    #[default]
    Text,
    /// Nothing but to know that it can be read.
    Nothing,
    /// The innermost part that has the byte at this address, or ends before it.
    Part(usize),
}

/// A text or other bytes in a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Part {
    /// The names that lead to it.
    pub path: String,
    /// Where its bytes are in the value.
    pub bytes: Range<usize>,
}

/// One level of the path to what is written.
#[derive(Default)]
struct Step {
    name: String,
    /// The number of items there so far, if it is a list.
    items: usize,
}

/// The text.
#[derive(Default)]
pub(super) struct Out {
    text: String,
    level: usize,
    /// How many lists have an item that begins with the next line.
    dashes: usize,
    wanted: Wanted,
    /// Where it is, if a part is wanted; and that part, with addresses.
    path: Vec<Step>,
    found: Option<Part>,
}

impl Out {
    /// Writes nothing.
    pub fn silent() -> Out {
        Out {
            wanted: Wanted::Nothing,
            ..Out::default()
        }
    }

    /// The innermost part of `value` that has the byte `at`, or ends there. `read` reads the value.
    pub fn part(value: &[u8], at: usize, read: impl FnOnce(&mut Out)) -> Option<Part> {
        let start = value.as_ptr().addr();
        let mut out = Out {
            wanted: Wanted::Part(start.wrapping_add(at)),
            path: vec![Step::default()],
            ..Out::default()
        };
        read(&mut out);
        out.found.map(|part| Part {
            bytes: part.bytes.start.wrapping_sub(start)..part.bytes.end.wrapping_sub(start),
            ..part
        })
    }

    /// To be asked before anything is written of `value`, a part that is called `name` where it is:
    /// whether there is anything to write.
    pub fn goes_into(&mut self, name: &str, value: &[u8]) -> bool {
        let at = match self.wanted {
            Wanted::Text => return true,
            Wanted::Nothing => return false,
            Wanted::Part(at) => at,
        };
        let start = value.as_ptr().addr();
        let bytes = start..start.wrapping_add(value.len());
        let has_it = bytes.start <= at && at <= bytes.end;
        if has_it {
            let mut path = String::new();
            let steps = self.path.iter().map(|step| &*step.name);
            for step in steps.chain([name]).filter(|step| !step.is_empty()) {
                let dot = if path.is_empty() || step.starts_with('[') {
                    ""
                } else {
                    "."
                };
                path.push_str(dot);
                path.push_str(step);
            }
            self.found = Some(Part { path, bytes });
        }
        has_it
    }

    /// Lets `read` go on without a text.
    pub fn silently<T>(&mut self, read: impl FnOnce(&mut Out) -> T) -> T {
        let wanted = match self.wanted {
            Wanted::Text => std::mem::replace(&mut self.wanted, Wanted::Nothing),
            Wanted::Nothing => Wanted::Nothing,
            Wanted::Part(at) => Wanted::Part(at),
        };
        let done = read(self);
        self.wanted = wanted;
        done
    }

    /// Lets `write` write what is at `name`.
    fn at<T>(&mut self, name: String, write: impl FnOnce(&mut Out) -> T) -> T {
        self.path.push(Step { name, items: 0 });
        let written = write(self);
        self.path.pop();
        written
    }

    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Whether there is no more room.
    pub fn is_full(&self) -> bool {
        self.text.len() > MOST
    }

    /// Adds a line.
    pub fn line(&mut self, line: Arguments<'_>) {
        if self.is_full() || !matches!(self.wanted, Wanted::Text) {
            return;
        }
        let dashes = std::mem::take(&mut self.dashes);
        let indent = 2 * self.level.saturating_sub(dashes);
        let _ = writeln!(self.text, "{:indent$}{}{line}", "", "- ".repeat(dashes));
        if self.is_full() {
            self.text.push_str("…\n");
        }
    }

    /// Adds lines that were text before.
    pub fn text(&mut self, text: &[u8]) {
        for line in String::from_utf8_lossy(text).lines() {
            self.line(format_args!("{line}"));
        }
    }

    /// Adds a value that takes one line. In a list it has no name.
    pub fn value(&mut self, name: &str, value: Arguments<'_>) {
        match name {
            "" => self.line(value),
            _ => self.line(format_args!("{name}: {value}")),
        }
    }

    /// Lets `write` add the lines of a value that takes more than one. In a list it has no name.
    pub fn block<T>(&mut self, name: &str, write: impl FnOnce(&mut Out) -> T) -> T {
        if name.is_empty() {
            return write(self);
        }
        if let Wanted::Part(_) = self.wanted {
            return self.at(name.to_owned(), write);
        }
        self.line(format_args!("{name}:"));
        self.inside(write)
    }

    /// Lets `write` add an item of a list.
    pub fn item<T>(&mut self, write: impl FnOnce(&mut Out) -> T) -> T {
        if let (Wanted::Part(_), Some(list)) = (&self.wanted, self.path.last_mut()) {
            let name = format!("[{}]", list.items);
            list.items += 1;
            return self.at(name, write);
        }
        self.dashes += 1;
        self.inside(write)
    }

    /// Lets `write` add lines that are indented further.
    pub fn inside<T>(&mut self, write: impl FnOnce(&mut Out) -> T) -> T {
        self.level += 1;
        let written = write(self);
        self.level -= 1;
        written
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.text.into_bytes()
    }
}

/// Bytes in hex, the first ones if there are many.
pub(super) fn hex(bytes: &[u8]) -> String {
    const SHOWN: usize = 64;
    match bytes.get(..SHOWN) {
        Some(first) if bytes.len() > SHOWN => {
            format!("0x{}… ({} bytes)", hex::encode(first), bytes.len())
        }
        _ => format!("0x{}", hex::encode(bytes)),
    }
}
