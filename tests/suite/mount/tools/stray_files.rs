//! Files that editors and tools leave behind would become stray keys. `pending` and the commit's
//! report warn about them.

use crate::common::environment::commit_unsafe_edits;
use crate::common::tree::{Edit, Node};
use crate::mount::tools::harness::{TestMount, sample};

const WARNING: &str = "looks like an editor's leftover";

as_everybody! {
    // Proves C8.
    fn every_kind_of_leftover_is_reported(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        let names = [
            "#lines#",
            ".#lines",
            ".lines.swo",
            ".lines.swp",
            ".nfs000000000123abcd00000001",
            "lines.bak",
            "lines~",
            "sedAb3dEf",
        ];
        for name in names {
            mount.sh(&format!("echo x >'config/{name}'"));
            mount.expect_value(&format!("config/{name}"), "x\n");
        }
        let expected: Vec<_> = names
            .iter()
            .map(|name| format!("added config/{name} 2 {WARNING}"))
            .collect();
        assert_eq!(mount.pending(), expected);
        let report = mount.commit();
        let warning = format!("config/#lines#: {WARNING}\n");
        assert!(report.contains(&warning), "{report}");
        assert_eq!(report.matches(": likewise").count(), 7, "{report}");
    }

    // Proves C8.
    fn similar_names_and_existing_keys_cause_no_warning(user) {
        let mut tree = sample();
        let old = Edit::Put {
            path: vec![b"config".to_vec()],
            key: b"4913".to_vec(),
            value: b"an id".to_vec(),
        };
        tree.apply(&old).unwrap();
        let mut mount = TestMount::of(user, tree);
        for name in [
            ".hidden",
            "49130",
            "backup.swp",
            "sediment",
            "sedan",
            "~",
            ".swp",
            "#1",
            "sed-12345",
            "4913",
        ] {
            mount.sh(&format!("echo x >'config/{name}'"));
            mount.expect_value(
                &format!("config/{name}"),
                if name == "4913" { "x" } else { "x\n" },
            );
        }
        assert!(
            mount.pending().iter().all(|line| !line.contains(WARNING)),
            "{:?}",
            mount.pending()
        );
        let report = mount.commit();
        assert!(!report.contains("leftover"), "{report}");
    }

    /// A binary key can end in the byte of `~` by chance.
    // Proves C8.
    fn a_key_shown_in_hex_is_no_leftover(user) {
        let mut mount = TestMount::new(user);
        let number = 126u64.to_be_bytes();
        let keys: [&[u8]; 4] = [&number, b".\x01\x02\x03.swp", b"\xff\xfe.bak", b"#\x02#"];
        for key in keys {
            let hex: String = key.iter().map(|byte| format!("{byte:02x}")).collect();
            mount.sh(&format!("printf value >config/0x{hex}"));
            mount
                .expected("config")
                .nodes
                .insert(key.to_vec(), Node::Value(b"value".to_vec()));
        }
        let pending = mount.pending();
        assert_eq!(pending.len(), keys.len(), "{pending:?}");
        assert!(
            pending.iter().all(|line| !line.contains(WARNING)),
            "{pending:?}"
        );
        let report = mount.commit();
        assert!(!report.contains("leftover"), "{report}");
    }

    fn buckets_and_renamed_keys_can_be_leftovers(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh("mv config/lines config/lines~; cp -r config/nested config/nested~");
        let pending = mount.pending();
        let marked: Vec<_> = pending
            .iter()
            .filter(|line| line.contains(WARNING))
            .cloned()
            .collect();
        assert_eq!(
            marked,
            [
                format!("added config/lines~ 14 {WARNING}"),
                format!("added config/nested~/ {WARNING}")
            ],
            "{pending:?}"
        );
        mount.expect_moved("config/lines", "config/lines~");
        let mut nested = mount.expected("config/nested").clone();
        nested.seq = 0;
        mount.expect_bucket("config/nested~");
        *mount.expected("config/nested~") = nested;
        mount.commit();
    }

    /// The report names ten leftovers, and counts the rest.
    fn a_report_of_many_leftovers_is_short(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh("for i in $(seq 100); do echo x >config/f$i~; done");
        for number in 1..=100 {
            mount.expect_value(&format!("config/f{number}~"), "x\n");
        }
        let report = mount.commit();
        assert!(
            report.contains("config/f100~")
                && report.contains("and 90 more")
                && report.lines().count() < 20,
            "{report}"
        );
    }
}
