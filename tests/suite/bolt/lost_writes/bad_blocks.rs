//! A bad block: one sector or page with other bytes, in a file whose other pages are intact.

use std::fs;

use super::fill::{Fill, SECTOR};
use super::{
    Database, PAGE, advised_command, assert_output, boltfs, bucket, put, split_path, users,
};
use crate::common::process::Output;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Edit, Node, Oracle, Rng, Tree};

impl Database {
    fn zero(&self, pgid: u64) {
        self.change_page(pgid, |page| page.fill(0));
    }

    fn truncate(&self, pages: u64) {
        fs::write(self.directory.join("db"), &self.bytes()[..pages as usize * PAGE]).unwrap();
    }

    /// Runs the command that `check` advises. Returns its output, and the content of its result.
    fn follow_advice(&self) -> (Output, Tree) {
        let checked = self.boltfs("check db");
        let command = advised_command(&checked).unwrap_or_else(|| panic!("no advice: {checked}"));
        let output = boltfs(&self.directory, &command);
        (output, self.content(if command[0] == "salvage" { "OUT" } else { "db" }))
    }
}

fn delete(path: &str, key: &str) -> Edit {
    Edit::Delete { path: split_path(path), key: key.into() }
}

/// The path of a bucket, one of its keys, and the value.
type Entry<'a> = (Vec<Vec<u8>>, &'a [u8], &'a [u8]);

fn keys_of(tree: &Tree) -> Vec<Entry<'_>> {
    let mut keys = Vec::new();
    for path in tree.bucket_paths() {
        for (key, node) in &tree.bucket(&path).unwrap().nodes {
            if let Node::Value(value) = node {
                keys.push((path.clone(), &key[..], &value[..]));
            }
        }
    }
    keys
}

fn new_tenant(name: &str, orders: usize) -> Vec<Edit> {
    let path = format!("tenants/{name}/orders");
    let order = |n| put(&path, &format!("{n:04}"), &format!("{name} {n:200}"));
    let buckets = [bucket(&format!("tenants/{name}")), bucket(&path)];
    buckets.into_iter().chain((0..orders).map(order)).collect()
}

/// Creates seven tenants, deletes one, and commits once more. Returns the first version of the page of
/// `tenants`, and some pages that the deletion has freed.
fn create_and_delete_tenants(db: &Database) -> (Vec<u8>, Vec<u64>) {
    let tenants = ["a", "b", "c", "d", "e", "f", "g"].map(|name| new_tenant(name, 60));
    db.commit([vec![bucket("meta"), bucket("tenants")], tenants.concat()].concat());
    let old_tenants = db.bytes()[db.root_of("tenants") as usize * PAGE..][..PAGE].to_vec();
    // bbolt reuses the lowest free pages first.
    let freed = [44, 49, 54, 59].map(|order| page_of_order(db, "g", order)).to_vec();
    db.commit(vec![Edit::DeleteBucket { path: split_path("tenants/g") }]);
    db.commit(vec![put("meta", "schema", "7")]);
    (old_tenants, freed)
}

fn page_of_order(db: &Database, tenant: &str, order: usize) -> u64 {
    let value = format!("{tenant} {order:200}");
    let offset = db.bytes().windows(value.len()).position(|it| it == value.as_bytes());
    (offset.unwrap() / PAGE) as u64
}

/// Turns `pages` into old versions of `tenants`, whose first link leads to the reused page `target`.
fn leave_old_versions(db: &Database, old_tenants: &[u8], pages: &[u64], target: u64) {
    for &pgid in pages {
        db.change_page(pgid, |page| {
            page[8..].copy_from_slice(&old_tenants[8..]);
            let key_offset = 16 + u32::from_le_bytes(page[20..24].try_into().unwrap()) as usize;
            page[key_offset + 1..][..8].copy_from_slice(&target.to_le_bytes());
        });
    }
}

