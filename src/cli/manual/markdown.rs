//! Converts Markdown to roff: headings, paragraphs, lists, indented code and tables.

use std::io::{self, Write};

use clap_mangen::roff::{Inline, Roff, bold, italic, roman};

/// Writes `text` as roff.
pub fn write(text: &str, out: &mut dyn Write) -> io::Result<()> {
    let mut roff = Roff::new();
    let mut blocks = Blocks {
        roff: &mut roff,
        open_block: BlockKind::Nothing,
        words: String::new(),
    };
    for line in text.lines() {
        blocks.push_line(line);
    }
    blocks.close_block();
    roff.to_writer(out)
}

/// The kind of block that the last lines belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BlockKind {
    Nothing,
    Paragraph,
    Item,
    Code,
    TableHead,
    Table,
}

/// Collects lines into blocks, and writes each block when it ends.
struct Blocks<'a> {
    roff: &'a mut Roff,
    open_block: BlockKind,
    /// The text of the open paragraph or item.
    words: String,
}

impl Blocks<'_> {
    fn push_line(&mut self, line: &str) {
        let trimmed = line.trim();
        let is_in_text = matches!(self.open_block, BlockKind::Item | BlockKind::Paragraph);
        if let Some(code) = line.strip_prefix("    ")
            && !is_in_text
        {
            if self.open_block != BlockKind::Code {
                self.close_block();
                self.roff.control("PP", []);
                self.roff.control("RS", ["4"]);
                self.roff.control("EX", []);
                self.open_block = BlockKind::Code;
            }
            self.roff.text([roman(code)]);
        } else if trimmed.is_empty() {
            self.close_block();
        } else if let Some(title) = trimmed.strip_prefix("# ") {
            self.close_block();
            self.roff.control("SH", [title]);
        } else if let Some(title) = trimmed.strip_prefix("## ") {
            self.close_block();
            self.roff.control("SS", [title]);
        } else if let Some(cells) = trimmed.strip_prefix('|') {
            self.push_row(cells.strip_suffix('|').unwrap_or(cells));
        } else if let Some(item) = line.strip_prefix("- ") {
            self.close_block();
            let labelled = item
                .strip_prefix("**")
                .and_then(|item| item.split_once(' '));
            // `**LABEL Title.** Text`: the label becomes the tag, and the title stays bold.
            let (label, width, words) = match labelled {
                Some((label, rest)) => (label, "6", format!("**{rest}")),
                None => ("\\(bu", "2", item.to_owned()),
            };
            self.roff.control("IP", [label, width]);
            self.open_block = BlockKind::Item;
            self.words = words;
        } else {
            if !is_in_text {
                self.close_block();
                self.roff.control("PP", []);
                self.open_block = BlockKind::Paragraph;
            }
            if !self.words.is_empty() {
                self.words.push(' ');
            }
            self.words.push_str(trimmed);
        }
    }

    /// Writes a row of a table: the first cell as a term, the others as its description.
    fn push_row(&mut self, cells: &str) {
        match self.open_block {
            // The separator below the header row.
            BlockKind::Table if cells.starts_with(" ---") => {}
            BlockKind::Table => {
                let (term, meaning) = cells.split_once(" | ").unwrap_or((cells, ""));
                self.roff.control("TP", []);
                self.roff.text(parse_inlines(term.trim()));
                self.roff
                    .text(parse_inlines(&meaning.trim().replace(" | ", "; ")));
            }
            BlockKind::TableHead => self.open_block = BlockKind::Table,
            _ => {
                self.close_block();
                self.open_block = BlockKind::TableHead;
            }
        }
    }

    fn close_block(&mut self) {
        if self.open_block == BlockKind::Code {
            self.roff.control("EE", []);
            self.roff.control("RE", []);
        }
        if !self.words.is_empty() {
            let words = std::mem::take(&mut self.words);
            self.roff.text(parse_inlines(&words));
        }
        self.open_block = BlockKind::Nothing;
    }
}

/// Renders `code` and **strong** words in bold and *emphasised* ones in italics. A link becomes its
/// text.
fn parse_inlines(text: &str) -> Vec<Inline> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.find(['`', '*', '[']) {
        let (before, marked_text) = rest.split_at(start);
        let (opening, closing) = match marked_text.as_bytes() {
            [b'`', ..] => ("`", "`"),
            [b'*', b'*', ..] => ("**", "**"),
            [b'*', ..] => ("*", "*"),
            _ => ("[", "]("),
        };
        let inner = marked_text.strip_prefix(opening).unwrap_or_default();
        let Some((inner, after)) = inner.split_once(closing) else {
            break;
        };
        parts.push(roman(before));
        match opening {
            "[" => {
                parts.extend(parse_inlines(inner));
                rest = after.split_once(')').map_or("", |(_, after)| after);
                continue;
            }
            "*" => parts.push(italic(inner)),
            _ => parts.push(bold(inner)),
        }
        rest = after;
    }
    parts.push(roman(rest));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn roff(markdown: &str) -> String {
        let mut out = Vec::new();
        write(markdown, &mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let preamble = Roff::new().render();
        text.strip_prefix(&preamble).unwrap_or(&text).to_owned()
    }

    #[test]
    fn blocks() {
        assert_eq!(
            roff("# A\n\none\ntwo\n\n- x\n  y\n- z\n\n    code\n      more\n\nend"),
            ".SH A\n.PP\none two\n.IP \\(bu 2\nx y\n.IP \\(bu 2\nz\n.PP\n.RS 4\n.EX\ncode\n  more\n\
             .EE\n.RE\n.PP\nend\n"
        );
        assert_eq!(
            roff("- **N1 A title.** x\n  [y](z)\n"),
            ".IP N1 6\n\\fBA title.\\fR x y\n"
        );
        assert_eq!(
            roff("| a | b |\n| --- | --- |\n| `x` | is *y* |\n"),
            ".TP\n\\fBx\\fR\nis \\fIy\\fR\n"
        );
    }

    #[test]
    fn inline_marks() {
        assert_eq!(
            roff("a `b*c` **d** *e*(8) [f](g) 2 * 3"),
            ".PP\na \\fBb*c\\fR \\fBd\\fR \\fIe\\fR(8) f 2 * 3\n"
        );
    }
}
