//! `boltfs grep` with generated patterns, values and flags, judged by GNU grep on the same files.

use std::fs;

use crate::common::case::Case;
use crate::common::fs::{database, tree, value};
use crate::common::process::{run, run_with_input};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::{Node, Tree};

/// An acceptable result of a comparison with GNU grep.
#[derive(Clone, Copy, PartialEq)]
enum GrepOutcome {
    BothMatch,
    /// Both find no match, or both fail.
    NeitherMatches,
    OnlyBoltfsRefuses,
    OnlyGnuRefuses,
}

/// Returns true if `pattern` has brackets that boltfs takes as 0.4.0 did, although glibc refuses
/// them: a range beyond ASCII, or a dash after a range or a class.
fn has_released_meaning(pattern: &str) -> bool {
    let chars: Vec<_> = pattern.chars().collect();
    pattern.contains(":]-")
        || chars.windows(2).any(|two| two[0] == '-' && !two[1].is_ascii())
        || chars.windows(3).any(|three| three[0] == '-' && three[2] == '-')
}

/// The same values as keys of the bucket `b`, and as files of the directory `b`.
struct Twins {
    case: Case,
    paths: Vec<String>,
}

impl Twins {
    fn new(values: &[impl AsRef<[u8]>]) -> Twins {
        let name = |index: usize| format!("{index:03}");
        let nodes = values.iter().enumerate().map(|(n, bytes)| (name(n).into(), value(bytes)));
        let content = tree([("b", Node::Bucket(Tree { seq: 0, nodes: nodes.collect() }))]);
        let case = Case::with(|db| fs::write(db, database(&content, 4096)).unwrap());
        fs::create_dir(case.join("b")).unwrap();
        let paths: Vec<_> = (0..values.len()).map(|n| format!("b/{}", name(n))).collect();
        for (path, bytes) in paths.iter().zip(values) {
            fs::write(case.join(path), bytes).unwrap();
        }
        Twins { case, paths }
    }

    /// Like [`judge`](Self::judge). Returns false if only one of the two refuses.
    #[track_caller]
    fn compare(&self, args: &[&str]) -> bool {
        matches!(self.judge(args), GrepOutcome::BothMatch | GrepOutcome::NeitherMatches)
    }

    /// Asserts that boltfs refuses the pattern, or does what GNU grep does.
    #[track_caller]
    fn judge(&self, args: &[&str]) -> GrepOutcome {
        let mut gnu = self.case.command("grep");
        let expected = run(gnu.args(args).args(&self.paths));
        let path = if let [only] = &self.paths[..] { only } else { "b" };
        let found =
            self.case.boltfs(&[&["grep", "--raw", "--force", "db"], args, &[path]].concat());
        if found.stderr.contains("invalid pattern") {
            assert_eq!((found.code(), found.stdout.len()), (Some(2), 0), "{args:?}");
            return match expected.code() {
                Some(2) => GrepOutcome::NeitherMatches,
                _ => GrepOutcome::OnlyBoltfsRefuses,
            };
        }
        let is_bad_range =
            ["Invalid range end", "Invalid collation"].iter().any(|e| expected.stderr.contains(e));
        if is_bad_range && args.last().is_some_and(|pattern| has_released_meaning(pattern)) {
            return GrepOutcome::OnlyGnuRefuses;
        }
        let binary = |stderr: &str| -> Vec<String> {
            let lines = stderr.lines().filter(|line| line.ends_with("binary file matches"));
            lines.map(|line| line.split_once(' ').unwrap().1.to_owned()).collect()
        };
        let is_same = found.code() == expected.code()
            && found.stdout == expected.stdout
            && binary(&found.stderr) == binary(&expected.stderr);
        assert!(is_same, "{args:?}: {found}\nGNU grep: {expected}");
        if found.is_success() { GrepOutcome::BothMatch } else { GrepOutcome::NeitherMatches }
    }

    /// Returns true if `pattern` matches an empty line in GNU grep.
    fn matches_empty_line(&self, syntax: &str, pattern: &str) -> bool {
        let mut gnu = self.case.command("grep");
        run_with_input(gnu.args([syntax, "-e", pattern, "-"]), b"\n").is_success()
    }
}

/// Picks one of the `words`, which spaces separate.
fn word<'a>(rng: &mut Rng, words: &'a str) -> &'a str {
    let words: Vec<_> = words.split(' ').collect();
    words[rng.below(words.len())]
}

