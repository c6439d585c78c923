//! Turns a [`Message`] into lines, in cargo's form:
//!
//! ```text
//! boltfs: error: db has no config/titel
//! hint: list the bucket: boltfs ls db config
//! ```
//!
//! Only a terminal gets colours and wrapped lines. A command is never wrapped.

use std::fmt;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};

use unicode_width::UnicodeWidthStr;

use super::message::{Level, Message, Note, NoteKind};
use super::{backlog, progress};
use crate::host::text::os_error::plain;
use crate::host::text::visible::visible;

/// The indentation of a detail, and of the continuation of a wrapped line.
const INDENT: &str = "  ";

/// Wrapping a line for a narrower terminal would only hide it.
const MIN_WIDTH: usize = 40;

static IS_VERBOSE: AtomicBool = AtomicBool::new(false);

/// Makes the printer show [`NoteKind::Background`].
pub fn set_verbose(is_verbose: bool) {
    IS_VERBOSE.store(is_verbose, Ordering::Relaxed);
}

/// Prints a message to standard error, with control characters escaped. A closed terminal is
/// ignored.
pub fn say(message: impl Into<Message>) {
    let text = Style::of(&io::stderr()).render(Some("boltfs: "), &message.into());
    write_to_stderr(&text);
}

/// Prints a note that follows the output of a command, and has no outcome of its own.
pub fn say_note(note: &Note) {
    write_to_stderr(&Style::of(&io::stderr()).render_notes([note]));
}

fn write_to_stderr(text: &str) {
    if text.is_empty() {
        return;
    }
    backlog::finish_before_message();
    let _no_progress = progress::erase();
    let _ = io::stderr().write_all(text.as_bytes());
}

/// Returns true if `stream` is a terminal with colours, and `NO_COLOR` is not set.
pub fn has_colours(stream: &impl IsTerminal) -> bool {
    let non_empty_var = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    stream.is_terminal()
        && non_empty_var("NO_COLOR").is_none()
        && non_empty_var("TERM").is_some_and(|term| term != "dumb")
}

/// The form of the lines for one reader.
#[derive(Debug, Clone, Copy)]
pub struct Style {
    has_colours: bool,
    /// The number of columns of a terminal.
    width: Option<usize>,
    shows_background: bool,
}

impl Style {
    /// The style of files, logs and JSON.
    pub const PLAIN: Style = Style { has_colours: false, width: None, shows_background: true };

    /// Returns the style for `stream`.
    pub fn of(stream: &(impl IsTerminal + AsFd)) -> Style {
        let size = rustix::termios::tcgetwinsize(stream).ok();
        Style {
            has_colours: has_colours(stream),
            width: size.map(|size| usize::from(size.ws_col)).filter(|&width| width >= MIN_WIDTH),
            shows_background: IS_VERBOSE.load(Ordering::Relaxed),
        }
    }

    /// Returns the lines of `message`, each with a line feed. Without a `prefix`, the level is left
    /// out too.
    pub fn render(self, prefix: Option<&str>, message: &Message) -> String {
        let label = prefix.and(match message.level {
            Level::Outcome => None,
            Level::Warning => Some("warning"),
            Level::Error => Some("error"),
        });
        let outcome = self.line(prefix.unwrap_or_default(), label, &message.text, None);
        outcome + &self.render_notes(message.ordered_notes())
    }

    /// Returns the lines of `notes`, in the given order.
    pub fn render_notes<'a>(self, notes: impl IntoIterator<Item = &'a Note>) -> String {
        let notes: Vec<_> = notes.into_iter().collect();
        let is_numbered = notes.iter().filter(|note| note.kind == NoteKind::Step).count() > 1;
        let mut lines = String::new();
        let mut step = 0;
        let mut is_hidden = false;
        for note in notes {
            if note.kind != NoteKind::Detail {
                is_hidden = note.kind == NoteKind::Background && !self.shows_background;
            }
            if is_hidden {
                continue;
            }
            let mut text = note.text.clone();
            if note.kind == NoteKind::Step && is_numbered {
                step += 1;
                text.insert_str(0, &format!("{step}. "));
            }
            let prefix = if note.kind == NoteKind::Detail { INDENT } else { "" };
            let command = note.command.clone().map(String::from);
            // A row of a table is not wrapped, so that a command in it can be copied.
            let style = if text.contains("  ") { Style { width: None, ..self } } else { self };
            lines += &style.line(prefix, note.label(), &text, command.as_deref());
        }
        lines
    }

    fn line(self, prefix: &str, label: Option<&str>, text: &str, command: Option<&str>) -> String {
        let label_width = label.map_or(0, |label| label.len() + ": ".len());
        let indent = if prefix == INDENT { INDENT.repeat(2) } else { INDENT.to_owned() };
        let mut text = visible(&plain(text.trim_end())).into_owned();
        if command.is_some() {
            text.push(':');
        }
        let mut column = prefix.len() + label_width;
        let mut line = prefix.to_owned();
        if let Some(label) = label {
            line += &self.paint(label_colour(label), &format!("{label}:"));
            line.push(' ');
        }
        for (index, part) in text.split('\n').enumerate() {
            if index > 0 {
                line.push('\n');
                column = 0;
            }
            for (index, word) in words(part).enumerate() {
                if index > 0 {
                    line += &self.separator(&mut column, word, &indent);
                }
                line += word;
                column += word.width();
            }
        }
        if let Some(command) = command.map(visible) {
            line += &self.separator(&mut column, &command, &indent);
            line += &self.paint(BOLD, &command);
        }
        line + "\n"
    }

    /// Returns the space or the line break before `word`, and advances `column` past it.
    fn separator(self, column: &mut usize, word: &str, indent: &str) -> String {
        let overflows = self.width.is_some_and(|width| *column + 1 + word.width() > width);
        if overflows && *column > indent.len() && !word.is_empty() {
            *column = indent.len();
            return format!("\n{indent}");
        }
        *column += 1;
        " ".to_owned()
    }

    fn paint(self, colour: &str, text: &str) -> String {
        if self.has_colours { format!("\x1b[{colour}m{text}\x1b[0m") } else { text.to_owned() }
    }
}