#[test]
fn free_pages_with_stale_links_do_not_outvote_the_meta_pages() {
    let db = Database::new();
    let (old_tenants, freed) = create_and_delete_tenants(&db);
    db.commit(vec![put("meta", "schema", "8")]);
    leave_old_versions(&db, &old_tenants, &freed, db.state().meta().root);
    let intact = db.content("db");
    let intact = keys_of(&intact);
    let leaf = page_of_order(&db, "f", 59) as usize * PAGE;
    let fills = Fill::all(page_of_order(&db, "a", 59) as usize * PAGE);

    for len in [SECTOR, PAGE] {
        for fill in fills {
            db.overwrite(leaf, len, fill);
            let (output, saved) = db.follow_advice();
            let saved = keys_of(&saved);
            assert!(saved.iter().all(|key| intact.contains(key)), "{len} of {fill:?}: {output}");
            assert!(saved.len() + 20 > intact.len(), "{len} of {fill:?}: {output}");
            fs::rename(db.directory.join("OUT"), db.directory.join("saved")).unwrap();
        }
    }
    #[cfg(feature = "mount")]
    {
        let count = r#"find "$BOLTFS_MOUNT" -type f | wc -l"#;
        let mounted = boltfs(&db.directory, &["-o", "salvage", "db", "--", "sh", "-c", count]);
        assert_eq!(mounted.text().trim(), db.content("saved").count().0.to_string(), "{mounted}");
    }
}

// Proves R12.
#[test]
fn old_versions_of_a_nested_bucket_do_not_hide_the_complete_older_state() {
    let db = Database::without_freelist();
    let (old_tenants, mut stale) = create_and_delete_tenants(&db);
    let (older, older_root) = (db.content("db"), db.state().meta().root);
    db.commit(vec![put("meta", "schema", "8")]);
    stale.push(db.state().meta().root);
    leave_old_versions(&db, &old_tenants, &stale, older_root);

    let (output, result) = db.follow_advice();
    assert_output(&output, 1, "rolled back");
    older.assert_same(&result, "after the rollback");
}

#[test]
fn the_older_root_keeps_the_top_level_if_the_newer_root_and_a_leaf_are_bad() {
    let db = Database::without_freelist();
    let (old_tenants, freed) = create_and_delete_tenants(&db);
    let (older, older_root) = (db.content("db"), db.state().meta().root);
    db.commit(vec![put("meta", "schema", "8")]);
    leave_old_versions(&db, &old_tenants, &freed, older_root);
    for pgid in [db.state().meta().root, page_of_order(&db, "f", 59)] {
        db.overwrite(pgid as usize * PAGE, SECTOR, Fill::Text);
    }

    let (output, saved) = db.follow_advice();
    let (older, saved) = (keys_of(&older), keys_of(&saved));
    let lost = older.iter().filter(|key| !saved.contains(key)).count();
    assert!(lost <= PAGE / 200, "{lost} keys are lost: {output}");
}

// Proves R3.
#[test]
fn the_advice_for_overwritten_meta_pages_saves_every_key() {
    for page_size in [4096, 16384] {
        let mut db = Database::new();
        db.options.page_size = Some(page_size as u32);
        db.commit(users());
        let intact = db.content("db");
        for fill in Fill::all(2 * page_size) {
            db.overwrite(0, 2 * page_size, fill);
            assert_output(&db.boltfs("check db"), 2, "boltfs salvage db OUT");
            assert_output(&db.boltfs("repair db"), 1, "boltfs salvage db OUT");
            db.boltfs("salvage db OUT");
            intact.assert_same(&db.content("OUT"), &format!("{fill:?}"));
            fs::remove_file(db.directory.join("OUT")).unwrap();
        }
    }
}

// Proves R3.
#[test]
fn neither_another_format_nor_page_headers_alone_count_as_a_database() {
    let db = Database::new();
    db.commit(users());
    let pages = db.state().meta().hwm;
    db.overwrite(0, 2 * PAGE, Fill::Text);
    db.change_page(0, |page| page[..16].copy_from_slice(b"SQLite format 3\0"));
    assert_output(&db.boltfs("check db"), 2, "SQLite");

    db.overwrite(0, PAGE, Fill::Text);
    for pgid in 2..pages {
        db.overwrite(pgid as usize * PAGE + 16, PAGE - 16, Fill::Text);
    }
    assert_output(&db.boltfs("check db"), 2, "not a bbolt database");
}

