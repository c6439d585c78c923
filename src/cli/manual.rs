//! Generates the man pages from clap's definition and from Markdown.
//!
//! | page | sources |
//! | --- | --- |
//! | boltfs(1) | the options of a mount, and `manual/boltfs.md` |
//! | boltfs-COMMAND(1) | the command's help, and its section of `manual/commands.md`, if any |
//! | boltfs-semantics(7) | docs/reference/ except the formats, etcd's reference, and the rules of a repair |

use std::io::{self, Write};

use clap::Command;
use clap_mangen::Man;
use clap_mangen::roff::{Inline, Roff, bold, italic, roman};

use super::common_options::{CommonOptions, fold};
use super::version::VERSION;

const OVERVIEW: &str = include_str!("manual/boltfs.md");
const COMMAND_NOTES: &str = include_str!("manual/commands.md");
const SEMANTICS: [&str; 8] = [
    include_str!("../../docs/reference/guarantees.md"),
    include_str!("../../docs/reference/refusals.md"),
    include_str!("../../docs/reference/keys.md"),
    include_str!("../../docs/reference/values.md"),
    include_str!("../../docs/reference/filters.md"),
    include_str!("../../docs/reference/mounts.md"),
    include_str!("../../docs/reference/copies.md"),
    include_str!("../../docs/etcd/reference.md"),
];

/// The page on repairs. It has transcripts, so boltfs-semantics(7) takes only one of its sections.
const REPAIR: &str = include_str!("../../docs/etcd/repair.md");
const RULES_OF_REPAIR: &str = "\n## What a repair can recover\n";

/// The first section of the overview that follows the options and commands.
const AFTER_COMMANDS: &str = "\n# MOUNT OPTIONS\n";

/// A man page.
pub struct ManPage {
    /// The name, such as `boltfs-etcd-restore`.
    pub name: String,
    /// The section of the manual.
    pub section: u8,
    /// The page as roff.
    pub text: Vec<u8>,
}

impl ManPage {
    /// Starts a page with its title line and its section NAME.
    fn new(name: &str, section: u8, summary: &str) -> io::Result<ManPage> {
        let title = name.to_uppercase();
        let number = section.to_string();
        // No date, so that the output is reproducible. An empty argument would be dropped.
        let date = "\"\"";
        let source = format!("boltfs {VERSION}");
        let mut head = Roff::new();
        head.control("TH", [&*title, &number, date, &source, "boltfs manual"]);
        head.control("SH", ["NAME"]);
        head.text([roman(format!("{name} - {summary}"))]);
        let mut text = Vec::new();
        head.to_writer(&mut text)?;
        Ok(ManPage { name: name.to_owned(), section, text })
    }

    /// Adjusts the roff that clap_mangen has written.
    fn finish(mut self) -> ManPage {
        let text = String::from_utf8_lossy(&self.text)
            // Never hyphenate an option: a user who copies it would copy the hyphen too.
            .replace(r"\fB\-\-", r"\%\fB\-\-")
            // Start each list item of a help text on a new line.
            .replace("\n\\- ", "\n.br\n\\- ");
        self.text = text.into_bytes();
        self
    }
}

/// A command that has a page of its own.
struct Subcommand {
    /// The words after `boltfs`, such as `etcd restore`.
    words: String,
    definition: Command,
}

impl Subcommand {
    fn page_name(&self) -> String {
        format!("boltfs-{}", self.words.replace(' ', "-"))
    }
}

/// Returns all pages. `boltfs` is the definition of the command line.
pub fn all_pages(mut boltfs: Command) -> io::Result<Vec<ManPage>> {
    let mut pages = vec![overview(boltfs.clone())?, semantics()?];
    let common = CommonOptions::collect();
    boltfs.build();
    for command in subcommands(&boltfs) {
        pages.push(command_page(&command, &common)?);
    }
    Ok(pages)
}

