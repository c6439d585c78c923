//! `boltfs update` and `boltfs rm --where`.

use std::fs;

use super::queries::orders;
use super::{blog, with_values};
use crate::common::case::Case;
use crate::common::environment::new_command;
use crate::common::process::run;
use crate::common::{Oracle, oracle};

/// The edits that tests/oracle/filter.go makes, as commands.
const EDITS: [(&str, &str); 3] = [
    ("change", r#"update db '.Status = "held"' bucket-000000/0x* --where '.Status == "open"'"#),
    ("rewrite", r#"update db '.Mail |= sub("example.org"; "example.com")' bucket-000000"#),
    ("delete", r#"rm db bucket-000000 --where '.Status == "sent"'"#),
];

// Proves Q4.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_stored_bytes_are_those_of_a_go_program() {
    for format in ["json", "gob"] {
        let kind = if format == "json" { "json-orders" } else { "gob-orders" };
        let bulk = oracle::Bulk { kind, keys: 2500, key: "binary", ..Default::default() };
        let case =
            Case::with(|db| Oracle::shared().create_bulk(db, &bulk, Default::default()).unwrap());
        let theirs = case.join("theirs");
        fs::copy(case.db(), &theirs).unwrap();
        for (task, command) in EDITS {
            let command =
                if format == "json" { command.to_lowercase() } else { command.to_owned() };
            case.sh_ok(&format!("boltfs {command} --glob 2>&1 | grep committed"));
            let mut in_go = new_command(oracle::program());
            run(in_go.arg(format!("filter-{task}")).arg(&theirs).arg(format)).expect_success();
            let [ours, theirs] = [&case.db(), &theirs].map(|db| Oracle::shared().dump(db).unwrap());
            assert!(ours == theirs, "{format}: {task}");
        }
        Oracle::shared().assert_sound(&case.db());
    }
}

// Proves Q3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_error_in_a_late_record_commits_nothing() {
    let case = orders("json-orders");
    let filter =
        r#"if $path == "bucket-000001/sub/0x0000000000000400" then .id.x else .id += 1 end"#;
    let output = case.refuses(&["update", "--glob", "db", filter, "*"]);
    assert!(output.stderr.contains("sub/0x0000000000000400"), "{output}");
}

// Proves Q3.
#[test]
fn an_update_has_the_options_and_the_checks_of_a_commit() {
    let case = blog().with_undo_records();
    case.sh_ok(
        r#"cp db before
           retry() { boltfs update "$@" db '.Status = "queued"' jobs jobs/2 --where '.Status == "failed"'; }
           retry --int --dry-run >summary; retry --int --output new.db; cmp db before
           grep -F '.Status  2  "failed" → "queued"' summary
           not boltfs diff --fields db new.db | cmp - summary
           retry --int; boltfs diff db new.db
           cp db once; retry --int; cmp db once
           boltfs undo db 8; boltfs diff db before"#,
    );
    case.refuses(&["update", "db", ".id |= tostring", "posts"]);
    case.refuses(&["update", "db", ".Status = 5", "jobs"]);
    case.refuses(&["update", "db", ".New = 5", "jobs"]);
    for path in ["", "/", "post*"] {
        case.refuses(&["rm", "db", path, "--where", "objects | .id == 1"]);
    }
}

// Proves Q4.
#[test]
fn text_and_numbers_get_exactly_the_result() {
    with_values(&[("t/a", "line"), ("t/b", "a\nb\n")]).sh_ok(
        r#"boltfs update db '. + "\n"' t/a; boltfs cat db t/a | cmp - <(echo line)
           boltfs update db 'gsub("\n"; "\r\n")' t/b; boltfs cat db t/b | cmp - <(printf 'a\r\nb\r\n')
           boltfs value --int 41 | boltfs put -p db n/count
           boltfs update --int db '. + 1' n; boltfs cat db n/count | cmp - <(boltfs value --int 42)
           not boltfs update --int db '. - 50' n
           not boltfs update --int db '. / 4' n"#,
    );
}

// Proves Q1.
#[test]
fn kubernetes_objects_are_records() {
    let case = Case::copy_of(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db").as_ref());
    case.sh_ok(
        r#"key=/registry/deployments/shop/web
           boltfs query db . $key | jq -S . | cmp - <(boltfs etcd get -o json db $key | jq -S .)
           [ "$(boltfs query -r db '$key' /registry/deployments)" = $key ]
           boltfs etcd get db $key | sed 's/^  replicas: 2$/  replicas: 0/' >expected
           boltfs update db '.spec.replicas = 0' /registry/deployments
           boltfs etcd get db $key | cmp - expected
           boltfs cat --raw db $key | head -c 3 | grep k8s"#,
    );
    case.refuses(&["update", "db", r#".spec.replicas = "many""#, "/registry/deployments"]);
    let output = case.refuses(&["rm", "db", "/registry/secrets", "--where", ".type != null"]);
    assert!(output.stderr.contains("--encryption-config"), "{output}");
}

// Proves Q7.
#[test]
fn an_endless_filter_commits_nothing() {
    blog().sh_ok(
        r#"cp db before; ulimit -c 0
           endless='.id += 1 | if .id > 3 then until(false; .) end'
           not 130 timeout --preserve-status -s INT 1 boltfs update db "$endless" posts
           not 134 boltfs update db 'def f: [f]; .id += 1 | if .id > 3 then f end' posts
           not boltfs update db 'repeat(.id += 1)' posts
           cmp db before"#,
    );
}
