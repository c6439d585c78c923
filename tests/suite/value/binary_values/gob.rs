//! Mounts and commands on gob values. Go decodes the results.

use std::path::Path;

use boltfs::value::editable::{NoSearch, SaveOutcome, Values, save, shown};

use crate::common::case::Case;
use crate::common::commands::LIST_COMMANDS;
use crate::common::environment::commit_unsafe_edits;
use crate::common::oracle;

/// Runs `lines` on a copy of examples/app.db, in which `$k` is a failed job. `go_reads KEY STATUS`
/// asserts that Go finds that status in a job. Returns the output.
#[track_caller]
fn run_on_jobs(lines: &str) -> String {
    let case = Case::copy_of(&Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/app.db"));
    let script = format!(
        r#"oracle='{}' k=jobs/0x0000000000000002
           cp db first
           go_reads() {{ boltfs cat --raw db $1 | "$oracle" gob-job | grep -q "\"Status\":\"$2\""; }}
           {lines}"#,
        oracle::program().display()
    );
    case.sh_ok(&script).text()
}

// Proves V19, V22.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_way_to_edit_stores_gob() {
    for way in [
        "boltfs --values all --strict db mnt; sed -i s/failed/pending/ mnt/jobs/*; boltfs umount mnt",
        r#"boltfs -o values=all db mnt
           jq -S '.Status = "pending"' mnt/$k >mnt/jobs/t
           mv mnt/jobs/t mnt/$k
           boltfs umount mnt"#,
        "boltfs cat --values all db $k | sed s/failed/pending/ | boltfs put --values all db $k",
        "VISUAL='sed -i s/failed/pending/' boltfs edit --values all db $k",
        "boltfs export --values all db files
         jq -e '.values == \"all\"' files/.boltfs/origin
         sed -i s/failed/pending/ files/$k
         boltfs apply files",
        "boltfs --values all db mnt
         sed -i s/failed/pending/ mnt/$k
         kill -9 $(jq .pid mnt/.boltfs/info)
         flock db true
         not boltfs umount mnt
         not boltfs --recover --values json db mnt 2>msgs
         grep 'hint: to recover them: boltfs .* --values all' msgs
         boltfs --recover --values all db mnt
         boltfs umount mnt",
    ] {
        run_on_jobs(&format!("{way}\ngo_reads $k pending"));
    }
}

/// For each command with `--values`: a script in which that command has `--values all`.
const COMMANDS: [(&str, &str); 17] = [
    ("buckets", "all buckets db | grep jobs"),
    ("cat", "all cat db $k | jq -e '.Status == \"failed\"'"),
    ("diff", "boltfs rm db $k; not all diff first db | grep '^-  \"Status\": \"failed\"'"),
    ("edit", "EDITOR='sed -i s/failed/new/' all edit db $k; go_reads $k new"),
    ("export", "all export db files; jq -e .Status files/$k"),
    ("get", "all get db $k | jq -e .Status"),
    ("grep", "all grep db '\"Status\": \"failed\"' $k"),
    ("keys", "all keys db jobs | grep 0x"),
    (
        "load",
        "echo '{\"path\":\"'$k'\",\"shown\":{\"Status\":\"new\"}}' | all load db; go_reads $k new",
    ),
    ("ls", "all ls --json db $k | jq -e .shown.Status"),
    ("mkdir", "all mkdir db jobs/new; go_reads $k failed"),
    ("mv", "all mv db $k jobs/new; boltfs cat db jobs/new | cmp - <(boltfs cat first $k)"),
    ("put", "echo '{\"Status\": \"new\"}' | all put db $k; go_reads $k new"),
    ("rm", "all rm db $k; not boltfs cat db $k"),
    ("sequence", "all sequence db jobs 9; go_reads $k failed"),
    ("tree", "all tree --json db $k | jq -e .shown.Status"),
    ("undo", "boltfs rm db $k; all undo db 8; go_reads $k failed"),
];

#[test]
fn every_command_with_the_option_takes_all() {
    commit_unsafe_edits();
    let commands = run_on_jobs(&format!(
        r"for command in $({LIST_COMMANDS} | grep -v '^etcd ' | sort); do
              boltfs $command --help >help 2>&1 || continue
              if grep -q -e '--values <FORM>' help; then echo $command; fi
          done",
    ));
    assert_eq!(commands.lines().collect::<Vec<_>>(), COMMANDS.map(|(name, _)| name));
    for (_, script) in COMMANDS {
        run_on_jobs(&format!("all() {{ boltfs $1 --values all \"${{@:2}}\"; }}\n{script}"));
    }
}

