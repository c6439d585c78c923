//! Content that is written sequentially is not kept in memory, but read back from the journal.

use std::sync::Arc;

use boltfs::bolt::{self, Disk};
use boltfs::fs::journal::JournalReader;
use boltfs::fs::vfs::Error;

use crate::common::fs::{Fs, bucket, tree, value};
use crate::common::rng::{Rng, seeded};
use crate::common::tree::Tree;

fn journaled_fs() -> Fs {
    let fs = Fs::new(&tree([("b", bucket([("k", value("value"))]))]));
    fs.keep_journal();
    fs
}

/// Returns random bytes without a newline, which a commit could strip from the end of a text.
fn random_bytes(rng: &mut Rng, len: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(len + 8);
    while bytes.len() < len {
        let eight = rng.next().to_le_bytes();
        bytes.extend(eight.map(|byte| if byte == b'\n' { 0 } else { byte }));
    }
    bytes.truncate(len);
    bytes
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_file_has_what_was_written_after_any_operations() {
    seeded(0x9eb3_fe10_4308, 300, |_, rng| {
        let mut fs = journaled_fs();
        let mut model: Vec<u8> = b"value".to_vec();
        let ino = fs.at("b/k").unwrap();
        for _ in 0..rng.range(1, 30) {
            let len = *rng.pick(&[1, 100, 128, 1000, 4096, 128 << 10, 300_001]);
            match rng.below(10) {
                0 => {
                    fs.truncate(ino, 0).unwrap();
                    model.clear();
                }
                1 => {
                    let size = rng.below(model.len() + 10);
                    fs.truncate(ino, size as u64).unwrap();
                    model.resize(size, 0);
                }
                2 => {
                    let offset = rng.below(model.len() + 1);
                    let len = len.min(1000);
                    let new = random_bytes(rng, len);
                    fs.vfs.write(ino, offset as u64, &new).unwrap();
                    model.resize(model.len().max(offset + len), 0);
                    model[offset..offset + len].copy_from_slice(&new);
                }
                3 => {
                    let stored = fs.commit();
                    let stored = stored.value(&[b"b".to_vec()], b"k");
                    assert!(stored == Some(&model[..]), "the committed value");
                }
                4 => {
                    let recovered = fs.recover().read("b/k").unwrap();
                    assert!(recovered == model, "the recovered content");
                }
                _ => {
                    let new = random_bytes(rng, len);
                    let offset = model.len() as u64;
                    fs.vfs.write(ino, offset, &new).unwrap();
                    model.extend(new);
                }
            }
            assert_eq!(fs.vfs.getattr(ino).unwrap().size, model.len() as u64);
            let offset = rng.below(model.len() + 2);
            let size = rng.below(400_000);
            let read = fs.vfs.read(ino, offset as u64, size, <[u8]>::to_vec);
            let end = model.len().min(offset + size);
            let expected = model.get(offset..end).unwrap_or_default();
            assert!(read.unwrap() == expected, "{size} bytes at {offset}");
        }
        assert!(fs.read("b/k").unwrap() == model);
    });
}

/// A function that damages the journal at an offset.
type Damage = fn(&dyn Disk, u64);

const DAMAGES: [(&str, Damage); 3] = [
    ("changed byte", |disk, at| {
        disk.write_all_at(&[8], at).unwrap();
    }),
    ("truncated", |disk, at| disk.set_len(at).unwrap()),
    ("emptied", |disk, _| disk.set_len(0).unwrap()),
];

// Proves T98.
#[test]
fn lost_content_is_an_error_and_not_committed() {
    for (what, damage) in DAMAGES {
        // With few edits the journal is read in pieces, and with many it is mapped.
        for extra_edits in [0, 100] {
            let mut fs = journaled_fs();
            fs.save("b/short", "short").unwrap();
            for n in 0..extra_edits {
                fs.save(&format!("b/{n}"), [n as u8; 10]).unwrap();
            }

            fs.save("b/long", vec![7; 300_000]).unwrap();
            let inside = fs.journal().unwrap().size().unwrap() - 100_000;
            for n in 0..extra_edits {
                fs.save(&format!("b/behind{n}"), [n as u8; 200]).unwrap();
            }
            let before = *fs.disk.snapshot().meta();
            assert!(fs.vfs.has_safe_journal());
            damage(&*fs.journal().unwrap(), inside);

            match fs.read("b/long") {
                Err(Error::LostEdit(_)) => {}
                other => panic!("{what}: {:?}", other.map(|bytes| bytes.len())),
            }
            assert_eq!(fs.text("b/short"), "short", "{what}: short content is in memory");
            assert!(!fs.vfs.has_safe_journal(), "{what}");
            let e = fs.try_commit().expect_err(what);
            let message = e.to_string();
            assert!(message.contains("cannot read what was written to b/"), "{what}: {message}");
            assert_eq!(*fs.disk.snapshot().meta(), before, "{what}: committed");
            assert!(
                fs.vfs.pending_count().is_err_and(|e| matches!(e, bolt::Error::LostEdit { .. })),
                "{what}"
            );

            // An edit that needs the lost content is refused, and changes nothing.
            let ino = fs.at("b/long").unwrap();
            let result = fs.vfs.write(ino, 9, b"x");
            assert!(matches!(result, Err(Error::LostEdit(_))), "{what}");
            assert!(fs.truncate(ino, 250_000).is_err(), "{what}");
            assert_eq!(fs.vfs.getattr(ino).unwrap().size, 300_000, "{what}");

            // Rewriting the file makes the commit possible.
            fs.save("b/long", vec![8; 300_000]).unwrap();
            for n in 0..extra_edits {
                fs.rm(&format!("b/behind{n}")).unwrap();
            }
            assert!(!fs.vfs.has_safe_journal(), "{what}: a replay stops at the damage");
            let committed = fs.commit();
            let value = committed.value(&[b"b".to_vec()], b"long").unwrap();
            assert!(value == [8; 300_000], "{what}");
        }
    }
}

/// Changes a byte at the end of the journal.
fn damage_journal_end(fs: &Fs) {
    let journal = fs.journal().unwrap();
    let last = journal.size().unwrap() - 1;
    journal.write_all_at(&[0xff], last).unwrap();
}

fn value_at<'t>(tree: &'t Tree, bucket: &str, key: &str) -> Option<&'t [u8]> {
    tree.value(&[bucket.as_bytes().to_vec()], key.as_bytes())
}

