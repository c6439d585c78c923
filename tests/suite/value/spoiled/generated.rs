//! Values that Go has encoded get correct edits, and those of `sed` and of text editors. `--strict`
//! must refuse an edit exactly if Go cannot decode the result.

use std::fs;
use std::path::{Path, PathBuf};

use boltfs::value::codec::hex;

use crate::common::case::Case;
use crate::common::environment::new_command;
use crate::common::fs::{tree, value};
use crate::common::process::{run, run_with_input};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::Node;
use crate::common::{Options, Oracle, Tree};

const FORMATS: [&str; 6] = ["gzip", "zlib", "zstd", "framed-snappy", "snappy", "record"];
const EDITS_PER_SEED: usize = 60;

/// The program of `judge.go`.
struct Judge(PathBuf);

impl Judge {
    fn build() -> Judge {
        let program = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("oracle/spoiled-judge");
        let mut build = new_command(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/build-go"));
        run(build.arg(&program).arg("tests/suite/value/spoiled/judge.go")).expect_success();
        Judge(program)
    }

    /// Encodes or decodes each of `inputs` in its format. `None` stands for an error.
    fn ask<'a>(
        &self,
        verb: &str,
        inputs: impl Iterator<Item = (&'a str, &'a [u8])>,
    ) -> Vec<Option<Vec<u8>>> {
        let lines =
            inputs.map(|(format, bytes)| format!("{verb} {format} {}\n", hex::encode(bytes)));
        let lines: String = lines.collect();
        let output = run_with_input(&mut new_command(&self.0), lines.as_bytes()).expect_success();
        let from_hex = |line: &str| {
            let byte_at = |at| u8::from_str_radix(&line[at..at + 2], 16).unwrap();
            (0..line.len()).step_by(2).map(byte_at).collect()
        };
        output.text().lines().map(|line| (line != "error").then(|| from_hex(line))).collect()
    }

    fn encode(&self, formats: &[&str], contents: &[Vec<u8>]) -> Vec<Vec<u8>> {
        let inputs = formats.iter().copied().zip(contents.iter().map(Vec::as_slice));
        self.ask("encode", inputs).into_iter().map(Option::unwrap).collect()
    }
}

/// Returns JSON with some links, which every format can shrink if there are `min_links` or more.
fn page(rng: &mut Rng, min_links: usize) -> Vec<u8> {
    let link = |rng: &mut Rng| {
        let padding = " ".repeat(if rng.one_in(8) { rng.below(600) } else { 0 });
        format!("https://example.org/blog/{}{padding}", rng.below(1000))
    };
    let count = min_links + if rng.one_in(2) { rng.below(3) } else { rng.below(40) };
    let links: Vec<_> = (0..count).map(|_| link(rng)).collect();
    serde_json::json!({ "links": links }).to_string().into_bytes()
}

/// Replaces one letter after the header by `text`, as `sed` does.
fn with_letter_replaced(old: &[u8], text: &[u8], rng: &mut Rng) -> Vec<u8> {
    const HEADER_LEN: usize = 10;
    let letters = (HEADER_LEN..old.len()).filter(|&at| old[at].is_ascii_lowercase());
    let letters: Vec<_> = letters.collect();
    let at = if letters.is_empty() { HEADER_LEN } else { *rng.pick(&letters) };
    [&old[..at], text, &old[at + 1..]].concat()
}

/// Returns an edit of `old`, which has `content`. `other` is a correct value in the same format.
fn edited(format: &str, old: &[u8], content: &[u8], other: &[u8], rng: &mut Rng) -> Vec<u8> {
    // In an unknown format, only the traces of an editor are promised to be found.
    match rng.below(if format == "record" { 6 } else { 10 }) {
        0..=2 => other.to_vec(),
        3 => with_letter_replaced(old, b"X", rng),
        4 => String::from_utf8_lossy(old).into_owned().into_bytes(),
        5 => {
            let mut saved = with_letter_replaced(old, b"X", rng);
            if !saved.ends_with(b"\n") {
                saved.push(b'\n');
            }
            saved
        }
        6 => with_letter_replaced(old, b"blog.example.org", rng),
        7 => old[..rng.range(1, old.len() - 1)].to_vec(),
        8 => content.to_vec(),
        // Each stream of zlib is sound, but Go reads only the first.
        _ if format == "zlib" => [old, b"\0"].concat(),
        _ => [old, other].concat(),
    }
}

// Proves V1100, V1101.
#[test]
#[ignore = "slow: scripts/test --all"]
fn strict_refuses_exactly_the_edits_that_go_cannot_decode() {
    let judge = Judge::build();
    let (mut refused_count, mut accepted_count) = (0, 0);
    let (mut misses, mut false_alarms) = (Vec::new(), Vec::new());
    seeded(1, 12, |seed, rng| {
        let formats: Vec<_> = FORMATS.into_iter().cycle().take(EDITS_PER_SEED).collect();
        let contents: Vec<_> = formats.iter().map(|_| page(rng, 3)).collect();
        let olds = judge.encode(&formats, &contents);
        // The reader of S2 also reads snappy. A page without links does not shrink.
        let in_s2 = |&format| if format == "snappy" && rng.one_in(2) { "s2" } else { format };
        let other_formats: Vec<_> = formats.iter().map(in_s2).collect();
        let other_contents: Vec<_> = formats.iter().map(|_| page(rng, 0)).collect();
        let others = judge.encode(&other_formats, &other_contents);
        let edit = |n: usize| edited(formats[n], &olds[n], &contents[n], &others[n], rng);
        let news: Vec<_> = (0..EDITS_PER_SEED).map(edit).collect();
        let inputs = formats.iter().copied().zip(news.iter().map(Vec::as_slice));
        let decoded = judge.ask("decode", inputs);

        let mut values = Tree::default();
        for (n, old) in olds.iter().enumerate() {
            values.nodes.insert(format!("k{n}").into(), value(old));
        }
        let content = tree([("b", Node::Bucket(values))]);
        let case = Case::with(|db| {
            Oracle::shared().create(db, &content, Options::default()).unwrap();
        });
        for (n, new) in news.iter().enumerate() {
            fs::write(case.join("new"), new).unwrap();
            let path = format!("b/k{n}");
            let put = case.boltfs(&["put", "--raw", "--strict", "--dry-run", "db", &path, "new"]);
            let is_refused = put.stderr.contains("unsafe edit") && !put.is_success();
            assert!(is_refused || put.is_success(), "{put}");
            let name = || format!("seed {seed}, {path} in {}: {}", formats[n], put.stderr);
            match (decoded[n].is_some(), is_refused) {
                (true, true) => false_alarms.push(name()),
                (true, false) => accepted_count += 1,
                (false, true) => refused_count += 1,
                (false, false) => misses.push(name()),
            }
        }
    });
    assert!(misses.is_empty(), "{} misses: {misses:#?}", misses.len());
    assert!(false_alarms.is_empty(), "{} false alarms: {false_alarms:#?}", false_alarms.len());
    assert_floor("edits refused", refused_count, Floor { quick: 15, full: 300 });
    assert_floor("edits accepted", accepted_count, Floor { quick: 15, full: 220 });
}