#[test]
fn the_reading_commands_show_gob_as_json() {
    let output = run_on_jobs(
        r#"boltfs grep --values all db '"failed"' $k
           boltfs ls --json --values all db $k | tee lines
           not boltfs load copy <lines
           boltfs cat --values all db $k | sed s/failed/x/ | boltfs put --values all db $k
           not boltfs diff --values all first db | grep '^[-+] '"#,
    );
    let expected = r#"  "Status": "failed",
{"path":"jobs/0x0000000000000002","shown":{"Kind":"newsletter","Status":"failed","At":"2025-03-01T09:30:00Z"}}
-  "Status": "failed",
+  "Status": "x",
"#;
    assert!(output.ends_with(expected), "{output}");
}

#[test]
fn values_json_leaves_gob_binary() {
    run_on_jobs(
        r#"go_reads $k failed
           boltfs cat --values json db $k | cmp - <(boltfs cat --raw db $k)
           boltfs ls -R --json --values json db | cmp - <(boltfs ls -R --json db)"#,
    );
}

// Proves V20.
#[test]
fn a_refusal_names_the_field() {
    run_on_jobs(
        r#"refuses() {
               boltfs cat --values all db $k | jq "$1" >new
               not boltfs put --values all db $k new 2>msgs
               grep -F "$2" msgs
               cmp db first
           }
           refuses '.State = "x"' 'State: there is no such field; the fields are Kind, Status, At'
           refuses '.Status = 1' 'Status: expected a string'
           refuses '.At = "today"' 'At: expected'"#,
    );
}

// Proves V20, V21.
#[test]
fn the_refusal_of_a_new_record_names_the_field() {
    run_on_jobs(
        r#""$oracle" gob-invoices | boltfs load db
           boltfs mv db invoices/0 jobs/0x0000000000000000
           cp db first
           refuses() {
               boltfs cat --values all db $k | jq "$1" >new
               not boltfs put --values all db jobs/0x0000000000000009 new 2>msgs
               grep -F "$2" msgs
               cmp db first
           }
           refuses 'del(.At)' 'At: missing; a new gob record needs all fields'
           refuses '{Kind}' 'Status, At: missing'
           refuses '.State = 1' 'State: there is no such field; the fields are Kind, Status, At'
           refuses '.Knid = .Kind | del(.Kind)' 'Knid: there is no such field'"#,
    );
}

// Proves V21.
#[test]
fn a_new_record_is_encoded_like_the_neighbour_that_proves_its_fields() {
    run_on_jobs(
        r#""$oracle" gob-invoices | boltfs load db
           for n in 0 1 2; do
               boltfs cat --values all db invoices/$n | boltfs put --values all db invoices/copy$n
               boltfs cat db invoices/copy$n | cmp - <(boltfs cat db invoices/$n)
               boltfs cat --values all db invoices/$n | sed s/open/paid/ >new
               boltfs put --values all db invoices/new$n new
               go_reads invoices/new$n paid
               boltfs cat --values all db invoices/new$n | cmp - new
           done
           boltfs cat --values all db invoices/1 | sed s/0x0205/0x0206/ >new
           not boltfs put --values all db invoices/other new 2>msgs
           grep 'Total: this type has its own encoding' msgs"#,
    );
}

// Proves V6.
#[test]
fn strict_refuses_broken_strings_and_streams() {
    commit_unsafe_edits();
    run_on_jobs(
        r"printf '\15\14\0\12short text' >string
          { printf '\3\4\0\4'; boltfs cat db $k; } >stream
          for name in string stream; do
              boltfs put db jobs/$name $name
              LC_ALL=C sed 's/short/longer/; s/failed/pending/' $name >broken
              not boltfs put --strict db jobs/$name broken 2>msgs
              grep 'no longer valid gob' msgs
          done",
    );
}

#[test]
fn new_json_is_unsafe_only_in_a_bucket_of_gob_values() {
    commit_unsafe_edits();
    run_on_jobs(
        r#""$oracle" gob-invoices | boltfs load db
           cp db first
           boltfs cat --values all db invoices/0 >record
           echo '{"wrong":1}' >wrong
           for arguments in "db invoices/new record" "--values all db invoices/new wrong"; do
               not boltfs put --strict $arguments 2>msgs
               grep 'is text, but the other values of its bucket are gob' msgs
               grep '^hint: .*--values all' msgs
               cmp db first
           done
           boltfs put --strict --values all db invoices/new record
           go_reads invoices/new open
           printf text | boltfs put db invoices/version
           boltfs put --strict db invoices/settings wrong"#,
    );
}

