//! JSON that may be typed or copied is refused, and ordinary uses of both kinds are not.

use Expected::{Forced, Stored};

use crate::common::case::Case;

/// The fate of an edit. The strings are formats of `printf`.
enum Expected {
    /// The edit stores these bytes without a warning.
    Stored(&'static str),
    /// The edit is refused, also with `--no-strict`, and `--force` stores these bytes.
    Forced(&'static str),
}

/// Creates `db`, with protobuf, MessagePack, lone gob values, JSON, text and a mixed bucket.
const DATABASE: &str = r#"
    line() { printf '{"path":"%s","base64":"%s"}\n' $1 $(printf "$2" | base64 -w0); }
    {
        line servers/a '\n\5alpha\20\1'; line servers/b '\n\4beta\20\2'
        line tasks/a '\202\244Kind\244mail\242ID\1'
        line migrated/a '{"1":"old","2":7}'
        line users/a '{"name":"ann","age":3}'; line notes/a debug
        line lone/n '\3\4\0\16'; line lone/s '\6\14\0\3ann'
        line lone/l '\14\377\205\2\1\2\377\206\0\1\14\0\0\12\377\206\0\1\5admin'
        line mixed/a '\202\244Host\243web\242ID\1'; line mixed/v v1
    } | boltfs load first
    has() { boltfs cat --raw db $1 | cmp - <(printf "$2"); }"#;

/// Makes each edit in an export, and checks the value at its path.
fn assert_rows(rows: &[(&str, &str, Expected)]) {
    let case = Case::new();
    let mut script = DATABASE.to_owned();
    for (edit, path, expected) in rows {
        let check = match expected {
            Stored(bytes) => {
                format!("boltfs apply files 2>msgs; not grep warning msgs; has {path} '{bytes}'")
            }
            Forced(bytes) => format!(
                "not boltfs apply --no-strict files; cmp db first
                 boltfs apply --force files; has {path} '{bytes}'"
            ),
        };
        script += &format!(
            "\nrm -rf files; cp first db; boltfs export --values all db files
             (cd files; {edit}); echo 'row: {path}' >&2; {check}"
        );
    }
    case.sh_ok(&script);
}

// Proves V1620.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copy_of_a_binary_value_becomes_text_only_with_force() {
    let task = r#"{"Kind":"mail","ID":1}"#;
    assert_rows(&[
        ("cp tasks/a users/c", "users/c", Forced(task)),
        ("cp tasks/a users/a", "users/a", Forced(task)),
        ("cp lone/s notes/a", "notes/a", Forced(r#""ann""#)),
        ("sed s/mail/x/ tasks/a >notes/c", "notes/c", Forced(r#"{"Kind":"x","ID":1}"#)),
        ("sed s/admin/x/ lone/l >notes/d", "notes/d", Forced(r#"["x"]"#)),
        ("sed s/ann/x/ lone/s >mixed/c", "mixed/c", Forced(r#""x"\n"#)),
        ("mkdir new; cp lone/n new/c", "new/c", Forced(r"7\n")),
    ]);
}

// Proves V1620.
#[test]
#[ignore = "slow: scripts/test --all"]
fn likeness_to_another_bucket_is_encoded_only_with_force() {
    let task = r"\202\244Kind\244mail\242ID\1";
    assert_rows(&[
        ("mkdir new; jq -c . tasks/a >new/a", "new/a", Forced(task)),
        ("mkdir new; jq .ID=2 tasks/a >new/b", "new/b", Forced(r"\202\244Kind\244mail\242ID\2")),
        // One name in common does not make the file a record of this bucket.
        ("jq -c . tasks/a >mixed/c", "mixed/c", Forced(task)),
    ]);
}

// Proves V21, V1620.
#[test]
#[ignore = "slow: scripts/test --all"]
fn plain_json_and_unedited_copies_need_no_force() {
    assert_rows(&[
        ("cp -r servers new", "new/a", Stored(r"\n\5alpha\20\1")),
        ("cp -r lone new", "new/n", Stored(r"\3\4\0\16")),
        ("cp servers/a notes/c", "notes/c", Stored(r"\n\5alpha\20\1")),
        ("jq -c . mixed/a >mixed/c", "mixed/c", Stored(r"\202\244Host\243web\242ID\1")),
        ("jq .ID=2 mixed/a >mixed/d", "mixed/d", Stored(r"\202\244Host\243web\242ID\2")),
        ("cp servers/b migrated/b", "migrated/b", Stored(r#"{"1":"beta","2":2}"#)),
        ("sed -i s/old/x/ migrated/a", "migrated/a", Stored(r#"{"1":"x","2":7}"#)),
        ("jq .ID=1 users/a >users/c", "users/c", Stored(r#"{"name":"ann","age":3,"ID":1}"#)),
        ("jq -n {on:true} >notes/d", "notes/d", Stored(r#"{"on":true}"#)),
        ("jq -cj . tasks/a >notes/e", "notes/e", Stored(r#"{"Kind":"mail","ID":1}"#)),
        ("echo 7 >notes/f", "notes/f", Stored(r"7\n")),
        ("mkdir new; echo 8 >new/c", "new/c", Stored(r"8\n")),
        ("mkdir new; printf [1] >new/d", "new/d", Stored("[1]")),
        ("mkdir new; jq -ncj '{ID:1,a:2,b:3}' >new/e", "new/e", Stored(r#"{"ID":1,"a":2,"b":3}"#)),
    ]);
}

// Proves V1620.
#[test]
fn a_guess_needs_consent_after_the_database_has_lost_the_original() {
    Case::new().sh_ok(&format!(
        r"{DATABASE}
          cp first db; boltfs export --values all db files
          mkdir files/new; jq -c .ID=2 files/tasks/a >files/new/a
          boltfs rm -r db tasks; cp db before
          not boltfs apply --merge files; cmp db before
          boltfs apply --merge --force files
          has new/a '\202\244Kind\244mail\242ID\2'"
    ));
}
