//! `salvage --from` of a data directory leads to `repair --from`.

use super::load::small_etcd;
use crate::common::case::assert_failed;
use crate::etcd::support::data_dirs::WalSpan::Whole;

#[test]
fn salvage_from_of_a_data_directory_advises_its_repair() {
    let (dirs, source, d) = small_etcd(Whole);
    dirs.sh("boltfs snapshot d backup");
    d.zero_meta_pages();
    let mut advice = String::new();
    for database in ["d/member/snap/db", "d"] {
        let refusal = dirs.case.boltfs(&["salvage", database, "out", "--from", "backup"]);
        assert_failed(&refusal, 2, "not for etcd");
        assert!(!dirs.case.join("out").exists());
        advice = refusal.advice("from the backup").to_owned();
        assert!(advice.starts_with("boltfs repair ") && advice.ends_with(" --from backup"));
    }
    dirs.case.sh_ok(&advice);
    assert_eq!(dirs.keys_served("d").len(), source.keys.len());
}
