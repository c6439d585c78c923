//! `--int`: keys and values of 8 bytes as decimal numbers. bbolt judges each result.

mod generated;
mod table;

use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::fs::{tree, value};
use crate::common::tree::{Node, Tree};
use crate::common::{Options, Oracle};

fn id(number: u64) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

fn number(number: u64) -> Node {
    Node::Value(id(number))
}

fn bucket<K: Into<Vec<u8>>>(nodes: impl IntoIterator<Item = (K, Node)>) -> Node {
    let nodes = nodes.into_iter().map(|(key, node)| (key.into(), node)).collect();
    Node::Bucket(Tree { seq: 0, nodes })
}

fn case_of(content: &Tree) -> Case {
    Case::with(|db| Oracle::shared().create(db, content, Options::default()).unwrap())
}

fn application() -> Case {
    let little = |number: u64| Node::Value(number.to_le_bytes().to_vec());
    let records = |ids: &[u64]| bucket(ids.iter().map(|&n| (id(n), value("{}"))));
    case_of(&tree([
        ("users", records(&[1, 2, 10, 256])),
        ("years", bucket([("2024", value("12")), ("007", value("13")), ("x", value("14"))])),
        ("counts", bucket([("a", number(7)), ("b", number(300)), ("c", number(0))])),
        ("mixed", bucket([("number", number(7)), ("text", value("7"))])),
        ("little", bucket([("zero", little(0)), ("even", little(256)), ("odd", little(7))])),
        ("orders", bucket([(id(1), records(&[1, 2])), (id(2), records(&[3]))])),
        ("short", bucket((1..4u32).map(|n| (n.to_be_bytes(), value("{}"))))),
        ("uuids", bucket([([0xab; 16], value("{}"))])),
    ]))
}

/// Returns the value that bbolt reads.
fn stored(case: &Case, bucket: &str, key: impl AsRef<[u8]>) -> Option<Vec<u8>> {
    case.content().value(&[bucket.into()], key.as_ref()).map(<[u8]>::to_vec)
}

/// Asserts that `boltfs LINE` fails with `message`, and changes nothing.
#[track_caller]
fn assert_refused(case: &Case, line: &str, message: &str) {
    let output = case.refuses(&line.split(' ').collect::<Vec<_>>());
    assert!(output.stderr.contains(message), "{line}: {output}");
}

/// Asserts that `put --strict FLAGS db PATH` refuses the value `text` with `message`.
#[track_caller]
fn assert_unsafe(case: &Case, flags: &str, path: &str, text: &str, message: &str) {
    std::fs::write(case.join("input"), text).unwrap();
    assert_refused(case, &format!("put --strict {flags}db {path} input"), message);
}

// Proves N8, V330.
#[test]
fn a_mount_shows_and_takes_numbers() {
    let case = application();
    let shown = case.sh_ok(
        "boltfs --int --strict db mnt
         export LC_ALL=C
         echo $(ls -v mnt/users) $(ls mnt/years) $(ls mnt/short | head -1)
         cat mnt/counts/b; stat -c %s mnt/counts/b
         not test -e mnt/users/0x0000000000000001
         echo 8 >mnt/counts/a; echo 15 >mnt/years/%32024; rm mnt/users/2
         mv mnt/users/10 mnt/users/9
         jq -e .int mnt/.boltfs/info >/dev/null
         boltfs diff mnt | grep -x +8 || true
         boltfs umount mnt",
    );
    assert_eq!(shown.text(), "1 2 10 256 %32024 007 x 0x00000001\n300\n4\n+8\n");
    assert_eq!(stored(&case, "counts", "a"), Some(id(8)));
    assert_eq!(stored(&case, "years", "2024"), Some(b"15".to_vec()));
    let users = case.content().bucket(&["users".into()]).unwrap().clone();
    assert_eq!(users.nodes.into_keys().collect::<Vec<_>>(), [id(1), id(9), id(256)]);
}

// Proves N8, V330.
#[test]
#[ignore = "slow: scripts/test --all"]
fn editors_and_rsync_keep_numbers_and_text_apart() {
    for edit in [
        "sed -i s/7/8/ $f",
        "busybox sed -i s/7/8/ $f",
        "vim -u NONE -N -es -c 'set backupcopy=auto writebackup' -c s/7/8/ -c wq $f",
        "echo 8 >source; rsync -I source $f",
        r"printf '\xef\xbb\xbf8\r\n' >$f",
    ] {
        let both = |n| bucket([(id(7), number(n)), (b"7".to_vec(), value(n.to_string()))]);
        let case = case_of(&tree([("b", both(7))]));
        case.sh_ok(&format!(
            "boltfs --int --strict db mnt
             for f in mnt/b/7 mnt/b/%37; do {edit}; done
             boltfs umount mnt"
        ));
        tree([("b", both(8))]).assert_same(&case.content(), edit);
    }
}

