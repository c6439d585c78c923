//! The rule that chooses the encoding of a saved file, step by step.

use std::sync::Arc;

use boltfs::value::editable::{
    Lookup, Neighbors, SaveOutcome, Search, TemplateQuery, Values, save,
};

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;

/// Runs `lines` on a database with gob numbers, MessagePack and JSON. `has PATH BYTES` asserts the
/// stored bytes.
#[track_caller]
fn run(lines: &str) {
    Case::new().sh_ok(&format!(
        r#"raw() {{ printf "$2" | boltfs put -p db $1 2>/dev/null; }}
           has() {{ boltfs cat --raw db $1 | cmp - <(printf "$2"); }}
           edit() {{ boltfs --values all db -- sh -ec "cd \$BOLTFS_MOUNT; $1"; }}
           raw floats/a '\5\10\0\376\43\100'
           raw floats/b '\5\10\0\376\64\100'
           raw ints/zero '\3\4\0\0'
           raw ints/one '\3\4\0\2'
           {lines}"#
    ));
}

// Proves V21.
#[test]
fn the_old_value_precedes_the_moved_one_and_that_the_bucket() {
    run(r"edit 'mv ints/one floats/a; echo 0 >floats/a; mv ints/zero floats/c; echo 2 >floats/c'
          has floats/a '\3\10\0\0'
          has floats/c '\3\4\0\4'");
}

// Proves V21.
#[test]
fn the_bucket_precedes_the_original_of_a_copy() {
    run(r"raw text/a 12
          edit 'mkdir new; for bucket in floats text new; do cp ints/zero $bucket; done'
          has floats/zero '\3\10\0\0'
          has text/zero '0\n'
          has new/zero '\3\4\0\0'");
}

// Proves V21.
#[test]
fn an_emptied_map_keeps_its_format() {
    run(r#"raw maps/gob '\16\377\201\4\1\2\377\202\0\1\14\1\14\0\0\4\377\202\0\0'
           raw config/packed '\201\241k\1'
           edit 'echo {} >config/packed'
           has config/packed '\200'
           echo '{"a":2}' | boltfs put --strict --values all db config/packed
           has config/packed '\201\241a\2'"#);
}

// Proves V21.
#[test]
fn a_copy_of_the_same_type_proves_a_field_and_one_of_another_type_does_not() {
    run(r"raw servers/a '\n\3one\20\1'
          raw servers/b '\n\3two\20\2\30\7'
          raw labels/a '\n\3one\22\3red'
          edit 'cp servers/b servers/a'
          has servers/a '\n\3two\20\2\30\7'
          not 125 edit 'cp labels/a servers/a' 2>msgs
          grep '2: expected an integer' msgs");
}

// Proves V21.
#[test]
fn a_large_bucket_can_have_a_type_for_each_prefix() {
    run(
        r#"for n in $(seq 200); do echo "{\"path\":\"both/count:$n\",\"base64\":\"AwQAAg==\"}"; done |
               boltfs load db
           raw both/ratio:1 '\5\10\0\376\43\100'
           echo 7 | boltfs put --values all db both/count:x
           has both/count:x '\3\4\0\16'
           echo 2 | not boltfs put --values all db both/ratio:2"#,
    );
}

// Proves V21.
#[test]
fn a_file_that_is_moved_in_an_export_keeps_its_bytes() {
    run(r"boltfs export --values all db files
          mv files/ints/one files/floats/moved
          rm -r files/ints
          echo 0 >files/floats/typed
          boltfs apply files
          has floats/moved '\3\4\0\2'
          has floats/typed '\3\10\0\0'");
}

/// A bucket in a database that must not be searched.
struct OnlyBucket(Arc<Neighbors>);

impl Search for OnlyBucket {
    fn neighbors(&self) -> Arc<Neighbors> {
        Arc::clone(&self.0)
    }

    fn nearest(&self) -> Option<Vec<u8>> {
        None
    }

    fn lookup(&self, _: TemplateQuery<'_>) -> Lookup<Vec<u8>> {
        panic!("the whole database is read");
    }
}

// Proves V21.
#[test]
fn a_new_key_in_a_uniform_bucket_reads_few_values() {
    let alike = |bytes: &[u8]| SaveOutcome::EncodedAlike(bytes.to_vec());
    let rows: [(&[u8], &str, SaveOutcome); 4] = [
        (b"\x03\x04\0\x02", "2", alike(b"\x03\x04\0\x04")),
        (b"\n\x03abc\x10\x01", r#"{"1":"d","2":5}"#, alike(b"\n\x01d\x10\x05")),
        (b"\x81\xa1k\x01", r#"{"new":true}"#, alike(b"\x81\xa3new\xc3")),
        (br#"{"a":1}"#, r#"{"b":[]}"#, SaveOutcome::Other),
    ];
    for (value, typed, expected) in rows {
        // The bucket has no end.
        let bucket = OnlyBucket(Arc::new(Neighbors::read(Values::All, std::iter::repeat(value))));
        assert_eq!(save(typed.as_bytes(), &[], Values::All, &bucket), expected);
    }
}

// Proves V20.
#[test]
fn no_hint_leads_to_a_value_that_cannot_be_decoded() {
    run(r#"echo 1.5 | not boltfs put --values all db ints/one 2>msgs
           not grep '^hint: .*--force' msgs
           for key in ints/one floats/a; do
               echo 4 | not boltfs put --strict db $key 2>msgs
               grep '^hint: edit the value with --values all' msgs
               not grep 'boltfs value' msgs
           done
           boltfs value --int 4 --bytes 4 | not boltfs put --strict db ints/one
           # These bytes are also the number 1027.
           echo 4 | not boltfs put --strict db ints/zero 2>msgs
           grep '^hint: if the value is gob, edit it with --values all' msgs
           boltfs value --int 1028 --bytes 4 --little-endian | boltfs put --strict db ints/zero"#);
}

// Proves V1620.
#[test]
fn a_record_from_a_backup_does_not_become_text() {
    run(r"raw servers/a '\n\3one\20\1'
          raw b/server '\n\3two\20\2'
          cp db backup; boltfs rm db b/server
          boltfs cat --values all backup b/server | not boltfs put --values all db b/server 2>msgs
          grep 'b/server: looks like' msgs
          boltfs cat --raw backup b/server | boltfs put --raw db b/server
          has b/server '\n\3two\20\2'");
}

// Proves V1620.
#[test]
fn json_among_text_that_equals_a_gob_list_or_map_is_refused() {
    run(r#"raw roles/bob '\14\377\205\2\1\2\377\206\0\1\14\0\0\12\377\206\0\1\5admin'
           raw maps/bob '\16\377\201\4\1\2\377\202\0\1\14\1\14\0\0\10\377\202\0\1\1k\1v'
           raw settings/title Blog
           for json in '[\n  "admin"\n]\n' '{\n  "k": "v"\n}\n'; do
               printf "$json" >typed
               not boltfs put --values all db settings/new typed 2>msgs
               grep 'stores it as text' msgs
               boltfs put --force --values all db settings/new typed
               boltfs cat --raw db settings/new | tr -d ' \n' | cmp - <(tr -d ' \n' <typed)
               boltfs rm db settings/new
           done"#);
}

// Proves V320.
#[test]
fn a_gob_string_from_another_database_does_not_become_text() {
    run(r#"raw mails/ann '\6\14\0\3ann'
           raw mails/bytes '\5\12\0\2\0\377'
           cp db backup; boltfs rm -r db mails
           for key in mails/ann mails/bytes; do
               boltfs cat --values all backup $key >shown
               not boltfs put -p --values all db $key shown 2>msgs
               grep 'stores it as text' msgs
           done
           echo '"ann"' | boltfs put -p --force --values all db forced/ann
           echo '"ann"' | boltfs put -p db plain/ann"#);
}

#[test]
fn other_values_of_the_bucket_show_how_to_encode_a_nil_time() {
    run(r#"time='\326\377\147\166\2\45' name='\244Name\243job'
           # The wide integer and the order of the fields must survive the edit.
           raw jobs/open "\204\244Done\300$name\241N\315\0\1\244Made$time"
           raw jobs/short "\201$name"
           set_done() {
               boltfs cat --values all db $1 | jq '.Done = "2025-01-02T03:04:05Z"' >edited
               boltfs put --strict --values all db $1 edited
           }
           raw elsewhere/done "\202$name\244Done$time"
           not set_done jobs/open
           raw jobs/done "\204$name\241N\1\244Made\300\244Done$time"
           raw jobs/text "\202$name\244Done\2642025-01-02T03:04:06Z"
           not set_done jobs/open
           boltfs rm db jobs/text
           set_done jobs/open
           has jobs/open "\204\244Done$time$name\241N\315\0\1\244Made$time"
           set_done jobs/short
           has jobs/short "\202$name\244Done$time""#);
}

#[test]
fn a_new_key_with_broken_json_among_objects_is_unsafe() {
    commit_unsafe_edits();
    run(r#"raw users/a '{"password":"9f86d081884c7d659a2feaa0c55ad015"}'
           raw users/b '{"password":"60303ae22b998861bce3b28f33eec1be"}'
           printf '{"admin":false,}' >typed
           for options in '' --raw '--values all'; do
               not boltfs put --strict $options db users/c typed 2>msgs
               grep comma msgs
           done
           boltfs put --strict db b/template typed
           boltfs put db users/c typed"#);
}
