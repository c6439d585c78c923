//! The classification of edits by common tools: an unsafe edit, which a script is refused, or a
//! harmless note.

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::process::Output;
use crate::common::tree::{Node, Tree};
use crate::common::{Options, Oracle};

/// Creates the database of an application. `users` has the IDs 1 to 20 and the sequence 25, and
/// `jobs` has IDs inside text keys. `log` has IDs but no sequence, and `empty` is unused.
fn application() -> Case {
    fn bucket(seq: u64, nodes: impl IntoIterator<Item = (Vec<u8>, Node)>) -> Node {
        let nodes = nodes.into_iter().collect();
        Node::Bucket(Tree { seq, nodes })
    }
    let value = |bytes: &[u8]| Node::Value(bytes.to_vec());
    let record = || value(br#"{"id":1234567890123456789}"#);
    let ids = |count| (1..=count).map(|id: u64| (id.to_be_bytes().to_vec(), record()));
    let jobs = (1..=3).map(|id| (format!("job-{id}").into_bytes(), record()));
    let other = [
        ("spaced", value(br#"{ "a":1 }"#)),
        ("number", value(b"1234567890123456789")),
        ("message", value(b"\x0a\x0bhello world\x12\x05again")),
        ("binary", value(b"\xff\r\x01\n\x02")),
        ("text", value(b"one\r\ntwo\r\n")),
        ("old.bak", value(b"kept by the application")),
    ];
    let nodes = [
        ("users", bucket(25, ids(20))),
        ("jobs", bucket(3, jobs)),
        ("log", bucket(0, ids(4))),
        ("empty", bucket(0, [])),
        ("outer", bucket(0, [("inner".into(), bucket(9, ids(3)))])),
        ("other", bucket(0, other.map(|(key, n)| (key.into(), n)))),
    ];
    let nodes = nodes.map(|(key, node)| (key.into(), node)).into();
    Case::with(|db| {
        Oracle::shared().create(db, &Tree { seq: 0, nodes }, Options::default()).unwrap();
    })
}

/// Scripts that edit the database `$DB` with `$EDIT`, and commit with `$OPTIONS`: in a mount, and
/// in an exported directory.
const WORKFLOWS: [&str; 2] = [
    "boltfs $DB mnt; (cd mnt; eval \"$EDIT\"); boltfs umount $OPTIONS mnt",
    "boltfs export $DB files; (cd files; eval \"$EDIT\"); boltfs apply $OPTIONS files",
];

/// Copies the database to `copy`, and runs `edit` in it.
fn edit_copy(case: &Case, workflow: &str, options: &str, edit: &str) -> Output {
    case.sh(&format!(
        "trap 'mountpoint -q mnt && boltfs umount --discard mnt' ERR
         rm -rf files copy
         cp db copy
         DB=copy OPTIONS={options} EDIT='{edit}'
         {workflow}"
    ))
}

fn sequence(case: &Case, file: &str, path: &str) -> u64 {
    let tree = Oracle::shared().dump(&case.join(file)).unwrap();
    let path: Vec<_> = path.split('/').map(Vec::from).collect();
    tree.bucket(&path).expect("the bucket exists").seq
}

// Proves V17.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copy_keeps_its_sequence_or_is_unsafe_and_the_advice_restores_it() {
    let case = application();
    // These files stand for the bucket of another database.
    case.sh_ok(
        "
        mkdir -p far/away
        cd far/away
        touch $(boltfs name --int 7) $(boltfs name --int 8)
    ",
    );
    for (edit, bucket, kept) in [
        ("cp -r users new", "new", 25),
        ("rsync -a jobs/ new", "new", 3),
        ("mkdir new; tar c outer | tar x -C new", "new/outer/inner", 9),
        ("cp -r outer new; rm -r outer; mv new outer", "outer/inner", 9),
        ("cp -r ../far/away .", "away", 8),
        ("cp ../far/away/* empty", "empty", 8),
    ] {
        for workflow in WORKFLOWS {
            let output = edit_copy(&case, workflow, "", edit).expect_success();
            assert_eq!(sequence(&case, "copy", bucket), kept, "{edit}: {output}");
        }
    }
    let edit = "cp -a outer/inner/. users";
    for workflow in WORKFLOWS {
        let output = edit_copy(&case, workflow, "", edit);
        assert_eq!(output.code(), Some(1), "{output}");
        assert!(output.stderr.contains("sequence"), "{output}");
        let output = edit_copy(&case, workflow, "--no-strict", edit).expect_success();
        case.sh_ok(output.advice("raise the sequence"));
        assert_eq!(sequence(&case, "copy", "users"), 25, "{output}");
    }
}

// Proves V17, X3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copy_between_databases_keeps_its_sequence_or_gets_its_highest_id() {
    let case = application();
    case.sh_ok("mkdir from; boltfs export db exported; boltfs -r db from");
    for source in ["../from", "../exported"] {
        for workflow in WORKFLOWS {
            let run = |edit: String| {
                case.sh(&format!(
                    "trap 'mountpoint -q mnt && boltfs umount --discard mnt' ERR
                     rm -rf files copy
                     boltfs --create copy -- true
                     DB=copy OPTIONS=--strict EDIT='{edit}'
                     {workflow}"
                ))
            };
            let copy = format!("cp -r {source}/users .; chmod -R u+w users");
            run(copy.clone()).expect_success();
            assert_eq!(sequence(&case, "copy", "users"), 20);
            run(format!("{copy}; rm users/*3")).expect_success();
            assert_eq!(sequence(&case, "copy", "users"), 20);
            run(format!("cp -a {source}/{{users,log}} .; chmod -R u+w *")).expect_success();
            assert_eq!(sequence(&case, "copy", "users"), 25);
        }
    }
    case.sh_ok("boltfs umount from");
}

// Proves V6, V17, V42.
#[test]
#[ignore = "slow: scripts/test --all"]
fn strict_refuses_unsafe_edits_and_accepts_harmless_edits() {
    let case = application();
    let round = "sed -i s/456789}/456800}/\\;s/123456789$/123456800/";
    let replace = "rm -r users; mv new users";
    for (edit, message) in [
        (format!("{round} other/number"), "was rounded"),
        (format!("cp -a users new; {round} new/*"), "was rounded"),
        (format!("cp -a users new; {round} new/*; {replace}"), "and 10 more changes"),
        (": >jobs/job-1".into(), "is empty now"),
        ("echo { >other/spaced".into(), "was JSON"),
        (": >other/message".into(), "is empty now"),
        ("sed -i \"s/\\r/\\n/\" other/binary".into(), "line endings"),
        ("git init -q".into(), "1 unsafe edit\n  .git/: looks like a tool"),
    ] {
        let output = edit_copy(&case, WORKFLOWS[0], "--strict", &edit);
        assert_eq!(output.code(), Some(1), "{edit}: {output}");
        assert!(output.stderr.contains(message), "{edit}: {output}");
    }
    for edit in [
        "mkdir new; cp -a users jobs log outer other new",
        "cp -r log new",
        "mkdir new; touch new/2024 new/2025",
        "mkdir new; touch new/1 new/2; setfattr -n user.bbolt.sequence -v 0 new",
        "sed -i \"s/\\r//\" other/text",
    ] {
        for workflow in WORKFLOWS {
            let output = edit_copy(&case, workflow, "--strict", edit).expect_success();
            assert!(!output.stderr.contains("warning"), "{edit}: {output}");
        }
    }
}

// Proves V6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_emptied_value_is_unsafe_in_every_format_and_every_way_to_edit() {
    commit_unsafe_edits();
    let case = Case::cluster();
    case.sh_ok(
        r#"printf https://example.org/ | boltfs put -p db b/text
           printf '"quoted"' | boltfs put db b/string
           printf '\1\0\0\0\16\335\163\272\100\7\133\315\25\377\377' | boltfs put db b/time
           head -c 5000000 /dev/zero | tr '\0' '\377' | boltfs put db b/large
           printf plain | boltfs put db .etcd/app/key
           boltfs put db b/empty </dev/null"#,
    );
    let put = "boltfs put $OPTIONS $DB $KEY </dev/null";
    let load = r#"echo "{\"path\":\"$KEY\",\"text\":\"\"}" | boltfs load $OPTIONS $DB"#;
    let [mount, export] = WORKFLOWS;
    for (key, ways) in [
        ("b/text", &[mount, export, put, load][..]),
        ("b/string", &[put]),
        ("b/time", &[put]),
        ("b/large", &[mount, put]),
        (".etcd/app/key", &[mount, put]),
    ] {
        for way in ways {
            let way = format!("KEY={key}; {way}");
            let refused = edit_copy(&case, &way, "--strict", ": >$KEY");
            assert_eq!(refused.code(), Some(1), "{way}: {refused}");
            assert!(refused.stderr.contains("is empty now"), "{way}: {refused}");
            case.sh_ok("cmp db copy");
            let stderr = edit_copy(&case, &way, "", ": >$KEY").expect_success().stderr;
            let is_reported = stderr.contains("is empty now") && stderr.contains("to undo");
            assert!(is_reported, "{way}: {stderr}");
        }
    }
    let renamed = edit_copy(&case, mount, "--strict", "mv b/text b/new; : >b/new");
    assert!(renamed.stderr.contains("is empty now"), "{renamed}");
    edit_copy(&case, mount, "--strict", ": >b/empty; : >b/new").expect_success();
}