fn random_values(rng: &mut Rng) -> Vec<Vec<u8>> {
    const RARE: &str = "A B k K s S ſ ı I ä Ä ß _ 1 2 ٣ € \u{301} \u{a0} \t \r . * + ? - , : ^ $ | \\ \
                        [ ] ( ) { }";
    let random_value = |index: usize| {
        let mut bytes = Vec::new();
        for _ in 0..rng.below(40) {
            match rng.below(12) {
                0 if index % 4 == 1 => bytes.push(*rng.pick(b"\xa5\xaa\xc3\xff")),
                0 if index % 8 == 2 => bytes.push(0),
                0..=3 => bytes.extend(word(rng, RARE).bytes()),
                _ => bytes.push(*rng.pick(b"aaabbc  \n\n")),
            }
        }
        bytes
    };
    (0..24).map(random_value).collect()
}

/// Returns an extended pattern in which `%` precedes the operators that a basic one escapes.
fn valid_pattern(rng: &mut Rng, depth: usize) -> String {
    const ATOMS: &str =
        r"k s i ä ß - \. \\ \[ \* \w \W \s \S [ab] [^a] []x] [a-c-] [^A-Z] [\] [+&&|]";
    const CLASSES: &str = "[[:upper:]] [[:punct:]] [[:digit:]x] [^[:alpha:]]";
    let mut pattern = String::new();
    for _ in 0..rng.range(1, 3) {
        pattern += &match rng.below(10) {
            0 | 1 if depth < 2 => {
                let [a, b] = [(); 2].map(|()| valid_pattern(rng, depth + 1));
                format!("%({a}%|{b}%)")
            }
            2 | 3 => word(rng, ATOMS).to_owned(),
            4 => word(rng, CLASSES).to_owned(),
            _ => word(rng, "a a b ab c .").to_owned(),
        };
        if rng.one_in(4) {
            pattern += word(rng, "* %+ %? %+%? %{2%} %{,1%} %{1,2%} %{1,%}");
        }
    }
    pattern
}

/// Returns `pattern`, sometimes with an anchor or a word boundary at either end.
fn with_anchors(rng: &mut Rng, pattern: &str) -> String {
    let start = if rng.one_in(3) { word(rng, r"^ \< \b \B \`") } else { "" };
    let end = if rng.one_in(3) { word(rng, r"$ \> \b \B \'") } else { "" };
    [start, pattern, end].concat()
}

// Proves U70.
#[test]
fn valid_patterns_and_flags_give_the_output_of_gnu_grep() {
    const FLAGS: &str = "-i -i -v -w -w -x -a -a -n -n -h -H -Z -l -L -c -q -m0 -m1 -m2 -A0 -A1 -A3 \
                         -B1 -B2 -C1 -I -I -s -o -o --only-matching";
    let mut matches = 0;
    let mut word_matches = 0;
    seeded(0x67e9, 100, |_, rng| {
        let twins = Twins::new(&random_values(rng));
        for _ in 0..6 {
            let (syntax, escape) = *rng.pick(&[("-r", "\\"), ("-E", "")]);
            let count = if rng.one_in(5) { 2 } else { 1 };
            let unanchored: Vec<_> =
                (0..count).map(|_| valid_pattern(rng, 0).replace('%', escape)).collect();
            let patterns: Vec<_> =
                unanchored.iter().map(|inner| with_anchors(rng, inner)).collect();
            let mut args = vec![syntax];
            args.extend(patterns.iter().flat_map(|pattern| ["-e", pattern]));
            args.extend((0..rng.below(5)).map(|_| word(rng, FLAGS)));
            // With both flags, GNU grep 3.8 misses some matches after the first one of a line.
            if args.contains(&"-o") || args.contains(&"--only-matching") {
                args.retain(|&flag| flag != "-w");
            }
            match twins.judge(&args) {
                GrepOutcome::BothMatch => {
                    matches += 1;
                    word_matches += usize::from(args.contains(&"-w"));
                }
                GrepOutcome::NeitherMatches => {}
                GrepOutcome::OnlyGnuRefuses => panic!("{args:?} is not valid"),
                // With -w, a pattern must not match the empty string.
                GrepOutcome::OnlyBoltfsRefuses => {
                    let may_be_empty = twins.matches_empty_line(syntax, &unanchored.join("\n"));
                    assert!(args.contains(&"-w") && may_be_empty, "{args:?} is refused");
                }
            }
        }
    });
    assert_floor("searches with a match", matches, Floor { quick: 20, full: 250 });
    assert_floor("searches with -w and a match", word_matches, Floor { quick: 1, full: 15 });
}

