//! Scans of records as applications store them, in databases that are large enough for threads.
//! GNU grep and cat in a mount are the judges.

use std::collections::HashSet;
use std::fs::File;
use std::io::Read;
use std::process::Stdio;

use crate::common::case::Case;
use crate::common::mount::BOLTFS;
use crate::common::oracle::Bulk;
use crate::common::process::run;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::{Options, Oracle};

/// Runs the arguments of this script on the first core that the process may use.
const ON_ONE_CORE: &str =
    r#"exec taskset -c "$(taskset -cp $$ | sed 's/.*: //; s/[-,].*//')" "$@""#;
const ON_ALL_CORES: &str = r#"exec "$@""#;

fn generated(bulk: Bulk) -> Case {
    Case::with(|db| Oracle::shared().create_bulk(db, &bulk, Options::default()).unwrap())
}

/// Returns about 3 MiB of orders, in two levels of buckets. See tests/oracle/orders.go.
fn orders(kind: &'static str) -> Case {
    generated(Bulk { kind, keys: 1500, buckets: 2, depth: 1, key: "binary", ..Bulk::default() })
}

fn config_maps(keys: u32, value: u32) -> Case {
    generated(Bulk { kind: "etcd", keys, value, ..Bulk::default() })
}

/// Returns an extended regex for a part of `line`. Its white space is written in various ways.
fn pattern_in(line: &str, rng: &mut Rng) -> String {
    let chars: Vec<char> = line.chars().collect();
    let start = if rng.one_in(2) { 0 } else { rng.below(chars.len()) };
    let end = if rng.one_in(2) { chars.len() } else { start + 1 + rng.below(chars.len() - start) };
    let mut pattern = String::from(if start == 0 && rng.one_in(2) { "^" } else { "" });
    for &c in &chars[start..end] {
        if c == ' ' {
            pattern += *rng.pick(&[" ", " ", " +", r"\s", r"\W", ".", "[^x]", "( |x){1,2}"]);
        } else if rng.one_in(20) {
            pattern += *rng.pick(&[".", ".*", r"\S"]);
        } else if r"\.[{()*+?|^$".contains(c) {
            pattern.extend(['\\', c]);
        } else {
            pattern.push(c);
        }
    }
    if end == chars.len() && rng.one_in(2) {
        pattern.push('$');
    }
    pattern
}

/// Compares searches of `paths` with the options `view`, on one core and on all.
fn compare_with_gnu_grep(first_seed: u64, case: &Case, view: &[&str], paths: &[&str]) {
    let (mount_view, directory) = match view {
        ["--decoded"] => (String::new(), "mnt/.boltfs/decoded"),
        _ => (view.join(" "), "mnt"),
    };
    case.sh_ok(&format!("boltfs -r {mount_view} db mnt"));
    let gnu = |args: &[&str]| {
        run(case.command("grep").current_dir(case.join(directory)).args(args).args(paths))
    };
    let text = gnu(&["-rh", "."]).text();
    let lines: Vec<_> = text.lines().collect();
    let mut matches = 0;
    // The kernel does not cache decoded files, so GNU grep is slow there.
    seeded(first_seed, if directory == "mnt" { 40 } else { 10 }, |_, rng| {
        let flags = *rng.pick(&["-rE", "-rEn", "-rEi", "-rEil", "-rEc", "-rEL", "-rEvc", "-rEA1"]);
        let mut patterns = Vec::new();
        for _ in 0..rng.range(1, 2) {
            let line = *rng.pick(&lines);
            let line = if flags.contains('i') { line.to_uppercase() } else { line.to_owned() };
            patterns.push(pattern_in(&line, rng));
        }
        let pattern = patterns.join("|");
        let ours = |launcher: &str, args: &[&str]| {
            let mut bash = case.command("bash");
            bash.args(["-c", launcher, "bash", BOLTFS, "grep", "--force", "db"]);
            run(bash.args(view).args(args).args(paths))
        };
        // A key can also match in another form, and then has other lines. An inverted search has no
        // other forms.
        let list = [if flags.contains('i') { "-rEil" } else { "-rEl" }, "-e", &pattern];
        let [listed, expected] = [ours(ON_ALL_CORES, &list).text(), gnu(&list).text()];
        let listed: HashSet<_> = listed.lines().collect();
        assert!(expected.lines().all(|path| listed.contains(path)), "{view:?} {list:?}");
        let has_other_forms = listed.len() > expected.lines().count();
        let args = [if has_other_forms { "-rEvc" } else { flags }, "-e", &pattern];
        let expected = gnu(&args);
        matches += usize::from(expected.is_success());
        for launcher in [ON_ONE_CORE, ON_ALL_CORES] {
            let found = ours(launcher, &args);
            assert_eq!(found.code(), expected.code(), "{args:?}: {}", found.stderr);
            assert!(found.stdout == expected.stdout, "{launcher} {view:?} {args:?}");
        }
    });
    assert_floor("searches with a match", matches, Floor { quick: 1, full: 7 });
    case.sh_ok("boltfs umount mnt");
}