/// A key whose content is lost keeps its previous value, and all other edits are rescued.
// Proves T84.
#[test]
fn lost_content_is_left_out_of_a_rescued_file() {
    let long = vec![b'x'; 300];
    let mut fs = Fs::new(&tree([(
        "b",
        bucket([
            ("dir", bucket([("k", value("in dir"))])),
            ("gone", value("gone")),
            ("k", value("value")),
            ("moved", value("moved")),
        ]),
    )]));
    fs.keep_journal();
    fs.save("b/k", "committed").unwrap();
    fs.rm("b/gone").unwrap();
    fs.commit();

    // Corrupt the journal right after each save, when its content is the last record.
    fs.save("b/before", "before").unwrap();
    for path in ["b/k", "b/new", "b/gone", "b/moved"] {
        fs.save(path, &long).unwrap();
        damage_journal_end(&fs);
    }
    fs.mv("b/moved", "b/to").unwrap();
    fs.rm_r("b/dir").unwrap();
    fs.save("b/dir", &long).unwrap();
    damage_journal_end(&fs);
    fs.save_by_rename("b/saved", &long).unwrap();
    fs.save("b/behind", &long).unwrap();

    assert!(fs.try_commit().is_err());
    let (tree, left_out) = fs.salvage();
    assert_eq!(left_out, ["b/dir", "b/gone", "b/k", "b/new", "b/to"]);
    assert_eq!(value_at(&tree, "b", "before"), Some(&b"before"[..]));
    assert_eq!(value_at(&tree, "b", "behind"), Some(&long[..]));
    assert_eq!(value_at(&tree, "b", "saved"), Some(&long[..]));
    assert_eq!(value_at(&tree, "b", "k"), Some(&b"committed"[..]));
    assert_eq!(value_at(&tree, "b", "to"), Some(&b"moved"[..]));
    for gone in ["dir", "gone", "moved", "new"] {
        assert_eq!(value_at(&tree, "b", gone), None, "{gone}");
    }
    assert_eq!(tree.value(&[b"b".to_vec(), b"dir".to_vec()], b"k"), None);
}