/// Returns transactions that create, change and delete tenants.
fn tenant_history(rng: &mut Rng) -> Vec<Vec<Edit>> {
    let mut history = vec![vec![bucket("meta"), bucket("tenants")]];
    let mut names = Vec::new();
    for step in 0..rng.range(40, 120) {
        if names.len() < 8 || rng.one_in(20) {
            names.push(format!("t{}-{step}", rng.below(1000)));
            history.push(new_tenant(names.last().unwrap(), rng.range(5, 120)));
        } else if rng.one_in(12) {
            let name = names.swap_remove(rng.below(names.len()));
            history.push(vec![Edit::DeleteBucket { path: split_path(&format!("tenants/{name}")) }]);
        } else {
            let (path, key) =
                (format!("tenants/{}/orders", rng.pick(&names)), format!("{:04}", rng.below(130)));
            history.push(vec![put(&path, &key, &format!("{step:200}"))]);
        }
    }
    history
}

/// Returns transactions that create and delete a bucket of buckets. Its branch page and its leaves stay
/// free, while later commits reuse the pages that those leaves link to.
fn deleted_archive(page_size: usize) -> [Vec<Edit>; 4] {
    let mut archive = vec![bucket("archive")];
    for number in 0..40 {
        let path = format!("archive/{number:0width$}", width = page_size / 16);
        archive.extend([bucket(&path), put(&path, "data", &"a".repeat(page_size / 2))]);
    }
    [
        archive,
        vec![Edit::DeleteBucket { path: split_path("archive") }],
        vec![put("meta", "schema", "7")],
        vec![put("meta", "schema", "8")],
    ]
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn one_bad_block_in_a_leaf_costs_at_most_the_keys_of_that_leaf() {
    let mut salvages = 0;
    seeded(0xb10c_0000, 80, |_, rng| {
        let mut db = if rng.one_in(2) { Database::new() } else { Database::without_freelist() };
        let page_size = *rng.pick(&[PAGE, 4096, 16384]);
        db.options.page_size = Some(page_size as u32);
        let mut history = tenant_history(rng);
        let last_edits = history.pop().unwrap();
        // `settings` has a single leaf, so a bad block leaves nothing of this bucket.
        let hits_settings = rng.one_in(3);
        if hits_settings {
            let theme = put("settings", "theme", &"t".repeat(page_size / 2));
            history.push(vec![bucket("settings"), theme]);
            history.extend(deleted_archive(page_size));
        }
        Oracle::shared().edit(&db.directory.join("db"), &history, db.options).unwrap();
        let previous = db.content("db");
        db.commit(last_edits);
        let last = db.content("db");
        let (previous, last) = (keys_of(&previous), keys_of(&last));

        let targets: Vec<_> =
            last.iter().filter(|(path, ..)| !hits_settings || path[0] == b"settings").collect();
        let (path, key, _) = *rng.pick(&targets);
        let state = db.state();
        let orders =
            path.iter().fold(state.root(), |parent, name| parent.bucket(name).unwrap().unwrap());
        let leaf = state.pgid_at(orders.get(key).unwrap().unwrap().offset) as usize;
        let pages = state.meta().hwm as usize;
        let other = (leaf + 1 + rng.below(pages - 1)) % pages;
        let fill = *rng.pick(&Fill::all(other * page_size));
        let len = *rng.pick(&[SECTOR, page_size]);
        db.overwrite(leaf * page_size, len, fill);

        let (output, result) = db.follow_advice();
        // A complete earlier state comes first, and has tests of its own.
        if output.command.contains(" repair ") {
            return;
        }
        salvages += 1;
        let saved = keys_of(&result);
        let orders_per_leaf = page_size / 200;
        let lost = last.iter().filter(|key| !saved.contains(key)).count();
        assert!(lost <= orders_per_leaf, "{lost} keys are lost: {output}");
        // Other bytes than a page of zeros may come from a lost write, so their hole is filled by a guess.
        let may_guess = !matches!(fill, Fill::Zeros) || len < page_size;
        for wrong in saved.iter().filter(|key| !last.contains(key) && !previous.contains(key)) {
            assert!(may_guess && wrong.0 == *path, "{wrong:?}: {output}");
            assert_output(&output, 1, "by a guess");
        }
    });
    assert_floor("salvaged files", salvages, Floor { quick: 3, full: 40 });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn one_zeroed_page_among_large_values_gives_no_key_that_never_existed() {
    let mut salvages = 0;
    seeded(0xb10c_1000, 120, |_, rng| {
        let db = if rng.one_in(2) { Database::new() } else { Database::without_freelist() };
        // Each key has one byte. Zeros in a part of a key can leave a page that seems intact.
        let keys: Vec<_> = ('a'..='z').take(rng.range(3, 16)).map(String::from).collect();
        let mut history = vec![vec![bucket("large"), bucket("small")]];
        for _ in 0..rng.range(10, 60) {
            let len = if rng.one_in(2) { rng.range(PAGE, 3 * PAGE) } else { rng.range(1, 100) };
            history.push(vec![put("large", rng.pick(&keys).as_str(), &"v".repeat(len))]);
        }
        // After a single commit, no older version of a leaf can fill its hole.
        if rng.one_in(2) {
            history = vec![history.concat()];
        }
        history.extend((0..3).map(|round| vec![put("small", "a", &round.to_string())]));
        Oracle::shared().edit(&db.directory.join("db"), &history, db.options).unwrap();
        let last = db.content("db");
        let last = keys_of(&last);

        let (path, key, _) = rng.pick(&last);
        let state = db.state();
        let element = state.root().bucket(&path[0]).unwrap().unwrap().get(key).unwrap().unwrap();
        db.zero(state.pgid_at(element.value_offset - 1));

        let (output, result) = db.follow_advice();
        if output.command.contains(" salvage ") {
            salvages += 1;
            let with_lost_and_found = Oracle::shared().dump(&db.directory.join("OUT")).unwrap();
            for (_, key, _) in keys_of(&with_lost_and_found) {
                assert!(keys.iter().any(|it| it.as_bytes() == key), "{key:?} is new: {output}");
            }
        }
        // The history deletes no key, so the last state has every key that has existed.
        for (path, key, _) in keys_of(&result) {
            let has_existed = last.iter().any(|it| (&it.0, it.1) == (&path, key));
            assert!(has_existed, "{key:?} has never existed: {output}");
        }
    });
    assert_floor("salvaged files", salvages, Floor { quick: 3, full: 40 });
}

/// Returns a database without a freelist, whose buckets have often changed their pages.
fn with_busy_buckets(rng: &mut Rng) -> Database {
    const NAMES: [&str; 4] = ["docs", "orders", "tokens", "users"];
    let db = Database::without_freelist();
    let mut history = vec![NAMES.map(bucket).to_vec()];
    for step in 0..60 {
        let mut edits = Vec::new();
        for _ in 0..rng.range(1, 9) {
            let name = *rng.pick(&NAMES);
            let key = format!("{name}{:03}-{step}", rng.below(1000));
            edits.push(put(name, &key, &format!("{step:200}")));
        }
        history.push(edits);
    }
    Oracle::shared().edit(&db.directory.join("db"), &history, db.options).unwrap();
    db
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_intact_tree_without_meta_pages_is_copied_as_it_is() {
    seeded(0xb10c_2000, 160, |_, rng| {
        let db = Database::without_freelist();
        Oracle::shared().edit(&db.directory.join("db"), &tenant_history(rng), db.options).unwrap();
        let (intact, root) = (db.content("db"), db.state().meta().root);
        db.zero(0);
        db.zero(1);
        let output = db.boltfs(&format!("salvage db OUT --root {root}"));
        assert!(keys_of(&db.content("OUT")) == keys_of(&intact), "{output}");
    });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn likely_looks_in_older_states_for_a_bucket_whose_top_page_is_zeroed() {
    let mut gains = 0;
    seeded(0xb10c_3000, 160, |_, rng| {
        let db = with_busy_buckets(rng);
        let intact = db.content("db");
        let intact = keys_of(&intact);
        db.zero(db.root_of("users"));
        let count_right_keys = |name: &str, options: &str| {
            let output = db.boltfs(&format!("salvage db {name}{options}"));
            let saved = db.content(name);
            let saved = keys_of(&saved);
            assert!(saved == intact || output.code() == Some(1), "{output}");
            saved.iter().filter(|key| intact.contains(key)).count()
        };
        if count_right_keys("guessed", " --likely") > count_right_keys("certain", "") {
            gains += 1;
        }
    });
    assert_floor("files with more right keys", gains, Floor { quick: 1, full: 4 });
}

// Proves R12.
#[test]
fn a_bad_block_does_not_hide_the_stale_top_page_of_another_bucket() {
    let db = Database::without_freelist();
    db.commit([users(), vec![bucket("tenants")], new_tenant("a", 60)].concat());
    let older = db.content("db");
    let (old_top, old_leaf) = (db.root_of("users"), db.leaf_of("users", b"399"));
    db.commit(vec![put("users", "399", "newer")]);
    // The top page of `users` still holds an old leaf, to which an old branch page links.
    let (top, spare) = (db.root_of("users"), db.leaf_of("users", b"399"));
    let bad_leaf = page_of_order(&db, "a", 59) as usize;
    db.make_stale(top, old_leaf);
    db.make_stale(spare, old_top);
    db.change_page(spare, |page| {
        let count = usize::from(u16::from_le_bytes([page[10], page[11]]));
        page[16 * count + 8..][..8].copy_from_slice(&top.to_le_bytes());
    });
    db.overwrite(bad_leaf * PAGE, SECTOR, Fill::Text);

    let output = db.boltfs("salvage db OUT");
    assert_output(&output, 1, "stale or incomplete: tenants/a/orders, users\n");
    let path = split_path("users");
    older.bucket(&path).unwrap().assert_same(db.content("OUT").bucket(&path).unwrap(), "users");
}

/// Returns a database whose last commit has deleted the token `leaked`.
fn with_revoked_token() -> Database {
    let db = Database::new();
    db.commit([users(), vec![bucket("tokens")]].concat());
    for token in ["a", "b", "c", "leaked"] {
        db.commit(vec![put("tokens", token, "valid")]);
    }
    db.commit(vec![delete("tokens", "leaked")]);
    db
}

/// Asserts that neither the first line of `check` nor its advice claims a loss, and that the advised
/// repair keeps `content`.
#[track_caller]
fn assert_last_commit_is_kept(db: &Database, content: &Tree) {
    let checked = db.boltfs("check db");
    assert_output(&checked, 1, "only free pages or the freelist are missing");
    assert!(!checked.text().contains(" lost"), "{checked}");
    let (repaired, result) = db.follow_advice();
    content.assert_same(&result, "after the repair");
    assert!(
        !repaired.stderr.contains("rolled back") && !repaired.stderr.contains("may be missing"),
        "{repaired}"
    );
    assert_output(&db.boltfs("check db"), 0, "sound");
}

#[test]
fn a_zeroed_freelist_brings_no_deleted_key_back() {
    let db = with_revoked_token();
    let content = db.content("db");
    db.zero(db.state().meta().freelist);
    assert_last_commit_is_kept(&db, &content);
}

/// Returns a database whose last commit has written its freelist to the end of the file, together with
/// `edit`.
fn with_appended_freelist(edit: Edit) -> Database {
    let db = Database::new();
    db.commit([users(), vec![bucket("tokens"), put("tokens", "leaked", "valid")]].concat());
    db.commit(vec![edit, put("users", "new", &"n".repeat(3 * PAGE))]);
    let meta = *db.state().meta();
    assert_eq!(meta.freelist + 1, meta.hwm);
    db
}

#[test]
fn a_copy_that_lacks_only_its_freelist_is_not_rolled_back() {
    let db = with_appended_freelist(put("tokens", "new", "valid"));
    let content = db.content("db");
    db.truncate(db.state().meta().freelist);
    assert_last_commit_is_kept(&db, &content);
}

#[test]
fn a_copy_that_lacks_only_free_pages_is_not_rolled_back() {
    let db = with_revoked_token();
    db.commit(vec![put("tokens", "large", &"l".repeat(20 * PAGE))]);
    db.commit(vec![delete("tokens", "large")]);
    for round in 0..3 {
        db.commit(vec![put("tokens", "a", &round.to_string())]);
    }
    let content = db.content("db");
    db.truncate(db.state().meta().hwm - 5);
    assert_last_commit_is_kept(&db, &content);
}

#[test]
fn zeros_where_the_file_has_grown_can_still_be_a_lost_write() {
    let db = with_appended_freelist(delete("tokens", "leaked"));
    db.zero(db.state().meta().freelist);
    let (repaired, result) = db.follow_advice();
    assert!(repaired.stderr.contains("rolled back"), "{repaired}");
    assert!(result.value(&split_path("tokens"), b"leaked").is_some());
}

#[test]
fn without_any_root_the_keys_are_saved_in_lost_and_found() {
    let db = Database::new();
    db.commit(users());
    for pgid in [0, 1, db.state().meta().root] {
        db.zero(pgid);
    }
    assert_output(&db.boltfs("check db"), 2, "boltfs salvage db OUT");
    assert_output(
        &db.boltfs("salvage db OUT"),
        1,
        "the top level is lost: 0 keys are in place, and 300 in lost+found",
    );
    assert_eq!(Oracle::shared().dump(&db.directory.join("OUT")).unwrap().count().0, 300);
}

fn document(version: u32) -> String {
    format!(r#"{{"version":{version},"images":[{}"]"]}}"#, r#""example/app","#.repeat(1200))
}

/// Zeroes the second page after the start of the document of `version`.
fn zero_inside(db: &Database, version: u32) {
    let start = format!(r#"{{"version":{version},"#);
    let offset = db.bytes().windows(start.len()).position(|it| it == start.as_bytes()).unwrap();
    db.zero((offset / PAGE + 2) as u64);
}

#[test]
fn a_rollback_cures_zeros_in_the_json_of_the_last_commit() {
    let db = Database::new();
    db.commit(vec![bucket("endpoints"), put("endpoints", "local", &document(1))]);
    let before = db.content("db");
    db.commit(vec![put("endpoints", "local", &document(2))]);
    zero_inside(&db, 2);
    assert_output(&db.boltfs("check db"), 1, r#"inside the JSON of "local""#);
    before.assert_same(&db.follow_advice().1, "after the rollback");
}

#[test]
fn without_a_rollback_the_advised_put_or_rm_ends_the_damage() {
    for (hint, value) in [("to store the right value: ", Some("{}")), ("to delete the key: ", None)]
    {
        let db = Database::new();
        db.commit([users(), vec![bucket("a*"), put("a*", "https://x/*", &document(1))]].concat());
        for round in 0..4 {
            db.commit(vec![put("users", "100", &round.to_string())]);
        }
        let mut expected = db.content("db");
        zero_inside(&db, 1);
        for command in ["check db", "repair db", "dump db"] {
            let output = db.boltfs(command);
            assert_output(&output, 1, "inside the JSON");
            assert!(!(output.text() + &output.stderr).contains("salvage"), "{output}");
        }

        let checked = db.boltfs("check db").text();
        let (_, command) = checked.split_once(&format!("{hint}boltfs ")).unwrap();
        fs::write(db.directory.join("FILE"), "{}").unwrap();
        db.boltfs(&command.lines().next().unwrap().replace('\'', "")).expect_success();
        let edit =
            value.map_or(delete("a*", "https://x/*"), |value| put("a*", "https://x/*", value));
        expected.apply(&edit).unwrap();
        expected.assert_same(&db.content("db"), hint);
        assert_output(&db.boltfs("check db"), 0, "sound");
    }
}

/// Returns a database with zeros in the JSON of two keys, which no rollback cures.
fn with_two_zeroed_documents() -> (Database, Tree) {
    let db = Database::new();
    db.commit([users(), vec![bucket("a"), bucket("b")]].concat());
    db.commit(vec![put("a", "one", &document(1)), put("b", "two", &document(2))]);
    for round in 0..4 {
        db.commit(vec![put("users", "100", &round.to_string())]);
    }
    let intact = db.content("db");
    zero_inside(&db, 1);
    zero_inside(&db, 2);
    (db, intact)
}

#[test]
fn the_advice_deletes_one_zeroed_value_after_the_other() {
    let (db, mut expected) = with_two_zeroed_documents();
    for (bucket, key) in [("a", "one"), ("b", "two")] {
        let checked = db.boltfs("check db").text();
        let (_, command) = checked.split_once("to delete the key: boltfs ").unwrap();
        db.boltfs(command.lines().next().unwrap()).expect_success();
        expected.apply(&delete(bucket, key)).unwrap();
    }
    expected.assert_same(&db.content("db"), "after the advice");
    assert_output(&db.boltfs("check db"), 0, "sound");
}

#[test]
fn no_copy_of_zeroed_json_exits_with_0_or_advises_salvage() {
    let (db, _) = with_two_zeroed_documents();
    for command in ["dump db", "export db out", "snapshot db copy", "compact db compacted"] {
        let output = db.boltfs(command);
        assert_output(&output, 1, "boltfs check db");
        assert!(!output.stderr.contains("salvage"), "{output}");
    }
    db.boltfs("compact db compacted --force");
    for copy in ["copy", "compacted"] {
        db.content("db").assert_same(&db.content(copy), copy);
    }
}

#[test]
fn complete_json_that_is_padded_with_zeros_is_no_damage() {
    let db = Database::new();
    // The value starts after the headers of the page and of its element, and after the key.
    let json = format!(r#"{{"text":"{}"}}"#, "[".repeat(PAGE - 16 - 16 - 1 - 11));
    db.commit(vec![bucket("b"), put("b", "k", &format!("{json}{}", "\0".repeat(2 * PAGE)))]);
    let state = db.state();
    let element = state.root().bucket(b"b").unwrap().unwrap().get(b"k").unwrap().unwrap();
    assert_eq!((element.value_offset as usize + json.len()) % PAGE, 0);
    assert_eq!(db.boltfs("check db").code(), Some(0));
}

// Proves D15.
#[test]
fn repair_states_a_harmless_warning_instead_of_naming_check() {
    let db = Database::new();
    db.commit(users());
    // An unknown flag of the first element of a leaf.
    db.change_page(db.leaf_of("users", b"200"), |page| page[19] = 0x80);
    let repaired = db.boltfs("repair db");
    assert_output(&repaired, 0, "has flags");
    assert!(!repaired.stderr.contains("boltfs check"), "{repaired}");
}

#[test]
fn salvage_invents_no_key_on_a_zeroed_overflow_page_and_names_the_broken_json() {
    let db = Database::new();
    db.commit(vec![
        bucket("a"),
        put("a", "alice", "1"),
        put("a", "big", &document(1)),
        put("a", "carol", "3"),
    ]);
    db.commit(users());
    for round in 0..3 {
        db.commit(vec![put("users", "100", &round.to_string())]);
    }
    let offset = db.bytes().windows(6).position(|it| it == b"carol3").unwrap();
    db.zero((offset / PAGE) as u64);

    let (salvaged, result) = db.follow_advice();
    assert_output(&salvaged, 1, "the JSON of a/big has a page of zeros");
    let keys: Vec<_> = result.bucket(&split_path("a")).unwrap().nodes.keys().collect();
    assert_eq!(keys, [&b"alice"[..], b"big"]);
}