// Proves U1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn json_is_searched_as_by_gnu_grep() {
    let case = orders("json-orders");
    // Python's style, other white space, and a value that only starts like JSON.
    case.sh_ok(
        r#"boltfs cat --raw db 'bucket-000000/0x00000000000000*' | jq -c . >lines
           i=0
           for style in 's/":/": /g; s/,/, /g' 's/":/":  /g' 's/":/": /g; s/.$//'; do
               i=$((i + 1))
               sed "$style" lines | jq -cR "{path: \"style$i/\(input_line_number)\", text: .}"
           done | boltfs load --force db"#,
    );
    compare_with_gnu_grep(0x5ca0_1000, &case, &[], &[]);
    compare_with_gnu_grep(0x5ca0_2000, &case, &["--int"], &[]);
    compare_with_gnu_grep(0x5ca0_3000, &case, &["--decoded"], &[]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn small_buckets_are_searched_as_by_gnu_grep() {
    let case = orders("bucket-orders");
    compare_with_gnu_grep(0x5ca0_4000, &case, &[], &[]);
    compare_with_gnu_grep(0x5ca0_5000, &case, &["--decoded"], &["bucket-000001"]);
    case.sh_ok("boltfs ls -R db | cmp - <(boltfs ls -lR db | cut -c15-)");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn gob_is_searched_and_printed_as_in_a_mount() {
    let case = orders("gob-orders");
    compare_with_gnu_grep(0x5ca0_6000, &case, &["--values", "all"], &[]);
    compare_with_gnu_grep(0x5ca0_7000, &case, &["--decoded"], &["bucket-000001"]);
    case.sh_ok(
        "boltfs -r --values all db mnt
         boltfs cat --values all db '*/sub/*' | cmp - <(cat mnt/*/sub/*)
         boltfs cat --decoded db $(boltfs ls db '*/sub') | cmp - <(cat mnt/.boltfs/decoded/*/sub/*)",
    );
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn objects_are_searched_and_printed_as_in_a_mount() {
    let case = config_maps(5000, 200);
    compare_with_gnu_grep(0x5ca0_8000, &case, &[], &[".etcd"]);
    case.sh_ok(
        "boltfs -r db mnt
         boltfs etcd get db | grep -ve ^--- -e '^# /' | cmp - <(cat mnt/.etcd/registry/*/*/*)",
    );
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn small_buckets_need_no_system_call_each_and_threads_are_optional() {
    orders("bucket-orders").sh_ok(
        r#"for command in 'grep db user4' 'grep --decoded db user4' 'ls -R db'; do
               strace -fo calls -e trace=%%stat "$boltfs" $command >found
               test "$(wc -l <calls)" -lt 500
               strace -fo calls -e inject=clone,clone3:error=EAGAIN "$boltfs" $command >alone
               cmp found alone
           done
           for command in 'grep db user4 bucket-000000/sub' 'grep -q db user'; do
               strace -fo calls -e trace=prctl "$boltfs" $command >found
               not grep render calls
           done"#,
    );
}

/// The output is longer than its queue, so the command cannot reach the end of the file before the
/// test has cut the file and continues to read.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_truncation_during_a_scan_prints_no_zeros_as_data() {
    let json = generated(Bulk { kind: "json", keys: 2000, value: 20_000, ..Bulk::default() });
    let etcd = config_maps(2000, 20_000);
    let commands: [(&Case, &[&str], i32); 6] = [
        (&json, &["grep", "-a", "cut", ""], 2),
        (&json, &["grep", "-a", "--decoded", "cut", ""], 2),
        (&json, &["cat", "cut", "*/*"], 1),
        (&etcd, &["grep", "-ah", "cut", "", ".etcd"], 2),
        (&etcd, &["etcd", "get", "cut"], 2),
        (&etcd, &["etcd", "get", "--apply", "cut"], 2),
    ];
    for (case, args, status) in commands {
        case.sh_ok("cp db cut");
        let whole = case.boltfs(args).expect_success().text();
        let mut command = case.command(BOLTFS);
        let mut child =
            command.args(args).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut pipe = child.stdout.take().unwrap();
        let mut printed = vec![0; 2 << 20];
        pipe.read_exact(&mut printed).unwrap();
        // A cut inside a page raises no signal: the rest of that page reads as zeros.
        File::options().write(true).open(case.join("cut")).unwrap().set_len(35_001_000).unwrap();
        pipe.take(whole.len() as u64).read_to_end(&mut printed).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(status), "{args:?}");
        assert!(printed.len() < whole.len(), "{args:?}");
        let true_lines: HashSet<_> = distinct_lines(&whole).collect();
        let printed = String::from_utf8(printed).unwrap();
        assert!(distinct_lines(&printed).all(|line| true_lines.contains(line)), "{args:?}");
    }
}

#[test]
fn a_search_that_stops_early_warns_of_the_damage_that_it_has_met() {
    let case = Case::of_fixture("page-zeroed.db");
    for options in ["-q", "-l", "-q --raw", "-q --decoded"] {
        let output = case.sh(&format!("boltfs grep {options} db 1"));
        assert_eq!(output.stderr.matches("warning: damage").count(), 1, "{output}");
    }
}

/// Returns the lines of `text` without immediate repetitions, as uniq(1) does.
fn distinct_lines(text: &str) -> impl Iterator<Item = &str> {
    let mut previous = None;
    text.lines().filter(move |&line| previous.replace(line) != Some(line))
}
