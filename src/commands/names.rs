//! `boltfs name` and `boltfs key`: from keys to file names, and back.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Read, Write};
use std::os::unix::ffi::OsStringExt;

use clap::Args;

use crate::codec::hex;
use crate::commands::exit::SUCCESS;
use crate::decoded::decoded_key;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::stdout::printed;
use crate::view::name::{Decoded, decode, encode};
use crate::view::plural::count;
use crate::view::text::is_text;
use crate::view::visible::{self, line};

/// How keys are typed and printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// As they are.
    Bytes,
    /// As hex digits.
    Hex,
    /// As a number, of which bbolt's programs store the eight bytes, the highest first.
    Number,
}

impl Form {
    fn read(self, typed: &[u8]) -> Result<Vec<u8>> {
        let text = String::from_utf8_lossy(typed);
        let wrong = |what: &str, next: &str| {
            Failure::new(format!("{} is no {what}", line(&text)), next.to_owned())
        };
        match self {
            Form::Bytes => Ok(typed.to_vec()),
            Form::Hex => {
                let digits = text.strip_prefix("0x").unwrap_or(&text);
                hex::decode(digits.to_ascii_lowercase())
                    .ok_or_else(|| wrong("key in hex", "Give pairs of digits, such as 0a1b."))
            }
            Form::Number => {
                let number: Result<u64, _> = text.parse();
                let number =
                    number.map_err(|_| wrong("number", "Give a whole one, such as 14."))?;
                Ok(number.to_be_bytes().to_vec())
            }
        }
    }

    fn shown(self, key: Vec<u8>) -> Result<Vec<u8>> {
        match self {
            Form::Bytes => Ok(key),
            Form::Hex => Ok(hex::encode(&key).into_bytes()),
            Form::Number => match <[u8; 8]>::try_from(&key[..]) {
                Ok(bytes) => Ok(u64::from_be_bytes(bytes).to_string().into_bytes()),
                Err(_) => Err(Failure::new(
                    format!(
                        "the key has {}, and a number has 8",
                        count(key.len() as u64, "byte")
                    ),
                    "Leave --int out.",
                )),
            },
        }
    }
}

// Doc comments of this type would become the help of the commands.
#[derive(Debug, Args)]
pub struct FormArgs {
    /// A key is a number of eight bytes, as bbolt's NextSequence gives them
    #[arg(long)]
    int: bool,

    /// A key is given in hex
    #[arg(long, conflicts_with = "int")]
    hex: bool,
}

impl FormArgs {
    fn form(&self) -> Form {
        match (self.int, self.hex) {
            (true, _) => Form::Number,
            (_, true) => Form::Hex,
            _ => Form::Bytes,
        }
    }
}

/// What is typed; if that is nothing, the lines of standard input.
fn given(words: &[OsString]) -> Result<Vec<Vec<u8>>> {
    if !words.is_empty() {
        return Ok(words.iter().map(|word| word.clone().into_vec()).collect());
    }
    let mut input = Vec::new();
    let read = io::stdin().lock().read_to_end(&mut input);
    read.map_err(|e| {
        let what = format!("cannot read standard input: {e}");
        Failure::new(what, "Name them on the command line.")
    })?;
    let input = input.strip_suffix(b"\n").unwrap_or(&input);
    Ok(input
        .split(|&byte| byte == b'\n')
        .map(<[u8]>::to_vec)
        .collect())
}

fn print_lines(lines: &[Vec<u8>]) -> Result<()> {
    let mut out = io::stdout().lock();
    let mut written = lines.iter().try_for_each(|line| {
        out.write_all(line)?;
        out.write_all(b"\n")
    });
    written = written.and_then(|()| out.flush());
    printed(written)
}

/// Print the file name that a key has in a mount
///
/// Exit status: 0 done; 1 one of them is no key.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs name a/b")]
pub struct NameArgs {
    /// Keys (default: the lines of standard input)
    #[arg(value_name = "KEY", allow_negative_numbers = true)]
    keys: Vec<OsString>,

    #[command(flatten)]
    form: FormArgs,
}

impl NameArgs {
    /// Prints the file name of each key, a line for each.
    ///
    /// # Errors
    /// One of them is no key of this form.
    pub fn run(self) -> Result<u8> {
        let names = given(&self.keys)?.into_iter().map(|typed| {
            let key = self.form.form().read(&typed)?;
            match key.is_empty() {
                true => Err(Failure::new("a key has at least one byte", "Give a key.")),
                false => Ok(encode(&key, false)),
            }
        });
        print_lines(&names.collect::<Result<Vec<_>>>()?)?;
        Ok(SUCCESS)
    }
}

/// Print the key that a file name stands for
///
/// Exit status: 0 done; 1 one of them is the name of no key.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs key a%2Fb")]
pub struct KeyArgs {
    /// File names (default: the lines of standard input)
    #[arg(value_name = "NAME")]
    names: Vec<OsString>,

    #[command(flatten)]
    form: FormArgs,

    /// Print each name with what its binary key can be: a number, a time, a UUID
    #[arg(long, conflicts_with_all = ["int", "hex"])]
    decoded: bool,
}

impl KeyArgs {
    /// Returns the line to print for `key`, which has the file name `name`.
    fn shown(&self, name: &str, key: Vec<u8>) -> Result<Vec<u8>> {
        if self.decoded {
            let reading = decoded_key(&key).map(|reading| format!("\t{reading}"));
            return Ok(format!("{name}{}", reading.unwrap_or_default()).into_bytes());
        }
        let shown = self.form.form().shown(key)?;
        if !io::stdout().is_terminal() {
            return Ok(shown);
        }
        match str::from_utf8(&shown) {
            Ok(text) if is_text(&shown) => Ok(visible::visible(text).as_bytes().to_vec()),
            _ => Err(Failure::new(
                format!("the key of {name} is binary, and standard output is a terminal"),
                "Add --int, --hex or --decoded, or redirect the output.",
            )),
        }
    }

    /// Prints the key that each file name stands for, a line for each.
    ///
    /// # Errors
    /// One of them is the name of no key, or does not have all of it.
    pub fn run(self) -> Result<u8> {
        let keys = given(&self.names)?.into_iter().map(|name| {
            let shown = visible::key(&name);
            match decode(&name, false) {
                Ok(Decoded::Key(key)) => self.shown(&shown, key),
                Ok(Decoded::Hashed { .. }) if self.decoded => Ok(name),
                Ok(Decoded::Hashed { .. }) => Err(Failure::new(
                    format!("{shown} does not have all of its key, which is too long"),
                    "In a mount: getfattr -n user.bbolt.key FILE",
                )),
                Err(e) => Err(Failure::new(
                    format!("{shown}: {e}"),
                    "See the name of a key: boltfs name KEY",
                )),
            }
        });
        print_lines(&keys.collect::<Result<Vec<_>>>()?)?;
        Ok(SUCCESS)
    }
}