// Proves C8.
#[test]
fn the_probe_of_vim_is_a_leftover_as_a_number_too() {
    application().sh_ok(
        "boltfs export --int db files; : >files/users/4913
         not boltfs apply files 2>msgs; grep leftover msgs",
    );
}

#[test]
fn commands_take_new_names_bounds_and_globs_as_numbers() {
    let case = application();
    let listed = |line: &str| case.sh_ok(&format!("boltfs {line} | xargs")).text();
    for snapshot in ["", "--snapshot"] {
        let ls = format!("ls --int {snapshot} db");
        assert_eq!(listed(&format!("{ls} users --to 10")), "users/1 users/2 users/10\n");
        assert_eq!(listed(&format!("{ls} users --from users/3 --limit 1")), "users/10\n");
        assert_eq!(listed(&format!("{ls} 'users/2*'")), "users/2 users/256\n");
        assert_eq!(listed(&format!("cat --int {snapshot} db years/2024 counts/a")), "127\n");
    }
    assert_eq!(listed("grep --int db ^300"), "counts/b:300\n");
    case.sh_ok(
        "echo {} | boltfs put --int --strict db users/301
         echo {} | boltfs put --int --strict db users/$(boltfs name --int 302)
         printf 13 | boltfs put --int --strict db years/2024
         boltfs rm --int db users/1 short/1
         boltfs mv --int db users/2 users/3
         not boltfs rm -f --int db years/2024",
    );
    assert_eq!(listed("ls --int db users"), "users/3 users/10 users/256 users/301 users/302\n");
    assert!(stored(&case, "users", id(301)).is_some());
    assert_eq!(stored(&case, "short", 1u32.to_be_bytes()), None);
    assert_eq!(stored(&case, "years", "2024"), Some(b"13".to_vec()));
}

#[test]
fn a_bound_of_another_form_than_the_keys_is_refused() {
    let case = application();
    assert_refused(&case, "ls db users --to 10", "add --int");
    assert_refused(&case, "ls --int db years --to 2025", "leave --int out");
    assert_refused(&case, "ls --int db short --to 2", "0x00000002");
    assert_refused(&case, "ls --int db users --to 72057594037927936", "0x0100000000000000");
    assert_refused(&case, "ls db years --from years/https://a/b", "years/https:%2F%2Fa%2Fb");
}

// Proves V330.
#[test]
fn the_old_value_or_else_the_bucket_decides_between_number_and_text() {
    let case = application();
    case.sh_ok(
        "for path in mixed/number mixed/text counts/new years/new fresh/first; do
             printf 21 | boltfs put -p --int --strict db $path
         done",
    );
    for (bucket, key) in [("mixed", "number"), ("counts", "new"), ("fresh", "first")] {
        assert_eq!(stored(&case, bucket, key), Some(id(21)), "{bucket}");
    }
    for (bucket, key) in [("mixed", "text"), ("years", "new")] {
        assert_eq!(stored(&case, bucket, key), Some(b"21".to_vec()), "{bucket}");
    }
}

// Proves V330.
#[test]
fn a_decimal_out_of_range_never_becomes_text_silently() {
    let case = application();
    for text in ["-1", "72057594037927936", "99999999999999999999999"] {
        std::fs::write(case.join("input"), text).unwrap();
        for path in ["counts/a", "counts/new", "fresh/new"] {
            assert_refused(&case, &format!("put -p --int db {path} input"), "from 0 to");
        }
        assert_unsafe(&case, "--int ", &format!("users/{text}"), "{}", "is a text key");
    }
    case.sh_ok("echo 72057594037927935 | boltfs put --int --strict db counts/a");
    assert_eq!(stored(&case, "counts", "a"), Some(id((1 << 56) - 1)));
}

// Proves V334.
#[test]
fn a_number_in_doubt_is_an_unsafe_edit() {
    let case = application();
    for path in ["little/zero", "little/even", "little/new"] {
        assert_unsafe(&case, "--int ", path, "5", "little-endian");
    }
    assert_unsafe(&case, "--int ", "little/odd", "5", "--int 5 --little-endian");
    assert_unsafe(&case, "--int ", "mixed/new", "5", "also has decimals as text");
    assert_unsafe(&case, "--int -p ", "copy/x", "14", "a copy of text");
    assert_unsafe(&case, "--int ", "years/2025", "5", "%32025");
    assert_unsafe(&case, "--int ", "short/9", "{}", "another form");
    case.sh_ok("printf 5 | boltfs put --int --strict db years/%32025");
    assert_eq!(stored(&case, "years", "2025"), Some(b"5".to_vec()));
}

#[test]
fn a_move_or_a_restore_changes_no_type_silently() {
    let case = application();
    let before = case.content();
    let refused = case.sh_ok(
        "not 125 boltfs --int --strict db mnt -- sh -c \
             'mkdir mnt/new; mv mnt/years/x mnt/new; sed -i s/14/15/ mnt/new/x'
         boltfs discard db
         boltfs export --int db out; mv out/years/x out/counts/moved; not boltfs apply --strict out",
    );
    assert_eq!(refused.stderr.matches("seems to be a copy of text").count(), 2, "{refused}");
    before.assert_same(&case.content(), "after the refusals");
    assert_unsafe(&case, "--int ", "years/restored", "3\n", "has no numbers");
}