/// Returns boltfs(1).
pub fn overview(boltfs: Command) -> io::Result<ManPage> {
    let boltfs = build_definition(boltfs);
    let mut page = ManPage::new("boltfs", 1, &summary(&boltfs))?;
    let out = &mut page.text;
    let man = Man::new(boltfs.clone());
    man.render_synopsis_section(out)?;
    let (before, after) = split_before(OVERVIEW, AFTER_COMMANDS);
    write_markdown(before, out)?;
    man.render_options_section(out)?;
    write_command_list(&subcommands(&boltfs), out)?;
    write_markdown(after, out)?;
    Ok(page.finish())
}

/// Returns boltfs-semantics(7).
pub fn semantics() -> io::Result<ManPage> {
    let summary = "the guarantees and limits of mounts and commands";
    let mut page = ManPage::new("boltfs-semantics", 7, summary)?;
    let (_, guarantees) = split_before(SEMANTICS[0], "\n1. ");
    let (guarantees, _) = split_before(guarantees, "\n\n");
    write_markdown(&format!("# Main guarantees\n{guarantees}"), &mut page.text)?;
    let (_, repair) = split_before(REPAIR, RULES_OF_REPAIR);
    let (repair, _) = split_before(repair, "\n## Choose a member\n");
    for document in SEMANTICS.into_iter().chain([repair]) {
        // Skip the title and the table of contents, and raise each heading by one level.
        let (_, sections) = split_before(document, "\n## ");
        write_markdown(&sections.replace("\n##", "\n#"), &mut page.text)?;
    }
    Ok(page)
}

/// Returns the page of one command.
fn command_page(command: &Subcommand, common: &CommonOptions) -> io::Result<ManPage> {
    let usage = command.definition.clone().render_usage().to_string();
    let (definition, options) = fold(command.definition.clone(), |arg| common.contain(arg));
    let definition = with_all_options(definition);
    let mut page = ManPage::new(&command.page_name(), 1, &summary(&definition))?;
    let mut text = String::from("# SYNOPSIS\n");
    for form in usage.trim_start_matches("Usage:").lines() {
        text += &format!("\n`{}`\n", form.trim());
    }
    let about = definition
        .get_long_about()
        .or(definition.get_about())
        .map(ToString::to_string)
        .unwrap_or_default();
    // The first paragraph is the summary, from which clap may have removed the full stop.
    let (first, details) = split_before(&about, "\n\n");
    let first = first.trim_end_matches('.');
    text += &format!("\n# DESCRIPTION\n\n{first}.{details}\n");
    text += notes_on(&command.words);
    write_markdown(&text, &mut page.text)?;

    Man::new(definition.clone()).render_options_section(&mut page.text)?;

    let mut text =
        format!("*boltfs*(1) describes the common options: `{}`.\n\n", options.join("`, `"));
    text += &examples(&definition);
    text += "\n# SEE ALSO\n\n*boltfs*(1), *boltfs-semantics*(7)\n";
    write_markdown(&text, &mut page.text)?;
    Ok(page.finish())
}

/// Returns the section of `commands.md` for the command with these words, or nothing.
fn notes_on(words: &str) -> &'static str {
    let heading = format!("\n# {words}\n");
    match COMMAND_NOTES.split_once(&heading) {
        Some((_, rest)) => split_before(rest, "\n# ").0,
        None => "",
    }
}

/// Returns the text at the end of a command's help, as the Markdown section EXAMPLES.
fn examples(command: &Command) -> String {
    let Some(help) = command.get_after_long_help().or(command.get_after_help()) else {
        return String::new();
    };
    // Markdown needs an empty line before an indented block.
    let help = help.to_string().replace(":\n    ", ":\n\n    ");
    format!("# EXAMPLES\n\n{}\n", help.replace("Example: ", "    "))
}