/// Returns JSON, indented by `indent` spaces, that is long enough to be kept only in the journal.
fn indented_json(member: &str, indent: usize) -> String {
    let indent = " ".repeat(indent);
    let text = "x".repeat(200);
    format!("{{\n{indent}\"{member}\": 1,\n{indent}\"text\": \"{text}\"\n}}\n")
}

/// Returns the compact form of [`indented_json`].
fn compact_json(member: &str) -> Vec<u8> {
    format!("{{\"{member}\":1,\"text\":\"{}\"}}", "x".repeat(200)).into()
}

/// Returns a file system that has committed `b/json`, `b/moved` and `b/text` in the first of
/// `commits` commits. The journal with their content was then emptied.
fn committed_and_lost(commits: usize) -> Fs {
    let old = value(compact_json("old"));
    let mut fs = Fs::new(&tree([(
        "b",
        bucket([("json", old.clone()), ("moved", old), ("text", value("t"))]),
    )]));
    fs.keep_journal();
    fs.save("b/json", indented_json("first", 2)).unwrap();
    fs.save("b/moved", indented_json("moved", 2)).unwrap();
    fs.save("b/text", [&[b't'; 300][..], b"\n"].concat()).unwrap();
    let journal = fs.journal().unwrap();
    journal.refuse_maps();
    let tree = fs.commit();
    assert_eq!(value_at(&tree, "b", "json"), Some(&compact_json("first")[..]));
    assert_eq!(value_at(&tree, "b", "text"), Some(&[b't'; 300][..]));
    for number in 1..commits {
        fs.save("b/second", format!("{number}")).unwrap();
        fs.commit();
    }
    journal.set_len(0).unwrap();
    fs
}

// Proves T98.
#[test]
fn lost_content_is_taken_from_the_last_commit() {
    for commits in [1, 2, 3] {
        let mut fs = committed_and_lost(commits);
        assert_eq!(fs.vfs.lost_paths(), Vec::<String>::new());
        // The saved text is lost, but the committed value is not.
        assert!(fs.read("b/json").is_err());
        assert_eq!(fs.vfs.lost_paths(), ["b/json"]);
        assert_eq!(fs.pending(), Vec::<String>::new());
        fs.save("b/other", "other").unwrap();
        fs.mv("b/text", "b/to").unwrap();
        assert_eq!(
            fs.pending(),
            ["added\tb/other\t-\t5\t", "deleted\tb/text\t300\t-\t", "added\tb/to\t-\t300\t"]
        );
        let tree = fs.commit();
        assert_eq!(value_at(&tree, "b", "json"), Some(&compact_json("first")[..]));
        assert_eq!(value_at(&tree, "b", "moved"), Some(&compact_json("moved")[..]));
        assert_eq!(value_at(&tree, "b", "to"), Some(&[b't'; 300][..]));
        assert_eq!(value_at(&tree, "b", "text"), None);

        // A new save follows the style of the committed value.
        fs.save("b/json", indented_json("again", 4)).unwrap();
        assert_eq!(fs.vfs.lost_paths(), Vec::<String>::new());
        fs.rm("b/moved").unwrap();
        fs.save("b/to", [&[b'u'; 400][..], b"\n"].concat()).unwrap();
        assert_eq!(
            fs.pending(),
            [
                "changed\tb/json\t221\t221\t",
                "deleted\tb/moved\t221\t-\t",
                "changed\tb/to\t300\t400\tfinal newline left off"
            ]
        );
        for _ in 0..3 {
            let tree = fs.commit();
            assert_eq!(value_at(&tree, "b", "json"), Some(&compact_json("again")[..]));
            assert_eq!(value_at(&tree, "b", "moved"), None);
            assert_eq!(value_at(&tree, "b", "to"), Some(&[b'u'; 400][..]));
            assert_eq!(fs.pending(), Vec::<String>::new());
            fs.save("b/other", fs.text("b/other") + "more").unwrap();
        }
    }
}

// Proves T98.
#[test]
fn lost_committed_content_can_be_discarded() {
    for commits in [1, 2] {
        let fs = committed_and_lost(commits);
        fs.save("b/json", "again").unwrap();
        fs.save("b/other", "other").unwrap();
        fs.vfs.discard().unwrap();
        assert_eq!(fs.pending(), Vec::<String>::new());
        assert!(fs.vfs.settle().unwrap(), "there is nothing to commit");
    }
}