#[test]
fn after_a_commit_the_hint_is_one_that_corrects_the_value() {
    commit_unsafe_edits();
    let case = application();
    let report = case.sh_ok("echo 8 | boltfs put db counts/a");
    let value = report.advice("next time, add --int; now write the output of");
    case.sh_ok(&format!("{value} | boltfs put db counts/a"));
    assert_eq!(stored(&case, "counts", "a"), Some(id(8)));
}

// Proves V7, V44.
#[test]
fn without_the_option_text_among_numbers_is_unsafe_and_the_hint_names_it() {
    let case = application();
    for path in ["counts/a", "counts/new", "users/21"] {
        assert_unsafe(&case, "", path, "21", "add --int");
    }
    assert_unsafe(&case, "", "counts/new", "word", "binary numbers of 8 bytes");
    assert_refused(&case, "mv --strict db years/x counts/x", "binary numbers of 8 bytes");
    case.sh_ok(r#"echo '{"path":"counts/new","text":"21"}' >lines"#);
    assert_refused(&case, "load --strict db lines", "binary numbers of 8 bytes");
    let uuid = "uuids/00000000-0000-0000-0000-0000000000FF";
    assert_unsafe(&case, "", uuid, "{}", "0x000000000000000000000000000000ff");
    case.sh_ok("printf 21 | boltfs put --strict db mixed/new");
}

// Proves V44.
#[test]
fn an_empty_nested_bucket_is_judged_by_its_siblings() {
    let case = application();
    let nested = "orders/0x0000000000000032";
    assert_unsafe(&case, "-p ", &format!("{nested}/1"), "{}", "add --int");
    case.sh_ok(&format!("boltfs mkdir db {nested}"));
    assert_unsafe(&case, "", "orders/50/1", "{}", &format!("{nested}/0x0000000000000001"));
    case.sh_ok("printf {} | boltfs put --strict db orders/50/settings");
}

// Proves V333.
#[test]
fn journals_and_exports_record_the_option() {
    let case = application();
    case.sh_ok("boltfs --int db mnt; echo 8 >mnt/counts/a");
    case.kill();
    // Byte 17 has the format of objects, which earlier releases refuse unless it is 0 to 3.
    assert_eq!(std::fs::read(case.join("db.boltfs-journal")).unwrap()[17], 0x10);
    case.sh_ok(
        "echo r | script -qec 'boltfs db mnt -- test -e mnt/users/1' /dev/null
         boltfs export --int db new; jq -e '.int' new/.boltfs/origin
         boltfs export db old; jq -e '.int | not' old/.boltfs/origin",
    );
    assert_eq!(stored(&case, "counts", "a"), Some(id(8)));

    case.sh_ok("boltfs db mnt; echo 9 >mnt/years/x");
    case.kill();
    let refused = case.boltfs(&["--int", "--recover", "db", "mnt"]);
    assert_failed(&refused, 1, "without --int");
    case.sh_ok(&format!("{}; boltfs umount mnt", refused.advice("to recover them")));
    assert_eq!(stored(&case, "years", "x"), Some(b"9".to_vec()));
}

// Proves V333.
#[test]
fn load_refuses_a_listing_with_decimal_names() {
    let case = application();
    let sum =
        case.sh_ok("boltfs ls --int --json db counts | tee lines | jq -s 'map(.shown) | add'");
    assert_eq!(sum.text(), "307\n");
    assert_refused(&case, "load db lines", "add --int");
}

// Proves N8.
#[test]
fn the_option_changes_nothing_in_the_database_of_etcd() {
    Case::cluster().sh_ok(
        "printf 7 | boltfs put db /n/7
         for command in 'ls -R db' 'ls -R db .etcd' 'ls db /n --to 8' 'cat db meta/consistent_index'; do
             boltfs $command | cmp - <(boltfs $command --int)
         done
         boltfs export --int db out; jq -e '.int | not' out/.boltfs/origin",
    );
}

// Proves U323.
#[test]
fn edit_opens_a_number_in_decimal_at_a_terminal() {
    let case = case_of(&tree([("b", bucket([(id(1), number(7)), (b"2".to_vec(), number(7))]))]));
    let output = case.sh_ok(
        "export EDITOR='sed -i s/^7$/8/'
         for key in 1 2; do script -qec \"boltfs edit db b/$key\" /dev/null; done",
    );
    assert_eq!(output.text().matches("b/1 is b/0x").count(), 1, "{output}");
    let expected = tree([("b", bucket([(id(1), number(8)), (b"2".to_vec(), number(8))]))]);
    expected.assert_same(&case.content(), "after edit");
}
