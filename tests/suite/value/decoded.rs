//! `.boltfs/decoded`: best-guess decoding of the values of other programs.

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;

/// containerd stores times, sizes and labels.
// Proves C9.
#[test]
fn values_of_containerd_can_be_read_and_searched() {
    let case = Case::of_program("containerd");
    let output = case.sh(r"
        boltfs -r db mnt
        cd mnt/.boltfs/decoded/v1
        cat k8s.io/leases/*/createdat version
        grep -rl 'can be a time' . | wc -l
        cat k8s.io/labels/a
        # Print the files whose size is not the length of their content.
        find . -type f -printf '%s ' -exec wc -c {} \; | awk '$1 != $2'
        diff <(find . | sort) <(cd ../../../v1; find . | sort)
        cd ../../../..
        boltfs cat --decoded db 'v1/k8s.io/leases/*/createdat'
        boltfs umount mnt
    ");
    assert_eq!(
        output.expect_success().text(),
        "can be a time, as Go stores it: 2026-12-17T16:45:07.399216977Z\n\
         can be a uint8: 6\ncan be a varint: 6; signed (zigzag): 3\n3\nb\
         can be a time, as Go stores it: 2026-12-17T16:45:07.399216977Z\n"
    );
}

/// The fixture is the raft log of Consul 1.8.7, after `consul kv put config/db/host 10.0.0.7`.
// Proves C9.
#[test]
fn values_of_consul_can_be_read_and_searched() {
    let case = Case::of_program("consul");
    let output = case.sh("
        boltfs -r db mnt
        cd mnt/.boltfs/decoded/logs
        grep -l 10.0.0.7 *
        grep -A4 'after the type byte' 0x0000000000000007
        cd ../../../..
        boltfs umount mnt
    ");
    assert_eq!(
        output.expect_success().text(),
        r#"0x0000000000000007
    can be MessagePack after the type byte 2:
      Datacenter: "dc1"
      DirEnt:
        CreateIndex: 0
        Flags: 0
"#
    );
}

// Proves C9.
/// The fixture is from Vault 2.0.1, after `vault kv put kv/db host=10.0.0.7` and two `vault token
/// create`.
#[test]
fn values_of_vault_are_named_and_its_leases_can_be_deleted() {
    let case = Case::of_program("vault");
    let output = case.sh("
        boltfs db mnt
        cd mnt/.boltfs/decoded
        cat config/latest_config
        head -3 config/latest_indexes
        grep -l 'encrypted by Vault, with key 1 of' data/* | wc -l
        cd ../..
        rm data/sys%2Fexpire%2Fid%2F*
        wc -l < .boltfs/pending
        cd ..
        boltfs umount mnt
        boltfs ls db data | grep -c expire || true
    ");
    assert_eq!(
        output.expect_success().text(),
        "can be a protobuf message:\n  1: 1\n  2:\n    2: \"one\"\n    3: \"127.0.0.1:8201\"\n\
         can be a protobuf message:\n  1: 3\n  2: 49\n34\n2\n0\n"
    );
}

/// The networks of Docker 20.10 are JSON after a numeric prefix, which an edit preserves.
// Proves C9.
#[test]
fn values_of_docker_can_be_read_and_edited() {
    let case = Case::of_program("docker");
    let output = case.sh(r#"
        boltfs db mnt
        cd mnt/libnetwork
        count=$(grep -l '"Count":1' *)
        sed -i 's/"Count":1/"Count":0/' "$count"
        cd ../..
        boltfs umount mnt
        boltfs cat --decoded db "libnetwork/$count"
    "#);
    assert_eq!(
        output.expect_success().text(),
        "can be JSON after the prefix 34:\n  {\n    \"Count\": 0\n  }\n"
    );
}

/// bolthold uses Go's gob encoding, which includes field names.
// Proves C9.
#[test]
fn values_of_bolthold_can_be_read_and_searched() {
    let case = Case::of_program("bolthold");
    let output = case.sh("
        boltfs -r db mnt
        cd mnt/.boltfs/decoded
        grep -rh Email .
        cat User/*
        cd ../../..
        boltfs umount mnt
    ");
    assert_eq!(
        output.expect_success().text(),
        r#"  Email: "me@example.com"
can be gob, Go type User:
  Name: "Ann"
  Email: "me@example.com"
  Age: 41
  Tags:
    - "a"
    - "b"
  Created: 2023-11-14T22:13:20Z
  Meta:
    k: "v"
the key can be gob: "yo@example.com"
"#
    );
}

/// Consul fails to start if the length prefix of a string is wrong.
// Proves V6.
#[test]
fn an_edit_that_breaks_an_encoding_is_reported() {
    commit_unsafe_edits();
    for (program, edit, message) in [
        (
            "consul",
            "sed -i s/10.0.0.7/10.0.0.17/ logs/0x0000000000000007",
            "valid MessagePack: the error is at Data.DirEnt.Value\n  that field is 9 bytes",
        ),
        (
            "bolthold",
            "sed -i s/me@example.com/you@example.com/ User/*",
            "gob: the error is at Email\n  that field is 15 bytes long, but its length prefix says 14",
        ),
        (
            "vault",
            "sed -i s/127.0.0.1:8201/127.0.0.1:821/ config/latest_config",
            "valid protobuf: the error is at 2.3\n  that field is 13 bytes",
        ),
    ] {
        let case = Case::of_program(program);
        let output = case.sh_ok(&format!(
            "boltfs --strict db mnt
                 cd mnt
                 {edit}
                 cd ..
                 not boltfs umount mnt
                 boltfs umount --discard mnt
                 boltfs db mnt
                 cd mnt
                 {edit}
                 cd ..
                 boltfs umount mnt"
        ));
        assert_eq!(output.stderr.matches(message).count(), 2, "{output}");
        assert!(output.stderr.contains("--strict refuses "), "{output}");
        assert!(output.stderr.contains("to undo this commit, before any"), "{output}");
    }
}

// Proves C9.
#[test]
fn the_decoded_tree_is_read_only() {
    let case = Case::rich();
    let output = case.sh("
        boltfs db mnt
        cd mnt/.boltfs/decoded
        not touch b/new
        not rm b/text
        not mkdir c/new
        not mv b/text b/other
        not rmdir d
        not truncate -s 0 b/text
        not chmod 777 b/text
        not setfattr -n user.bbolt.sequence -v 1 b
        not mv b/text ../../b/other
        not mv ../../b/text b/other
        not bash -c 'echo x > b/text' 2> /dev/null
        getfattr --only-values -n user.bbolt.key b/text
        cat b/text ../pending
        cd ../../..
        boltfs umount --discard mnt
    ");
    assert_eq!(output.expect_success().text(), "74657874some text");
}

// Proves C9.
#[test]
fn the_decoded_tree_reflects_edits() {
    let case = Case::rich();
    // Each value is a MessagePack map with one number.
    let output = case.sh(r"
        boltfs db mnt
        cd mnt
        there=.boltfs/decoded
        see() { cat $there/$1 | head -n 3 | sed 's/  */ /g'; }
        see b/text
        echo
        printf '\x81\xa3one\x01' > b/text
        see b/text
        printf '\x81\xa3one\x02' > b/text
        see b/text
        ls $there/b > /dev/null
        mv b/text b/other
        not see b/text 2> /dev/null
        see b/other
        ls $there/b | diff - <(ls b)
        mkdir new
        printf '\x81\xa3two\x03' > new/key
        see new/key
        boltfs commit .
        see new/key
        not test -e $there/.boltfs
        rm b/other
        not test -e $there/b/other
        cd ..
        boltfs umount --discard mnt
    ");
    let decoded = |name, number| format!("can be MessagePack:\n {name}: {number}\n");
    let one = decoded("one", 1);
    let two = decoded("one", 2);
    let three = decoded("two", 3);
    let expected = format!("some text\n{one}{two}{two}{three}{three}");
    assert_eq!(output.expect_success().text(), expected);
}