const BOLD: &str = "1";

/// Returns the SGR parameters of `label`, which are cargo's.
fn label_colour(label: &str) -> &'static str {
    match label {
        "error" => "1;31",
        "warning" => "1;33",
        "note" => "1;32",
        _ => "1;36",
    }
}

/// Splits `line` at its spaces, except in a `command` and in a 'quoted path'.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let mut rest = Some(line);
    std::iter::from_fn(move || {
        let text = rest?;
        let word = text.trim_start_matches('(');
        let quote = word.chars().next().filter(|c| ['`', '\''].contains(c));
        let start = text.len() - word.len() + 1;
        let closed = quote.and_then(|quote| Some(start + text.get(start..)?.find(quote)?));
        let from = closed.unwrap_or(0);
        let end = text.get(from..)?.find(' ').map(|space| from + space);
        rest = end.and_then(|end| text.get(end + 1..));
        text.get(..end.unwrap_or(text.len()))
    })
}

/// The lines without the prefix and the level, as for JSON.
impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Style::PLAIN.render(None, self).trim_end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIPE: Style = Style { shows_background: false, ..Style::PLAIN };

    fn restored() -> Message {
        Message::outcome("restored 62 keys to 'my dir', which `boltfs check` finds sound")
            .with(Note::step("stop the other members"))
            .with(Note::background("the revision was raised"))
            .with(Note::detail("by 1000"))
            .with(Note::step("add them").run("etcdctl member add NAME --peer-urls=URL --learner"))
            .with(Note::warning("2 writes are lost"))
            .with(Note::detail("/a"))
    }

    #[test]
    fn losses_precede_the_steps() {
        assert_eq!(
            PIPE.render(Some("boltfs: "), &restored()),
            "boltfs: restored 62 keys to 'my dir', which `boltfs check` finds sound\n\
             warning: 2 writes are lost\n  /a\n\
             hint: 1. stop the other members\n\
             hint: 2. add them: etcdctl member add NAME --peer-urls=URL --learner\n"
        );
        assert!(restored().to_string().contains("\nnote: the revision was raised\n  by 1000\n"));
    }

    #[test]
    fn a_terminal_wraps_everything_but_commands_and_paths() {
        assert_eq!(
            Style { width: Some(32), ..PIPE }.render(Some("boltfs: "), &restored()),
            "boltfs: restored 62 keys to\n  'my dir', which `boltfs check`\n  finds sound\n\
             warning: 2 writes are lost\n  /a\n\
             hint: 1. stop the other members\n\
             hint: 2. add them:\n  etcdctl member add NAME --peer-urls=URL --learner\n"
        );
    }

    #[test]
    fn only_the_printer_sends_escape_sequences() {
        let message = Message::error("no key \x1b[2J").with(Note::step("list").run("ls \x1b"));
        assert_eq!(
            Style { has_colours: true, ..PIPE }.render(Some("boltfs: "), &message),
            "boltfs: \x1b[1;31merror:\x1b[0m no key ^[[2J\n\
             \x1b[1;36mhint:\x1b[0m list: \x1b[1mls ^[\x1b[0m\n"
        );
    }

    #[test]
    fn a_line_for_a_pipe_keeps_its_spaces() {
        for text in ["a  b", "  a 'b  c' `d", "it's ('x y') '", "'", "a\n  b\n\nc", "é `ü"] {
            assert_eq!(Message::outcome(text).to_string(), text);
        }
    }
}