// Proves U70.
#[test]
fn arbitrary_patterns_match_as_in_gnu_grep_or_are_refused() {
    const TOKENS: &str = r"a a b 1 , . * + ? | ^ $ ( ) { } {1} \+ \? \| \( \) \{ \} \< \b \w \ [ ]";
    const MEMBERS: &str = r"a c Z _ ä - - : : ^ ] [ \ . = [:alpha:] [.a.] [=a=]";
    let mut compared = 0;
    let mut matches = 0;
    seeded(0x67ea, 100, |_, rng| {
        let twins = Twins::new(&random_values(rng));
        for _ in 0..6 {
            let (open, words, close) = *rng.pick(&[("", TOKENS, ""), ("[", MEMBERS, "]")]);
            let inner: String = (0..rng.range(1, 5)).map(|_| word(rng, words)).collect();
            let flags = word(rng, "-an -anE -anE -ani -anx -anEw -anF -anFiw");
            let verdict = twins.judge(&[flags, "-e", &[open, &inner, close].concat()]);
            compared += usize::from(matches!(
                verdict,
                GrepOutcome::BothMatch | GrepOutcome::NeitherMatches
            ));
            matches += usize::from(verdict == GrepOutcome::BothMatch);
        }
    });
    assert_floor("patterns treated as in GNU grep", compared, Floor { quick: 40, full: 450 });
    assert_floor("patterns with a match", matches, Floor { quick: 8, full: 120 });
}

/// Returns a list that is too long for a regular expression. Its first strings are overlapping pieces
/// and whole lines of `values`, and the others match nothing.
fn long_list(rng: &mut Rng, values: &[Vec<u8>], is_ascii: bool) -> Vec<String> {
    let text = String::from_utf8_lossy(&values.concat()).into_owned();
    let lines: Vec<_> = text.split(['\n', '\r', '\0', char::REPLACEMENT_CHARACTER]).collect();
    let mut list = Vec::new();
    for _ in 0..rng.range(2, 12) {
        let line: Vec<char> = rng.pick(&lines).chars().collect();
        for _ in 0..rng.range(1, 4) {
            let start = if rng.one_in(2) { 0 } else { rng.below(line.len() + 1) };
            let len = if rng.one_in(3) { line.len() } else { rng.range(1, 5) };
            let piece: String = line[start..].iter().take(len).collect();
            // The upper case of `ſ` and `ı` is ASCII.
            list.push(if rng.one_in(4) { piece.to_uppercase() } else { piece });
        }
    }
    list.extend(word(rng, "s I k").lines().map(String::from));
    list.retain(|string| !string.is_empty() && (string.is_ascii() || !is_ascii));
    if rng.one_in(6) {
        list.insert(rng.below(list.len()), String::new());
    }
    let filler_count = if is_ascii && rng.one_in(4) { 1000 } else { 70 };
    list.extend((0..filler_count).map(|n| format!("abzzzzzzzzzzzzzzzzzz{n}")));
    list
}

// Proves U70.
#[test]
#[ignore = "slow: scripts/test --all"]
fn long_lists_of_fixed_strings_give_the_output_of_gnu_grep() {
    const FLAGS: &str = "-i -i -v -w -w -x -o -o -c -a -a -n -l -L -m1 --color=always";
    let mut matches = 0;
    seeded(0x67eb, 100, |_, rng| {
        let values = random_values(rng);
        let twins = Twins::new(&values);
        for _ in 0..4 {
            let mut flags: Vec<_> = (0..rng.below(5)).map(|_| word(rng, FLAGS)).collect();
            let is_ascii = !rng.one_in(3);
            let mut list = long_list(rng, &values, is_ascii);
            // After the first match of a line, GNU grep 3.8 has two bugs with -w. With -i, it misses some
            // matches. Without -i, it ignores the last character of the previous match.
            let shows_matches = flags.contains(&"-o") || flags.contains(&"--color=always");
            if shows_matches && flags.contains(&"-i") {
                flags.retain(|&flag| flag != "-w");
            } else if shows_matches && flags.contains(&"-w") {
                list.retain(|string| string.starts_with(char::is_alphanumeric));
            }
            fs::write(twins.case.join("list"), list.join("\n") + "\n").unwrap();
            let args = [&flags[..], &["-F", "-f", "list"]].concat();
            match twins.judge(&args) {
                GrepOutcome::BothMatch => matches += 1,
                GrepOutcome::NeitherMatches => {}
                GrepOutcome::OnlyGnuRefuses => panic!("{args:?} is not valid"),
                GrepOutcome::OnlyBoltfsRefuses => {
                    assert!(flags.contains(&"-w") && list.contains(&String::new()), "{args:?}");
                }
            }
            // GNU grep would take a carriage return for a part of the string.
            if rng.one_in(4) {
                let search = || {
                    twins.case.boltfs(&[&["grep", "--raw", "--force", "db"], &args[..]].concat())
                };
                let expected = search();
                fs::write(twins.case.join("list"), list.join("\r\n") + "\r\n").unwrap();
                assert!(search().stdout == expected.stdout, "{args:?}");
            }
        }
    });
    assert_floor("searches with a match", matches, Floor { quick: 25, full: 300 });
}