/// Creates a database with JSON in `j`, protobuf in `p`, MessagePack in `m`, and more records in
/// `many` than boltfs samples.
fn case_with_formats() -> Case {
    let case = Case::new();
    case.sh_ok(
        r#"
        rm db
        {
            echo '{"path":"j/a","json":{"id":9007199254740995,"n":1}}'
            echo '{"path":"p/a","base64":"CAESBWhlbGxvGgcKBXdvcmxk"}'
            echo '{"path":"m/a","base64":"gaRuYW1loXk="}'
            for i in $(seq 100 499); do
                echo '{"path":"many/'k$i'","json":{"id":1234'$i'890123456789}}'
            done
        } | boltfs load db
    "#,
    );
    case
}

// Proves V42.
#[test]
#[ignore = "slow: scripts/test --all"]
fn unsafe_edits_are_found_in_renamed_and_copied_keys() {
    let case = case_with_formats();
    let protobuf = "no longer valid protobuf";
    let json = "was JSON";
    let round = "sed s/995/996/";
    for (edit, message) in [
        ("mv p/a p/b; sed -i s/hello/hi/ p/b", protobuf),
        ("cp -a p q; sed -i s/hello/hi/ q/a", protobuf),
        ("sed s/hello/hi/ p/a >p/b", protobuf),
        ("sed s/hello/hi/ p/a >j/b; rm -r p", protobuf),
        ("mv j/a j/b; sed -i s/,$// j/b", json),
        ("cp -a j k; sed -i s/,$// k/a", json),
        (&format!("{round} j/a >j/b; rm j/a"), "was rounded"),
        (&format!("mkdir k; {round} j/a >k/a"), "was rounded"),
        (
            r#"mkdir k
               for f in many/*; do echo "$(<$f)" >k/new-${f#*/}; done
               rm many/*
               sed -i s/456789/456800/ k/new-k480"#,
            "1234480890123456789 was rounded",
        ),
    ] {
        for workflow in WORKFLOWS {
            let output = edit_copy(&case, workflow, "--strict", edit);
            assert_eq!(output.code(), Some(1), "{edit}: {output}");
            assert!(output.stderr.contains(message), "{edit}: {output}");
        }
    }
    let output = edit_copy(&case, WORKFLOWS[0], "--strict", "mv j/a j/b; : >j/b");
    assert_eq!(output.code(), Some(1), "{output}");
    for edit in [
        "mv p/a p/b; sed -i s/hello/howdy/ p/b",
        "cp -a j k; sed -i s/1$/2/ k/a; mv m/a j/b",
        // Add the next record, and values of other kinds.
        &format!("{round} j/a >j/b"),
        "rm j/a; echo [section] >j/b; touch j/c",
        "rm p/a; printf \"\\377\\376\\375 other bytes\" | tail -c +2 >p/b",
        "printf \"\\b\\1\\22\\2hi\\32\\7\\n\\5world\" >p/b",
    ] {
        for workflow in WORKFLOWS {
            let output = edit_copy(&case, workflow, "--strict", edit).expect_success();
            assert!(!output.stderr.contains("warning"), "{edit}: {output}");
        }
    }
}

// Proves V21.
#[test]
fn the_bucket_decides_how_new_json_is_stored() {
    let case = case_with_formats();
    case.sh_ok(
        r#"
        printf '{"name":"y"}' | boltfs put db j/named
        printf '{"name":"z"}' | boltfs put db many/named
        cp db both
        boltfs rm db many/named
        for file in db both; do
            boltfs --strict --values json $file mnt
            jq -n '{name: "x"}' | tee mnt/j/b >mnt/m/b
            jq -n '{other: 1}' >mnt/j/c
            boltfs umount mnt
            boltfs cat --raw $file j/b j/c m/b |
                cmp - <(printf '{"name":"x"}{"other":1}\201\244name\241x')
        done
    "#,
    );
}

// Proves V17.
#[test]
fn advice_does_not_refer_to_a_mount_that_has_ended() {
    let case = application();
    let copy = "sh -c 'cd $BOLTFS_MOUNT; echo $PWD; setfattr -n user.bbolt.sequence -v 1 users'";
    let committed = case.sh(&format!("cp db copy; boltfs --no-strict copy -- {copy}"));
    let refused = case.sh(&format!("boltfs --strict db -- {copy}"));
    for output in [&committed, &refused] {
        assert!(output.stderr.contains("raise the sequence"), "{output}");
        assert!(!output.stderr.contains(output.text().trim()), "{output}");
    }
    let command = refused.advice("raise the sequence").replace("MOUNTPOINT", "mnt");
    let recover = refused.advice("mount again").replace("MOUNTPOINT", "mnt");
    case.sh_ok(&format!(
        "{recover}
         {command}
         boltfs umount --strict mnt"
    ));
    assert_eq!(sequence(&case, "db", "users"), 25);
}

// Proves C2.
#[test]
fn each_kind_of_note_is_one_example_and_a_count() {
    let case = application();
    let edit = "cp -a users new; echo 5 >other/number";
    let output = edit_copy(&case, WORKFLOWS[0], "--strict", edit).expect_success();
    let notes: Vec<_> = output.stderr.lines().filter(|line| line.contains("note: ")).collect();
    assert_eq!(notes.len(), 2, "{output}");
    for part in [
        "note: other/number: its final newline is not stored",
        "note: new/0x0000000000000001: indented JSON",
        "\n  and 19 more changes like it\n",
    ] {
        assert!(output.stderr.contains(part), "{output}");
    }
}