/// The stored value does not depend on whether an old journal is readable.
// Proves T98.
#[test]
fn stored_values_do_not_depend_on_the_old_journal() {
    let old = value(compact_json("old"));
    let mut fs = Fs::new(&tree([("b", bucket([("json", old)]))]));
    fs.keep_journal();
    fs.save("b/json", indented_json("first", 2)).unwrap();
    let journal = fs.journal().unwrap();
    journal.refuse_maps();
    fs.commit();
    let whole = journal.bytes();

    journal.set_len(0).unwrap();
    fs.save("b/json", indented_json("again", 4)).unwrap();
    assert_eq!(value_at(&fs.commit(), "b", "json"), Some(&compact_json("again")[..]));
    journal.write_all_at(&whole, 0).unwrap();
    fs.save("b/other", "other").unwrap();
    assert_eq!(fs.pending(), ["added\tb/other\t-\t5\t"]);
    assert_eq!(value_at(&fs.commit(), "b", "json"), Some(&compact_json("again")[..]));
    fs.save("b/json", indented_json("last", 4)).unwrap();
    assert_eq!(value_at(&fs.commit(), "b", "json"), Some(&compact_json("last")[..]));
}

/// A discard must not wait to read the content that it drops.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_quick_count_gives_up_on_large_content() {
    let mut fs = journaled_fs();
    fs.save("b/short", vec![b'x'; 1 << 20]).unwrap();
    assert_eq!(fs.vfs.quick_pending_count(), Some(1));
    fs.save("b/long", vec![b'x'; 64 << 20]).unwrap();
    assert_eq!(fs.vfs.quick_pending_count(), None);
    assert_eq!(fs.vfs.pending_count().unwrap(), 2);
    fs.commit();
    assert_eq!(fs.vfs.quick_pending_count(), Some(0));
    fs.vfs.discard().unwrap();
    assert_eq!(fs.vfs.quick_pending_count(), Some(0));
}

/// An unlinked journal stays readable while content refers to it.
#[test]
fn committed_content_is_read_from_the_old_journal() {
    let mut fs = journaled_fs();
    let first = vec![b'1'; 200_000];
    fs.save("b/k", &first).unwrap();
    fs.commit();
    assert!(fs.journal().is_none());
    assert!(fs.read("b/k").unwrap() == first);
    fs.save("b/other", vec![b'2'; 200_000]).unwrap();
    assert_eq!(fs.pending(), ["added\tb/other\t-\t200000\t"]);

    let ino = fs.at("b/k").unwrap();
    fs.vfs.write(ino, 200_000, &[b'3'; 1000]).unwrap();
    let both = [&first[..], &[b'3'; 1000]].concat();
    assert!(fs.read("b/k").unwrap() == both);
    assert!(fs.recover().read("b/k").unwrap() == both);
    fs.vfs.discard().unwrap();
    assert!(fs.read("b/k").unwrap() == first);
    assert_eq!(fs.pending(), Vec::<String>::new());
}

#[test]
fn a_whole_value_is_journaled_like_a_truncation_and_a_write() {
    seeded(0x70e1_4a05, 200, |_, rng| {
        let (mut at_once, mut in_steps) = (journaled_fs(), journaled_fs());
        for _ in 0..12 {
            let path = *rng.pick(&["b/k", "b/new", "b"]);
            match rng.below(6) {
                0 => assert_eq!(at_once.rm(path).is_ok(), in_steps.rm(path).is_ok()),
                1 => assert_eq!(at_once.mv(path, "b/k").is_ok(), in_steps.mv(path, "b/k").is_ok()),
                2 => at_once.commit().assert_same(&in_steps.commit(), "the committed state"),
                _ => {
                    let len = rng.below(300);
                    let bytes = random_bytes(rng, len);
                    let (dir, key) = at_once.split(path).unwrap();
                    let put = at_once.vfs.put_key(dir, key, Arc::new(bytes.clone().into()));
                    assert_eq!(put.is_ok(), in_steps.save(path, bytes).is_ok(), "{path}");
                }
            }
            let journals = [&at_once, &in_steps].map(|fs| fs.journal().map(|disk| disk.bytes()));
            let [actual, expected] = journals.each_ref().map(|journal| {
                journal.as_ref().map(|bytes| Vec::from_iter(JournalReader::new(bytes).unwrap()))
            });
            assert_eq!(actual, expected);
            assert_eq!(at_once.pending(), in_steps.pending());
        }
    });
}