// Proves U70.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_long_list_needs_little_memory_and_finds_json_as_it_is_shown() {
    Case::new().sh_ok(
        r#"printf %s '{"mail":"U7@example.org","team":"R\u0026D"}' | boltfs put -p db users/ann
           printf '{"mail":"u0@example.org"}' | boltfs put db users/bob
           seq -f 'u%g@example.org' 30000 >list
           test "$(ulimit -d 100000; boltfs grep -liF -f list db)" = users/ann
           { seq -f 'absent%g' 100; echo '"mail": "u0'; } >list
           test "$(boltfs grep -lF -f list db)" = users/bob
           { seq -f 'absent%g' 100; echo 'R&D'; } >list
           test "$(boltfs grep -LF -f list db users)" = users/bob
           { seq -f 'absent%g' 100; echo '.org", "team'; } >list
           test "$(boltfs grep -lF -f list db)" = users/ann
           echo >>list
           not 2 boltfs grep -wF --force -f list db 2>msgs; not grep -e 'add -F' msgs"#,
    );
}

// Proves U70.
#[test]
fn unusual_patterns_with_one_meaning_are_accepted() {
    let twins =
        Twins::new(&[b"*b a^ $a\n^a a{1}\n{\"id\"\n\n\x82\xa4user\xa5alice\xaaalicealice\n"]);
    for pattern in ["", "*b", "^*", "a^", "$a", "^^a", r"\(^{\|a$\)", "a{1}", r"\<alice\>", "[::]"]
    {
        assert!(twins.compare(&["-an", pattern]), "{pattern}");
    }
    for args in [["-E", "^{\"id"], ["-E", "a{1"], ["-cw", "alicealice"], ["-Hc", "a"], ["-cv", ""]]
    {
        assert!(twins.compare(&args), "{args:?}");
    }
    assert!(twins.compare(&["-aE", "--only-matching", "a|al|alice"]));
    assert!(twins.compare(&["-aw", "--only-matching", "a[a-z]*"]));
    assert!(twins.compare(&["-q", "a", "b/absent"]));
    for args in [["-a", "-o", "al"], ["-ao", "-e", "-o"], ["-oaE", "-e", "a."], ["-a", "-oe", "a."]]
    {
        assert!(twins.compare(&args), "{args:?}");
    }
    assert_eq!(twins.case.sh_ok("boltfs grep -o names=text -c db alicealice").text(), "b/000:1\n");
}

#[test]
fn brackets_that_glibc_refuses_keep_their_released_meaning() {
    let case = Twins::new(&["ж", "Ж", "Z", "my-post_1", "a:b"]).case;
    let lines = "boltfs grep -h db '[а-я]'; boltfs grep --force -hi db '[а-я]'
        boltfs grep -hE db '^[a-z0-9-_]+$'";
    assert_eq!(case.sh_ok(lines).text(), "ж\nж\nЖ\nmy-post_1\n");
}

// Proves U70.
#[test]
fn pattern_files_colours_and_long_repetitions_are_as_in_gnu_grep() {
    let twins = Twins::new(&["one two\nthree", "two\0", "four"]);
    twins.case.sh_ok(r"printf 'two\n^f\n' >list; touch empty");
    for args in [
        &["-f", "list"][..],
        &["-Ic", "-f", "list", "-e", "three"],
        &["-f", "empty"],
        &["-vx", "-f", "empty"],
        &["--color=always", "-n", "t[wh]"],
        &["--color", "one"],
        &["--colour=never", "one"],
        &["-E", r"\w{1,255}"],
    ] {
        assert!(twins.compare(args), "{args:?}");
    }
    twins.case.sh_ok(
        r"printf '\xef\xbb\xbftwo\r\n^f\r\n' | boltfs grep -l -f - db | cmp - <(grep -l -f list b/*)
          not 2 boltfs grep -s db one b/absent 2>said
          test ! -s said",
    );
}

// Proves U70.
#[test]
fn classes_have_the_characters_of_gnu_grep() {
    let characters =
        ('\u{1}'..'\u{250}').chain('\u{2000}'..'\u{2065}').chain("\u{301}٣Ⅷⓐ中ा😀".chars());
    let twins = Twins::new(&[characters.flat_map(|c| [c, '\n']).collect::<String>()]);
    for class in
        "alpha alnum lower upper digit xdigit space blank cntrl print graph punct".split(' ')
    {
        assert!(twins.compare(&[&format!("[[:{class}:]]")]), "{class}");
    }
    for pattern in [r"\w", r"\S", r"\<", "[a-z]", "[ǅÿµß]", "[[:lower:]]"] {
        assert!(twins.compare(&["-i", pattern]), "{pattern}");
    }
}
