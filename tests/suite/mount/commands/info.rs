//! `.boltfs/info`.

use serde_json::{Value, json};

use crate::common::case::Case;

// Proves C2.
#[test]
fn info_is_complete() {
    let case = Case::rich();
    let stats = crate::common::Oracle::shared().stats(&case.db()).unwrap();
    case.boltfs(&["db", "mnt"]).expect_success();
    let info = || -> Value {
        let text = case.sh_ok("cat mnt/.boltfs/info").text();
        assert!(text.ends_with("}\n"), "{text}");
        serde_json::from_str(&text).unwrap()
    };
    let mut first = info();
    let started: jiff::Timestamp = first["started"].as_str().unwrap().parse().unwrap();
    let ago = jiff::Timestamp::now().as_second() - started.as_second();
    assert!((0..60).contains(&ago), "{first}");
    first["started"].take();
    let size = std::fs::metadata(case.db()).unwrap().len();
    let expected = json!({
        "database": case.db(), "mountpoint": case.join("mnt"), "mode": "read-write",
        "output": null, "backup": null, "started": null,
        "pid": case.daemon(), "user": rustix::process::geteuid().as_raw(),
        "version": env!("CARGO_PKG_VERSION"),
        "read_only": false, "raw": false, "values": "binary",
        "journal": null, "pending": 0, "committed": null,
        "txid": stats["txid"], "meta": 0, "newer": null, "page_size": stats["page_size"],
        "pages": stats["size"].as_u64().unwrap() / stats["page_size"].as_u64().unwrap(),
        "file_size": size, "freelist_stored": true, "buckets": 4, "keys": 6, "etcd": null,
    });
    assert_eq!(first, expected);

    case.sh_ok("echo x > mnt/b/new; rm mnt/b/text");
    let staged = info();
    assert_eq!(staged["pending"], 2);
    assert_eq!(staged["journal"], json!(format!("{}.boltfs-journal", case.db().display())));
    case.sh_ok("echo commit > mnt/.boltfs/control");
    let committed = info();
    assert_eq!(
        [&committed["pending"], &committed["journal"], &committed["committed"], &committed["txid"]],
        [&json!(0), &Value::Null, &json!(3), &json!(2)]
    );
    case.boltfs(&["umount", "mnt"]).expect_success();

    case.boltfs(&["-r", "--raw", "db", "mnt"]).expect_success();
    let read_only = info();
    assert_eq!([&read_only["mode"], &read_only["raw"]], [&json!("read-only"), &json!(true)]);
    assert_eq!(read_only["read_only"], true);
    case.boltfs(&["umount", "mnt"]).expect_success();
}

/// A Linux path need not be UTF-8, but JSON must be.
#[test]
fn info_names_a_database_whose_path_is_not_text() {
    let case = Case::rich();
    let text = case
        .sh_ok(
            r"
            mv db $'d\xff'
            boltfs $'d\xff' mnt
            echo x > mnt/b/new
            cat mnt/.boltfs/info
            boltfs umount mnt
        ",
        )
        .text();
    let info: Value = serde_json::from_str(&text).unwrap();
    let journal = info["journal"].as_str().expect("the journal exists");
    assert!(journal.ends_with("d\u{fffd}.boltfs-journal"), "{journal}");
}