/// Writes the section COMMANDS of the overview: the name of each page, and its summary.
fn write_command_list(commands: &[Subcommand], out: &mut dyn Write) -> io::Result<()> {
    let mut roff = Roff::new();
    roff.control("SH", ["COMMANDS"]);
    for command in commands {
        roff.control("TP", []);
        roff.text([bold(command.page_name()), roman("(1)")]);
        roff.text([roman(summary(&command.definition))]);
    }
    roff.to_writer(out)
}

/// Returns the commands below `parent`. A group, such as `etcd`, is replaced by its commands.
fn subcommands(parent: &Command) -> Vec<Subcommand> {
    let mut commands = Vec::new();
    for command in parent.get_subcommands() {
        let name = command.get_name();
        if command.has_subcommands() {
            for inner in subcommands(command) {
                let words = format!("{name} {}", inner.words);
                commands.push(Subcommand { words, ..inner });
            }
        } else if name != "help" {
            commands.push(Subcommand { words: name.to_owned(), definition: command.clone() });
        }
    }
    commands
}

/// Completes the definition, so that each command has its global options and its full name.
fn build_definition(boltfs: Command) -> Command {
    let mut boltfs = with_all_options(boltfs);
    boltfs.build();
    boltfs
}

/// Includes the options that the short help hides, and puts all into the section OPTIONS.
fn with_all_options(command: Command) -> Command {
    command.mut_args(|arg| arg.hide_short_help(false).help_heading(None))
}

/// Returns the one-line description of `command`, without Markdown.
fn summary(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default().replace('`', "")
}

/// Splits `text` before the first `mark`.
fn split_before<'a>(text: &'a str, mark: &str) -> (&'a str, &'a str) {
    text.split_at(text.find(mark).unwrap_or(text.len()))
}

// Converts Markdown to roff: headings, paragraphs, lists, indented code and tables.

/// Writes `text` as roff.
fn write_markdown(text: &str, out: &mut dyn Write) -> io::Result<()> {
    let mut roff = Roff::new();
    let mut blocks =
        Blocks { roff: &mut roff, open_block: BlockKind::Nothing, words: String::new() };
    for line in without_comments(text).lines() {
        blocks.push_line(line);
    }
    blocks.close_block();
    roff.to_writer(out)
}

/// Removes each HTML comment, with the white space before it.
fn without_comments(mut text: &str) -> String {
    let mut kept = String::new();
    while let Some((before, rest)) = text.split_once("<!--")
        && let Some((_comment, after)) = rest.split_once("-->")
    {
        kept += before.trim_end();
        text = after;
    }
    kept + text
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
            self.roff.control("IP", ["\\(bu", "2"]);
            self.open_block = BlockKind::Item;
            self.words = item.to_owned();
        } else if let Some((number, item)) = line.split_once(". **")
            && number.parse::<u8>().is_ok()
        {
            self.close_block();
            self.roff.control("IP", [&*format!("{number}."), "4"]);
            self.open_block = BlockKind::Item;
            self.words = format!("**{item}");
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
                self.roff.text(parse_inlines(&meaning.trim().replace(" | ", "; ")));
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
            // Code inside strong words is bold already.
            _ => parts.push(bold(inner.replace('`', ""))),
        }
        rest = after;
    }
    parts.push(roman(rest));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::help::definition;

    #[test]
    fn each_section_of_the_notes_names_a_command() {
        let commands = subcommands(&definition());
        let headings = COMMAND_NOTES.lines();
        for words in headings.filter_map(|line| line.strip_prefix("# ")) {
            let is_known = commands.iter().any(|command| command.words == words);
            assert!(is_known, "{words}");
            assert_ne!(notes_on(words), "", "{words}");
        }
    }

    fn roff(markdown: &str) -> String {
        let mut out = Vec::new();
        write_markdown(markdown, &mut out).unwrap();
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
            roff("- **A title.** x <!-- N1 -->\n  [y](z)\n  <!-- N2 N3 -->\n\nend"),
            ".IP \\(bu 2\n\\fBA title.\\fR x y\n.PP\nend\n"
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