#[test]
fn keys_are_decoded_as_gob() {
    let output =
        run_on_jobs("boltfs key --decoded 0x03060001; boltfs key --decoded 0x060c0003616e6e");
    assert!(output.contains("gob: 1") && output.contains("gob: \"ann\""), "{output}");
}

#[test]
fn the_warning_on_json_over_gob_names_the_option() {
    run_on_jobs(
        r"boltfs cat --values all db $k >new
          not boltfs put --strict db $k new 2>msgs
          grep 'no longer valid gob' msgs
          grep '^hint: .*edit the value with --values all' msgs",
    );
}

/// After a match in a binary value, `grep` advises `--decoded` instead.
#[test]
fn a_hint_names_the_option_once_and_only_at_a_terminal() {
    let counts = run_on_jobs(
        r#"count() { grep -c ' add --values all' || true; }
           for line in "cat db jobs/*" "grep db Status.:..failed jobs" "edit --values binary db $k" "cat --values all db $k" "grep db example.com"; do
               { NO_COLOR=1 EDITOR=true script -qec "boltfs $line" /dev/null || true; } | count
           done
           not boltfs grep db Status.:..unknown jobs 2>&1 | count
           boltfs grep db Status.:..failed jobs 2>&1 | count"#,
    );
    assert_eq!(counts, "1\n0\n1\n0\n0\n0\n0\n");
}

// Proves U323.
#[test]
fn edit_opens_gob_as_json_at_a_terminal() {
    run_on_jobs(
        r#"at_terminal() { script -qec "boltfs edit $*" /dev/null; }
           printf '\3\4\0\0' | boltfs put -p db numbers/1027
           export EDITOR='cat >seen <'
           for operands in "--values binary db $k" "-o values=binary db $k" "--raw db $k" "db numbers/1027"; do
               at_terminal $operands </dev/null
               boltfs cat --raw db ${operands##* } | cmp - seen
           done
           boltfs edit db $k
           boltfs cat --raw db $k | cmp - seen
           EDITOR='sed -i s/failed/pending/' at_terminal --strict db $k </dev/null
           go_reads $k pending
           EDITOR='sed -i s/pending/new/' at_terminal --output copy db $k </dev/null
           go_reads $k pending
           boltfs cat --values all copy $k | grep '"new"'
           for recover in '--recover --values all' --recover; do
               echo k | EDITOR='sed -i s/pending./kept/' not 125 at_terminal db $k >msgs
               grep -e '--values all' msgs
               not 125 at_terminal --recover --values binary db $k </dev/null
               EDITOR='sed -i s/kept/kept\"/' at_terminal $recover db $k </dev/null
               go_reads $k kept
               EDITOR='sed -i s/kept/pending/' at_terminal db $k </dev/null
           done"#,
    );
}

/// Returns the gob of a `[]bool` with `count` items.
fn booleans(count: u32) -> Vec<u8> {
    let definition = b"\x0c\xff\x81\x02\x01\x02\xff\x82\x00\x01\x02\x00\x00";
    let len = (count + 8).to_be_bytes();
    let items = vec![1; count as usize];
    [&definition[..], b"\xfc", &len, b"\xff\x82\x00\xfc", &count.to_be_bytes(), &items].concat()
}

// Proves V18.
#[test]
fn a_value_past_a_limit_stays_binary_and_refuses_json() {
    assert!(shown(&booleans(250_000), Values::All).is_some());
    for count in [250_001, 5 << 20] {
        let value = booleans(count);
        assert_eq!(shown(&value, Values::All), None);
        let outcome = save(b"[true]", &[&value], Values::All, &NoSearch);
        assert!(matches!(outcome, SaveOutcome::Refused(why) if why.contains("250,000 fields")));
    }
}

// Proves V6.
#[test]
fn text_over_a_binary_time_is_unsafe() {
    Case::new().sh_ok(
        r#"printf '\1\0\0\0\16\337\6\174\200\0\0\0\0\377\377' | boltfs put -p db meta/t
           boltfs cat --values all db meta/t | sed s/2025/2026/ >edited
           grep 2026 edited
           not boltfs put --strict db meta/t edited
           printf 2026-01-01T00:00:00Z | not boltfs put --strict db meta/t
           boltfs put --strict --values all db meta/t edited
           test "$(boltfs cat db meta/t | wc -c)" = 15"#,
    );
}
